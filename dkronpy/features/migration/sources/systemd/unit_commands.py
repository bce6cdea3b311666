"""Turns the command lines of systemd's services into lines for a shell, as `systemd.service(5)` defines them."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from dkronpy.features.migration.sources.systemd.unit_files import Unit, UnitError, split_commands
from dkronpy.features.migration.sources.systemd.unit_places import SYSTEM

VARIABLE: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*", re.ASCII)
"""The name of a variable."""
_HOST: Final = {"H": '"$(uname -n)"', "l": '"$(uname -n | cut -d. -f1)"'}
"""Specifiers for the node's name, and how a shell writes them."""
_DYNAMIC: Final = re.compile(r"\$\$|\$\{([^}:]*)\}|\0([Hl])")
"""A dollar sign, a variable or, after a NUL, a specifier of _HOST. systemd does not know `${A:-b}`."""


class Specifiers:
    """Replaces specifiers such as `%n` in a unit's settings."""

    def __init__(self, unit: Unit) -> None:
        stem, path = unit.name.rpartition(".")[0], unit.machine.there(unit.path)
        prefix, at, instance = stem.partition("@")
        last = prefix.rpartition("-")[2]
        known = {"n": unit.name, "N": stem, "p": prefix, "i": instance, "j": last}
        known |= {"y": str(path), "Y": str(path.parent)}
        known |= {"P": _unescaped(prefix), "I": _unescaped(instance), "J": _unescaped(last)}
        known |= {"T": "/tmp", "V": "/var/tmp"}
        known["f"] = "/" + _unescaped(instance if at else prefix).lstrip("/")
        if owner := unit.owner:
            home, number = owner.home, owner.number
            known |= {"h": home, "E": f"{home}/.config", "C": f"{home}/.cache", "t": f"/run/user/{number}"}
            known |= {"u": owner.name, "U": str(number)}
        elif str(path.parent.absolute()).endswith(tuple(map(str, SYSTEM))):  # other units may be a user's
            known |= {"h": "/root", "E": "/etc", "C": "/var/cache", "S": "/var/lib", "L": "/var/log", "t": "/run"}
            known |= {"u": "root", "U": "0", "g": "root", "G": "0"}
        self._known = known

    def __call__(self, text: str, *, command: bool = False) -> str:
        """Return the text with specifiers replaced. In a command, those for the node's name stay, after a NUL."""

        def value(match: re.Match[str]) -> str:
            letter = match[1]
            if command and letter in _HOST:
                return f"\0{letter}"
            if letter not in self._known:
                raise UnitError(f"%{letter} depends on the machine: write its value, or %%{letter} for a percent sign")
            return self._known[letter]

        return "%".join(re.sub(r"%([A-Za-z0-9])", value, part) for part in text.split("%%"))


def _unescaped(text: str) -> str:
    data = text.replace("-", "/").encode()
    return re.sub(rb"\\x([0-9a-f]{2})", lambda match: bytes([int(match[1], 16)]), data).decode(errors="replace")


@dataclass(frozen=True)
class Command:
    """A command line of a unit for a shell."""

    line: str
    plain: bool
    """Whether it needs no shell."""
    optional: bool
    """Whether the next commands run even if it fails."""
    privileged: str
    """Its prefixes that run it with more rights than the others."""
    dropped: tuple[str, ...]
    """Arguments that systemd removes, because they begin with `$` and are no variable."""


def commands_of(text: str, specifiers: Specifiers, env: Mapping[str, str]) -> list[Command]:
    """Return the commands of an `ExecStart=`. `env` has the variables whose values are known. Raises UnitError."""
    return [_command(words, specifiers, env) for words in split_commands(text)]


def _command(words: list[str], specifiers: Specifiers, env: Mapping[str, str]) -> Command:
    match = re.match(r"[-@:+!|]*", words[0])
    marks = match[0] if match else ""
    program, *arguments = [specifiers(word, command=True) for word in (words[0][len(marks) :], *words[1:])]
    if "@" in marks:  # the first argument is argv[0]
        arguments = arguments[1:]
    if not program:
        raise UnitError("it is not a command: write a program after the prefixes")
    if "$" in program:
        raise UnitError(f"systemd replaces no variables in the program {program!r}: write its path")
    text, plain = _for_shell(program)
    shown, dropped = [text], list[str]()
    for word in arguments:
        if ":" in marks:
            text, fixed = _for_shell(word.replace("$", "$$"))
        elif word[:1] != "$" or word[1:2] in ("{", "$"):
            text, fixed = _for_shell(word)
        elif VARIABLE.fullmatch(word[1:]):
            text, fixed = _split_variable(word[1:], env)
        else:
            dropped.append(word)
            continue
        shown += [text] if text else []
        plain = plain and fixed
    privileged = "".join(mark for mark in marks if mark in "+!|")
    return Command(" ".join(shown), plain, "-" in marks, privileged, tuple(dropped))


def _split_variable(name: str, env: Mapping[str, str]) -> tuple[str, bool]:
    """Return text for a variable that becomes several words, and whether it needs no shell. Unlike a shell, systemd
    removes quotes in the value and expands no patterns, so such a value is written out."""
    value = env.get(name, "")
    return (f"${name}", False) if splits_alike(value) else (shlex.join(_split_value(value)), True)


def splits_alike(value: str) -> bool:
    """Whether a shell and systemd split this value of a variable into the same words."""
    return not re.search(r"""["'\\*?\[]""", value)


def _split_value(value: str) -> list[str]:
    words: list[str] = []
    word: str | None = None
    quote = ""
    chars = iter(value)
    for char in chars:
        if char == "\\":
            word = (word or "") + next(chars, "")
        elif char == quote:
            quote = ""
        elif not quote and char in "\"'":
            quote, word = char, word or ""
        elif not quote and char in " \t\n\r":
            words += [] if word is None else [word]
            word = None
        else:
            word = (word or "") + char
    return words if word is None else [*words, word]


def _for_shell(word: str) -> tuple[str, bool]:
    """Return a word for a shell, and whether it is the same without a shell."""
    parts: list[str] = []
    literal, position = "", 0
    for match in _DYNAMIC.finditer(word):
        literal += word[position : match.start()]
        position = match.end()
        if match[0] == "$$":
            literal += "$"
            continue
        parts += [shlex.quote(literal)] if literal else []
        literal = ""
        if match[2]:
            parts.append(_HOST[match[2]])
        elif VARIABLE.fullmatch(match[1]):
            parts.append(f'"${{{match[1]}}}"')
        else:  # systemd finds no such variable
            parts.append("''")
    literal += word[position:]
    if not parts:
        return shlex.quote(literal), True
    return "".join([*parts, shlex.quote(literal)] if literal else parts), False
