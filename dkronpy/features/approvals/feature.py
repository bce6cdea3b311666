"""Connects approvals to a server: their routes, and the task that hands the stored answers to the leader."""

import asyncio
from collections.abc import Iterable, Sequence

from dkronpy.api.base.context import ApiContext
from dkronpy.api.base.routing import Resource
from dkronpy.cluster.leader.resources import TermContext, TermTask
from dkronpy.features.approvals.api import ApprovalRoutes
from dkronpy.features.approvals.store import ANSWERS, AnswerWriter
from dkronpy.features.feature import Feature
from dkronpy.storage.catalog.tables import RecordChange


class AnswerTask(TermTask):
    def __init__(self, term: TermContext) -> None:
        self._term = term
        stored = term.resources.mirror.table(ANSWERS)
        term.scheduler.inbox.answers.extend((*run, answer.value) for run, answer in stored.items())

    async def run(self) -> None:
        await asyncio.Event().wait()

    def on_store_change(self, changes: Sequence[RecordChange]) -> None:
        for change in changes:
            if change.kind == ANSWERS.name and change.new is not None:
                self._term.scheduler.inbox.answers.append((change.name, int(change.key), change.new))
                self._term.wake()


class ApprovalsFeature(Feature):
    kinds = (ANSWERS,)
    term_tasks = (AnswerTask,)

    def routes(self, context: ApiContext) -> Iterable[Resource]:
        host = self._host
        yield ApprovalRoutes(context, AnswerWriter(host.catalog.store, host.mirror, host.now))
