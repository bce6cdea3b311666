"""`dkron execution stats`: show the success rates and durations of jobs. Reports compute them from executions."""

from argparse import Namespace
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from datetime import datetime
from math import ceil
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from dkronpy.cli.runs.logs import ENDED_STATES
from dkronpy.console.context import CommandContext
from dkronpy.console.output import Column, Listing
from dkronpy.console.parser import CommandParser, add_count, add_time
from dkronpy.console.terminal import format_seconds

if TYPE_CHECKING:
    from dkronpy.client import Execution

_BAR_CHARACTERS: Final = "▁▂▃▄▅▆▇█"


class JobStats(NamedTuple):
    """The statistics of one job. `durations` (seconds) and `outcomes` (succeeded or not) are oldest first."""

    name: str
    success: int
    failed: int
    durations: list[float]
    outcomes: list[bool]

    @property
    def success_rate(self) -> float:
        return self.success / (self.success + self.failed)

    def to_row(self) -> dict[str, Any]:
        """Return the numbers that reports show. Durations are in seconds, or None if they are unknown."""
        seconds_taken = sorted(self.durations)
        parts = {"p50": 0.5, "p90": 0.9, "max": 1}
        return {"runs": self.success + self.failed} | {key: quantile(seconds_taken, parts[key]) for key in parts}


def add_command_to(group: CommandParser) -> None:
    stats = group.add_command("stats", show_stats, "show success rates and durations of jobs")
    stats.details = "The sparkline shows the durations of the last runs, relative to the longest of them."
    stats.examples = ["dkron execution stats backup --since 30d", "dkron execution stats --sort failed"]
    stats.add_argument("jobs", metavar="JOB", nargs="*", help="only these jobs")
    add_time(stats, "--since", "only runs due at this time or later")
    add_time(stats, "--until", "only runs due at this time or earlier")
    add_count(stats, "--limit", "N", "how many runs, newest first; 0 means all", default=10_000)
    stats.add_argument("--sort", choices=["name", "runs", "failed", "rate", "time"], default="name", help="sort order")


_SORT_KEYS: Final[dict[str, Callable[[dict[str, Any]], Any]]] = {
    "name": lambda job: job["job_name"],
    "runs": lambda job: -job["runs"],
    "failed": lambda job: -job["failed"],
    "rate": lambda job: job["success_rate"],
    "time": lambda job: -(job["p50"] or 0),
}
_LISTING: Final = Listing(
    Column("JOB", "job_name", keep_whole=True),
    Column("RUNS", lambda job: str(job["runs"]), align_right=True),
    Column("FAILED", lambda job: str(job["failed"]), align_right=True, style=lambda text: "red" if text != "0" else ""),
    Column("SUCCESS", lambda job: f"{job['success_rate'] * 100:.4g} %", align_right=True, drop_rank=1),
    Column("MEDIAN", lambda job: format_seconds(job["p50"], "-"), align_right=True, drop_rank=2),
    Column("90 %", lambda job: format_seconds(job["p90"], "-"), align_right=True, drop_rank=4),
    Column("99 %", lambda job: format_seconds(job["p99"], "-"), align_right=True, drop_rank=5),
    Column("LONGEST", lambda job: format_seconds(job["max"], "-"), align_right=True, drop_rank=3),
    Column("LAST RUNS", lambda job: render_sparkline(job["durations"]), drop_rank=2, keep_whole=True, style="cyan"),
    keys="job_name runs success failed success_rate p50 p90 p99 max last",
)


def show_stats(context: CommandContext, arguments: Namespace) -> None:
    query = {key: getattr(arguments, key) for key in ("since", "until") if getattr(arguments, key)}
    query["limit"] = str(arguments.limit)
    rows = [row for job in sorted(set(arguments.jobs)) or [""] for row in context.client.job_stats(job, query)]
    context.output.print_rows(sorted(rows, key=_SORT_KEYS[arguments.sort]), _LISTING, "No executions.")


def compute_stats(executions: Iterable[Execution]) -> list[JobStats]:
    """Return the statistics of each job that ran, from executions in any order."""
    by_job: dict[str, list[Execution]] = defaultdict(list)
    for execution in executions:
        if execution["state"] in ENDED_STATES:
            by_job[execution["job_name"]].append(execution)
    return [_compute_job_stats(name, runs) for name, runs in by_job.items()]


def _compute_job_stats(name: str, runs: Sequence[Execution]) -> JobStats:
    runs = sorted(runs, key=lambda run: (run["group"], run["attempt"]))
    success = sum(run["success"] for run in runs)
    seconds_taken = [seconds for run in runs if (seconds := measure_seconds(run)) is not None]
    outcomes = [run["success"] for run in runs if measure_seconds(run) is not None]
    return JobStats(name, success, len(runs) - success, seconds_taken, outcomes)


def measure_seconds(run: Execution) -> float | None:
    """Return how many seconds a run took; None if it did not start or has not ended."""
    started = run["started_at"]
    finished = run["finished_at"]
    if not started or not finished:
        return None
    return max((datetime.fromisoformat(finished) - datetime.fromisoformat(started)).total_seconds(), 0.0)


def quantile(ordered: Sequence[float], part: float) -> float | None:
    """Return a quantile of ordered values by the nearest-rank method; None if there are none."""
    return ordered[max(ceil(len(ordered) * part) - 1, 0)] if ordered else None


def render_sparkline(values: Sequence[float]) -> str:
    """Return a bar for each value, relative to the largest."""
    maximum = max(values, default=0.0)
    if maximum <= 0:
        return _BAR_CHARACTERS[0] * len(values)
    levels = len(_BAR_CHARACTERS)
    return "".join(_BAR_CHARACTERS[min(int(value / maximum * levels), levels - 1)] for value in values)
