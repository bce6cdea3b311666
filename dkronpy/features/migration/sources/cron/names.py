"""Names the lines of a crontab after the work that they do: `stock` for `cd /srv && php stock.php`."""

from __future__ import annotations

import re
import unicodedata
from collections import defaultdict
from collections.abc import Iterator, Sequence
from itertools import pairwise
from typing import Final, NamedTuple

from dkronpy.core.model.names import spelled
from dkronpy.features.migration.importer.mapped import BUILTIN, program_name

# ---- Gives the lines of a crontab names that tell them apart.

_MOST_DETAILS: Final = 3


class Work(NamedTuple):
    """What a command does. `details` tell it from others of its `name`, the most telling first."""

    name: str
    details: tuple[str, ...] = ()


def wishes(commands: Sequence[str]) -> list[str]:
    """Return a name for each command. Commands only share one if they have no word that tells them apart."""
    works = [work_of(command) for command in commands]
    for _ in range(_MOST_DETAILS):
        groups: defaultdict[str, list[int]] = defaultdict(list)
        for index, work in enumerate(works):
            groups[work.name].append(index)
        for name, group in groups.items():
            shared = set(works[group[0]].details).intersection(*(works[index].details for index in group))
            for index in group if len(group) > 1 else ():
                own = [detail for detail in works[index].details if detail not in shared]
                works[index] = Work("-".join([name, *own[:1]]), tuple(own[1:]))
    return [work.name for work in works]


def work_of(command: str) -> Work:
    """Return what the first program does that is no preparation, such as `cd` or a test."""
    folders: list[str] = []
    steps = [*_steps(command)]
    for index, step in enumerate(steps):
        if step.words[0] == "cd":
            folders = _folders(f"{step.words[-1]}/")
        elif not _prepares(step.words[0]):
            name, details = _named(step.words, folders)
            later = (_stem(other.words[0]) for other in steps[index + 1 :] if not _prepares(other.words[0]))
            details += [*folders, *map(_stem, step.files), *later]
            return Work(name, tuple(dict.fromkeys(word for word in details if word and word not in name.split("-"))))
    last = steps[-1] if steps else _Step([command], [])
    return Work(program_name(last.words[0]), tuple(filter(None, map(_stem, last.files))))


# ---- Splits a command into the programs that it runs, and takes away those that only start another one.

_TOKEN: Final = re.compile(
    r"""(?P<comment>\#.*)|(?P<redirection>(?:\d|&)?[<>]+&?)|(?P<operator>[;&|()\n])"""
    r"""|(?:\\.|'[^']*'|"(?:[^"\\]|\\.)*"|`[^`]*`|\$\((?:[^()]|\([^()]*\))*\)|[^\s;&|()<>])+""",
    re.DOTALL,
)
_QUOTES: Final = re.compile(r"""'([^']*)'|"((?:[^"\\]|\\.)*)\"""")
_KEYWORD: Final = re.compile(r"[{}!]|if|then|elif|else|fi|while|until|do|done|exec|time|\w+=.*|\$\(.*\)", re.DOTALL)
_SHELL: Final = re.compile(r"(?:ba|da|a|k|z)?sh|su|runuser|flock")
"""Programs that run the command after `-c`."""
_WRAPPERS: Final = {
    "bundle exec": (0, ""),
    "busybox": (0, ""),
    "chronic": (0, ""),
    "chroot": (1, ""),
    "chrt": (1, ""),
    "conda run": (0, "-n -p --name"),
    "cronic": (0, ""),
    "cronitor exec": (1, ""),
    "doas": (0, "-u"),
    "docker compose exec": (1, "-u -w -e --user"),
    "docker exec": (1, "-u -w -e --user"),
    "docker-compose exec": (1, "-u -w -e --user"),
    "env": (0, "-u -C"),
    "flock": (1, "-w -E --wait --timeout"),
    "gosu": (1, ""),
    "ionice": (0, "-c -n"),
    "lockf": (1, "-t"),
    "nice": (0, "-n"),
    "nohup": (0, ""),
    "npx": (0, ""),
    "pipenv run": (0, ""),
    "podman exec": (1, "-u -w -e --user"),
    "poetry run": (0, ""),
    "run-one": (0, ""),
    "runuser": (0, "-u -g"),
    "setsid": (0, ""),
    "stdbuf": (0, ""),
    "su-exec": (1, ""),
    "sudo": (0, "-u -g --user"),
    "systemd-cat": (0, "-t -p"),
    "taskset": (1, ""),
    "timeout": (1, "-k -s"),
    "uv run": (0, "--directory --project"),
    "xvfb-run": (0, ""),
}
"""Programs that run another one: how many arguments they have before it, and their options that take a value."""
INTERPRETER: Final = re.compile(r"(?:php|python|perl|ruby|node|java)[0-9.]*")
"""Programs that run a file."""
_RUNS_FILE: Final = re.compile(rf"{INTERPRETER.pattern}|(?:ba|da|a|k|z)?sh|php-c[gl]i|nodejs|Rscript|lua|\$\{{?\w+\}}?")
_DEEPEST: Final = 20
"""How many wrappers to take away."""


