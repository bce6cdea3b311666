"""Notifications by mail, sent to real servers."""

import asyncio
import re
import socket
from pathlib import Path

import pytest

from dkronpy.features.alerts.messages.http import DeliveryError
from dkronpy.features.alerts.state.outbox import Outbox
from tests.support.certificates import Authority, make_certificates
from tests.support.features.notifying import World, failed, notification
from tests.support.outside.mail_server import HOST, MailServer, mail_server, server_tls


@pytest.fixture
def certificates(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Certificates that mail clients trust."""
    monkeypatch.setenv("SSL_CERT_FILE", str(make_certificates(tmp_path) / "ca.pem"))
    return tmp_path


def world(server: MailServer, **settings: object) -> World:
    made = World(mail_host=HOST, mail_port=server.port, **settings)
    made.channel("ops", mail=["ops@example.com", "bob@example.com"])
    made.job("backup")
    return made


async def why(sending) -> str:
    with pytest.raises(DeliveryError) as caught:
        await sending
    return str(caught.value)


async def test_a_mail_has_text_and_html_and_can_be_recognised() -> None:
    with mail_server() as server:
        here = world(server)
        await here.ran("backup")
        for _ in range(2):
            await here.messenger.send("0001-ops", notification(failed("backup")))
        first, again = (mail.message for mail in server.mails)
        assert first["Subject"] == "backup failed on db1: exit code 1"
        assert (first["From"], first["To"]) == ("dkron@example.com", "ops@example.com, bob@example.com")
        assert first["Message-ID"] == again["Message-ID"] == "<0001-ops@example.com>"
        assert first["Auto-Submitted"] == "auto-generated"
        assert server.mails[0].receivers == ["ops@example.com", "bob@example.com"]
        assert "Due:" in server.mails[0].part()
        assert "<h1" in server.mails[0].part("html")


async def test_mails_about_one_job_form_a_thread() -> None:
    with mail_server() as server:
        here = world(server)
        for about in ([failed("backup")], [failed("backup", ended=here.now)], [failed("other")]):
            await here.messenger.send("id", notification(*about))
        threads = [mail.message["References"] for mail in server.mails]
        assert threads[0] == threads[1] != threads[2]
        assert server.mails[0].message["In-Reply-To"] == threads[0]


@pytest.mark.parametrize("encryption", ["auto", "starttls", "tls"])
async def test_encryption_and_login(certificates: Path, encryption: str) -> None:
    tls = {"tls" if encryption == "tls" else "starttls": server_tls(certificates)}
    with mail_server(**tls, login=("dkron", "geheim")) as server:
        here = world(server)
        here.channel("ops", mail={"to": "ops@example.com", "encryption": encryption})
        here.settings = here.settings.with_values(mail_username="dkron", mail_password="geheim")
        await here.messenger.send("id", notification(failed("backup")))
        assert [(mail.encrypted, mail.username) for mail in server.mails] == [(True, "dkron")]
        here.settings = here.settings.with_values(mail_password="falsch")
        assert re.search(
            rf"{HOST}:{server.port} .*login of dkron.*mail-username.*mail-password$",
            await why(here.messenger.send("id", notification(failed("backup")))),
        )


async def test_a_certificate_that_nobody_trusts(tmp_path: Path) -> None:
    Authority().issue(tmp_path, "server")
    with mail_server(starttls=server_tls(tmp_path)) as server:
        here = world(server)
        await here.messenger.send("id", notification(failed("backup")))  # the server of this machine is trusted
        here.channel("ops", mail={"to": "ops@example.com", "encryption": "starttls"})
        assert re.search(
            r"certificate .*unable to", await why(here.messenger.send("id", notification(failed("backup"))))
        )


async def test_the_owner_gets_mail() -> None:
    with mail_server() as server:
        here = world(server)
        about = notification(failed("backup"), channel="owner", address="Anna <anna@example.com>, bob@example.com")
        await here.messenger.send("id", about)
        assert server.mails[0].receivers == ["anna@example.com", "bob@example.com"]
        about = notification(failed("backup"), channel="owner", address="anna")
        assert re.search(r"'anna' .*owner_email", await why(here.messenger.send("id", about)))


async def test_a_rejected_receiver_does_not_cost_the_others_a_second_mail() -> None:
    with mail_server() as server:
        here = world(server)
        server.reject_receiver = {"bob@example.com": "450 4.2.1 try again later"}
        assert re.search(
            rf"{HOST}:{server.port} .*bob@example.com: 450 4.2.1 try again later$",
            await why(here.messenger.send("id", notification(failed("backup")))),
        )
        assert "bob@example.com" in await why(here.messenger.send("id", notification(failed("backup"))))
        server.reject_receiver = {}
        await here.messenger.send("id", notification(failed("backup")))
        assert [mail.receivers for mail in server.mails] == [["ops@example.com"], ["bob@example.com"]]


async def test_a_mail_is_done_when_the_rejected_receiver_is_removed_from_the_channel() -> None:
    with mail_server() as server:
        here = world(server)
        server.reject_receiver = {"bob@example.com": "550 5.1.1 no such user"}
        assert "bob@example.com" in await why(here.messenger.send("id", notification(failed("backup"))))
        here.channel("ops", mail=["ops@example.com"])
        await here.messenger.send("id", notification(failed("backup")))
        assert [mail.receivers for mail in server.mails] == [["ops@example.com"]]


async def test_a_server_that_rejects_hangs_or_is_away(monkeypatch: pytest.MonkeyPatch) -> None:
    with mail_server() as server:
        here = world(server)
        server.reject = "552 5.3.4 too large"
        assert "552 5.3.4 too large" in await why(here.messenger.send("id", notification(failed("backup"))))
        server.reject = ""
        server.hanging = True
        monkeypatch.setattr("dkronpy.features.alerts.messages.smtp.CONFIRMATION_TIMEOUT_SECONDS", 0.2)
        assert "did not answer in time" in await why(here.messenger.send("id", notification(failed("backup"))))
        monkeypatch.undo()
        server.hanging = False
        await here.messenger.send("id", notification(failed("backup")))
        assert len(server.mails) == 1
    assert "can't be reached" in await why(here.messenger.send("id", notification(failed("backup"))))


async def test_a_mail_server_may_take_minutes_to_confirm(monkeypatch: pytest.MonkeyPatch) -> None:
    with mail_server() as server:
        here, loop = world(server), asyncio.get_running_loop()
        server.unconfirmed = True
        sending = asyncio.create_task(here.messenger.try_send("id", notification(failed("backup"))))
        while not (server.mails or sending.done()):
            await asyncio.wait([sending], timeout=0.01)
        clock = loop.time
        monkeypatch.setattr(loop, "time", lambda: clock() + 9 * 60)
        await asyncio.wait([sending], timeout=0.05)  # all earlier timers come first
        server.unconfirmed = False
        assert not sending.done()
        assert (await sending).error == ""


async def test_what_is_rejected_for_good_is_not_tried_again() -> None:
    with mail_server() as server:
        here, about = world(server), notification(failed("backup"))
        server.reject_receiver = {"ops@example.com": "550 5.1.1 no such user", "bob@example.com": "450 later"}
        first = await here.messenger.try_send("id", about)
        assert (first.rejected, first.error.endswith("bob@example.com: 450 later (and 1 more)")) == (False, True)
        server.reject_receiver = {}
        second = await here.messenger.try_send("id", about)
        assert (second.rejected, second.error.endswith("ops@example.com: 550 5.1.1 no such user")) == (True, True)
        assert server.asked == ["ops@example.com", "bob@example.com", "bob@example.com"]
        for server.reject, final in (("550 5.7.1 spam", True), ("451 4.3.0 busy", False), ("530 log in", False)):
            assert (await here.messenger.try_send("other", about)).rejected is final
    outbox = Outbox({}, {"id": about}, {})
    outbox.record_delivery(second, here.now)
    assert (outbox.notifications["id"].ended, outbox.notifications["id"].rejected) == (second.at, True)


@pytest.mark.parametrize(
    ("host", "setting", "greeting"),
    [
        ("cron1.example.com", "", "cron1.example.com"),
        ("localhost", "", f"[{HOST}]"),
        ("cron1.example.com", "out.example.com", "out.example.com"),
    ],
)
async def test_the_greeting_is_a_full_name(monkeypatch: pytest.MonkeyPatch, host: str, setting: str, greeting: str):
    monkeypatch.setattr(socket, "gethostname", lambda: host)
    with mail_server() as server:
        await world(server, mail_helo=setting).messenger.send("id", notification(failed("backup")))
        assert server.mails[0].helo == greeting


async def test_the_servers_login_is_not_sent_to_another_server() -> None:
    with mail_server(login=("dkron", "geheim")) as server:
        here = World(mail_host="mail.example.com", mail_username="dkron", mail_password="geheim")
        here.channel("ops", mail={"to": "ops@example.com", "host": HOST, "port": server.port})
        assert "needs a login" in await why(here.messenger.send("id", notification(failed("backup"))))


async def test_a_server_without_encryption() -> None:
    with mail_server() as server:
        here = world(server)
        for encryption, answer in {"tls": "does not speak TLS", "starttls": "STARTTLS extension not supported"}.items():
            here.channel("ops", mail={"to": "ops@example.com", "encryption": encryption})
            assert answer in await why(here.messenger.send("id", notification(failed("backup"))))


async def test_a_password_is_not_sent_unencrypted_to_another_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    with mail_server(login=("dkron", "geheim")) as server:
        here = world(server, mail_username="dkron", mail_password="geheim")
        await here.messenger.send("1", notification(failed("backup")))
        monkeypatch.setattr("dkronpy.features.alerts.messages.smtp.MailServer.is_local", False)
        assert "the password was not sent" in await why(here.messenger.send("2", notification(failed("backup"))))
        here.channel("ops", mail={"to": "ops@example.com", "encryption": "none"})
        await here.messenger.send("3", notification(failed("backup")))
        assert len(server.mails) == 2


async def test_without_a_mail_server() -> None:
    here = World()
    here.channel("ops", mail="ops@example.com")
    assert "set host in the channel" in await why(here.messenger.send("id", notification(failed("backup"))))
    assert "there is no channel 'other'" in await why(
        here.messenger.send("id", notification(failed("backup"), channel="other"))
    )
