"""Explains where a strict job's text has stopped. The shell's reports (see `core/options/strict_code.py`) only select a
part of the text, so the explanation never has a variable's value."""

import re
import signal
from collections.abc import Sequence
from typing import Final, NamedTuple

from dkronpy.core.model.runs.explanation import describe_exit_code
from dkronpy.core.options.pipelines import Pipeline, Span, find_pipelines

_REPORT_PATTERN: Final = re.compile(
    r"dkron: (?:line (\d{1,9})|a command) stopped the script with exit code (\d{1,3})"
    r"(?: \(parts:((?: \d{1,3})++); last command: (.*)\))?\r?$",
    re.MULTILINE,
)
_EXPLANATION_PATTERN: Final = re.compile(r"(?:line \d+|a command) failed with exit code ")
_REDIRECTION_PATTERN: Final = re.compile(r"\d?[<>]|&>")
_BLOCK_START_PATTERN: Final = re.compile(r"(?:while|until|for|if|case)\s")
_CONDITION_PATTERN: Final = re.compile(r"^(?:(?:if|elif|!) )+")
_NO_COMMAND_PATTERN: Final = re.compile(r"""(?:[\s;)}"`]|#.*+|fi\b|esac\b)*+""")
_BLOCK_ENDS: Final = ("}", "done", "fi", "esac")
_BROKEN_PIPE: Final = 128 + signal.SIGPIPE
_BROKEN_PIPE_ADVICE: Final = (
    "A later command had stopped reading, as head does. To allow that, write each one before it as "
    f"{{ COMMAND || test $? = {_BROKEN_PIPE}; }}"
)


class _Report(NamedTuple):
    """`parts` are the exit codes of a pipeline's commands, and `command` is the beginning of one of those.
    `line` is 0 if the shell doesn't know it."""

    line: int
    code: int
    parts: tuple[int, ...]
    command: str

    @property
    def culprit(self) -> int:
        """The index of the part that failed. A broken pipe may only be the effect of a later part's failure."""
        return min(range(len(self.parts)), key=lambda n: (not self.parts[n], self.parts[n] == _BROKEN_PIPE))


def is_stop_explanation(error: str) -> bool:
    """Whether an execution's error says where its text has stopped. The reason is then still in the output."""
    return _EXPLANATION_PATTERN.match(error) is not None


def explain_stop(text: str, reports: str) -> str:
    """Return the error of a run, or "" if no failed command has stopped it. `text` is "" if it is unknown."""
    *earlier, report = [None, *map(_parse_report, _REPORT_PATTERN.findall(reports))]
    if report is None:
        return ""
    if not report.line:
        detail = _BROKEN_PIPE_ADVICE if report.code == _BROKEN_PIPE else "Install bash there to get its line"
        return f"a command failed with exit code {report.code}. {detail}"
    pipelines = [*find_pipelines(text)]
    pipeline = _find_pipeline(text, pipelines, report)
    if pipeline and (inner := earlier[-1]) and _is_cause(inner, text, pipeline[report.culprit], report):
        report, pipeline = inner, _find_pipeline(text, pipelines, inner)
    code = report.parts[report.culprit]
    if pipeline:
        part = pipeline[report.culprit]
        number = _line_of(text, part.start)
        lines = text.split("\n")[_line_of(text, pipeline[0].start) - 1 : _line_of(text, pipeline[-1].end)]
        command, shown = _CONDITION_PATTERN.sub("", _tidy(text[part.start : part.end])), _tidy("\n".join(lines))
        is_whole = command == shown or shown.partition("=")[2] == f"$({command})"
        place = "" if is_whole else f" in `{_shorten(command, 60)}`"
    else:
        number = report.line
        shown = _tidy("".join(text.split("\n")[number - 1 : number]))
        place = f" in part {report.culprit + 1} of the pipe" if len(report.parts) > 1 else ""
    if code == _BROKEN_PIPE:
        return f"line {number} failed with exit code {code}{place}: {_shorten(shown, 70)}. {_BROKEN_PIPE_ADVICE}"
    # grep says nothing itself, and it is the most common reason why a script that used to go on stops.
    has_no_match = code == 1 and pipeline and text.startswith(("grep ", "egrep "), pipeline[report.culprit].start)
    result = "exit code 1 (grep found no line)" if has_no_match else describe_exit_code(code)
    failure = f"line {number} failed with {result}{place}"
    return f"{failure}: {_shorten(shown, 150)}" if shown else failure


def is_early_stop(text: str, reports: str) -> bool:
    """Whether the text has stopped before its last command, or with an exit code that hides another in its pipe."""
    found = _REPORT_PATTERN.findall(reports)
    if not found or (report := _parse_report(found[-1])) is None or not report.line:
        return False
    if sum(code not in (0, _BROKEN_PIPE) for code in report.parts) > 1:
        return True
    pipeline = _find_pipeline(text, [*find_pipelines(text)], report)
    rest = text[pipeline[-1].end :] if pipeline else "\n".join(text.split("\n")[report.line :])
    return _NO_COMMAND_PATTERN.fullmatch(rest) is None


def _parse_report(fields: tuple[str, str, str, str]) -> _Report | None:
    line, code, command = int(fields[0] or 0), int(fields[1]), fields[3]
    parts = tuple(map(int, fields[2].split()))
    if code == next(filter(None, reversed(parts)), 0):
        return _Report(line, code, parts, command)
    # For tests, bash leaves the parts of an earlier pipe. For the redirection of a loop, it leaves the line, too.
    return _Report(line, code, (code,), command) if not parts or command.startswith(("[[", "((")) else None


def _find_pipeline(text: str, pipelines: Sequence[Pipeline], report: _Report) -> Pipeline:
    """Return the pipeline that a report is about, or none if that is uncertain."""
    start = sum(len(line) + 1 for line in text.split("\n")[: report.line - 1])
    end = start + len(text[start:].partition("\n")[0])
    found = [each for each in pipelines if len(each) == len(report.parts)]
    found = [each for each in found if each[0].start <= end and each[-1].end > start]
    if len(found) > 1:
        wanted = _squeeze(report.command)
        commands = {each: [_squeeze(text[part.start : part.end]) for part in each] for each in found}
        found = [each for each in found if wanted in commands[each]] or [
            each for each in found if any(command.startswith(wanted) for command in commands[each])
        ]
    return found[0] if len(found) == 1 else ()


def _is_cause(inner: _Report, text: str, part: Span, outer: _Report) -> bool:
    """Whether the last failure in a subshell has made this part of a pipeline fail. It may have been an earlier one."""
    if inner.code != outer.parts[outer.culprit]:
        return False
    command = text[part.start : part.end].strip()
    if _BLOCK_START_PATTERN.match(command):
        return inner.line >= outer.line
    is_within = _line_of(text, part.start) <= inner.line <= _line_of(text, part.end)
    return command.partition(" ")[0] in _BLOCK_ENDS or (
        is_within and _squeeze(inner.command) in "".join(command.split())
    )


def _line_of(text: str, position: int) -> int:
    return text.count("\n", 0, position) + 1


def _squeeze(command: str) -> str:
    """Return what a command still has after bash has reformatted it."""
    return "".join(_REDIRECTION_PATTERN.split(_tidy(command), maxsplit=1)[0].split())


def _tidy(code: str) -> str:
    return " ".join(code.replace("\\\n", " ").split())


def _shorten(text: str, chars: int) -> str:
    return text if len(text) <= chars else f"{text[: chars - 1]}…"
