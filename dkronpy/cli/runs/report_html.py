"""The HTML pages of `dkron report`, with charts as inline SVG. Pages load no scripts, fonts or images."""

from collections.abc import Iterable, Sequence
from datetime import datetime
from html import escape
from typing import Final, NamedTuple
from urllib.parse import quote

from dkronpy.cli.runs.executions import describe_cause, format_past_time, name_trigger
from dkronpy.cli.runs.logs import ENDED_STATES
from dkronpy.cli.runs.stats import compute_stats, measure_seconds
from dkronpy.client import Day, Execution, Job
from dkronpy.console.job_words import describe_idle_state, describe_script
from dkronpy.console.output import format_cell
from dkronpy.console.terminal import format_seconds, format_time
from dkronpy.core.model import job as model
from dkronpy.core.model.plain_secrets import find_plaintext_secrets
from dkronpy.core.values.passwords import hide_password_lines
from dkronpy.core.values.units import format_approximate_duration

_HIDDEN: Final = "(hidden, because it seems to hold a password)"
_STYLESHEET: Final = """
:root {
  --text: #1b1f24; --dim: #6a737d; --line: #e1e4e8; --back: #fff; --good: #1a7f37; --bad: #cf222e; --odd: #9a6700 }
@media (prefers-color-scheme: dark) { :root {
  --text: #e6edf3; --dim: #8b949e; --line: #30363d; --back: #0d1117; --good: #3fb950; --bad: #f85149; --odd: #d29922 } }
body { font: 15px/1.5 system-ui, sans-serif; color: var(--text); background: var(--back);
  max-width: 72rem; margin: 2rem auto; padding: 0 1rem }
h1 { font-size: 1.5rem } h2 { font-size: 1.15rem; margin-top: 2rem } a { color: inherit }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; padding: .3rem .6rem; border-bottom: 1px solid var(--line); vertical-align: top }
th { color: var(--dim); font-weight: 500 }
.success, .ok { color: var(--good) } .failed, .timed_out, .lost, .critical { color: var(--bad) }
.killed, .skipped, .missed, .partially_failed, .warning, .unknown { color: var(--odd) }
pre { background: color-mix(in srgb, var(--line) 35%, var(--back)); padding: 1rem; white-space: pre-wrap;
  overflow-wrap: anywhere }
footer, .dim { color: var(--dim) } svg { max-width: 100% } svg .g { fill: var(--good) } svg .b { fill: var(--bad) }
svg text { fill: var(--dim); font: 11px system-ui, sans-serif }
"""
FAILED_STATES: Final = ("failed", "timed_out", "killed", "lost")
_MAX_RECENT_FAILURES = 10
_MAX_RECENT_RUNS = 25


class ReportSite(NamedTuple):
    """Data that all pages share: the time of the report (RFC 3339), the server, and the suffix of the files."""

    created_at: str
    server: str
    suffix: str = ".html"

    def render_page(self, title: str, body: str, root: str) -> str:
        """Wrap `body` in an HTML document. `root` is the relative path from the page to the top of the site."""
        return (
            f'<!doctype html><html lang="en"><head><meta charset="utf-8"><title>{escape(title)}</title>'
            '<meta name="viewport" content="width=device-width,initial-scale=1">'
            f"<style>{_STYLESHEET}</style></head><body>"
            f'<p class="dim"><a href="{root}index{self.suffix}">All jobs</a></p><h1>{escape(title)}</h1>{body}'
            f"<footer><p>{escape(self.server)}, {escape(format_time(self.created_at))}</p></footer></body></html>\n"
        )

    def link_to_job(self, name: str, root: str) -> str:
        return f'<a href="{root}{quote(name)}/index{self.suffix}">{escape(name)}</a>'

    def link_to_run(self, run: Execution, root: str, text: str) -> str:
        if run["state"] not in ENDED_STATES:
            return escape(text)
        return f'<a href="{root}{quote(run["job_name"])}/{quote(file_name(run["id"]))}{self.suffix}">{escape(text)}</a>'


def file_name(execution: str) -> str:
    """Return the file name for an execution's id. It may contain a slash from the node's name."""
    return execution.replace("/", "_")


