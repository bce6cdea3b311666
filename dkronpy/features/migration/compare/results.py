"""Compares exit codes and output: run by run while both sides run a job, and across a take."""

from __future__ import annotations

import re
import zlib
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.compare.matching import note
from dkronpy.features.migration.model.comparison import (
    AwaitedResult,
    ComparisonRecord,
    Mismatch,
    MismatchCause,
    MismatchKind,
    OutputPair,
    Remark,
    RunDigest,
)
from dkronpy.features.migration.model.move import OUTPUT_TAIL, OldRun

LAST_RUNS: Final = 3
MAX_AWAITED: Final = 10
PATIENCE: Final = 24 * 3600 * SECOND
"""How long to wait for the end of a run."""
_NAMES: Final = "Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec"
_TIME: Final = re.compile(
    rf"""(?:
        \b(?:(?:{_NAMES})[a-z]*,?\ +(?:\d\d?,?\ +)?){{1,2}}(?:\d{{4}}\b)?
        | \d{{4}}[-/]\d\d[-/]\d\dT? | \b\d\d?[./]\d\d?[./]\d{{4}} | \b20\d{{6}}(?:[-_T]?\d{{4,6}})?\b
        | \d\d?:\d\d(?::\d\d)?(?:[.,]\d+)?(?:\ [AP]M)?(?:Z|\ ?[-+]\d\d:?\d\d|\ [A-Z]{{3,4}}\b)?(?:\ \d{{4}}\b)?
        | \b\d{{10,19}}(?:\.\d+)?\b
        | \b(?:\d+(?:\.\d+)?\ ?(?:[nuµm]?s|sec|seconds?|m|min|minutes?|h))+\b
    )""",
    re.VERBOSE,
)
"""Dates, times of day, times since the epoch, and durations."""

OwnResults = Mapping[int, Sequence[OldRun]]
"""By fire, the last attempt on each node of the runs here that have ended. Lost ones are left out."""


def remember(record: ComparisonRecord, node: str, runs: Sequence[OldRun]) -> None:
    """Keep the results of the newest of these old runs."""
    lane = record.lanes[node]
    ended = [run for run in runs if not run.running and _has_result(run)]
    digests = {digest.started: digest for digest in (*lane.last_results, *map(_digest, ended[-LAST_RUNS:]))}
    lane.last_results = [digests[started] for started in sorted(digests)[-LAST_RUNS:]]
    newest = max((lane.last_results[-1].started for lane in record.lanes.values() if lane.last_results), default=0)
    if ended and ended[-1].started == newest:
        record.last_output = _tail(ended[-1].output or "")


def compare_results(record: ComparisonRecord, node: str, runs: Sequence[OldRun], own: OwnResults) -> Iterator[Mismatch]:
    """Compare the awaited results that both sides now have, and yield the differences."""
    lane = record.lanes[node]
    olds = {(run.started, node or run.node): run for run in runs} if lane.awaited else {}
    waiting: list[AwaitedResult] = []
    for awaited in lane.awaited:
        old = olds.get((awaited.started, awaited.node))
        if awaited.started and (old is None or not (old.running or _has_result(old))):
            continue
        if awaited.fire not in own or (old is not None and old.running):
            waiting += [awaited] if awaited.fire + PATIENCE > lane.until else []
            continue
        if not own[awaited.fire]:
            continue
        mine = next((run for run in own[awaited.fire] if run.node == awaited.node), own[awaited.fire][0])
        here, there = _digest(mine), lane.last_results if old is None else [_digest(old)]
        lane.tally.results += 1
        if not any(_same_end(here, digest) for digest in there):
            detail = f"{_end(here)} here, {_end(there[-1])} there"
            yield Mismatch(awaited.fire, MismatchKind.EXIT_CODE, MismatchCause.ENVIRONMENT, node, detail=detail)
        outputs = [digest for digest in there if digest.exact is not None]
        if here.exact is None or not outputs or any(here.exact == digest.exact for digest in outputs):
            continue
        if record.outputs is None or record.outputs.fire <= awaited.fire:
            theirs = record.last_output if old is None else _tail(old.output or "")
            record.outputs = OutputPair(awaited.fire, theirs, _tail(mine.output or ""))
        shapes = {digest.timeless for digest in outputs}
        if here.timeless in shapes:
            note(lane, Remark.OUTPUT_TIMES)
        elif old is None and (len(shapes) > 1 or len(outputs) == 1):
            note(lane, Remark.OUTPUT_VARIES)
        else:
            yield Mismatch(awaited.fire, MismatchKind.OUTPUT, MismatchCause.ENVIRONMENT, node)
    lane.awaited = waiting[:MAX_AWAITED]


def _tail(output: str) -> str:
    """Return the part of an output that is compared. Logs keep neither empty lines nor the space at the ends of lines,
    and the first line of a long output is cut at another place if a time in it is longer."""
    tail = output[-OUTPUT_TAIL:]
    lines = [line.rstrip() for line in tail.strip().splitlines() if line.strip()]
    return "\n".join(lines[len(lines) // 2 :][-10:] if len(tail) > OUTPUT_TAIL * 3 // 4 else lines)


def _digest(run: OldRun) -> RunDigest:
    success = run.exit_code == 0 if run.success is None and run.exit_code is not None else run.success
    if run.output is None:
        return RunDigest(run.started, success, run.exit_code, None, None)
    text = _tail(run.output)
    exact, timeless = (zlib.crc32(form.encode(errors="replace")) for form in (text, _TIME.sub("", text)))
    return RunDigest(run.started, success, run.exit_code, exact, timeless)


def _has_result(run: OldRun) -> bool:
    return (run.success, run.exit_code, run.output) != (None, None, None)


def _same_end(here: RunDigest, there: RunDigest) -> bool:
    if here.exit_code is not None and there.exit_code is not None:
        return here.exit_code == there.exit_code
    return here.success is None or there.success is None or here.success == there.success


def _end(run: RunDigest) -> str:
    if run.exit_code is not None:
        return f"exit code {run.exit_code}"
    return "success" if run.success else "failure"
