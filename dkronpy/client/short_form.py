"""Expands the short form of jobs into the long form, which servers store and show.

`expand_job` moves options such as `command` from the top level to `executor_config`. Servers use it, too. Only files
have `defaults` and `steps`, which `expand_in_file` resolves. Whatever else is wrong is left for the validation."""

from collections.abc import Mapping, Sequence
from typing import Any, Final, NamedTuple, cast

type Fields = dict[str, Any]
type Path = tuple[str | int, ...]
"""The keys and indexes that lead to a value."""

OPTIONS: Final = {
    "command": "The command. A text runs in a shell, and a list without one. `executor` defaults to `shell`.",
    "url": "The URL to call. `executor` defaults to `http`.",
    "method": "The method of the call. With `url`, the default is `POST` if there is a body, and otherwise `GET`.",
    "headers": "The headers of the call.",
    "body": "The body of the call. An object or a list is sent as JSON.",
    "env": "Environment variables.",
    "cwd": "The working directory on the node.",
    "timeout": "How long each attempt may take.",
    "strict": "Whether a shell stops at the first command that fails, also in a pipe. A new job is saved with `true`.",
}
"""The executors' options that may stand at the top level, with their descriptions."""
_SCRIPTS: Final = ("script", "script_file")
"""These may stand there, too. They are moved once a file that they name has been read."""
ALL_OPTIONS: Final = (*OPTIONS, *_SCRIPTS)
_SHORT_FIELDS: Final = frozenset((*ALL_OPTIONS, "description", "$schema"))
WORK_OPTIONS: Final = ("command", "url", *_SCRIPTS)
_DETAILS: Final = tuple(option for option in OPTIONS if option not in WORK_OPTIONS)
_STARTERS: Final = ("schedule", "schedules", "depends_on", "parent_job")
HEAD_FIELDS: Final = (
    *_STARTERS, "spread", "calendars", "blackouts", "hash", "hash_id", "starts_at", "expires_at", "catchup",
    "disabled", "ephemeral", "approval", "displayname", "concurrency",
)  # fmt: skip
"""The fields that belong to a chain as a whole, even if they are written in its first step."""
SHARED_FIELDS: Final = (
    "parameters", "timezone", "owner", "owner_email", "metadata", "notify", "grace", "retention", "priority",
    "queue_limit", "notes", "shadow", "intended",
)  # fmt: skip
"""The fields that a chain has as well as its steps. Except for `expected`, all others are only defaults for those."""
MAX_STEPS: Final = 200
_UNMERGED: Final = ("body", "depends_on")
_STEP_NAMES: Final = ("depends_on", "parent_job", "undoes")
_PLACE_FIELDS: Final = ("chain", "first_step")


class ShortFormError(ValueError):
    """A job can't be expanded because of the field at `path`."""

    def __init__(self, path: Path, problem: str) -> None:
        super().__init__(f"{path[-1]}: {problem}")
        self.path = path
        self.problem = problem


class Part(NamedTuple):
    """An object that gives a job some of its fields, as it was written: the job or step, its chain, or `defaults`."""

    path: Path
    fields: Mapping[str, Any]


class FileJob(NamedTuple):
    """An expanded job, and the parts that it was made from, its own first."""

    fields: Fields
    parts: Sequence[Part]
    chain: str = ""
    """The name of the chain, if the job is one or a step of one."""
    is_manual_by_default: bool = False


# ---- Options at the top level.


def expand_job(job: Mapping[str, Any]) -> Fields:
    """Return a job with its options in `executor_config`, and with what follows from them. Raises ShortFormError."""
    expanded = without_extensions(_nest(Part((), job), tuple(OPTIONS)))
    if isinstance(job.get("description"), str):
        expanded["notes"] = "\n\n".join(filter(None, (expanded.pop("description"), str(job.get("notes") or ""))))
    executor = _find_executor(job)
    config = expanded.get("executor_config")
    command = job.get("command")
    if command is not None or job.get("url") is not None:
        expanded["executor"] = job.get("executor") or executor
    if executor == "shell" and isinstance(command, str) and config:
        config.setdefault("shell", True)
    if executor == "http" and job.get("url") is not None and config:
        config.setdefault("method", "GET" if config.get("body") is None else "POST")
    if any(map(job.get, WORK_OPTIONS)) and _is_manual(job):
        expanded["schedule"] = "@manually"
    if intended := job.get("intended"):
        fields: list[Any] = intended if isinstance(intended, list) else [intended]
        if any(field in ALL_OPTIONS for field in fields):
            expanded["intended"] = [f"executor_config.{each}" if each in ALL_OPTIONS else each for each in fields]
    return expanded


def is_long_form(job: Mapping[str, Any]) -> bool:
    """A quick check that `expand_job` has nothing to do."""
    return _SHORT_FIELDS.isdisjoint(job) and "x-" not in "".join(job)