def render_index_page(site: ReportSite, jobs: Sequence[Job], runs: Sequence[Execution], days: Sequence[Day]) -> str:
    """Return the page of all jobs. `runs` are newest first."""
    bad = [run for run in runs if run["state"] in FAILED_STATES][:_MAX_RECENT_FAILURES]
    ran = [run for run in runs if run["state"] in ENDED_STATES][:_MAX_RECENT_RUNS]
    stats = {summary.name: summary for summary in compute_stats(runs)}
    rows: list[Sequence[str]] = []
    for job in jobs:
        summary = stats.get(job["name"])
        last_run = max(filter(None, (job["last_success"], job["last_error"])), key=datetime.fromisoformat, default=None)
        rows.append(
            (
                site.link_to_job(job["name"], ""),
                escape(job["schedule"]),
                # A job that runs a Nagios plugin shows the plugin's status, which is in `check`.
                _render_state((not job.get("shadow") and job.get("check")) or describe_idle_state(job)),
                format_time(last_run),
                format_time(job["last_success"]),
                f"{summary.success_rate * 100:.4g} %" if summary else "",
                render_bars(summary.durations[-40:], summary.outcomes[-40:], width=120, height=20) if summary else "",
            )
        )
    headers = ("Job", "Schedule", "State", "Last run", "Last success", "Success", "Recent durations")
    body = f"<h2>Runs per day</h2>{render_day_chart(days)}" if days else ""
    body += _render_section("Recent failures", _render_runs(site, bad, "", job=True))
    body += _render_section("Recent runs", _render_runs(site, ran, "", job=True))
    body += _render_section("Jobs", _render_table(headers, rows))
    return site.render_page("Jobs", body, "")


def render_job_page(site: ReportSite, job: Job, runs: Sequence[Execution]) -> str:
    """Return the page of one job. `runs` are newest first."""
    stats = compute_stats(runs)
    facts: dict[str, str] = {
        "Schedule": job["schedule"],
        "Time zone": job["timezone"],
        "After": job["parent_job"],
        "Owner": job["owner"],
        "Command": _describe_command(job),
        "Script": describe_script(job),
        "Next": format_time(job["next"]) if job["next"] else "",
    }
    chart = ""
    if stats:
        summary = stats[0]
        row = summary.to_row()
        facts["Success"] = f"{summary.success} of {row['runs']} runs, {summary.success_rate * 100:.4g} %"
        percentiles = (("median", "p50"), ("90 %", "p90"), ("longest", "max"))
        if summary.durations:
            facts["Durations"] = ", ".join(f"{name} {format_seconds(row[key])}" for name, key in percentiles)
        chart = render_bars(summary.durations[-200:], summary.outcomes[-200:], width=900, height=120, scale=True)
    list_of_facts = _render_table((), [(escape(name), _render_text(text)) for name, text in facts.items() if text])
    title = job["displayname"] or job["name"]
    body = list_of_facts + _render_section("Durations", chart)
    body += _render_section("Runs", _render_runs(site, runs, "../"))
    return site.render_page(title, body, "../")


def render_run_page(site: ReportSite, run: Execution, output: str, omission_note: str) -> str:
    """Return the page of one run. `omission_note` says which part of the output is omitted."""
    facts = [
        ("Job", site.link_to_job(run["job_name"], "../")),
        ("State", _render_state(run["state"]) + (f" ({_render_state(run['check'])})" if run.get("check") else "")),
        ("Exit code", format_cell(run["exit_code"])),
        ("Error", escape(_hide_passwords(run["error"]))),
        ("Node", escape(run["node_name"])),
        (
            "Trigger",
            escape(
                " ".join(filter(None, (_describe_trigger(run), _hide_passwords(run.get("trigger_description") or ""))))
            ),
        ),
        ("Due", format_time(run["fire_time"])),
        ("Started", format_time(run["started_at"])),
        ("Finished", format_time(run["finished_at"])),
        ("Took", format_seconds(measure_seconds(run))),
    ]
    shown = f'<p class="dim">{escape(omission_note)}</p>' if omission_note else ""
    table = _render_table((), [fact for fact in facts if fact[1]])
    body = f"{table}<h2>Output</h2>{shown}<pre>{escape(_hide_passwords(output))}</pre>"
    return site.render_page(f"{run['job_name']} {run['id']}", body, "../")


