"""Defines the job that every importer produces from its source (a crontab, a systemd timer and so on)."""

import base64
import functools
import json
import re
import shlex
import unicodedata
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from dkronpy.core.model.names import replace_invalid_chars
from dkronpy.core.values.environment import find_env_mistakes, parse_environment
from dkronpy.core.values.fields import check_env_name
from dkronpy.core.values.units import TimeNs
from dkronpy.features.migration.importer.changes import ChangeKind, ImportChange
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.model.migration import Counterpart

# ---- A job from another program, in the form that this server accepts.

SOURCE_METADATA_KEYS: Final = ("imported_from", "imported_command", "imported_name", "imported_cron")
"""The metadata keys for a job's location in the source, its command or name there, and the kind of cron."""

UNLIMITED_CATCHUP_WINDOW: Final = "3650d"
"""The window of `catchup` for programs that run the newest missed fire, however old it is."""

SourceFires = Callable[[TimeNs, int], list[TimeNs]]
"""Takes a time and a count, and returns the next times at which the source would run the job."""


@dataclass
class ImportedJob:
    """`document` is the job as users write it, with its counters. If the job can't be imported, `problem` says why and
    the document is empty."""

    name: str
    document: Json
    origin: str
    """The program that the job comes from, such as `Dkron`."""
    location: str = ""
    """The job's location in the source, such as `/etc/crontab, line 7`."""
    schedule: str = ""
    """The schedule as written in the source."""
    executions: tuple[Json, ...] = ()
    changes: tuple[ImportChange, ...] = ()
    problem: str = ""
    source_fires: SourceFires | None = None
    """None if the source's fires can't be computed: they are random, or follow another event."""
    suggested_fields: tuple[str, ...] = ()
    """Fields of the document that an existing job keeps, because the source only suggests them."""
    base_name: str = ""
    """The generated name without prefix and number, if the source has no names. The next import then recognises the job
    by its command."""
    is_name_chosen: bool = False
    """Whether the user has chosen `base_name`."""
    command: str = ""
    """The command of a crontab's line, also if it has a problem."""
    streamed_run_count: int = 0
    """The number of executions that aren't in `executions`, but are uploaded separately once the job exists."""
    was_cut_over: bool = False
    """Whether the source shows that a cutover has stopped the job there."""
    counterpart: Counterpart | None = None
    """Identifies the job in its old scheduler, for comparing their runs; None if that scheduler can't be observed."""

    def with_change(self, kind: ChangeKind, text: str) -> ImportedJob:
        return replace(self, changes=(*self.changes, ImportChange(kind, text)))

    def add_change(self, kind: ChangeKind, text: str) -> None:
        self.changes += (ImportChange(kind, text),)

    def build(self) -> ImportedJob:
        """Return the finished job for a draft whose fields an importer has filled in step by step."""
        if self.problem:
            return replace(self, document={}, changes=())
        return replace(self, document={"name": self.name, **self.document})


def with_target_tags(job: ImportedJob, tags: Mapping[str, str]) -> ImportedJob:
    """Return the job with the tags of its target nodes. Without tags, it runs on any one node."""
    if job.problem:
        return job
    if tags:
        return replace(job, document={**job.document, "tags": dict(tags)})
    text = "it ran on one machine; here it runs on any one node: use --tag to choose nodes"
    return replace(job, document={**job.document, "every_node": False}).with_change(ChangeKind.TARGET, text)


def with_name(job: ImportedJob, name: str) -> ImportedJob:
    return replace(job, name=name, document={**job.document, "name": name} if job.document else {})


# ---- Turns commands of crontabs, units and containers into configurations of the `shell` executor.

_NON_NAME_PATTERN: Final = re.compile(r"[^\w-]+")

SHELL_BUILTIN_PATTERN: Final = re.compile(
    r"\.|alias|bg|break|builtin|case|cd|command|continue|declare|echo|enable|eval|exec|exit|export|false|fg|for|function"
    r"|getopts|hash|if|jobs|kill|let|local|popd|printf|pushd|pwd|read|readonly|return|select|set|shift|shopt|source"
    r"|test|time|times|trap|true|type|typeset|ulimit|umask|unalias|unset|until|wait|while"
)
"""Commands that a shell runs itself, or differently from the program of that name."""
_MAX_ULIMIT: Final = 10**18


def build_shell_config(command: str, env: Mapping[str, str], *, before: Iterable[str] = ()) -> Json:
    """Return the configuration for a command line of /bin/sh that follows the lines `before`."""
    return with_env({"command": "\n".join([*before, command]), "shell": "true"}, env)


def build_argv_config(arguments: Iterable[str], env: Mapping[str, str], *, before: Iterable[str] = ()) -> Json:
    """Return the configuration for a command without a shell, unless the lines `before` need one."""
    command = shlex.join(arguments)
    if lines := [*before]:
        return build_shell_config(f"exec {command}", env, before=lines)
    return with_env({"command": command}, env)


def format_ulimits(limits: Mapping[str, tuple[int | None, int | None]]) -> Json:
    """Return the option `ulimits` for pairs of a soft and a hard limit. None keeps the one that the node has."""
    texts: list[str] = []
    for name, (soft, hard) in sorted(limits.items()):
        pair = (soft if soft is None or hard is None else min(soft, hard), hard)
        words = ("" if limit is None else "unlimited" if limit >= _MAX_ULIMIT else str(limit) for limit in pair)
        texts.append(f"{name}={':'.join(words)}")
    return {"ulimits": ",".join(texts)} if texts else {}


def encode_payload(text: str) -> str:
    """Return the `payload` that passes a text to standard input."""
    return base64.b64encode(text.encode()).decode()


def program_name(command: str) -> str:
    """Return a job name for a command: its first program, without path and extension."""
    for word in command.split():
        if "=" not in word and word.strip("\"'([{;&|!"):
            program = word.strip("\"'()[]{};&|!").rpartition("/")[2].partition(".")[0]
            dashed = _NON_NAME_PATTERN.sub("-", unicodedata.normalize("NFKC", program))
            if name := replace_invalid_chars(dashed).strip("-"):
                return name
    return "job"


def with_env(config: Json, env: Mapping[str, str]) -> Json:
    return {**config, "env": _format_env(tuple(env.items()))} if env else config


@functools.lru_cache(maxsize=256)
def _format_env(variables: tuple[tuple[str, str], ...]) -> str:
    """Return variables as NAME=value,… if that is read back correctly, otherwise as a JSON object. Cached, because the
    jobs of a source often have the same variables. Raises ValueError for an invalid name."""
    env = dict(variables)
    for name in env:
        check_env_name(name)
    text = ",".join(f"{name}={value}" for name, value in variables)
    as_object = json.dumps(env, ensure_ascii=False)
    with suppress(ValueError):
        if parse_environment(text) == env and find_env_mistakes(text) == find_env_mistakes(as_object):
            return text
    return as_object
