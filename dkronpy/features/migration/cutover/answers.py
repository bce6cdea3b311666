"""Has the drivers answer a question. This runs in a process of its own, whose standard error the agent logs."""

from __future__ import annotations

import traceback
from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.features.migration.model.move import (
    Errand,
    Findings,
    Observation,
    OldScheduler,
    Question,
    Subject,
    unanswered,
)
from dkronpy.features.migration.sources.contract import driver_of

ROOM: Final = 16 << 20
"""About the most bytes of runs in one answer. The next question gets the rest."""


def findings(question: Question) -> Findings:
    """Return a result for each subject, in their order."""
    by_scheduler: dict[OldScheduler, list[Subject]] = {}
    for subject in question.subjects:
        by_scheduler.setdefault(subject.counterpart.scheduler, []).append(subject)
    parts = [_of_driver(kind, replace(question, subjects=tuple(subjects))) for kind, subjects in by_scheduler.items()]
    place = {subject.job.name: index for index, subject in enumerate(question.subjects)}
    observations = sorted((each for part in parts for each in part.observations), key=lambda each: place[each.job])
    switched = sorted((each for part in parts for each in part.switched), key=lambda each: place[each.job])
    return Findings(_fitting(observations), tuple(switched))


def _of_driver(scheduler: OldScheduler, question: Question) -> Findings:
    """Return what one driver says. If it fails, only its own jobs are affected."""
    subjects, active = question.subjects, question.errand in (Errand.CHECK_RESUME, Errand.RESUME)
    try:
        driver = driver_of(scheduler)
        if question.errand is Errand.OBSERVE:
            said = Findings(observations=tuple(driver.observe(subjects)))
        elif question.errand in (Errand.STOP, Errand.RESUME):
            said = Findings(switched=tuple(driver.switch(subjects, active=active)))
        else:
            said = Findings(switched=tuple(driver.check(subjects, active=active)))
        msgspec.json.encode(said)  # fails on text that is not Unicode
    except Exception as error:  # noqa: BLE001 -- the agent logs it
        traceback.print_exc()
        why = f"the driver for {scheduler} has failed ({error!a:.200}): see the log of node {question.node}"
        return unanswered(question, why)
    return said


def _fitting(observations: Sequence[Observation]) -> tuple[Observation, ...]:
    """Let the largest observations end earlier, so that all of them fit into `ROOM`."""
    sizes = {each.job: len(msgspec.json.encode(each.runs)) for each in observations}
    room, shares = ROOM, dict[str, int]()
    for job in sorted(sizes, key=sizes.__getitem__):
        shares[job] = min(sizes[job], room // (len(sizes) - len(shares)))
        room -= shares[job]
    return tuple(each if shares[each.job] == sizes[each.job] else _cut(each, shares[each.job]) for each in observations)


def _cut(observation: Observation, room: int) -> Observation:
    """Return the observation up to the run that fills this many bytes."""
    for run in observation.runs:
        room -= len(msgspec.json.encode(run))
        if room <= 0:
            runs = tuple(each for each in observation.runs if each.started <= run.started)
            return replace(observation, until=run.started, runs=runs)
    return observation