class _Step(NamedTuple):
    """A program with its arguments, and the files of its redirections."""

    words: list[str]
    files: list[str]


def _steps(command: str, depth: int = 0) -> Iterator[_Step]:
    step, redirected = _Step([], []), False
    for token in [*_TOKEN.finditer(command), None]:
        if token is None or token.lastgroup in ("operator", "comment"):
            yield from _unwrapped(step, depth)
            step = _Step([], [])
        elif token.lastgroup is None:
            word = _QUOTES.sub(lambda match: match[1] or match[2] or "", token[0])
            if not redirected:
                step.words.append(word)
            elif not word.isdigit() and not word.startswith("/dev/"):
                step.files.append(word)
        redirected = token is not None and token.lastgroup == "redirection"


def _unwrapped(step: _Step, depth: int) -> Iterator[_Step]:
    words = step.words
    for level in range(depth, _DEEPEST):
        while words and _KEYWORD.fullmatch(words[0]):
            words = words[1:]
        if not words:
            return
        program = words[0].rpartition("/")[2]
        if _SHELL.fullmatch(program) and (script := _script(program, words[1:])):
            yield from (inner._replace(files=inner.files + step.files) for inner in _steps(script, level + 1))
            return
        if not (started := _started([program, *words[1:]])):
            break
        words = started
    if words:
        yield step._replace(words=words)


def _script(program: str, arguments: Sequence[str]) -> str:
    """Return the command after `-c`. A shell's options end at its first argument, the others' after a user or lock."""
    operands = int(not program.endswith("sh"))
    for before, word in pairwise(["", *arguments]):
        if re.fullmatch(r"-[a-z]*c|--command", before):
            return word
        operands -= not word.startswith("-") and before not in ("-o", "-s", "-w")
        if operands < 0:
            break
    return ""


def _started(words: list[str]) -> list[str]:
    """Return the program that a wrapper or an interpreter starts, with its arguments; nothing for other programs."""
    for length in (3, 2, 1):
        if wrapper := _WRAPPERS.get(" ".join(words[:length])):
            operands, options = wrapper
            return _after_options(words[length:], options.split())[operands:]
    if not _RUNS_FILE.fullmatch(words[0]):
        return []
    rest = _after_options(words[1:], ("-d", "-W", "-X", "-I", "-o", "-cp", "-classpath"))
    options = words[1 : len(words) - len(rest)]
    if "-c" in options and words[0].startswith("php"):  # the file with its settings
        return _started([words[0], *rest[1:]])
    if {"-c", "-r"}.intersection(options) or ("-e" in options and not words[0].endswith("sh")):  # code, not a file
        return []
    if words[0].startswith("$") and not (rest and re.search(r"[./]", rest[0])):
        return []
    return [rest[0].replace(".", "/"), *rest[1:]] if rest and "-m" in options else rest


def _after_options(words: list[str], with_values: Sequence[str]) -> list[str]:
    at = 0
    while at < len(words) and words[at].startswith("-"):
        at += 2 if words[at] in with_values else 1
    return words[at:]


# ---- Names a program after its file, its task or its URL.

_PREPARATION: Final = re.compile(
    r"\[+|cat|date|e?grep|logger|mkdir|mountpoint|nvm|pgrep|pidof|ping|ps|rvm|sleep|touch|which|workon"
)
_RUNNERS: Final = frozenset(
    {"artisan", "console", "django-admin", "drush", "flask", "make", "manage", "npm", "occ", "rails", "rake", "spark"}
    | {"pnpm", "yarn", "yii"}
)
"""Programs whose first argument is the task."""
_TOOLS: Final = frozenset(
    {"apt", "apt-get", "aws", "borg", "certbot", "docker", "docker-compose", "find", "git", "kubectl", "magento"}
    | {"podman", "rclone", "restic", "rm", "rsync", "run-parts", "service", "systemctl", "tar", "wp", "zfs", "zpool"}
)
"""Programs whose name says little without their first arguments."""
_VAGUE: Final = re.compile(
    r"app|apps|bin|cli|cron|crons|cronjobs?|current|dist|etc|home|htdocs|html|index|jobs?|lib|local|main|opt|public"
    r"|public_html|root|run|sbin|scripts?|src|srv|start|tasks?|usr|var|www|__main__|api|v?\d+"
)
"""Names of files and directories that could be anybody's."""
_ENDING: Final = re.compile(
    r"(?:\.(?:tar|[a-z]{1,3}\d?|bash|phar|json|yaml|html|conf|lock|service)){1,3}$", re.IGNORECASE
)
_SECRET: Final = re.compile(r"pass|pwd|secret|token|key|auth|bearer|^-[pHuaP]$|^-p.|^--(?:user|header)", re.IGNORECASE)
"""Options whose values must not end up in a name."""
_RANDOM: Final = re.compile(r"(?:\d[a-z]+){2}\d|[0-9a-f]{8}-[0-9a-f]{4}-|\d{9}|(?=[^_-]*\d)[^_-]{25}")
_MIXED: Final = re.compile(r"(?<![\w-])(?=[\w-]*\d)(?=[\w-]*[a-z])(?=[\w-]*[A-Z])[\w-]{16,}")
"""What looks like an id or a token."""
_LONGEST: Final = 40


