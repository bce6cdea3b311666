"""Prints what a change would do to the runs, for terminals and as Markdown."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from dkronpy.cli.base.output import Column, Format, Listing
from dkronpy.cli.base.terminal import wrapped
from dkronpy.core.values.units import SECOND, format_duration

if TYPE_CHECKING:
    from dkronpy.cli.base.context import Context
    from dkronpy.client import WhatIf, WhatIfDependent, WhatIfJob

MAX_ROWS: Final = 50
"""The most rows of a table. The output for programs has all."""
_VERBS: Final = {
    "added": ("comes", "come"),
    "removed": ("goes", "go"),
    "moved": ("moves", "move"),
    "elsewhere": ("goes elsewhere", "go elsewhere"),
    "fewer_nodes": ("has fewer nodes", "have fewer nodes"),
    "waiting": ("waits", "wait"),
    "no_node": ("gets no node", "get no node"),
}
"""What one run does and what several do, by effect."""
_SHORTAGES: Final = {
    "elsewhere": "may go elsewhere",
    "fewer_nodes": "may have fewer nodes",
    "no_node": "may get no node",
}


class _ReportTable(NamedTuple):
    columns: Sequence[Column]
    rows: Sequence[Any]
    note: str = ""


def print_report(context: Context, answer: WhatIf) -> None:
    """Print the answer in the format of the output."""
    output = context.output
    if output.form.structured:
        output.data(answer)
    elif output.form is Format.TABULAR:
        rows = [*({**job, **job["effects"]} for job in answer["jobs"]), *answer["dependents"]]
        output.rows(rows, Listing((), ("name", "before", "after", *_VERBS, "parents")), "")
        if not answer["complete"]:
            context.note(f"dkron: the {_cut(answer)}")
    else:
        size = output.terminal.size[0]
        lines = wrapped(_summary(answer), size)
        for columns, shown, note in _sections(answer):
            lines += ["", *output.table(shown, columns), *(wrapped(note, size) if note else ())]
        for line in lines:
            output.line(line)


def print_markdown(context: Context, answer: WhatIf) -> None:
    lines = [f"**{_summary(answer)}**"]
    for columns, rows, note in _sections(answer):
        table = [
            [column.title.capitalize() for column in columns],
            ["--:" if column.right else "---" for column in columns],
            *([column.text(row).replace("_", r"\_") for column in columns] for row in rows),
        ]
        lines += ["", *(f"| {' | '.join(cells)} |" for cells in table), *(["", note] if note else [])]
    for line in lines:
        context.output.line(line)


def _summary(answer: WhatIf) -> str:
    jobs, dependents = len(answer["jobs"]), len(answer["dependents"])
    changes = f"the runs of {jobs:,} job{'s' * (jobs > 1)} change: {_effects(answer['effects'])}"
    if not jobs:
        changes = "no scheduled run changes" if dependents else "no run changes"
    text = f"From {_minute(answer['from'])} to {_minute(answer['to'])}, {changes}."
    return text if answer["complete"] else f"{text} The {_cut(answer)}."


def _cut(answer: WhatIf) -> str:
    return f"whole period is too much work: for the rest, ask with --from {answer['to']}"


def _sections(answer: WhatIf) -> list[_ReportTable]:
    jobs = sorted(answer["jobs"], key=lambda job: -sum(job["effects"].values()))
    counts = [Column(key.upper(), lambda row, key=key: f"{row[key]:,}", right=True) for key in ("before", "after")]
    sections = [
        _limited(
            jobs,
            Column("JOB", lambda job: job["name"]),
            *counts,
            Column("RUNS", lambda job: _effects(job["effects"], job.get("shift"))),
            Column("THE FIRST", _first, rank=1, least=16),
        ),
        _limited(answer["dependents"], Column("DEPENDENT", lambda job: job["name"]), Column("WHY", _why)),
    ]
    if busiest := answer.get("busiest"):
        minutes = {minute["time"]: minute for minute in (*busiest["before"], *busiest["after"])}
        rows = sorted(minutes.values(), key=lambda minute: (-max(minute["before"], minute["after"]), minute["time"]))
        note = "" if busiest["to"] == answer["to"] else f"Minutes after {_minute(busiest['to'])} were not counted."
        sections.append(
            _ReportTable([Column("BUSIEST MINUTES", lambda row: _minute(row["time"])), *counts], rows, note)
        )
    return [section for section in sections if section.rows]


def _limited(rows: Sequence[Any], *columns: Column) -> _ReportTable:
    more = len(rows) - MAX_ROWS
    return _ReportTable(columns, rows[:MAX_ROWS], f"And {more:,} more: --format json shows all." if more > 0 else "")


def _effects(counts: Mapping[str, int], shift: Mapping[str, float] | None = None) -> str:
    """Return what happens to runs: `2 come, 30 move 1h later`."""
    return ", ".join(
        f"{runs:,} {_VERBS.get(effect, (effect, effect))[runs > 1]}"
        + (f" {_shift(shift['least'], shift['most'])}" if shift and effect == "moved" else "")
        for effect, runs in counts.items()
        if runs
    )


def _shift(least: float, most: float) -> str:
    low, high = (format_duration(round(abs(seconds) * 1000) * SECOND // 1000) for seconds in (least, most))
    if least < 0 < most:
        return f"{low} earlier to {high} later"
    near, far, way = (high, low, "earlier") if least < 0 else (low, high, "later")
    return f"{near} {way}" if near == far else f"{near} to {far} {way}"


def _first(job: WhatIfJob) -> str:
    """Return the first run that changes, on the clock of the job's zone."""
    example = job["examples"][0]
    time = datetime.fromisoformat(example["time"])
    if "to" not in example:
        return _clock(time)
    to = datetime.fromisoformat(example["to"])
    if time.utcoffset() != to.utcoffset():
        return f"{_clock(time)} {time:%z} → {_clock(to, time)} {to:%z}"
    return f"{_clock(time)} → {_clock(to, time)}"


def _clock(time: datetime, since: datetime | None = None) -> str:
    """Return a time with its day, unless it has that of `since`."""
    day = "" if since is not None and since.date() == time.date() else f"{time:%a %m-%d} "
    return f"{day}{time:%H:%M:%S}".removesuffix(":00")


def _why(job: WhatIfDependent) -> str:
    reasons = (
        "its conditions change" if job["changed"] else "",
        f"runs after {', '.join(job['parents'])}" if job["parents"] else "",
        _SHORTAGES.get(job["nodes"] or "", ""),
    )
    return "; ".join(filter(None, reasons))


def _minute(text: str) -> str:
    return f"{datetime.fromisoformat(text).astimezone():%Y-%m-%d %H:%M %Z}"
