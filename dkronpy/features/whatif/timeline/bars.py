"""Lays out a track: runs that overlap go into lanes, and those that are too dense to tell apart merge."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from dkronpy.features.whatif.timeline.tracks import Stretch
from dkronpy.util.work import Work

LANES: Final = 4
"""The last lane takes all that fit into no other."""


@dataclass(slots=True)
class Bar:
    """Stretches of one state, from the start of the `first` to `end` (ns). `job` is empty if they have several."""

    first: Stretch
    lane: int
    end: int
    job: str
    count: int


def bars(stretches: Iterable[Stretch], cell: int) -> Work[list[Bar]]:
    """Return the bars of stretches that are sorted by their start. Short ones merge unless a whole `cell` (ns) lies
    between their starts, so a lane has at most one bar of a state in each cell."""
    laid: list[Bar] = []
    free = [0] * LANES
    short: dict[tuple[int, str], tuple[Bar, int]] = {}
    """The newest bar of short stretches in each lane and state, and the cell in which the last of them starts."""
    crammed: dict[str, Bar] = {}
    """The newest bar of each state in the last lane."""
    for stretch in stretches:
        lane = next((lane for lane, time in enumerate(free) if time <= stretch.start), LANES - 1)
        free[lane] = max(free[lane], stretch.end)
        key, here = (lane, stretch.state), stretch.start // cell
        is_short = stretch.end - stretch.start <= cell
        bar = crammed.get(stretch.state) if lane == LANES - 1 else None
        if bar is None or bar.end <= stretch.start:
            bar = short[key][0] if is_short and key in short and here - short[key][1] <= 1 else None
        if bar is None:
            laid.append(bar := Bar(stretch, lane, stretch.end, stretch.job, 0))
        bar.end = max(bar.end, stretch.end)
        bar.count += stretch.count
        if bar.job != stretch.job:
            bar.job = ""
        if is_short:
            short[key] = bar, here
        if lane == LANES - 1:
            crammed[stretch.state] = bar
        yield
    return laid


def joined(times: Iterable[tuple[int, int]], cell: int) -> list[tuple[int, int]]:
    """Return sorted periods, with those joined that are less than a `cell` apart."""
    periods: list[tuple[int, int]] = []
    for start, end in times:
        near = periods and start - periods[-1][1] < cell
        periods.append((periods.pop()[0] if near else start, end))
    return periods
