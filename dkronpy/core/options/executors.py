"""The registry of executors (the kinds of work that a job can do), and the validation of their options.

`shell` and `http` are built into the runner. Every other executor is "hosted": it is a class (`dkronpy.executors`) that
runs in a process of its own, and is known here only by its description."""

import functools
from collections.abc import Callable, Mapping
from typing import Final

import msgspec

from dkronpy.core.options.container_commands import find_command_problems
from dkronpy.core.options.http import HTTP_DESCRIPTION, HttpConfig, parse_http
from dkronpy.core.options.options import ExecutorConfigError, OptionReader, PluginDescription, Problems, parse_boolean
from dkronpy.core.options.shell import SHELL_DESCRIPTION, ShellConfig, parse_shell
from dkronpy.core.values.placeholders import uses_variables
from dkronpy.core.values.units import SECOND, DurationNs, parse_duration

EXTERNAL_EXECUTOR: Final = "external"
"""The pseudo-executor of jobs that another scheduler starts, and whose hosts report the runs."""
_BUILT_IN_DESCRIPTIONS: Final = {HTTP_DESCRIPTION.name: HTTP_DESCRIPTION, SHELL_DESCRIPTION.name: SHELL_DESCRIPTION}
BUILT_IN_EXECUTORS: Final = frozenset(_BUILT_IN_DESCRIPTIONS)
"""The executors that every node has."""


class HostedConfig(msgspec.Struct, frozen=True, gc=False):
    """The options of a hosted executor that the runner itself applies."""

    timeout: DurationNs = 0
    grace: DurationNs = 10 * SECOND
    """How long the executor may take to end a run."""
    kill_on_shutdown: bool = False


ConfigCheck = Callable[[Mapping[str, str]], Problems]

_installed: Final[dict[str, tuple[PluginDescription, ConfigCheck | None]]] = {}
_shared: Final[dict[str, PluginDescription]] = {}
"""The executors as the cluster describes them, which need not be installed here."""


def register_installed(description: PluginDescription, check: ConfigCheck | None = None) -> None:
    """Register an executor that is installed here. `check` validates options beyond what the description says."""
    _installed[description.name] = description, check


def register_from_cluster(name: str, description: PluginDescription | None) -> None:
    """Register an executor as the cluster describes it, or remove it with None. This takes precedence over the local
    installation, so that all servers validate a job alike."""
    if description is None:
        _shared.pop(name, None)
    else:
        _shared[name] = description


def known_executors() -> Mapping[str, PluginDescription]:
    installed = {name: description for name, (description, _) in _installed.copy().items()}
    return {**_BUILT_IN_DESCRIPTIONS, **installed, **_shared}


def find_executor(executor: str) -> PluginDescription | None:
    return _shared.get(executor) or _BUILT_IN_DESCRIPTIONS.get(executor) or _installed.get(executor, (None,))[0]


def check_executor_config(executor: str, config: Mapping[str, str]) -> Problems:
    """Return the problems in a job's executor and its config. Ignores unknown keys of the config."""
    if executor == EXTERNAL_EXECUTOR:
        return []
    if executor not in BUILT_IN_EXECUTORS:
        if (description := find_executor(executor)) is None:
            return [("executor", _unknown_executor_message(executor))]
        installed, full_check = _installed.get(executor, (None, None))
        if full_check is not None and installed == description:
            return full_check(config)
        problems = description.parse_options("executor_config", config)[1]
        return problems or [*find_command_problems(description, config)]
    return [*_check_built_in(executor, tuple(config.items()))]


@functools.lru_cache(64)
def _check_built_in(executor: str, config: tuple[tuple[str, str], ...]) -> Problems:
    """Return the problems in a config. This is cached, because writing one job checks its config several times."""
    try:
        parse_executor_config(executor, dict(config))
    except ExecutorConfigError as error:
        return error.problems
    return []


def needs_variables(executor: str, config: Mapping[str, str]) -> bool:
    """Whether a run needs the variables that describe it. A call has no process, and most calls name none."""
    return executor != HTTP_DESCRIPTION.name or uses_variables(config)


def needs_this_release(executor: str, config: Mapping[str, str]) -> bool:
    """Whether a leader or node of the last release would misread the options, and so must not run the job."""
    return False


def config_warnings(executor: str, config: Mapping[str, str]) -> Problems:
    """Return the problems in a config as warnings, for a job that is stored in spite of them."""
    problems = check_executor_config(executor, config)
    return [(field, f"{problem}; until then, every run fails") for field, problem in problems]


def _unknown_executor_message(executor: str) -> str:
    from difflib import get_close_matches  # Only mistakes need it.

    names = (*sorted(known_executors()), EXTERNAL_EXECUTOR)
    choices = f"write one of {', '.join(names)}"
    if not executor:
        return f"is missing: {choices}"
    close = get_close_matches(executor[:80].lower(), names, 1)
    fix = f"did you mean {close[0]}?" if close else f"{choices}, or install its package on a node"
    return f"{executor[:80]!r} is not known: {fix}"


def parse_executor_config(executor: str, config: Mapping[str, str]) -> ShellConfig | HttpConfig | HostedConfig:
    """Read a job's `executor_config`. Raises ExecutorConfigError with every problem found."""
    if executor == SHELL_DESCRIPTION.name:
        return parse_shell(config)
    if executor == HTTP_DESCRIPTION.name:
        return parse_http(config)
    if not executor or executor == EXTERNAL_EXECUTOR:
        problem = "the job runs elsewhere: no node can start it" if executor else "is missing"
        raise ExecutorConfigError([("executor", problem)])
    reader = OptionReader("executor_config", config)
    parsed = HostedConfig(**reader.read_given(_HOSTED_OPTIONS))
    reader.raise_problems()
    return parsed


_HOSTED_OPTIONS: Final = {
    "timeout": ("timeout", parse_duration),
    "kill_grace": ("grace", parse_duration),
    "kill_on_shutdown": ("kill_on_shutdown", parse_boolean),
}
