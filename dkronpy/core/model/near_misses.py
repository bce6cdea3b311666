"""Finds the texts in a job's options that look like one of its values, but would be sent as they are written."""

import re
from collections.abc import Callable, Container, Iterator
from typing import Final

from dkronpy.core.model.command_values import find_command_mistake
from dkronpy.core.model.job import Job
from dkronpy.core.model.job_variables import VALUE_OBJECT_PATTERN, fillable_options, is_run_variable, list_documents
from dkronpy.core.options import executors
from dkronpy.core.options.command_words import is_read_by_shell
from dkronpy.core.options.options import FieldProblem
from dkronpy.core.options.shell import parse_shell
from dkronpy.core.options.shell_syntax import has_expander
from dkronpy.core.values.placeholders import placeholder, without_placeholders

type _Finding = tuple[str, str]
"""What was written, and how to correct it."""

_UNSPACED_PATTERN: Final = re.compile(r'\{\{\s*+(var|file):([^\s{}"]{1,80}+)\s*+\}\}')
_TEMPLATE_PATTERN: Final = re.compile(
    r"""\$?\{\{-?\s*+
        (?P<prefix>(?i:env|vars?|variables?|params?|parameters?|inputs?)(?:\s*+[.:]\s*+|\s++) | [.$])?
        (?P<name>[A-Za-z_]\w*+) \s*+(?:\|[^{}]{0,80}+)?-?\}\}
    | \{\s*+var:\s*+(?P<in_text>[A-Za-z_]\w*+)\s*+\}""",
    re.VERBOSE | re.ASCII,
)
"""A variable as Jinja, Go, GitHub Actions and others write it, or the object `{var: NAME}` inside a text."""
_SECRET_PATTERN: Final = re.compile(r"\$?\{\{\s*+secrets?\s*+\.([\w.-]++)\s*+\}\}|\{\s*+secret:\s*+([\w.-]++)\s*+\}")
_SHELL_PATTERN: Final = re.compile(r"\$(?:\{([A-Za-z_]\w*+)(?::?[-?][^{}]{0,80}+)?\}|([A-Za-z_]\w*))", re.ASCII)
_CODE_OPTIONS: Final = ("command", "script")


def find_near_misses(job: Job, cluster: Container[str] = (), secrets: Container[str] = ()) -> Iterator[FieldProblem]:
    """Yield the first such mistake of each option."""

    def is_known(name: str) -> bool:
        return name in cluster or is_run_variable(job, name)

    if (description := executors.find_executor(job.executor)) is None:
        return
    fillable, documents = fillable_options(job), dict(list_documents(job))
    for option, written in job.executor_config.items():
        if mistake := find_command_mistake(job, description, option, is_known):
            yield f"executor_config.{option}", mistake
            continue
        text = without_placeholders(written, " ")
        if not ("{" in text or "$" in text):
            continue
        if job.executor == "shell" and option in _CODE_OPTIONS:
            found = _find_in_code(text, is_known) or _find_in_words(job, option, is_known)
        elif option not in fillable:
            continue
        elif is_read_by_shell(description, job.executor_config, option):
            found = _find_in_code(text, is_known)
        else:
            found = _find_in_text(job, text, is_known, secrets) or (_find_object(text) if option in documents else None)
        if found:
            field = f"executor_config.{option}"
            problem = f"{found[0][:100]} would be sent as it is written"
            yield field, f"{problem}: {found[1]}, or intended: [{field}] if it is plain text"


def _find_in_code(text: str, is_known: Callable[[str], bool]) -> _Finding | None:
    """Programs such as docker take Go's templates, so `{{.ID}}` is theirs."""
    for match in _TEMPLATE_PATTERN.finditer(text):
        if match["prefix"] != "." and is_known(name := match["name"] or match["in_text"]):
            return match[0], f'read the environment variable, with a shell as "${name}" outside single quotes'
    return None


def _find_in_words(job: Job, option: str, is_known: Callable[[str], bool]) -> _Finding | None:
    """Look at a `shell` job's command if no shell reads it, as with a list."""
    if option != "command" or executors.check_executor_config(job.executor, job.executor_config):
        return None
    config = parse_shell(job.executor_config)
    if config.script is None and not has_expander(config.argv):
        for match in _SHELL_PATTERN.finditer(job.executor_config[option]):
            if is_known(name := match[1] or match[2]) or name in config.env:
                return match[0], f'write the command as one text with shell: true, and "${name}" outside single quotes'
    return None


def _find_in_text(job: Job, text: str, is_known: Callable[[str], bool], secrets: Container[str]) -> _Finding | None:
    if match := _UNSPACED_PATTERN.search(text):
        return match[0], f"write {placeholder(match[1], match[2])}"
    parameters = {parameter.name.lower(): parameter.name for parameter in job.parameters}
    for match in _TEMPLATE_PATTERN.finditer(text):
        name = match["name"] or match["in_text"]
        if name := name if is_known(name) else parameters.get(name.lower()):
            return match[0], f"write {placeholder('var', name)}"
    for match in _SECRET_PATTERN.finditer(text):
        if (name := match[1] or match[2]) in secrets:
            return match[0], f"write {placeholder('secret', name)}"
    for match in _SHELL_PATTERN.finditer(text):
        name = match[1] or match[2]
        if job.executor != "shell" and is_known(name):
            return match[0], f"write {placeholder('var', name)}"
        # In a shell job's `env`, the known names have become placeholders. Only the node knows those of the file.
        if job.executor == "shell" and job.executor_config.get("env_file") and name.isupper():
            return match[0], "to use a variable that only the env_file has, move this variable to the end of that file"
    return None


def _find_object(text: str) -> _Finding | None:
    """An unknown `{var: NAME}` is a rule of JsonLogic, and a file without a whole path is the receiver's."""
    for kind, name in VALUE_OBJECT_PATTERN.findall(text):
        if kind == "secret":  # The name may be a password.
            return "{secret: …}", 'write "{{secret: NAME}}" with the name of a stored secret'
        if kind == "file" and name.startswith(("/", "~")):
            return f"{{file: {name}}}", 'store the file as a secret, and write "{{secret: NAME}}"'
    return None
