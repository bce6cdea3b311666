"""The bodies of requests to run a job, and of requests for signed links that run it."""

from collections.abc import Container, Sequence
from typing import Annotated, Any, Final

from pydantic import AfterValidator, BeforeValidator, Field, WithJsonSchema

from dkronpy.core.model.auth.credentials import find_unusable_secrets
from dkronpy.core.model.parameter import Parameter, build_trigger_env
from dkronpy.core.model.records import TriggerRecord
from dkronpy.core.model.runs.execution import Trigger
from dkronpy.core.values.document import Document
from dkronpy.core.values.environment import as_env
from dkronpy.core.values.fields import (
    MAX_MAP_ENTRIES,
    Duration,
    EnvName,
    List,
    MapKey,
    SpecError,
    Text,
    TextMap,
    Time,
    check_env_value,
    parse_document,
)
from dkronpy.core.values.placeholders import find_secret_names
from dkronpy.core.values.units import SECOND, TimeNs, parse_duration

MAX_TRIGGER_ENV_BYTES: Final = 64_000
CLOCK_TOLERANCE_NS: Final = 60 * SECOND
"""A requested time that is at most this long ago means now, because clocks differ."""
DEFAULT_LINK_LIFETIME_NS: Final = parse_duration("7d")

TriggerType = Annotated[str, Field(max_length=100), AfterValidator(check_env_value)]
NodeNames = Annotated[List[MapKey], Field(min_length=1, max_length=1000)]


class TriggerSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request to run a job at the time `at`, or now if that is None."""

    at: Time = None
    type: TriggerType = ""
    description: Text = ""
    parameters: Annotated[dict[MapKey, Any], Field(max_length=MAX_MAP_ENTRIES)] = {}
    env: Annotated[dict[EnvName, Annotated[str, AfterValidator(check_env_value)]], BeforeValidator(as_env)] = {}


class RunSpec(TriggerSpec, frozen=True, gc=False, omit_defaults=True):
    """A request to run a job, perhaps on only some of its nodes."""

    nodes: NodeNames | None = None
    tags: TextMap = {}


class LinkSpec(TriggerSpec, frozen=True, gc=False, omit_defaults=True):
    """A request for a link. A link's run starts when the link is used, so `at` is rejected."""

    valid_for: Duration = DEFAULT_LINK_LIFETIME_NS
    once: bool = False

    def check(self) -> None:
        if self.at is not None:
            raise ValueError("at is not allowed: the run starts when the link is used")
        if self.valid_for < SECOND:
            raise ValueError("valid_for must be at least 1s")


def _validate_rerun_nodes(value: Any) -> Any:
    if value in (None, "failed", "all"):
        return value
    names = tuple[object, ...](value) if isinstance(value, list) else ()
    if names and all(isinstance(name, str) and 0 < len(name) < 256 for name in names):
        return names
    raise ValueError('must be "failed", "all", or a list with the names of nodes')


_NODE_NAMES_SCHEMA: Final = {
    "type": "array",
    "minItems": 1,
    "items": {"type": "string", "minLength": 1, "maxLength": 255},
}
_RERUN_NODES_SCHEMA: Final = WithJsonSchema(
    {"oneOf": [{"type": "string", "enum": ["failed", "all"]}, _NODE_NAMES_SCHEMA]}
)


class RerunSpec(Document, frozen=True, gc=False, omit_defaults=True):
    """A request to repeat a run."""

    nodes: Annotated[Any, AfterValidator(_validate_rerun_nodes), _RERUN_NODES_SCHEMA] = None
    """`failed`, `all` that the job's tags pick, or names. Default: the failed ones, or all if the run succeeded."""
    parameters: Annotated[dict[MapKey, Any], Field(max_length=MAX_MAP_ENTRIES)] = {}
    """Values that replace those of the run, for example because the job's parameters have changed."""
    dry_run: bool = False
    """Only say what would run."""


def parse_trigger(data: object) -> RunSpec:
    """Read a request from a decoded JSON object. Raises SpecError."""
    spec = parse_document(RunSpec, data)
    _check_env_size(spec.env)
    return spec


def validate_trigger_env(usable: Container[str], parameters: Sequence[Parameter], spec: TriggerSpec) -> dict[str, str]:
    """Return the environment that a request gives its run. It may only name the `usable` secrets. Raises SpecError."""
    env = build_trigger_env(parameters, spec.parameters, spec.env)
    # A parameter's value is often passed on from somebody who may not read the secret.
    defaults = {each.name: each.default for each in parameters}
    named = [name for name in spec.parameters if env[name] != defaults[name] and find_secret_names(env[name])]
    problem = "names a secret, which a parameter's value can't: remove that, or give the value as env to get the secret"
    if errors := [(f"parameters.{name}", problem) for name in named] or find_unusable_secrets(env, usable):
        raise SpecError(errors)
    return env


def _check_env_size(env: dict[str, str]) -> None:
    if sum(len(name) + len(value.encode()) for name, value in env.items()) > MAX_TRIGGER_ENV_BYTES:
        raise SpecError([("env", f"is too large: at most {MAX_TRIGGER_ENV_BYTES} bytes")])


def to_trigger(
    spec: TriggerSpec,
    parameters: Sequence[Parameter],
    *,
    now: TimeNs,
    by: str,
    kind: Trigger = Trigger.MANUAL,
    data: str = "",
    allow_past: bool = False,
    usable_secrets: Container[str] = (),
) -> TriggerRecord:
    """Convert a request to run a job with these parameters to the record that is stored.

    Raises SpecError for values that don't match the parameters, for secrets outside `usable_secrets`, and for a time in
    the past. With `allow_past`, such a time is instead kept as the time when the run was due."""
    env = validate_trigger_env(usable_secrets, parameters, spec)
    _check_env_size(env)
    at = now if spec.at is None else spec.at
    if at < now - CLOCK_TOLERANCE_NS and not allow_past:
        raise SpecError([("at", "is in the past: write a later time, or leave it out to run now")])
    at = at if allow_past else max(at, now)
    return TriggerRecord(at, kind, by, env, now, spec.type, spec.description, data)
