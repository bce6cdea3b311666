"""Validates a merged configuration in the format of the scheduler dsari. The key `dkron` adds dkronpy's fields."""

import re
import shlex
from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Any, Final, cast

from dkronpy.core.model.job import Job
from dkronpy.core.model.unknown_fields import find_unknown_fields, suggest_field
from dkronpy.core.options.shell_syntax import (
    describe_shell_syntax,
    find_operator_items,
    find_operators,
    find_shell_syntax,
)
from dkronpy.core.values.document import writable_fields
from dkronpy.core.values.environment import find_env_mistakes, format_environment
from dkronpy.core.values.scalars import as_bool, as_int
from dkronpy.core.values.units import SECOND, format_duration, parse_duration
from dkronpy.features.dsari.config_files import MergedConfig
from dkronpy.features.dsari.values import DsariConfigError, DsariProblem, read_environment, to_text

_NAME_PATTERN: Final = re.compile(r"(?!\.\.?\Z)[- A-Za-z0-9_+.:@]{1,64}")
DEFAULT_KILL_GRACE_SECONDS: Final = 60.0
"""The default time from TERM to KILL."""
MAX_DURATION_SECONDS: Final = 3650 * 86400
_MINUTES_SECONDS_PATTERN: Final = re.compile(r"([0-9]{1,9}):([0-5]?[0-9](?:\.[0-9]*)?)")
_IGNORED_KEYS: Final = {
    "data_dir": "start the servers with --data-dir",
    "database": "start the servers with --history",
    "template_dir": "dkron report has its own pages; for others, read the runs with dkron execution list --format json",
    "report_html_gz": "use dkron report --gzip",
    "report_run_output_start": "use dkron report --output-start BYTES",
    "report_run_output_end": "use dkron report --output BYTES",
    "shutdown_kill_grace": "each job has its own max_execution_grace",
}
"""Keys without an effect, and what to use instead."""
JOB_KEYS: Final = {
    "command": "A list of arguments, or a string that is split into words. It runs without a shell.",
    "command_append_run": "Sets the shell executor's `append_run`.",
    "schedule": "Sets `schedule`, with `hash: dsari` so that `H` keeps its times. The default is `@manually`.",
    "schedule_timezone": "Sets `timezone`.",
    "environment": "Variables that override the top-level ones. `MAILTO` also gets failure and recovery alerts.",
    "max_execution": "The timeout, in seconds or as a duration such as `1h30m`. It ends all processes of the run.",
    "max_execution_grace": "The time from SIGTERM to SIGKILL. The default is 60 seconds.",
    "concurrency_groups": "The job's concurrency groups. Waiting runs start in order, not at random.",
    "concurrent_runs": "If true, sets `concurrency: allow` and `queue_limit: 1`. The default is `queue_newest`.",
    "job_group": "Sets `metadata.job_group` and the variable `JOB_GROUP`.",
    "jenkins_environment": "Sets the shell executor's `jenkins_env`.",
    "render_reports": "If false, `dkron report` omits the job.",
    "dkron": "Any other job fields, such as `tags` or `retries`.",
}
TOP_LEVEL_KEYS: Final = {
    "jobs": "The jobs, by name.",
    "job_groups": "Job templates, by name. Each template defines a job for every entry in its `job_names`.",
    "concurrency_groups": "The limit of each group, as in `database: {max: 2}`. The default is 1.",
    "environment": "Variables for all jobs.",
    "dkron": "Job fields for all jobs.",
    "config_d": "A directory to read instead of `config.d`.",
    "shutdown_kill_runs": "If true, stopping an agent kills its runs.",
    **{key: f"Has no effect: {instead}." for key, instead in _IGNORED_KEYS.items()},
}
_MIN_SIMILARITY: Final = 0.85
"""How similar an undefined concurrency group must be to a defined one to give a warning, from 0 to 1."""
_KEY_CORRECTIONS: Final = {"env": "environment", "timezone": "schedule_timezone", "timeout": "max_execution"}
"""Maps common wrong names of keys to the right ones."""
_SECTION_EXAMPLES: Final = {
    "jobs": "backup: {command: /opt/backup}",
    "job_groups": "reports: {job_names: [daily, weekly], command: /opt/report}",
    "concurrency_groups": "database: {max: 2}",
    "dkron": "retries: 2",
}
_JOB_FIELDS: Final = frozenset(field.encode_name for field in writable_fields(Job))


