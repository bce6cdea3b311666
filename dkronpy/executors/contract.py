"""Defines the base class of executors, the plug-ins that run one kind of job, such as containers."""

import asyncio
from abc import abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from importlib.util import find_spec
from typing import Annotated, ClassVar, NamedTuple

from dkronpy.core.values.filling import Values
from dkronpy.plugins.contract import Failed as Failed
from dkronpy.plugins.contract import Plugin
from dkronpy.plugins.options import Duration, Options


class ExecutorOptions(Options, frozen=True, kw_only=True):
    """The options that every executor has. Each executor adds its own."""

    timeout: Annotated[Duration, "How long a run may take. Default: no limit."] = 0
    kill_grace: Annotated[Duration, "How long a run may take to end once it is stopped."] = 10
    kill_on_shutdown: Annotated[bool, "Ends the run when its node's agent is stopped."] = False


class Context(NamedTuple):
    """Identifies the execution that an executor runs, and holds its environment variables."""

    job: str
    run_id: str
    """Identifies the execution in the whole cluster."""
    node: str
    env: Mapping[str, str]
    """The variables that a command would get: from the servers, the job's schedule, its option `env` if it has that,
    and the trigger."""
    overrides: Mapping[str, str] = {}
    """The variables in `env` that were given when the run was triggered."""
    variables: Mapping[str, str] = {}
    """What `{{var: NAME}}` stands for. The options already have these values."""
    types: Mapping[str, str] = {}
    """The types of `variables`, if known: `string`, `integer`, `number`, `boolean`, `date`, `json` or `null`."""
    secrets: Mapping[str, str] = {}
    """The secrets that the options name."""

    @property
    def values(self) -> Values:
        """For an executor that hands the values over beside a text, as SQL's parameters are."""
        return Values(self.secrets, self.variables, types=self.types)


def missing_package(module: str, extra: str) -> str:
    """Return how to install a library if this node lacks it, or else "". Use it in `Executor.missing`."""
    with suppress(ModuleNotFoundError):  # find_spec raises it if a parent package is missing
        if find_spec(module):
            return ""
    return f"it needs a library: pip install 'dkronpy[{extra}]'"


class Executor[OptionsT: ExecutorOptions](Plugin[OptionsT]):
    """Runs one execution of a job, in a process of its own. What the process prints is the run's output.

    The process outlives the agent. Its environment is the agent's. The docstring of a subclass describes it to users,
    and its type parameter has its options. Import large libraries in `run`: servers load the class to check jobs."""

    Options: ClassVar[type[ExecutorOptions]] = ExecutorOptions

    def __init__(self, options: OptionsT, context: Context) -> None:
        self.options = options
        self.context = context
        self.task: asyncio.Task[int | None] | None = None
        """The task that runs `run`."""

    @abstractmethod
    async def run(self) -> int | None:
        """Do the work. Return the exit code; None means success. Raise Failed if it can't be done."""

    async def end(self, grace: float) -> None:
        """Make `run` end within `grace` seconds, or at once if that is 0. This may be called again with a shorter time.
        By default, `run` is cancelled."""
        if self.task is not None:
            self.task.cancel()

    @classmethod
    def missing(cls) -> str:
        """Return what this node lacks to run such jobs, such as a package or a socket; "" if it can run them. The
        agent asks often, so this must be quick."""
        return ""
