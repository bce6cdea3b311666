"""Finds the texts in a job's options that a node would take literally, although their author meant something else.

A job with such a mistake is refused when it is written. One that is already stored keeps running as it did."""

import re
from collections.abc import Iterator, Mapping
from typing import Final

from dkronpy.core.options.container_commands import COMMAND_OPTIONS, find_command_problems
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.http import parse_http
from dkronpy.core.options.options import GO_TRUE_WORDS, FieldProblem, OptionType, option_types
from dkronpy.core.options.script import runs_script
from dkronpy.core.options.shell import HOME_PATTERN, SHELL_DESCRIPTION
from dkronpy.core.options.shell_syntax import describe_shell_syntax, find_lookalike_char, find_shell_syntax
from dkronpy.core.values.environment import find_env_mistakes
from dkronpy.core.values.layouts import FORM_TYPE
from dkronpy.core.values.placeholders import (
    OPTIONS_WITH_SECRETS,
    find_file_paths,
    find_secret_names,
    find_variable_names,
)

_PLAIN_CHARACTERS: Final[dict[str, str]] = {**dict.fromkeys("“”„‘‚", "quotes"), "–": "hyphens", "—": "hyphens"}
_SECRET_VARIABLE_FIX: Final = 'put it into env, as in PASSWORD={{secret: NAME}}, and use "$PASSWORD" with a shell'


def find_misplaced_placeholders(executor: str, config: Mapping[str, str]) -> Iterator[FieldProblem]:
    allowed = OPTIONS_WITH_SECRETS.get(executor, config)
    is_shell = executor == SHELL_DESCRIPTION.name
    for option, text in config.items():
        if "{{" not in text:
            continue
        field = f"executor_config.{option}"
        fix = f"use it in {' or '.join(allowed)}" if allowed else "remove it"
        if option not in allowed and find_secret_names(text):
            fix = _SECRET_VARIABLE_FIX if is_shell else fix
            yield field, f"can't have a secret, which would stay as it is written: {fix}"
        elif option not in allowed and (names := find_variable_names(text)):
            fix = f'write "${names[0][:80]}" in the command, outside single quotes, with a shell' if is_shell else fix
            yield field, f"can't have a variable, which would stay as it is written: {fix}"
        elif paths := find_file_paths(text):
            if option not in allowed:
                yield field, "can't have {{file: …}}, which only the env of the executor shell reads: remove it"
            elif is_shell and not all(path[0] == "/" or HOME_PATTERN.match(path) for path in paths):
                yield field, "names a file without its whole path: write one such as /run/secrets/db"


def find_text_mistakes(executor: str, config: Mapping[str, str]) -> Iterator[FieldProblem]:
    """Yield the mistakes in the command and the variables of a valid config. Other schedulers take these literally."""
    if (description := find_executor(executor)) is None:
        return
    if (env := config.get("env")) and option_types(description).get("env") is OptionType.MAP:
        yield from (("executor_config.env", message) for message in find_env_mistakes(env))
    if executor == "http" and _is_json_under_form_type(config):
        fix = "write the form as a text, such as a=1&b={{var: NAME}}, or remove the Content-Type to send JSON"
        yield "executor_config.body", f"is JSON, but its Content-Type is that of a form: {fix}"
    option = COMMAND_OPTIONS.get(executor, "command")
    field = f"executor_config.{option}"
    command = config.get(option, "")
    if executor == SHELL_DESCRIPTION.name:
        if (cwd := config.get("cwd")) and re.search(r"^~|\$[{A-Za-z_]", HOME_PATTERN.sub("", cwd)):
            yield (
                "executor_config.cwd",
                "only has ~ or $HOME replaced, at its start: write the path, or cd in the command",
            )
        if runs_script(config):
            return
        if config.get("shell") not in GO_TRUE_WORDS and (syntax := find_shell_syntax(command)):
            yield field, describe_shell_syntax(syntax)
    elif command.startswith("#!") and command.partition("\n")[0].split() != ["#!/bin/sh"]:
        yield field, "begins with a #! line, which only the executor shell reads: remove it"
    else:
        yield from find_command_problems(description, config, expansions=True)
    if character := find_lookalike_char(command):
        fix = f"write plain {_PLAIN_CHARACTERS.get(character, 'blanks')}, or put the text in single quotes"
        yield field, f"contains {character!r}, which programs don't understand: {fix}"


def _is_json_under_form_type(config: Mapping[str, str]) -> bool:
    return config.get("body", "").startswith('{"') and FORM_TYPE in parse_http(config).content_type.lower()