@dataclass(frozen=True)
class DsariJob:
    """A job of dsari. `command` is quoted for a shell; times are in seconds, and 0 means no limit."""

    name: str
    file: str
    command: str = ""
    append_run: bool = False
    schedule: str = ""
    timezone: str = ""
    environment: Mapping[str, str] = field(default_factory=dict[str, str])
    max_execution: float = 0
    grace: float = DEFAULT_KILL_GRACE_SECONDS
    groups: tuple[str, ...] = ()
    concurrent: bool = False
    job_group: str = ""
    jenkins: bool = False
    reported: bool = True
    """Whether reports show the job."""
    extra: Mapping[str, Any] = field(default_factory=dict[str, Any])
    """Fields of dkronpy's jobs, under their names in the API."""


@dataclass(frozen=True)
class DsariConfig:
    """A checked configuration. `groups` maps concurrency groups to their limits."""

    jobs: tuple[DsariJob, ...]
    groups: Mapping[str, int]
    environment: Mapping[str, str]
    kill_runs: bool
    extra: Mapping[str, Any]
    warnings: tuple[DsariProblem, ...]


def parse_config(merged: MergedConfig) -> DsariConfig:
    """Check a configuration. Raises DsariConfigError with all problems."""
    reader = _DsariConfigReader(merged)
    config = reader.config()
    if reader.problems:
        raise DsariConfigError(list(dict.fromkeys(reader.problems)))  # a job group repeats them for each of its jobs
    return config


class _DsariConfigReader:
    def __init__(self, merged: MergedConfig) -> None:
        self.merged = merged
        self.problems: list[DsariProblem] = []
        self.warnings: list[DsariProblem] = []

    def config(self) -> DsariConfig:
        top = _Section(self, self.merged.values, "", "")
        top.warn_of_unknown_keys(TOP_LEVEL_KEYS)
        for key, instead in _IGNORED_KEYS.items():
            if key in self.merged.values:
                top.warn(key, f"has no effect in dkronpy: {instead}")
        jobs = self._read_jobs(top)
        if not jobs and "jobs" in self.merged.values and self.merged.values["jobs"] is None:
            top.reject("jobs", "has no value, as if the file were cut off: write jobs: {} if there are none")
        groups = self._read_groups(top)
        for name, job in jobs.items():
            for group in set(job.groups) - groups.keys():
                if similar := get_close_matches(group, groups, 1, _MIN_SIMILARITY):
                    text = f"{group!r} is not defined, so its max is 1: did you mean {similar[0]!r}?"
                    self.warnings.append(DsariProblem(f"{job.file}: jobs.{name}.concurrency_groups", text))
        return DsariConfig(
            jobs=tuple(jobs[name] for name in sorted(jobs)),
            groups=groups,
            environment=top.environment(),
            kill_runs=top.flag("shutdown_kill_runs"),
            extra=top.entries("dkron"),
            warnings=tuple(dict.fromkeys((*self.merged.ignored_files, *self.warnings))),
        )

    def _read_jobs(self, top: _Section) -> dict[str, DsariJob]:
        jobs: dict[str, DsariJob] = {}
        for name, section in self._sections(top, "jobs").items():
            section.warn_of_unknown_keys(JOB_KEYS)
            jobs[name] = _read_job(name, section, section.text("job_group"))
        for group, section in self._sections(top, "job_groups").items():
            section.warn_of_unknown_keys({*JOB_KEYS, "job_names"})
            for name in section.texts("job_names"):
                if not _NAME_PATTERN.fullmatch(name):
                    section.reject("job_names", f"{name[:80]!r} is not a valid job name")
                    continue
                if name in jobs:
                    section.warn("job_names", f"replaces the job {name!r} of {jobs[name].file}")
                jobs[name] = _read_job(name, section, group)
        return jobs

    def _read_groups(self, top: _Section) -> dict[str, int]:
        groups: dict[str, int] = {}
        for name, section in self._sections(top, "concurrency_groups").items():
            section.warn_of_unknown_keys({"max"})
            groups[name] = section.integer("max", 1, 100_000)
        return groups

    def _sections(self, top: _Section, key: str) -> dict[str, _Section]:
        sections: dict[str, _Section] = {}
        for name, value in top.entries(key).items():
            place = self.merged.defining_files.get((key, name), "")
            if not _NAME_PATTERN.fullmatch(name):
                text = f"{name[:80]!r} is not a valid name: use 1 to 64 letters, digits, blanks and . _ - + : @"
                self.problems.append(DsariProblem(f"{place}: {key}", text))
            elif value is not None and not isinstance(value, dict):
                self.problems.append(DsariProblem(f"{place}: {key}.{name}", _not_an_object(key)))
            else:
                sections[name] = _Section(self, value or {}, place, f"{key}.{name}")
        return sections


