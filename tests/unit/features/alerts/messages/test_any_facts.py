"""Every notification becomes a message, whatever happened."""

from __future__ import annotations

import json
import random

import pytest

from dkronpy.core.model.job import Edit, Job
from dkronpy.core.model.outage import Flapping, Occasion, Outage, Problem, Trend
from dkronpy.core.model.runs.execution import Execution, Reason, State, Trigger
from dkronpy.core.options.checks import CheckStatus
from dkronpy.features.alerts.messages.facts import Facts, JobChange, JobFacts, Presence, Success
from dkronpy.features.alerts.messages.mail import compose
from dkronpy.features.alerts.messages.message import as_html
from dkronpy.features.alerts.messages.writing import payload, write
from dkronpy.features.alerts.model.notification import Notification, Subject
from tests.conftest import seeds
from tests.support.features.notifying import NOW

TIMES = (0, 1, NOW - 10**15, NOW - 10**9, NOW, NOW + 10**12, 2**63 - 1)
TEXTS = ("", "db1", "it broke. Fix it.", "a\nb")


class Chance(random.Random):
    """Makes up facts."""

    def time(self) -> int:
        return self.choice(TIMES)

    def text(self) -> str:
        return self.choice(TEXTS)

    def execution(self) -> Execution:
        return Execution(
            "x",
            self.time(),
            self.randrange(4),
            self.text(),
            state=self.choice([*State]),
            reason=self.choice(["", "new", *Reason]),
            trigger=self.choice([*Trigger]),
            fire=self.time(),
            started=self.choice([None, *TIMES]),
            finished=self.choice([None, *TIMES]),
            exit_code=self.choice([None, -1, 0, 1, 127, 137, 300]),
            error=self.text(),
            check=self.choice([*CheckStatus]),
        )

    def job(self) -> JobFacts:
        problem, node = self.choice([*Problem]), self.choice(["", "", "db1", "db2"])
        outage = Outage(problem, self.time(), NOW, count=self.randrange(1, 4), node=node, detail=self.text())
        if self.random() < 0.3:
            outage = Outage(problem, self.time(), NOW, node=node, ended=self.time(), recovery_due=self.time())
        job = Job("x", timezone=self.choice(["", "Asia/Tokyo", "Mars/Base"]), expected=self.time(), notes=self.text())
        return JobFacts(
            Subject(
                self.choice("xy"),
                outage,
                self.choice([*Occasion]),
                self.text(),
                self.random() < 0.3,
                flapping=self.choice([None, None, Flapping(self.time(), 3, self.randrange(3), 2, 0, self.time())]),
                trend=self.choice([None, None, Trend(self.time(), self.time(), self.time())]),
            ),
            self.choice([None, job]),
            tuple(self.execution() for _ in range(self.randrange(4))),
            self.text(),
            self.choice([None, Success(self.time(), self.text(), self.time(), self.time())]),
            self.choice([(), (JobChange(Edit(NOW), ("tags",)),)]),
            self.choice([None, *TIMES]),
            self.random() < 0.5,
            interval=self.time(),
            presence=self.choice([*Presence]),
            relapsed=self.random() < 0.2,
        )


@pytest.mark.parametrize("seed", seeds(5, full=20))
def test_every_notification_becomes_a_message(seed: int) -> None:
    chance = Chance(seed)
    for _ in range(40):
        found = tuple(chance.job() for _ in range(chance.randrange(1, 5)))
        more, reminder, last = chance.randrange(3), chance.random() < 0.3, chance.random() < 0.1
        about = Notification("ops", NOW, tuple(job.subject for job in found), more=more, reminder=reminder, last=last)
        facts = Facts(about, found, NOW, "https://cron.example.com")
        message = write(facts)
        assert message.title
        assert as_html(message)
        assert compose("id", about, message, "dkron@example.com", ["ops@example.com"], NOW)["Subject"]
        assert json.loads(json.dumps(payload("id", facts, message)))["title"] == message.title
