"""Says which words of a hosted executor's command are code. An input in such a word could run any command."""

import functools
import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from dkronpy.core.options.container_commands import find_shell_option
from dkronpy.core.options.options import OptionType, PluginDescription, PluginOption, option_types
from dkronpy.core.values.placeholders import without_placeholders

_SHELL_PATTERN: Final = re.compile(r"(?:r?ba|da|a|z|m?k|ya|po|fi|t?c)?sh[\d.-]*")
_BARE_SHELL_PATTERN: Final = re.compile(
    rf"(?:^|[\s/]){_SHELL_PATTERN.pattern}(?:\s++(?:[-+][A-Za-z]*[oO]\s++\w++|[-+][\w-]*+))*?"
    r"(?:\s++-[a-z]*s[a-z]*+(?:\s.*)?|\s++/dev/stdin.*|\s++\d?>.*)?\s*+$"
)
_CODE_FLAG_PATTERN: Final = re.compile(r"-[A-Zabd-z]*+c[A-Za-z]*+|--(?:session-)?command(?:=.*)?", re.DOTALL)
_FLAG_WITH_VALUE_PATTERN: Final = re.compile(r"[-+][A-Za-z]*[oO]|--rcfile|--init-file")
_INLINE_SHELL_PATTERN: Final = re.compile(r"\b(?:ba|da|a|z|k)?sh\W+-[a-z]*c\b")
_WITH_SHELL_FLAG: Final = frozenset({"su", "runuser", "flock", "script", "sg"})
"""These hand the value of their -c to a shell."""
_JOINING: Final = frozenset({"eval", "watch"})
"""These hand all their arguments to a shell."""
_OTHER_CODE_FLAG_PATTERN: Final = re.compile(r"-[ceErSp]|/[cC]|--?(?:[Cc]ommand|eval|execute|call)")
_PLAIN_WORD_PATTERN: Final = re.compile(r'\S*|\s*[{\[]\s*".*', re.DOTALL)
"""A word without blanks, or JSON."""
_RUNS_ARGUMENTS_PATTERN: Final = re.compile(r"\beval\b|sh +-\w*c\b|\bssh\b")
_MAX_SHELL_OPTIONS: Final = 20
_LOGIN_FLAGS: Final = frozenset({"-", "-l", "--login"})


class CommandWords(NamedTuple):
    """The words of an entrypoint and its command. `code` are those that a shell reads."""

    words: Sequence[str] = ()
    code: frozenset[str] = frozenset()


def read_command(executor: PluginDescription, config: Mapping[str, str], option: str) -> CommandWords:
    """Return the command that an option is a part of. Other options have no words."""
    if not _is_command(executor, option):
        return CommandWords()
    commands = [each for each in executor.options if _is_command(executor, each.name) and config.get(each.name)]
    commands.sort(key=lambda each: each.name != "entrypoint")
    return _read_options(tuple((each, config[each.name]) for each in commands))


@functools.lru_cache(8)
def _read_options(options: tuple[tuple[PluginOption, str], ...]) -> CommandWords:
    """This is cached, because each word of a command asks for it."""
    words: list[str] = []
    for option, text in options:
        with suppress(ValueError):  # The check of the options reports it.
            words += option.parse(text)
    return CommandWords(words, frozenset(_find_shell_code(words)))


def _is_command(executor: PluginDescription, option: str) -> bool:
    return option_types(executor).get(option) is OptionType.COMMAND or option == "overrides"


def is_read_by_shell(executor: PluginDescription, config: Mapping[str, str], option: str, word: str = "") -> bool:
    """Whether a shell certainly reads an option, and expands `$NAME` in it. With `word`, the answer is about that."""
    if (executor.name, option) == ("ssh", "command") or option == find_shell_option(executor.name, config):
        return True
    if _is_script_input(executor, config, option):
        return True
    code = read_command(executor, config, option).code
    return word in code if word else bool(code)


def _is_script_input(executor: PluginDescription, config: Mapping[str, str], option: str) -> bool:
    """Whether the option is the standard input of a shell that has no other script, as with `bash` or `sh -s`."""
    if (executor.name, option) != ("ssh", "input"):
        return False
    return any(_BARE_SHELL_PATTERN.search(part[-200:]) for part in re.split(r"[;&|\n]", config.get("command", "")))


def _find_shell_code(words: Sequence[str]) -> Sequence[str]:
    last_flag = max((index for index, word in enumerate(words) if _CODE_FLAG_PATTERN.fullmatch(word)), default=0)
    for index, word in enumerate(words):
        program = word.rpartition("/")[2]
        if _SHELL_PATTERN.fullmatch(program) and (start := _find_code_operand(words, index + 1)):
            # The later words are `$0`, `$1` and so on, unless the code runs them.
            return words[start:] if _RUNS_ARGUMENTS_PATTERN.search(words[start]) else [words[start]]
        if (program in _WITH_SHELL_FLAG and index < last_flag) or (program in _JOINING and not index):
            return words[index + 1 :]
        if _INLINE_SHELL_PATTERN.search(word):
            return words[index:]
    return ()


def _find_code_operand(words: Sequence[str], start: int) -> int:
    """Return the index of the code among a shell's arguments, which begin at `start`, or 0 if they name a script."""
    has_flag = is_value = False
    for index, word in enumerate(words[start : start + _MAX_SHELL_OPTIONS], start):
        if not (is_value or word.startswith(("-", "+"))):
            return index if has_flag else 0
        has_flag |= not is_value and _CODE_FLAG_PATTERN.fullmatch(word) is not None
        is_value = not is_value and _FLAG_WITH_VALUE_PATTERN.fullmatch(word) is not None
    return 0


def find_doubtful_words(words: Sequence[str]) -> list[str]:
    """Return the words that some program may run as code: a script for Python or psql, a line for the image's own
    entrypoint, or the arguments of ssh."""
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
    is_input = _is_script_input(executor, config, option)
    if (is_input or (executor.name, option) == ("ssh", "command")) and not find_shell_option(executor.name, config):
        return "set executor_config.shell to true, because most hosts drop the variables otherwise"
    words = config["command"].split() if is_input else read_command(executor, config, option).words
    programs = {word.rpartition("/")[2] for word in words}
    if "ssh" in programs:
        return "run it with the executor ssh, because the program ssh doesn't pass variables on"
    if "sudo" in programs and "-E" not in words:
        return "add -E after sudo, which drops the variables otherwise"
    if programs & {"su", "runuser"} and (flags := _LOGIN_FLAGS.intersection(words)):
        return f"remove the word {min(flags)}, because a login shell drops the variables"
    return ""
