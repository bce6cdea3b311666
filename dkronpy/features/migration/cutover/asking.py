"""Puts questions to old schedulers, through the nodes that can reach them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import Final, TypeAlias

import msgspec
from msgspec.structs import replace

from dkronpy.cluster.leader.questions import NodeRefuses, NodeTooOld, NotAnswered, OpenQuestions
from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import Member
from dkronpy.core.planner.placement.targeting import able, expected
from dkronpy.features.migration.model.move import (
    Counterpart,
    Errand,
    Findings,
    Observation,
    OldScheduler,
    Question,
    Subject,
    Switched,
    unanswered,
)

Ask: TypeAlias = Callable[[Question], Awaitable[Findings]]
"""Has the question's node answer it, or this server if that is "". If that fails, the findings say why."""

LARGEST: Final = 8 << 20
"""Bytes of a question from which it is split."""
WITHOUT_NODES: Final = "`dkron compare --log` and `dkron take --by-hand` work without that"


def nodes_to_ask(job: Job, counterpart: Counterpart, members: Sequence[Member]) -> list[str]:
    """Return the nodes that reach a job's old schedulers, also those that are away. "" stands for this server."""
    if counterpart.nodes:
        return list(counterpart.nodes if counterpart.per_machine else counterpart.nodes[:1])
    if counterpart.scheduler is OldScheduler.DKRON:
        return [""]
    tagged = expected(job.tags, able(job, members))
    if counterpart.per_machine:
        return [member.name for member in tagged]
    return [member.name for member in sorted(tagged, key=lambda member: not member.alive)[:1]]


class Asker:
    """Asks the nodes in their sessions with the leader, which is the node `here`."""

    def __init__(self, questions: OpenQuestions, here: str) -> None:
        self._questions = questions
        self._here = here

    async def ask(self, question: Question) -> Findings:
        """Return a result for each subject, in their order. This is an `Ask`."""
        findings = await self._findings(replace(question, node=question.node or self._here))
        if question.errand is not Errand.OBSERVE:
            return findings
        pairs = zip(question.subjects, findings.observations, strict=True)
        return Findings(tuple(_placed(observation, subject, question.node) for subject, observation in pairs))

    async def _findings(self, question: Question) -> Findings:
        data, subjects = msgspec.json.encode(question), question.subjects
        if len(data) > LARGEST and (half := len(subjects) // 2):
            first = await self._findings(replace(question, subjects=subjects[:half]))
            second = await self._findings(replace(question, subjects=subjects[half:]))
            return Findings(first.observations + second.observations, first.switched + second.switched)
        changes = question.errand in (Errand.STOP, Errand.RESUME)
        declined = unanswered if changes else _refused  # it may have begun the switch under other conditions
        try:
            return _read(await self._questions.put(question.node, data, changes=changes), question)
        except NodeRefuses as error:
            return declined(question, f"{error}; {WITHOUT_NODES}")
        except NodeTooOld as error:
            return declined(question, str(error))
        except NotAnswered as error:
            return unanswered(question, str(error))


def _read(answer: bytes, question: Question) -> Findings:
    """Raises NotAnswered. A node can't speak of other jobs than it was asked about."""
    try:
        findings = msgspec.json.decode(answer, type=Findings)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise NotAnswered(f"the answer of node {question.node} can't be read: {error}") from error
    results = findings.observations if question.errand is Errand.OBSERVE else findings.switched
    if [result.job for result in results] != [subject.job.name for subject in question.subjects]:
        raise NotAnswered(f"the answer of node {question.node} is about other jobs than the question")
    return findings


def _refused(question: Question, why: str) -> Findings:
    if question.errand is Errand.OBSERVE:
        return unanswered(question, why)
    return Findings(switched=tuple(Switched(subject.job.name, refused=why) for subject in question.subjects))


def _placed(observation: Observation, subject: Subject, node: str) -> Observation:
    """Name the machine as the cluster does, if each has a scheduler of its own. Drivers don't know that name."""
    if not subject.counterpart.per_machine:
        return replace(observation, node="")
    return replace(observation, node=node, runs=tuple(replace(run, node=node) for run in observation.runs))
