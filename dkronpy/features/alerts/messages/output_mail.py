"""Mails the output of each run that printed something, as cron does, for jobs with `notify.output`.

The reports feature calls this once the history has the output, and keeps the run in the store until then. The mail
about a failed run replaces the alert's first message about that failure, but only after it has arrived."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.config import Settings
from dkronpy.core.model.alert_state import RecipientKey
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL, NotificationReason, OutageKind
from dkronpy.core.model.runs.execution import Execution
from dkronpy.core.model.runs.explanation import explain_failure
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.features.alerts.kinds import CHANNELS
from dkronpy.features.alerts.messages.mail import Mailer, build_empty_mail, choose_mail_server, choose_sender
from dkronpy.features.alerts.messages.message import MAX_SUBJECT_CHARS
from dkronpy.features.alerts.messages.owners import open_channel
from dkronpy.features.alerts.model.channel import Channel
from dkronpy.features.alerts.model.notification import Notification, NotificationSubject
from dkronpy.features.alerts.state.chains import list_stand_ins
from dkronpy.features.alerts.state.recipients import job_recipients, receiver_of
from dkronpy.features.alerts.store.caches import ChannelCache, SilenceCache
from dkronpy.storage.catalog.mirror import Mirror
from dkronpy.storage.history.contract import StoredOutput
from dkronpy.util.plain_text import sanitize_text, to_single_line

HEAD_START_NS: Final = 5 * SECOND
"""For this long after a failure, its alert waits for the mail with the output."""
_MAX_REMEMBERED_FAILURES: Final = 10_000


@dataclass(eq=False, repr=False)
class OutputMailer:
    _settings: Callable[[], Settings]
    _mirror: Mirror
    _channel_index: ChannelCache
    _silences: SilenceCache
    _decrypt_channel: Callable[[str], Channel]
    _now: Callable[[], TimeNs]

    def __post_init__(self) -> None:
        self._mailer = Mailer()
        self._mailed_failures: dict[tuple[RecipientKey, str, int, tuple[str, ...]], None] = {}
        """The receiver, job, run and node of each mail about a failure, oldest first."""

    def receivers(self, job: Job, execution: Execution) -> list[RecipientKey]:
        """Return who gets the output of an execution: the job's recipients by mail, unless they are silenced."""
        if not job.notify.output or job.shadow or not execution.output_size:
            return []
        channels = self._channel_index.get().candidates(job)
        stand_ins = list_stand_ins(job, None)
        silences = self._silences.get().candidates(job.name, stand_ins)
        if execution.success:  # this run is about to end the silences that wait for a success
            silences = [silence for silence in silences if not silence.until_success]
        return [
            receiver_of(job, name)
            for name in job_recipients(job, channels)
            if (name == OWNER_CHANNEL or channels[name].mail is not None)
            and not any(silence.covers(job.name, (execution.node,), name, stand_ins) for silence in silences)
        ]

    async def send(self, receiver: RecipientKey, execution: Execution, output: StoredOutput) -> None:
        """Mail the end of an execution's output. Raises DeliveryError."""
        settings = self._settings()
        account = open_channel(receiver, self._mirror.table(CHANNELS), self._decrypt_channel, settings).mail
        if account is None:  # it has become another kind of channel
            return
        id = f"{execution.job}/{execution.id}/output/{receiver[0]}"
        result = "succeeded" if execution.success else "failed"
        reason = "" if execution.success else f": {explain_failure(execution)}"
        subject = to_single_line(f"{execution.job} {result} on {execution.node}{reason}", MAX_SUBJECT_CHARS)
        mail = build_empty_mail(id, subject, choose_sender(account, settings), account.to, self._now())
        text = await asyncio.to_thread(_write_body, execution, output)
        mail.set_content(text, cte="quoted-printable")
        await self._mailer.send(id, mail, choose_mail_server(account, settings), account.to, settings)
        if not execution.success:
            self._mailed_failures[receiver, execution.job, execution.run_id, (execution.node,)] = None
            if len(self._mailed_failures) > _MAX_REMEMBERED_FAILURES:
                del self._mailed_failures[next(iter(self._mailed_failures))]

    async def without_mailed_failures(self, notification: Notification) -> Notification | None:
        """Return a notification without the failures whose output its receiver has got, or None if nothing is left."""
        mailed: list[NotificationSubject] = []
        for subject in filter(self._may_be_replaced, notification.subjects):
            outage = subject.outage
            await asyncio.sleep(min(outage.since + HEAD_START_NS - self._now(), HEAD_START_NS) / SECOND)
            if (notification.receiver, subject.name, outage.run_id, outage.where) in self._mailed_failures:
                mailed.append(subject)
        subjects = tuple(subject for subject in notification.subjects if subject not in mailed)
        if not subjects:
            return notification if notification.more else None
        return replace(notification, subjects=subjects)

    def _may_be_replaced(self, subject: NotificationSubject) -> bool:
        """Return whether an alert says no more than that a job with `notify.output` has failed."""
        if subject.outage.problem is not OutageKind.FAILED or subject.occasion is not NotificationReason.NEWS:
            return False
        says_more = subject.ended or subject.urgent or subject.flapping is not None
        job = self._mirror.jobs.get(subject.name)
        return not says_more and job is not None and job.value.notify.output


def _write_body(execution: Execution, output: StoredOutput) -> str:
    text = sanitize_text(output.data.decode("utf-8", "replace"))
    if (missing := execution.output_size - len(output.data)) > 0:
        return f"dkron: {missing} of the {execution.output_size} bytes of output are not in this mail\n{text}"
    return text
