"""Finds the values that would not reach a command in a container or on a host as they are."""

import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Final

from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import ParameterType
from dkronpy.core.model.runs.variables import AUTOMATIC_VARIABLES, HARMLESS_VARIABLES
from dkronpy.core.options.command_words import (
    describe_lost_variables,
    find_doubtful_words,
    is_ssh,
    read_command,
)
from dkronpy.core.options.container_commands import find_shell_option
from dkronpy.core.options.options import PluginDescription
from dkronpy.core.values.environment import parse_environment
from dkronpy.core.values.placeholders import find_variable_names, placeholder

_REFERENCE_PATTERN: Final = re.compile(r"\$\{?([A-Za-z_]\w*+)", re.ASCII)


def find_command_mistake(job: Job, executor: PluginDescription, option: str, is_known: Callable[[str], bool]) -> str:
    """Return the first mistake in an option, with its fix and the condition for `intended`, or ""."""
    config = job.executor_config
    if option == find_shell_option(job.executor, config):
        return ""
    command = read_command(executor, config, option)
    if fix := describe_lost_variables(executor, config, option):
        own: dict[str, str] = {}
        with suppress(ValueError):  # The check of the options reports it.
            own = parse_environment(config.get("env") or "{}")
        code = " ".join(sorted(command.code)) if command.words else config[option]
        for name in _REFERENCE_PATTERN.findall(code):
            if is_known(name) or name in own:
                return f"${name[:80]} would be empty: {fix}{_or_intended(option, 'the variable does arrive')}"
    return next(_find_doubtful_inputs(job, executor, option, is_known), "")


def _find_doubtful_inputs(
    job: Job, executor: PluginDescription, option: str, is_known: Callable[[str], bool]
) -> Iterator[str]:
    config = job.executor_config
    words, code = read_command(executor, config, option)
    own = frozenset(read_command(executor, {option: config[option]}, option).words)
    for word in () if code else filter(own.__contains__, find_doubtful_words(words)):
        for name in (*find_variable_names(word), *_REFERENCE_PATTERN.findall(word)):
            if is_known(name) and _may_have_any_text(job, name):
                shown = placeholder("var", name)
                fix = f"let the program read the environment variable {name}, or give it {shown} as a word of its own"
                if any(map(is_ssh, words)):
                    fix = f'write "${name}", and {describe_lost_variables(executor, config, option)}'
                problem = f"{name} is in a word that a program may run as code: {fix}"
                yield f"{problem}. If it is only text, write {shown}, and intended: [executor_config.{option}]"
    if code:  # The check for near misses leaves such a command to the shell.
        for word in sorted(own - code):
            for name in _REFERENCE_PATTERN.findall(word):
                if is_known(name):
                    fix = f"write {placeholder('var', name)}{_or_intended(option, 'it is plain text')}"
                    yield f"${name} is outside the shell's code, and would be sent as it is written: {fix}"


def _or_intended(option: str, condition: str) -> str:
    return f", or intended: [executor_config.{option}] if {condition}"


def _may_have_any_text(job: Job, name: str) -> bool:
    """Numbers, dates, choices and the values that the job's author has written are safe in code."""
    if parameter := next((each for each in job.parameters if each.name == name), None):
        return parameter.type is ParameterType.STRING and not (parameter.is_date or parameter.choices)
    is_automatic = name in AUTOMATIC_VARIABLES or name in HARMLESS_VARIABLES
    return name.startswith("TRIGGER_") if is_automatic else name.startswith("PARENT_")