def render_bars(values: Sequence[float], good: Sequence[bool], *, width: int, height: int, scale: bool = False) -> str:
    """Return a bar chart of durations (seconds), oldest first, coloured by outcome."""
    maximum = max(values, default=0.0) or 1.0
    step = min(width / max(len(values), 1), 24.0)
    shapes: list[str] = []
    for index, (value, success) in enumerate(zip(values, good, strict=True)):
        bar_height = max(height * value / maximum, 1.0)
        shapes.append(
            f'<rect class="{"g" if success else "b"}" x="{index * step:.1f}" y="{height - bar_height:.1f}" '
            f'width="{max(step - min(step / 5, 1), 0.5):.1f}" height="{bar_height:.1f}">'
            f"<title>{format_approximate_duration(value)}</title></rect>"
        )
    label = f'<text x="0" y="{height + 13}">up to {format_approximate_duration(maximum)}</text>' if scale else ""
    return _render_svg(width, height + (16 if scale else 0), "".join(shapes) + label, "Durations of runs")


def render_day_chart(days: Sequence[Day]) -> str:
    """Return a chart of the successes and failures per day."""
    width = 900
    height = 120
    maximum = max((day["success_count"] + day["failed_count"] for day in days), default=0) or 1
    step = width / max(len(days), 1)
    shapes: list[str] = []
    for index, day in enumerate(days):
        good, bad = (height * day[key] / maximum for key in ("success_count", "failed_count"))
        tooltip = f"{day['date'][:10]}: {day['success_count']} succeeded, {day['failed_count']} failed"
        position = f'x="{index * step:.1f}" width="{max(step - 2, 1):.1f}"'
        shapes.append(
            f"<g><title>{escape(tooltip)}</title>"
            f'<rect class="g" {position} y="{height - good:.1f}" height="{good:.1f}"/>'
            f'<rect class="b" {position} y="{height - good - bad:.1f}" height="{bad:.1f}"/></g>'
        )
    if days:
        shapes.append(f'<text x="0" y="{height + 13}">{escape(days[0]["date"][:10])}</text>')
        shapes.append(f'<text x="{width}" y="{height + 13}" text-anchor="end">{escape(days[-1]["date"][:10])}</text>')
    return _render_svg(width, height + 16, "".join(shapes), "Runs per day")


def _render_svg(width: int, height: int, body: str, label: str) -> str:
    size = f'width="{width}" height="{height}" viewBox="0 0 {width} {height}"'
    return f'<svg {size} role="img" aria-label="{escape(label)}">{body}</svg>'


def _describe_command(job: Job) -> str:
    """Return the command, unless `dkron job export` would hide it."""
    config = job["executor_config"] or {}
    secrets = find_plaintext_secrets(model.Job(job["name"], executor=job["executor"], executor_config=config))
    return _HIDDEN if "executor_config.command" in dict(secrets) else config.get("command", "")


def _hide_passwords(text: str) -> str:
    """Replace the lines that seem to hold a password, as when a shell traces its commands. A report has no sign-in."""
    return hide_password_lines(text, _HIDDEN)


def _describe_trigger(run: Execution) -> str:
    return " for ".join(filter(None, (name_trigger(run), format_past_time(run))))


def _render_runs(site: ReportSite, runs: Iterable[Execution], root: str, *, job: bool = False) -> str:
    headers = (*(("Job",) if job else ()), "Due", "State", "Exit code", "Took", "Node", "Trigger", "Cause")
    rows = [
        (
            *((site.link_to_job(run["job_name"], root),) if job else ()),
            site.link_to_run(run, root, format_time(run["fire_time"])),
            _render_state(run.get("check") or run["state"]),
            format_cell(run["exit_code"]),
            format_seconds(measure_seconds(run)),
            escape(run["node_name"]),
            escape(_describe_trigger(run)),
            escape(_hide_passwords(describe_cause(run))),
        )
        for run in runs
    ]
    return _render_table(headers, rows) if rows else ""


def _render_section(title: str, body: str) -> str:
    return f"<h2>{escape(title)}</h2>{body}" if body else ""


def _render_table(headers: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a table. `rows` are HTML; `headers` are text."""
    head = "".join(f"<th>{escape(name)}</th>" for name in headers)
    body = "".join("<tr>" + "".join(f"<td>{cell}</td>" for cell in row) + "</tr>" for row in rows)
    return f"<table>{f'<thead><tr>{head}</tr></thead>' if headers else ''}<tbody>{body}</tbody></table>"


def _render_text(text: str) -> str:
    """Escape a text. Keeps the line breaks of several lines."""
    return f"<pre>{escape(text)}</pre>" if "\n" in text else escape(text)


def _render_state(state: str) -> str:
    return f'<span class="{escape(state)}">{escape(state.replace("_", " "))}</span>'