def _prepares(program: str) -> bool:
    name = program.rpartition("/")[2]
    return bool(BUILTIN.fullmatch(name) or _PREPARATION.fullmatch(name))


def _named(words: Sequence[str], folders: Sequence[str]) -> tuple[str, list[str]]:
    """Return a program's name, and what may tell it from others. `folders` are those in which it runs."""
    program, arguments = words[0], [*_telling(words[1:])]
    name = _stem(program) or program_name(" ".join([program, *arguments]))
    places = _folders(program)
    details = [*(word for argument in arguments for word in _words(argument)), *places]
    operands = [word for before, word in pairwise(["", *arguments]) if "-" not in (word[:1], _option(before))]
    if name in ("curl", "wget") and (url := next((word for word in arguments if "://" in word), "")):
        return next(iter(_words(url)), name), details
    if name in _RUNNERS and (tasks := [word for word in operands if word not in ("run", "runner") and "=" not in word]):
        return _word(tasks[0].rpartition("/")[2]) or name, details
    if name == "tar" and arguments[:1] == operands[:1]:  # its options need no dash
        operands = operands[1:]
    if name in _TOOLS:
        return "-".join([name, *_objects(operands)]), details
    if _VAGUE.fullmatch(name) and (place := [*places, *folders]):
        return f"{place[0]}-{name}".replace("-__main__", ""), details
    return name, details


def _option(word: str) -> str:
    """Return `-` for an option that probably takes the next word as its value."""
    return "-" if re.fullmatch(r"-[A-Zefn]|--(?:env|file|name|path|prefix)", word) else ""


def _objects(operands: Sequence[str]) -> Iterator[str]:
    """Yield a tool's subcommands, and what it works on."""
    for operand in operands[:2]:
        yield from _words(operand)[:1]
        if "/" in operand:
            return


def _telling(arguments: Sequence[str]) -> Iterator[str]:
    """Yield the arguments without credentials."""
    for before, word in pairwise(["", *arguments]):
        hidden = before.startswith("-") and "=" not in before and _SECRET.search(before)
        if not hidden and not (re.match(r"-|\w+=", word) and _SECRET.search(word.partition("=")[0])):
            yield word


def _words(argument: str) -> list[str]:
    """Return the words for a name in an argument, the most telling first."""
    argument = _MIXED.sub("", argument)
    if url := re.fullmatch(r"\w+://(?:[^/]*@)?([^/:?]*)[^/?]*([^?]*)\??(.*)", argument, re.DOTALL):
        host, path, query = url.groups()
        path = "" if re.search(r"hook|ping|token|key|/bot", f"{host}{path}") else path  # its end is a credential
        values = (_word(part.partition("=")[2]) for part in _telling(query.split("&")))
        words = [*_folders(f"{path}/"), _stem(host.removeprefix("www.")), *values]
    else:
        value = argument.rpartition("=")[2]
        words = [_stem(value), *_folders(value)] if " " not in value else []
    return [word for word in words if word and not _RANDOM.search(word)]


def _folders(path: str) -> list[str]:
    """Return the telling names of the directories in a path, the innermost first."""
    names = map(_stem, reversed(path.split("/")[:-1]))
    return [name for name in names if name and not _VAGUE.fullmatch(name) and not _RANDOM.search(name)]


def _stem(path: str) -> str:
    """Return a file's name without its directory, its ending, and the parts that the shell fills in."""
    name = re.sub(r"\$\([^)]*\)|`[^`]*`|\$\{[^}]*\}|\$\w+", "", path).rstrip("/").rpartition("/")[2]
    return _word(_ENDING.sub("", name))


def _word(text: str) -> str:
    return spelled(re.sub(r"\W+", "-", unicodedata.normalize("NFKC", text)))[:_LONGEST].strip("-")