@dataclass(eq=False, repr=False)  # A repr would show the passwords in the configuration.
class _Section:
    """An object of the configuration, whose values are checked when they are read."""

    _reader: _DsariConfigReader
    _values: Mapping[Any, Any]
    file: str
    path: str

    def warn_of_unknown_keys(self, keys: Collection[str]) -> None:
        """Warn of unknown keys, and of unknown fields below `dkron`."""
        for key in self._values:
            if key not in keys:
                self.warn(key[:80], f"is an unknown key{self._suggest_key(key, keys)}")
        extra = self._values.get("dkron") if "dkron" in keys else None
        if isinstance(extra, dict):
            for name, text in find_unknown_fields(Job, {"executor": "shell", **extra}):
                self.warn(f"dkron.{name}", f"is an {text}")

    def _suggest_key(self, key: str, keys: Collection[str]) -> str:
        corrected = _KEY_CORRECTIONS.get(key, "")
        if corrected not in keys and "dkron" in keys and key in (*_JOB_FIELDS, "script"):
            return f": write dkron: {{{key}: …}}"
        similar = corrected if corrected in keys else suggest_field(key, keys)
        return f": did you mean {similar}?" if similar else ""

    def warn(self, key: str, text: str) -> None:
        self._reader.warnings.append(self._problem(key, text))

    def reject(self, key: str, text: str) -> None:
        self._reader.problems.append(self._problem(key, text))

    def value(self, key: str, default: object) -> object:
        """Return the value; `default` if it is missing or null."""
        value = self._values.get(key)
        return default if value is None else value

    def flag(self, key: str, *, default: bool = False) -> bool:
        value = as_bool(self.value(key, default))
        if not isinstance(value, bool):
            self.reject(key, "must be true or false")
        return value is True

    def text(self, key: str) -> str:
        text = to_text(self.value(key, ""))
        if text is None:
            self.reject(key, "must be a string")
        return text or ""

    def seconds(self, key: str, default: float) -> float:
        value = self.value(key, default)
        try:
            seconds = _parse_seconds(value) if isinstance(value, str) else value
        except ValueError as error:
            self.reject(key, str(error))
            return default
        is_flag = isinstance(seconds, bool)
        if is_flag or not isinstance(seconds, int | float) or not 0 <= seconds <= MAX_DURATION_SECONDS:
            self.reject(key, f"must be seconds from 0 to {MAX_DURATION_SECONDS}, or a duration such as 1h30m")
            return default
        if isinstance(value, str) and _MINUTES_SECONDS_PATTERN.fullmatch(value):
            shown, hours = (format_duration(int(seconds * factor * SECOND)) for factor in (1, 60))
            self.warn(key, f"{value} is read as {shown}, as in dsari: write {shown}, or {hours} if you mean hours")
        return float(seconds)

    def integer(self, key: str, default: int, maximum: int) -> int:
        value = self.value(key, default)
        number = as_int(value.replace("_", "") if isinstance(value, str) else value)
        if type(number) is not int or not 1 <= number <= maximum:
            self.reject(key, f"must be a whole number from 1 to {maximum}")
            return default
        return number

    def texts(self, key: str) -> list[str]:
        """Return a list of texts. A text alone is a list of one."""
        value = self.value(key, [])
        texts = [to_text(part) for part in cast("list[object]", value if isinstance(value, list) else [value])]
        if None in texts:
            self.reject(key, "must be a list of strings")
        return [text for text in texts if text is not None]

    def entries(self, key: str) -> dict[str, Any]:
        value = self.value(key, {})
        if not isinstance(value, dict):
            self.reject(key, _not_an_object(key))
            return {}
        return value

    def environment(self) -> dict[str, str]:
        value = self.value("environment", {})
        variables = read_environment(value, self.reject)
        if variables and isinstance(value, str):
            for text in find_env_mistakes(format_environment(value)):
                self.warn("environment", text)
        return variables

    def command(self, key: str) -> str:
        """Return a command, with its words quoted for a shell."""
        value = self.value(key, None)
        fix = "write [sh, -c, '…'], or put plain text in single quotes"
        if isinstance(value, list):
            words = [to_text(part) for part in cast("list[object]", value)]
            if operators := find_operator_items([*filter(None, words)]):
                self.reject(key, describe_shell_syntax(operators, f"{fix}, in a command that is one text"))
        elif text := to_text(value):
            try:
                words = list[str | None](shlex.split(text))
            except ValueError as error:
                self.reject(key, f"can't be split into words: {error}")
                return ""
            if syntax := find_shell_syntax(text):
                report = self.reject if find_operators(text) else self.warn
                report(key, describe_shell_syntax(syntax, fix))
        else:
            words = list[str | None]() if value == "" else [None]
        valid_words = [word for word in words if word is not None]
        if len(valid_words) < len(words):
            self.reject(key, "is missing" if value is None else "must be a string, or a list of strings and numbers")
        elif not valid_words or not valid_words[0]:
            self.reject(key, "is empty")
        return shlex.join(valid_words)

    def _problem(self, key: str, text: str) -> DsariProblem:
        path = f"{self.path}.{key}" if self.path else key
        file = self.file or self._reader.merged.defining_files.get(("", key.partition(".")[0]), "")
        return DsariProblem(f"{file}: {path}" if file else path, text)


