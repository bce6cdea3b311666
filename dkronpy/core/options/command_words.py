"""Says which words of a hosted executor's command are code. An input in such a word could run any command."""

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from dkronpy.core.options.container_commands import find_shell_option
from dkronpy.core.options.options import OptionType, PluginDescription, option_types
from dkronpy.core.values.placeholders import without_placeholders

_SHELL_PATTERN: Final = re.compile(r"(?:r?ba|da|a|z|m?k|ya|po|fi|t?c)?sh[\d.-]*")
_CODE_FLAG_PATTERN: Final = re.compile(r"-[A-Za-z]*c[A-Za-z]*|--(?:session-)?command(?:=.*)?", re.DOTALL)
_FLAG_WITH_VALUE_PATTERN: Final = re.compile(r"[-+][A-Za-z]*[oO]|--rcfile|--init-file")
_INLINE_SHELL_PATTERN: Final = re.compile(r"\b(?:ba|da|a|z|k)?sh\W+-[a-z]*c\b")
_WITH_SHELL_FLAG: Final = frozenset({"su", "runuser", "flock", "script", "sg"})
"""These hand the value of their -c to a shell."""
_JOINING: Final = frozenset({"eval", "watch"})
"""These hand all their arguments to a shell."""
_OTHER_CODE_FLAG_PATTERN: Final = re.compile(r"-[ceErSp]|/[cC]|--?(?:[Cc]ommand|eval|execute|call)")
_PLAIN_WORD_PATTERN: Final = re.compile(r'\S*|\s*[{\[]\s*".*', re.DOTALL)
"""A word without blanks, or JSON."""
_LOGIN_FLAGS: Final = frozenset({"-", "-l", "--login"})


def list_words(executor: PluginDescription, config: Mapping[str, str], option: str) -> Sequence[str]:
    """Return the words of the command that an option is a part of. Other options have none."""
    commands = [each for each in executor.options if _is_command(executor, each.name) and config.get(each.name)]
    words: list[str] = []
    if _is_command(executor, option):
        for each in sorted(commands, key=lambda each: each.name != "entrypoint"):
            with suppress(ValueError):  # The check of the options reports it.
                words += each.parse(config[each.name])
    return words


def _is_command(executor: PluginDescription, option: str) -> bool:
    return option_types(executor).get(option) is OptionType.COMMAND or option == "overrides"


def is_read_by_shell(executor: PluginDescription, config: Mapping[str, str], option: str, word: str = "") -> bool:
    """Whether a shell certainly reads an option, and expands `$NAME` in it. With `word`, the answer is about that."""
    if (executor.name, option) == ("ssh", "command") or option == find_shell_option(executor.name, config):
        return True
    code = find_shell_code(list_words(executor, config, option))
    return word in code if word else bool(code)


def find_shell_code(words: Sequence[str]) -> Sequence[str]:
    """Return the words that a shell reads as code."""
    for index, word in enumerate(words):
        program, rest = word.rpartition("/")[2], words[index + 1 :]
        if _SHELL_PATTERN.fullmatch(program) and (start := _find_code_operand(rest)) is not None:
            # The later words are `$0`, `$1` and so on, unless the code runs them.
            code = rest[start : start + 1]
            return rest[start:] if re.search(r"\beval\b|sh +-\w*c\b|\bssh\b", "".join(code)) else code
        if program in _WITH_SHELL_FLAG and any(map(_CODE_FLAG_PATTERN.fullmatch, rest)):
            return rest
        if program in _JOINING and not index:
            return rest
        if _INLINE_SHELL_PATTERN.search(word):
            return words[index:]
    return ()


def _find_code_operand(arguments: Sequence[str]) -> int | None:
    """Return the index of the code among a shell's arguments, or None if they name a script."""
    has_flag = is_value = False
    for index, word in enumerate(arguments):
        if not (is_value or word.startswith(("-", "+"))):
            return index if has_flag else None
        has_flag |= not is_value and _CODE_FLAG_PATTERN.fullmatch(word) is not None
        is_value = not is_value and _FLAG_WITH_VALUE_PATTERN.fullmatch(word) is not None
    return None


def find_doubtful_words(words: Sequence[str]) -> list[str]:
    """Return the words that some program may run as code: a script for Python or psql, a line for the image's own
    entrypoint, or the arguments of ssh."""
    if find_shell_code(words):
        return []
    doubtful: list[str] = []
    is_remote = False
    for before, word in zip(("", *words), words, strict=False):
        rest = without_placeholders(word)
        if (
            is_remote
            or not _PLAIN_WORD_PATTERN.fullmatch(rest)
            or (rest and _OTHER_CODE_FLAG_PATTERN.fullmatch(before))
        ):
            doubtful.append(word)
        is_remote |= is_ssh(word)
    return doubtful


def is_ssh(word: str) -> bool:
    return word.rpartition("/")[2] == "ssh"


def describe_lost_variables(executor: PluginDescription, config: Mapping[str, str], option: str) -> str:
    """Return what else has to change before the shell that reads an option gets the job's variables, or ""."""
    if (executor.name, option) == ("ssh", "command") and not find_shell_option(executor.name, config):
        return "set executor_config.shell to true, because most hosts drop the variables otherwise"
    words = list_words(executor, config, option)
    programs = {word.rpartition("/")[2] for word in words}
    if "ssh" in programs:
        return "run it with the executor ssh, because the program ssh doesn't pass variables on"
    if "sudo" in programs and "-E" not in words:
        return "add -E after sudo, which drops the variables otherwise"
    if programs & {"su", "runuser"} and (flags := _LOGIN_FLAGS.intersection(words)):
        return f"remove the word {min(flags)}, because a login shell drops the variables"
    return ""