def without_extensions(fields: Mapping[str, Any]) -> Fields:
    """Remove the keys that are for other programs, or hold YAML's anchors."""
    return {key: value for key, value in fields.items() if not _is_extension(key)}


def _is_extension(key: object) -> bool:
    return key == "$schema" or str(key).startswith("x-")


def _is_manual(job: Mapping[str, Any]) -> bool:
    # An empty schedule is no request for a manual job. It may come from a template with an unset variable.
    return not ("schedule" in job or any(map(job.get, _STARTERS)) or _find_executor(job) == "external")


def _nest(part: Part, options: Sequence[str]) -> Fields:
    """Move these options to `executor_config`. Raises ShortFormError if any fields of the part contradict."""
    path, fields = part
    if not fields.get("executor") and len(work := [name for name in WORK_OPTIONS if fields.get(name) is not None]) > 1:
        raise ShortFormError((*path, work[1]), f"can't be combined with {work[0]}: remove one, or write two steps")
    moved = {name: fields[name] for name in options if fields.get(name) is not None}
    rest = {name: value for name, value in fields.items() if name not in options}
    if not moved:
        return rest
    _check_options(part, options)
    return {**rest, "executor_config": {**_options_of(fields), **moved}}


def _check_options(part: Part, options: Sequence[str]) -> None:
    """Raise ShortFormError unless these options can be moved to `executor_config` without a loss."""
    if not isinstance(part.fields.get("executor_config") or {}, Mapping):
        raise ShortFormError((*part.path, "executor_config"), "must be an object")
    config = _options_of(part.fields)
    for name in options:
        if part.fields.get(name) is not None and name in config:
            raise ShortFormError((*part.path, name), f"is also set as executor_config.{name}: keep one of them")


def _options_of(fields: Mapping[str, Any]) -> Mapping[str, Any]:
    return config if isinstance(config := fields.get("executor_config"), Mapping) else {}


def _find_executor(job: Mapping[str, Any]) -> str:
    return str(job.get("executor") or ("shell" if job.get("url") is None else "http")).lower()


# ---- Defaults and steps.


def expand_in_file(job: Part, defaults: Part | None = None) -> list[FileJob]:
    """Return the jobs that an object in a file stands for: itself, and any steps. Raises ShortFormError."""
    if defaults is not None:
        _refuse(
            defaults,
            ("name", "kind", "renamed_from", "steps", "on", "undoes", *_PLACE_FIELDS),
            "can't be a default: write it in each job",
        )
    _refuse(job, ("defaults",), "belongs beside jobs, at the top of the file. Steps get the fields of their chain")
    outer = [defaults] if defaults else []
    if not _has_written_steps(job.fields):
        _refuse(job, ("step",), "unknown field; did you mean steps?")
        return [_combine([job, *outer])]
    _refuse(job, WORK_OPTIONS, "can't be combined with steps: make it a step")
    _refuse(job, ("on", "undoes"), "is for a step that follows others: move it there")
    chain = _name_of(job)
    steps = _steps_of(job)
    for part in (job, *steps):
        _refuse(part, _PLACE_FIELDS, "follows from steps: leave it out")
    if any(map(job.fields.get, _STARTERS)):
        _refuse(steps[0], _STARTERS, "the chain already says what starts its first step: keep one of them")
    names = {_name_of(step): f"{chain}-{_name_of(step)}" for step in steps}
    first_inherits = [Part(job.path, _without(job.fields, ("steps", "expected"))), *outer]
    others_inherit = [Part(path, _without(given, (*HEAD_FIELDS, "parameters"))) for path, given in first_inherits]
    jobs: list[FileJob] = []
    for step in steps:
        fields = {"on": None, **step.fields, "name": names[_name_of(step)], "chain": chain, "first_step": not jobs}
        fields |= {key: rename_parents(fields[key], names) for key in _STEP_NAMES if key in fields}
        fields.setdefault("undoes", None)
        _check_former_name(job, step)
        if former := job.fields.get("renamed_from"):
            fields.setdefault("renamed_from", f"{former}-{_name_of(step)}")
        if jobs:
            _refuse(step, ("schedule", "schedules"), "a step has none of its own: move it to the chain")
            if fields.get("depends_on") is None and not fields.get("parent_job"):
                fields["depends_on"] = default_parents(fields, [each.fields for each in jobs])
            if parameters := _with_chain_parameters(jobs[0].fields, fields):
                fields["parameters"] = parameters
        inherited = others_inherit if jobs else first_inherits
        jobs.append(_combine([Part(step.path, fields), *inherited])._replace(chain=chain))
    first = jobs[0]
    head, step = split_off_head(first.fields, [each.fields["name"] for each in jobs])
    # The first step may notify others than the chain does, but its zone and parameters have to be the chain's.
    own = _combine([Part(job.path, _without(job.fields, ("steps",))), *outer]).fields
    head |= {key: own[key] for key in SHARED_FIELDS if key in own and key not in ("parameters", "timezone", "intended")}
    head |= {key: job.fields[key] for key in ("expected", "renamed_from") if key in job.fields}
    parts = [
        Part(job.path, {}),
        Part(steps[0].path, _only(steps[0].fields, (*HEAD_FIELDS, *SHARED_FIELDS))),
        job,
        *outer,
    ]
    return [
        first._replace(fields=head, parts=parts),
        first._replace(fields=step, is_manual_by_default=False),
        *jobs[1:],
    ]