def _not_an_object(key: str) -> str:
    return f"must be an object, as in {key}: {{{_SECTION_EXAMPLES[key]}}}"


def _read_job(name: str, section: _Section, job_group: str) -> DsariJob:
    extra = section.entries("dkron")
    is_script = "script" in extra and section.value("command", None) is None
    return DsariJob(
        name=name,
        file=section.file,
        command="" if is_script else section.command("command"),
        append_run=section.flag("command_append_run"),
        schedule=section.text("schedule"),
        timezone=section.text("schedule_timezone"),
        environment=section.environment(),
        max_execution=section.seconds("max_execution", 0),
        grace=section.seconds("max_execution_grace", DEFAULT_KILL_GRACE_SECONDS),
        groups=tuple(dict.fromkeys(section.texts("concurrency_groups"))),
        concurrent=section.flag("concurrent_runs"),
        job_group=job_group,
        jenkins=section.flag("jenkins_environment"),
        reported=section.flag("render_reports", default=True),
        extra=extra,
    )


def _parse_seconds(text: str) -> float:
    """Read seconds as dsari's YAML has them (1_000, 1:30), or a duration such as 1h30m. Raises ValueError."""
    if match := _MINUTES_SECONDS_PATTERN.fullmatch(text):
        return int(match[1]) * 60 + float(match[2])
    try:
        return float(text)
    except ValueError:
        return parse_duration(text) / SECOND
