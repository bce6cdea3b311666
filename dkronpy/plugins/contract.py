"""What plug-ins are, and the tasks that they get."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Annotated, Any, BinaryIO, ClassVar, Generic, TypeVar, get_args

import msgspec

from dkronpy.plugins import options
from dkronpy.plugins.options import Duration

# ---- What notifiers and processors are, and what all plug-ins have in common.

O = TypeVar("O", bound=options.Options)  # noqa: E741


class Failed(Exception):
    """Says why something can't be done. An executor ends its run as failed with it: the message is added to the output,
    and the run gets the exit code."""

    def __init__(self, message: str, exit_code: int = 1) -> None:
        super().__init__(message)
        self.exit_code = exit_code


class Plugin(ABC, Generic[O]):
    """The docstring of a subclass describes it to users, and its type parameter has its options."""

    Options: ClassVar[type[options.Options]] = options.Options

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        for base in getattr(cls, "__orig_bases__", ()):
            for argument in get_args(base):
                if isinstance(argument, type):
                    if not issubclass(argument, cls.Options):
                        raise TypeError(f"{argument.__name__} is not a subclass of {cls.Options.__name__}")
                    cls.Options = argument


class Message(msgspec.Struct, frozen=True):
    """A notification. It has the fields that web hooks get."""

    id: str
    """The same if the message is sent again."""
    event: str
    """`failure`, `reminder`, `recovery` or `test`."""
    topic: str
    """What it is about, such as `job backup`. A recovery has the topic of the failure that it ends."""
    title: str
    text: str
    """Plain text, which begins with the title."""
    url: str
    """The page about it in the dashboard; "" if the servers don't know their address."""
    job: str
    """"" if it is about several jobs or the cluster."""
    jobs: Sequence[Mapping[str, Any]]
    more: int
    """How many further jobs are affected."""
    channel: str
    made_at: str


class Notifier(Plugin[O]):
    """Delivers the messages of a channel. Each message gets a process of its own on a server, and a minute."""

    def __init__(self, options: O) -> None:
        self.options = options

    @abstractmethod
    async def send(self, message: Message) -> None:
        """Deliver a message. Raise Failed if that is not possible now: it is tried again later."""


class ProcessorOptions(options.Options, frozen=True, kw_only=True):
    """The options that every processor has. Each processor adds its own."""

    forward: Annotated[bool, "Keeps the output in the history, whatever the processor returns."] = False
    timeout: Annotated[Duration, "How long the processor may take."] = 300


P = TypeVar("P", bound=ProcessorOptions)


class Result(msgspec.Struct, frozen=True, kw_only=True):
    """An execution that has ended."""

    job: str
    run_id: str
    """Identifies the execution in the whole cluster. It is the same if the processor runs again."""
    node: str
    attempt: int
    """From 1. Higher numbers are retries."""
    success: bool
    state: str
    """Such as `success`, `failed` or `timed_out`."""
    exit_code: int | None
    error: str
    started_at: datetime | None
    finished_at: datetime | None


class Processor(Plugin[P]):
    """Gets each execution of a job with its output. Each of them has a process of its own on the leader."""

    Options: ClassVar[type[ProcessorOptions]] = ProcessorOptions

    def __init__(self, options: P) -> None:
        self.options = options

    @abstractmethod
    async def process(self, result: Result, output: BinaryIO) -> str | None:
        """Do the work. Raise Failed if that is not possible: it is tried again, and the history keeps the output.

        Return None, or a text that replaces the output in the history, such as where it is now."""


# ---- What a server and the process of a notifier or a processor tell each other.


class Task(msgspec.Struct, frozen=True):
    """What the process reads from its standard input."""

    kind: str
    name: str
    config: Mapping[str, str]
    subject: Mapping[str, Any]
    """The fields of a Message or a Result."""
    timeout: float
    output: int = -1
    """The file descriptor of an execution's output."""


class Answer(msgspec.Struct, frozen=True):
    """What the process writes to its standard output."""

    note: str = ""
    """The text that a processor returns."""
    failure: str = ""