def split_off_head(first: Mapping[str, Any], steps: Sequence[str]) -> tuple[Fields, Fields]:
    """Return the job that is the chain itself, and its first step without the fields that this takes from it."""
    head = {"name": first["chain"], "steps": [*steps], **_only(first, (*HEAD_FIELDS, *SHARED_FIELDS))}
    return head, _without(first, HEAD_FIELDS) | {"approval": None}


def _has_written_steps(job: Mapping[str, Any]) -> bool:
    """In the long form, `steps` are the names of jobs. A job that takes the place of a chain has none."""
    steps = job.get("steps")
    if isinstance(steps, list) and all(isinstance(step, str) and " " not in step for step in cast("list[Any]", steps)):
        return not (steps or "executor" in job or any(map(job.get, WORK_OPTIONS)))
    return "steps" in job


def default_parents(step: Mapping[str, Any], earlier: Sequence[Mapping[str, Any]]) -> str | list[str]:
    """Return the `depends_on` of a step that has none. A step with `on` waits for all earlier steps, and any other
    follows the last one that is no handler."""
    if _has_condition(step):
        followed = {name for each in earlier for name in list_parents([each.get("depends_on"), each.get("parent_job")])}
        return [each["name"] for each in earlier if each["name"] not in followed]
    return next(each["name"] for each in reversed(earlier) if each is earlier[0] or not _is_handler(each))


def _has_condition(step: Mapping[str, Any]) -> bool:
    return str(step.get("on") or "success").lower() != "success"


def _is_handler(step: Mapping[str, Any]) -> bool:
    given: Any = step.get("depends_on")
    parents: Any = given.get("parents") if isinstance(given, dict) else given
    outcomes = [each.get("on") for each in _objects_in(parents)]
    return _has_condition(step) or any(str(outcome).lower() == "failure" for outcome in outcomes)


def _objects_in(value: object) -> list[Fields]:
    return [each for each in cast("list[Any]", value) if isinstance(each, dict)] if isinstance(value, list) else []


def _with_chain_parameters(first: Fields, step: Fields) -> list[Any]:
    """Every step declares the chain's parameters, so that it also has them when somebody starts it by hand. Its own
    come first, so that errors name their places."""
    own = step.get("parameters") or []
    if not isinstance(own, list) or not isinstance(shared := first.get("parameters"), list):
        return []
    names = {str(each.get("name")) if isinstance(each, dict) else str(each) for each in cast("list[Any]", own)}
    others: list[Any] = shared
    return [*own, *(each for each in others if str(each.get("name") if isinstance(each, dict) else each) not in names)]


def _check_former_name(chain: Part, step: Part) -> None:
    """A bare name could mean a step, or an unrelated job that the step would then overwrite."""
    name = _name_of(chain)
    former_chain = chain.fields.get("renamed_from") or name
    former = step.fields.get("renamed_from")
    if former and former not in (name, former_chain) and not str(former).startswith((f"{name}-", f"{former_chain}-")):
        fix = f"write the whole name, {former_chain}-{former}"
        other_fix = f"To make another job a step, first run dkron job rename {former} {name}-{_name_of(step)}"
        raise ShortFormError((*step.path, "renamed_from"), f"{fix}. {other_fix}")


def _refuse(part: Part, names: Sequence[str], problem: str) -> None:
    if name := next((name for name in names if name in part.fields), None):
        raise ShortFormError((*part.path, name), problem)


def _without(fields: Mapping[str, Any], names: Sequence[str]) -> Fields:
    return {name: value for name, value in fields.items() if name not in names}


def _only(fields: Mapping[str, Any], names: Sequence[str]) -> Fields:
    return {name: value for name, value in fields.items() if name in names}


def _name_of(part: Part) -> str:
    name = part.fields.get("name")
    if name is None or name == "" or isinstance(name, (dict, list)):
        raise ShortFormError((*part.path, "name"), "is missing: a chain and each of its steps need one")
    return str(name)


