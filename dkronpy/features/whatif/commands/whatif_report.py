"""Prints how a change would affect upcoming runs, for `dkron whatif` and `dkron apply --dry-run`."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing, OutputFormat
from dkronpy.console.terminal import wrap_text
from dkronpy.core.values.units import SECOND, format_duration
from dkronpy.util.plain_text import pluralize

if TYPE_CHECKING:
    from dkronpy.client import WhatIf, WhatIfDependent, WhatIfJob, WhatIfShadows

MAX_ROWS: Final = 50
"""Longer tables are cut off. JSON, YAML and tabular output have all rows."""
_EFFECT_VERBS: Final = {
    "added": ("is added", "are added"),
    "removed": ("is removed", "are removed"),
    "moved": ("moves", "move"),
    "elsewhere": ("goes elsewhere", "go elsewhere"),
    "fewer_nodes": ("has fewer nodes", "have fewer nodes"),
    "waiting": ("waits", "wait"),
    "no_node": ("gets no node", "get no node"),
}
"""The singular and plural verb for each effect that a change can have on runs."""
_NODE_SHORTAGE_LABELS: Final = {
    "elsewhere": "may go elsewhere",
    "fewer_nodes": "may have fewer nodes",
    "no_node": "may get no node",
}
_COUNT_COLUMNS: Final = tuple(
    Column(key.upper(), lambda row, key=key: f"{row[key]:,}", align_right=True) for key in ("before", "after")
)


class _ReportTable(NamedTuple):
    columns: Sequence[Column]
    rows: Sequence[Any]
    note: str = ""


def print_report(context: CommandContext, report: WhatIf) -> None:
    output = context.output
    if output.format.is_structured:
        output.print_data(report)
    elif output.format is OutputFormat.TABULAR:
        rows = [*({**job, **job["effects"]} for job in report["jobs"]), *report["dependents"]]
        output.print_rows(rows, Listing(keys=f"name before after {' '.join(_EFFECT_VERBS)} parents"), "")
        for line in _describe_shadows(report):
            context.warn(line)
        if not report["complete"]:
            context.note(f"dkron: the {_explain_truncation(report)}")
    else:
        size = output.terminal.size[0]
        lines = wrap_text(summarize_report(report), size)
        for columns, shown, note in _build_tables(report):
            lines += ["", *output.render_table(shown, columns), *(wrap_text(note, size) if note else ())]
        for line in lines:
            output.print_line(line)


def print_markdown(context: CommandContext, report: WhatIf) -> None:
    lines = [f"**{summarize_report(report)}**"]
    for columns, rows, note in _build_tables(report):
        table = [
            [column.title.capitalize() for column in columns],
            ["--:" if column.align_right else "---" for column in columns],
            *([column.get_text(row).replace("_", r"\_") for column in columns] for row in rows),
        ]
        lines += ["", *(f"| {' | '.join(cells)} |" for cells in table), *(["", note] if note else [])]
    for line in lines:
        context.output.print_line(line)


def summarize_report(report: WhatIf) -> str:
    jobs = len(report["jobs"])
    dependents = len(report["dependents"])
    changes = f"the runs of {jobs:,} job{'s' * (jobs > 1)} change: {_describe_effects(report['effects'])}"
    if not jobs:
        changes = "no scheduled run changes" if dependents else "no run changes"
    if shadows := report.get("shadows"):
        count = len({job["name"] for job in (*shadows["jobs"], *shadows["dependents"])})
        of_shadows = f"the runs of {pluralize(count, 'shadow')} would change after a cutover"
        changes = f"{changes}, and {of_shadows}" if jobs or dependents else f"only {of_shadows}"
    text = f"From {_format_minute(report['from'])} to {_format_minute(report['to'])}, {changes}."
    return text if report["complete"] else f"{text} The {_explain_truncation(report)}."


def _explain_truncation(report: WhatIf) -> str:
    return f"whole period is too much work: for the rest, ask with --from {report['to']}"


def _describe_shadows(report: WhatIf) -> Iterator[str]:
    if shadows := report.get("shadows"):
        for job in shadows["jobs"]:
            yield f"runs of the shadow {job['name']}: {_describe_effects(job['effects'], job.get('shift'))}"
        for dependent in shadows["dependents"]:
            yield f"runs of the shadow {dependent['name']} change: {_describe_reasons(dependent)}"


def _build_tables(report: WhatIf) -> list[_ReportTable]:
    sections = _build_job_tables(report, "JOB", "DEPENDENT")
    if shadows := report.get("shadows"):
        sections += _build_job_tables(shadows, "SHADOW", "DEPENDENT SHADOW")
    if busiest := report.get("busiest"):
        minutes = {minute["time"]: minute for minute in (*busiest["before"], *busiest["after"])}
        rows = sorted(minutes.values(), key=lambda minute: (-max(minute["before"], minute["after"]), minute["time"]))
        note = f"Minutes after {_format_minute(busiest['to'])} were not counted."
        columns = [Column("BUSIEST MINUTES", lambda row: _format_minute(row["time"])), *_COUNT_COLUMNS]
        sections.append(_ReportTable(columns, rows, "" if busiest["to"] == report["to"] else note))
    return [section for section in sections if section.rows]


def _build_job_tables(changes: WhatIf | WhatIfShadows, job_title: str, dependent_title: str) -> list[_ReportTable]:
    return [
        _build_limited_table(
            sorted(changes["jobs"], key=lambda job: -sum(job["effects"].values())),
            Column(job_title, "name"),
            *_COUNT_COLUMNS,
            Column("RUNS", lambda job: _describe_effects(job["effects"], job.get("shift"))),
            Column("THE FIRST", _describe_first_change, drop_rank=1, min_width=16),
        ),
        _build_limited_table(changes["dependents"], Column(dependent_title, "name"), Column("WHY", _describe_reasons)),
    ]


def _build_limited_table(rows: Sequence[Any], *columns: Column) -> _ReportTable:
    more = len(rows) - MAX_ROWS
    return _ReportTable(columns, rows[:MAX_ROWS], f"And {more:,} more: --format json shows all." if more > 0 else "")


def _describe_effects(counts: Mapping[str, int], shift: Mapping[str, float] | None = None) -> str:
    """Return what happens to runs: `2 come, 30 move 1h later`."""
    return ", ".join(
        f"{runs:,} {_EFFECT_VERBS.get(effect, (effect, effect))[runs > 1]}"
        + (f" {_describe_shift(shift['least'], shift['most'])}" if shift and effect == "moved" else "")
        for effect, runs in counts.items()
        if runs
    )


def _describe_shift(min_seconds: float, max_seconds: float) -> str:
    """Describe the range by which runs move, such as `1h to 2h later`. Negative seconds mean earlier."""
    low, high = (format_duration(round(abs(seconds) * 1000) * SECOND // 1000) for seconds in (min_seconds, max_seconds))
    if min_seconds < 0 < max_seconds:
        return f"{low} earlier to {high} later"
    near, far, direction = (high, low, "earlier") if min_seconds < 0 else (low, high, "later")
    return f"{near} {direction}" if near == far else f"{near} to {far} {direction}"


def _describe_first_change(job: WhatIfJob) -> str:
    """Return the time of the job's first affected run, and its new time if it moves, in the job's time zone."""
    example = job["examples"][0]
    time = datetime.fromisoformat(example["time"])
    if "to" not in example:
        return _format_clock(time)
    to = datetime.fromisoformat(example["to"])
    if time.utcoffset() != to.utcoffset():
        return f"{_format_clock(time)} {time:%z} → {_format_clock(to, time)} {to:%z}"
    return f"{_format_clock(time)} → {_format_clock(to, time)}"


def _format_clock(time: datetime, since: datetime | None = None) -> str:
    """Format a time with its date. Leave out the date if it is the same as that of `since`."""
    day = "" if since is not None and since.date() == time.date() else f"{time:%a %m-%d} "
    return f"{day}{time:%H:%M:%S}".removesuffix(":00")


def _describe_reasons(job: WhatIfDependent) -> str:
    reasons = (
        "its conditions change" if job["changed"] else "",
        f"runs after {', '.join(job['parents'])}" if job["parents"] else "",
        _NODE_SHORTAGE_LABELS.get(job["nodes"] or "", ""),
    )
    return "; ".join(filter(None, reasons))


def _format_minute(text: str) -> str:
    return f"{datetime.fromisoformat(text).astimezone():%Y-%m-%d %H:%M %Z}"
