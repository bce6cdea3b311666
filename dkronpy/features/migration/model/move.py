"""Jobs that move here from another scheduler: where they come from, what that one did, and what it is asked."""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, Final

import msgspec
from pydantic import Field

from dkronpy.core.model.job import Job
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import CHOICE, MAX_ENTRIES, List, LongText, Text

# ---- The record of a job that moves.


class OldScheduler(StrEnum):
    """The kind of scheduler that a job comes from."""

    CRON = "cron"
    SYSTEMD = "systemd"
    KUBERNETES = "kubernetes"
    DKRON = "dkron"
    """Dkron, or another dkronpy cluster."""
    DSARI = "dsari"


class CronKind(StrEnum):
    """The kinds of cron, which read a crontab differently."""

    VIXIE = "vixie"
    """Debian's cron, cronie, and those of the BSDs."""
    BUSYBOX = "busybox"


class Counterpart(Document, frozen=True, gc=False, omit_defaults=True):
    """The job as its old scheduler has it."""

    scheduler: Annotated[OldScheduler, CHOICE]
    name: Annotated[LongText, Field(min_length=1)]
    """Its name there. For cron, the command as the crontab has it."""
    place: Text = ""
    """The crontab's path (empty: the crontab of `user`), the CronJob's namespace, Dkron's URL, or dsari's configuration
    directory."""
    user: Text = ""
    """For cron, the user who runs the command. For systemd, the user whose own timer it is."""
    schedule: LongText = ""
    """Its schedule, as written there."""
    nodes: Annotated[List[Text], Field(max_length=MAX_ENTRIES)] = ()
    """The nodes on whose machines the old scheduler runs. Empty: those with the job's tags."""

    @property
    def per_machine(self) -> bool:
        """Whether each machine has a scheduler of its own."""
        return self.scheduler not in (OldScheduler.DKRON, OldScheduler.KUBERNETES)


class Switch(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A request to move a job to the other side, until that is done. `asked` in ns."""

    asked: int
    by: str = ""
    by_hand: bool = False
    """Whether a person stops or starts the job there, and then says when."""
    nodes: tuple[str, ...] = ()
    """The nodes that have to switch it. They are fixed when its fires begin to wait."""
    waiting: str = ""
    """Why it is not done yet."""


class Move(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A job that is compared with its counterpart since `since` (ns). `Job.shadow` says which side runs it."""

    counterpart: Counterpart
    since: int
    switch: Switch | None = None
    cut: int = 0
    """Where (ns) the newest switch has cut: one side has run the fires up to this time, the other runs the later ones.
    0: the job was never switched."""
    failure: str = ""
    """Why the newest switch was called off."""


# ---- What an old scheduler did.

OUTPUT_TAIL: Final = 2000
"""How many characters of an old run's output are compared, from its end."""


class OldRun(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A run that the old scheduler started on one machine, without its retries. Times in ns. None stands for what the
    scheduler doesn't record, or doesn't know yet."""

    started: int
    node: str = ""
    """The machine; "" if the scheduler doesn't name it."""
    fire: int | None = None
    """The time for which it was scheduled."""
    finished: int | None = None
    success: bool | None = None
    exit_code: int | None = None
    output: str | None = None
    running: bool = False
    """Whether it is known to be in flight."""


class Observation(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """All runs of a job that its old scheduler started in (since, until], oldest first. Times in ns.

    `since` is later than was asked if the scheduler has no records from before. With a `problem`, nothing is known."""

    job: str
    since: int = 0
    until: int = 0
    runs: tuple[OldRun, ...] = ()
    node: str = ""
    """The machine, if each has a scheduler of its own."""
    timezone: str = ""
    """The time zone in which the old scheduler reads the schedule, if that is known."""
    absent: bool = False
    """Whether this scheduler doesn't have the job, neither active nor stopped."""
    problem: str = ""
    """Why the scheduler's records can't be read, and what helps."""


# ---- What old schedulers are asked, and what they answer.


class Errand(StrEnum):
    """What to do at an old scheduler."""

    OBSERVE = "observe"
    CHECK_STOP = "check_stop"
    """Say whether `stop` would work now."""
    STOP = "stop"
    CHECK_RESUME = "check_resume"
    RESUME = "resume"


class Subject(msgspec.Struct, frozen=True):
    """A job that a question is about. `since` (ns) is from when on to observe it, or when its fires began to wait."""

    job: Job
    counterpart: Counterpart
    since: int


class Question(msgspec.Struct, frozen=True):
    """An errand at the old schedulers of these jobs. `node` is the node that carries it out."""

    errand: Errand
    subjects: tuple[Subject, ...]
    node: str = ""


class Switched(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """How a stop, a resumption or a check of one went. At most one of the fields after `job` is set; a check that
    passes sets none."""

    job: str
    cut: int = 0
    """It is done. After a stop, the scheduler has started the fires up to this time (ns) and starts no later one. After
    a resumption, it starts only the later ones."""
    absent: bool = False
    """This scheduler doesn't have the job."""
    refused: str = ""
    """Why it can't be done, and what helps. The scheduler was seen to be as it was before the switch."""
    waiting: str = ""
    """Why it is not done yet, or why that is unknown. The question is asked again."""


class Findings(msgspec.Struct, frozen=True, omit_defaults=True):
    """The answer to a question: an observation of each job, or how its switch went."""

    observations: tuple[Observation, ...] = ()
    switched: tuple[Switched, ...] = ()


def unanswered(question: Question, why: str) -> Findings:
    """Return the findings if it is unknown what became of a question."""
    names = [subject.job.name for subject in question.subjects]
    if question.errand is Errand.OBSERVE:
        return Findings(tuple(Observation(name, node=question.node, problem=why) for name in names))
    return Findings(switched=tuple(Switched(name, waiting=why) for name in names))