def _steps_of(chain: Part) -> list[Part]:
    given = chain.fields["steps"]
    steps: list[Any] = given if isinstance(given, list) else []
    if not (steps and all(isinstance(step, dict) for step in steps)):
        raise ShortFormError((*chain.path, "steps"), "must be a list of objects such as {name: load, command: make}")
    if len(steps) > MAX_STEPS:
        fix = "split it into chains that follow each other with depends_on"
        raise ShortFormError((*chain.path, "steps"), f"has {len(steps)} steps, and a chain can have {MAX_STEPS}: {fix}")
    return [Part((*chain.path, "steps", index), step) for index, step in enumerate(steps)]


def rename_parents(value: Any, names: Mapping[str, str]) -> Any:
    """Replace the names of steps with those of their jobs, in any form of `depends_on`."""
    if isinstance(value, list):
        return [rename_parents(item, names) for item in cast("list[Any]", value)]
    if isinstance(value, dict):
        fields: Fields = value
        return fields | {key: rename_parents(fields[key], names) for key in ("parents", "job") if key in fields}
    return names.get(str(value), value)


def has_parent(job: Mapping[str, Any], name: str) -> bool:
    return name in list_parents([job.get("depends_on"), job.get("parent_job")])


def list_parents(value: Any) -> list[str]:
    """Return the names in any form of `depends_on`."""
    if isinstance(value, dict):
        return list_parents([value.get("parents"), value.get("job")])
    if isinstance(value, list):
        return [name for item in cast("list[Any]", value) for name in list_parents(item)]
    return [] if value is None else [str(value)]


def _combine(parts: Sequence[Part]) -> FileJob:
    """Return the job with the fields of all parts. Earlier parts take precedence."""
    job: Fields = {}
    for part in reversed(parts):
        _check_options(part, ALL_OPTIONS)
        job = _override(job, part)
    if "same_node" not in parts[0].fields and not (job.get("depends_on") or job.get("parent_job")):
        job.pop("same_node", None)
    is_manual = _is_manual(job)
    return FileJob(expand_job(job | {"schedule": "@manually"} if is_manual else job), parts, "", is_manual)


def _has_option(fields: Mapping[str, Any], name: str) -> bool:
    return name in fields or name in _options_of(fields)


def _override(outer: Fields, part: Part) -> Fields:
    """Return the `outer` fields with those of a part. A part that says what runs, or when, replaces all of that."""
    own = _nest(part, _DETAILS)
    if not outer:
        return own
    if any(map(own.get, _STARTERS)):
        outer = _without(outer, _STARTERS)
    if outer.get("notify") and own.get("notify"):  # A list of channels is short for `to`, and keeps the other fields.
        for fields in (outer, own):
            if not isinstance(fields["notify"], dict):
                fields["notify"] = {"to": fields["notify"]}
    replaced = [name for name in _DETAILS if name in part.fields and part.fields[name] is None]
    if any(_has_option(own, name) for name in WORK_OPTIONS):
        replaced += WORK_OPTIONS
    outer = _without(outer, replaced) | {"executor_config": _without(_options_of(outer), replaced)}
    for name in ("env", "headers"):
        values = [_options_of(fields).get(name) for fields in (outer, own)]
        if all(values) and not all(isinstance(value, dict) for value in values):
            raise ShortFormError((*part.path, name), f"can only be added to the inherited {name} if both are objects")
    return _merge(outer, own)


def _merge(outer: Fields, own: Fields) -> Fields:
    merged = {**outer}
    for name, value in own.items():
        if value is None and name in outer and name != "approval":  # An omitted approval is kept.
            del merged[name]
        elif name not in _UNMERGED and isinstance(value, dict) and isinstance(outer.get(name), dict):
            merged[name] = _merge(outer[name], value)
        else:
            merged[name] = value
    return merged


# ---- From a field of an expanded job back to what was written.


def find_written(parts: Sequence[Part], field: str) -> tuple[Path, str]:
    """Return where a field such as `executor_config.env.A` was written, and its name there, such as `env.A`. For a
    missing field, return the nearest place."""
    keys = field.split(".")
    spellings = [keys]
    if keys[0] == "executor_config" and keys[1:] and keys[1] in ALL_OPTIONS:
        spellings.append(keys[1:])
    best = (len(keys), parts[0].path, field)
    for part in parts:
        for spelling in spellings:
            found = _follow(part.fields, spelling)
            if found and (missing := len(spelling) - len(found)) < best[0]:
                best = (missing, (*part.path, *found), ".".join(spelling))
    return best[1:]


def _follow(value: object, keys: Sequence[str]) -> Path:
    """Return those of the keys that lead to a value."""
    if keys and isinstance(value, dict) and keys[0] in value:
        return (keys[0], *_follow(cast("Fields", value)[keys[0]], keys[1:]))
    if keys and isinstance(value, list) and keys[0].isdecimal() and int(keys[0]) < len(value):
        return (int(keys[0]), *_follow(cast("list[Any]", value)[int(keys[0])], keys[1:]))
    return ()
