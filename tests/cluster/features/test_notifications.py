"""A real agent tells people about failing jobs."""

from collections.abc import Callable
from pathlib import Path

from tests.support.outside.mail_server import HOST, mail_server
from tests.support.processes import Agent
from tests.support.waiting import until


def test_a_failing_job_is_one_message_and_one_when_it_works_again(
    make_agent: Callable[..., Agent], tmp_path: Path
) -> None:
    with mail_server() as server:
        agent = make_agent(options=["--notify-after=1s"]).start()
        mail = {"to": ["ops@example.com"], "host": HOST, "port": server.port}
        assert agent.call("PUT", "/v1/channels/ops", {"mail": mail, "default": True}).status == 201
        works = tmp_path / "works"
        agent.job("backup", f"echo no space left; test -e {works}")
        agent.run("backup")
        until(lambda: server.mails, 60, "a mail about the failure")
        for _ in range(5):
            assert not agent.ended("backup", agent.run("backup"))["success"]
        works.touch()
        agent.run("backup")
        until(lambda: len(server.mails) == 2, 60, "a mail about the recovery")
        failed, works_again = (mail.message for mail in server.mails)
        assert "backup failed on node1: no space left" in failed["Subject"]
        assert "no space left" in server.mails[0].part()
        assert "backup works again" in works_again["Subject"]

        def states() -> list[str]:
            return [notification["state"] for notification in agent.get("/v1/notifications?job=backup")]

        until(lambda: states() == ["sent", "sent"], 60, "both are recorded as sent")
