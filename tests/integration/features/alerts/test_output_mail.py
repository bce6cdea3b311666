"""Who gets the output of a run with `notify.output`, and which alerts that makes unnecessary."""

from collections.abc import Iterator
from typing import Any

import pytest
from msgspec.structs import replace

from dkronpy.core.model.outage import NotificationReason, NotifySettings, Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.messages.output_mail import OutputMailer
from dkronpy.features.alerts.model.notification import NotificationSubject
from dkronpy.features.alerts.model.silence import Silence
from dkronpy.features.alerts.store.caches import ChannelCache
from dkronpy.storage.history.contract import StoredOutput
from tests.support.features.notifying import World, notification
from tests.support.outside.mail_server import HOST, MailServer, mail_server

OPS = ("ops", "")
OWNER = ("owner", "ann@example.com")
SUCCESS = Execution("report", 1000, 1, "n1", ExecutionState.SUCCESS, exit_code=0, output_size=3)
FAILURE = replace(SUCCESS, state=ExecutionState.FAILED, exit_code=3)
OUTPUT = StoredOutput(0, b"hi\n", 3)
ALERT = NotificationSubject("report", Outage(OutageKind.FAILED, 1000, 2000, 1000, 1000, where=("n1",)))


class Office(World):
    def __init__(self, server: MailServer) -> None:
        super().__init__()
        self.server = server
        self.channel("ops", mail={"to": "ops@example.com", "host": HOST, "port": server.port})
        self.channel("hook", webhook={"url": "http://127.0.0.1:1/"})
        notify = NotifySettings(to=("ops", "hook", "owner"), output=True)
        self.report = self.job("report", notify=notify, owner_email=OWNER[1])
        self.mailer = OutputMailer(
            lambda: self.settings,
            self.mirror,
            ChannelCache(self.mirror),
            self.silences,
            self._channel,
            lambda: self.now,
        )

    async def is_told(self, subject: NotificationSubject, channel: str = "ops") -> bool:
        return await self.mailer.without_mailed_failures(notification(subject, channel=channel)) is not None


@pytest.fixture
def here() -> Iterator[Office]:
    with mail_server() as server:
        yield Office(server)


def test_only_recipients_by_mail_get_an_output_and_only_if_there_is_one(here: Office) -> None:
    assert here.mailer.receivers(here.report, SUCCESS) == here.mailer.receivers(here.report, FAILURE) == [OPS, OWNER]
    assert here.mailer.receivers(here.report, replace(SUCCESS, output_size=0)) == []
    assert here.mailer.receivers(replace(here.report, shadow=True), SUCCESS) == []
    assert here.mailer.receivers(replace(here.report, notify=NotifySettings(to=("ops",))), SUCCESS) == []


@pytest.mark.parametrize(
    ("silence", "after_success", "after_failure"),
    [
        (Silence(jobs=("rep*",)), [], []),
        (Silence(nodes=("n1",)), [], []),
        (Silence(nodes=("n2",)), [OPS, OWNER], [OPS, OWNER]),
        (Silence(channels=("owner",)), [OPS], [OPS]),
        (Silence(jobs=("report",), until=1), [OPS, OWNER], [OPS, OWNER]),
        (Silence(jobs=("report",), until_success=True), [OPS, OWNER], []),
    ],
)
def test_silences_drop_the_mail(here: Office, silence: Silence, after_success: Any, after_failure: Any) -> None:
    here.silence(silence)
    assert here.mailer.receivers(here.report, SUCCESS) == after_success
    assert here.mailer.receivers(here.report, FAILURE) == after_failure


async def test_the_mail_says_how_much_of_a_long_output_is_missing(here: Office) -> None:
    await here.mailer.send(OWNER, replace(SUCCESS, output_size=5000), StoredOutput(4992, b"\x1b[1mend\n", 5000))
    (mail,) = here.server.mails
    note, text = mail.part().splitlines()
    assert (mail.receivers, text) == (["ann@example.com"], "end")
    assert "4992 of the 5000 bytes" in note


async def test_only_a_mail_that_has_arrived_replaces_the_alert(here: Office) -> None:
    here.server.reject = "451 try again later"
    with pytest.raises(DeliveryError):
        await here.mailer.send(OPS, FAILURE, OUTPUT)
    assert await here.is_told(ALERT)
    here.server.reject = ""
    await here.mailer.send(OPS, FAILURE, OUTPUT)
    assert not await here.is_told(ALERT)
    other = replace(ALERT, name="other")
    assert await here.mailer.without_mailed_failures(notification(ALERT, other)) == notification(other)


async def test_an_alert_that_says_more_than_the_mail_is_still_sent(here: Office) -> None:
    await here.mailer.send(OPS, FAILURE, OUTPUT)
    assert await here.is_told(ALERT, channel="hook")
    assert await here.is_told(replace(ALERT, urgent=True))
    assert await here.is_told(replace(ALERT, occasion=NotificationReason.REMINDER))
    for change in ({"ended": 3000}, {"where": ("n1", "n2")}, {"run_id": 999}):
        assert await here.is_told(replace(ALERT, outage=replace(ALERT.outage, **change)))
