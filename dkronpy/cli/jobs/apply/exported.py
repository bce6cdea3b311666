"""Turns what a server shows into the documents of `dkron job export`: without state, defaults and passwords."""

import json
import time
from argparse import Namespace
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, cast

from dkronpy.api.jobs.admission import FILE_FIELDS, Door, admit_one
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.cli.jobs.apply.check import load_plugins, needs_plugins
from dkronpy.cli.jobs.apply.steps import collapse_steps
from dkronpy.client import Client, Refused
from dkronpy.console.chain_names import fetch_steps
from dkronpy.console.context import CommandContext
from dkronpy.core.model.auth.roles import BUILT_IN_ROLES
from dkronpy.core.model.job import Job
from dkronpy.core.model.outage import OWNER_CHANNEL
from dkronpy.core.model.plain_secrets import find_plaintext_secrets
from dkronpy.core.model.references import find_references
from dkronpy.core.model.unknown_fields import inspect_record
from dkronpy.core.options.hidden_options import HIDDEN_MARKER, find_marker_fields
from dkronpy.core.options.option_texts import options_as_text
from dkronpy.core.options.strict import with_explicit_way
from dkronpy.core.values.differences import flatten_fields
from dkronpy.core.values.document import Document, writable_fields
from dkronpy.core.values.fields import SpecError, parse_document
from dkronpy.core.values.passwords import contains_password, is_password
from dkronpy.features.documents.files import get_editable_fields
from dkronpy.features.documents.kinds import HANDLERS_BY_KIND, SETTINGS_NAME, Json, get_defaults

if TYPE_CHECKING:
    from dkronpy.client import Job as ShownJob


def collect_documents(context: CommandContext, arguments: Namespace) -> tuple[dict[str, Json], bool]:
    """Return the documents by the stems of their files' names, and whether none was left out for a password."""
    client = context.client
    chosen = _choose_jobs(client, arguments.names)
    if arguments.with_related or any(map(needs_plugins, chosen)):
        load_plugins()
    jobs = {("job", job["name"]): job for job in chosen}
    queue: list[tuple[str, str]] = [*jobs]
    queue += [("calendar", each["name"]) for each in client.calendars() if each["all_jobs"]]
    if arguments.with_related:
        queue.append(("settings", SETTINGS_NAME))
    seen = set(queue)
    documents: dict[str, Json] = {}
    missing: list[str] = []
    is_complete = True
    for kind, name in queue:
        shown = jobs.get((kind, name)) or (_fetch(client, kind, name) if arguments.with_related else None)
        if shown is None or shown.get("secrets"):  # Without its secrets, a channel would not work.
            missing.append(f"{kind}/{name}")
            continue
        if kind == "job":
            definition = _read_definition(shown)
            document = _export_job(context, shown, definition, mask=not arguments.with_passwords)
            needed = _find_needs(definition)
        else:
            record = HANDLERS_BY_KIND[kind].record
            fields = {field.name: shown.get(field.name) for field in writable_fields(record)}
            document = {"kind": kind, "name": name, **_shorten(fields, record)}
            escalation: Any = shown.get("escalate")
            needed = [("channel", each) for each in escalation["to"] if each != OWNER_CHANNEL] if escalation else []
        if not arguments.with_passwords and (passwords := ", ".join(_find_passwords(document))):
            context.warn(f"{kind}/{name} is left out for a password in {passwords}: remove it, or add --with-passwords")
            is_complete = False
            continue
        documents[name if kind == "job" else f"{kind}.{name}"] = document
        needs = sorted({*needed} - seen)
        seen.update(needs)
        queue += needs
    documents = _with_steps(documents)
    if missing:
        fix = "create them there first" if arguments.with_related else "--with-related adds those without secrets"
        context.warn(f"another cluster also needs {', '.join(sorted(missing))}: {fix}")
    return documents, is_complete


def _choose_jobs(client: Client, names: Sequence[str]) -> list[ShownJob]:
    """Return the named jobs with their steps, or else all jobs that files still have."""
    if names:
        named = [*map(client.job, names)]
        steps = (step for job in named if job.get("steps") for step in fetch_steps(client, job["name"]))
        return [*named, *(step for step in steps if not step.get("retired"))]
    jobs = client.jobs()
    gone = {job["name"] for job in jobs if job.get("pruned") or job.get("retired")}
    return [job for job in jobs if gone.isdisjoint((job["name"], job.get("chain")))]


def export_chain(context: CommandContext, name: str) -> list[Json]:
    """Return a chain with its steps, as one document if that can express them."""
    jobs = _choose_jobs(context.client, [name])
    documents = {job["name"]: _export_job(context, job, _read_definition(job), mask=False) for job in jobs}
    return [*_with_steps(documents).values()]


def _with_steps(documents: dict[str, Json]) -> dict[str, Json]:
    """Move the steps of each chain into its document, unless one is missing or is not named after the chain."""
    for chain, head in [*documents.items()]:
        names: Sequence[str] = head.get("steps", ())
        if names and all(name in documents and name.startswith(f"{chain}-") for name in names):
            documents[chain] = collapse_steps(head, [documents.pop(name) for name in names])
    return documents


def _fetch(client: Client, kind: str, name: str) -> Mapping[str, Any] | None:
    """Return an object, or None if the caller can't read it."""
    if kind == "secret":
        return None
    try:
        return client.job(name) if kind == "job" else HANDLERS_BY_KIND[kind].read(client, name)[0]
    except Refused as error:
        if error.status not in (403, 404):
            raise
        return None


def _read_definition(shown: Mapping[str, Any]) -> Job:
    """A server shows every field, and validating those that have their defaults would take most of the time."""
    defaults = get_defaults(Job)
    return parse_document(Job, {field: value for field, value in shown.items() if value != defaults.get(field)})


def _find_needs(job: Job) -> Iterator[tuple[str, str]]:
    yield from (reference for reference in find_references(job) if reference.name not in ("", "(hidden)"))
    yield from (("job", name) for name in (*job.parents, *job.steps, job.chain) if name)
    yield from (("group", name) for name in job.concurrency_groups)
    if job.approval and job.approval.role not in BUILT_IN_ROLES:
        yield "role", job.approval.role


def _export_job(context: CommandContext, shown: Any, job: Job, *, mask: bool) -> Json:
    """Return a job's document, and warn of what only the cluster that has the job takes back."""
    if unfinished := ", ".join(shown.get("unfinished_steps", ())):
        context.warn(f"warning: an apply of {job.name} was stopped, so only these steps have its changes: {unfinished}")
    passwords = {field for field, _ in find_plaintext_secrets(job) if mask}

    def hide(path: str, options: Mapping[str, Any]) -> Json:
        return {name: HIDDEN_MARKER if f"{path}.{name}" in passwords else value for name, value in options.items()}

    fields = get_editable_fields(shown)
    config: Json = {**with_explicit_way(job.executor, job.executor_config)}
    config |= {name: _unfold(job, name) for name in job.executor_config}
    fields["executor_config"] = hide("executor_config", config)
    fields["processors"] = {name: hide(f"processors.{name}", options) for name, options in job.processors.items()}
    document = _shorten(fields, Job)
    fix = "is hidden, because it seems to hold a password: use dkron secret set, and write {{secret: NAME}}"
    problems = [(field, fix) for field in find_marker_fields(document)]
    try:
        admit_one(document, Door(Dialect.OFFLINE, now=time.time_ns(), other_fields=FILE_FIELDS))
    except SpecError as error:
        problems += error.errors
    for field, message in problems:
        context.warn(f"warning: {job.name} can't be recreated from its file: {field}: {message}")
    return document


def _unfold(job: Job, option: str) -> object:
    """Return an option's JSON text as a list or an object, if that is stored as the very same text."""
    text = job.executor_config[option]
    with suppress(ValueError, RecursionError):
        value = json.loads(text, parse_float=str)
        given, stored = ({"executor": job.executor, "executor_config": {option: each}} for each in (value, text))
        if options_as_text(given) == (stored, []):
            return value
    return text


def _shorten(value: Any, record: type[Document] | None) -> Any:
    """Remove the defaults from a record's fields at every depth, and use its short form if it has one."""
    if record is None:
        return value
    if isinstance(value, list):
        return [_shorten(item, record) for item in cast("list[Any]", value)]
    defaults = get_defaults(record)
    nested = inspect_record(record)[1]
    changed = (key for key in value if value[key] not in (None, defaults.get(key)))
    kept = {key: _shorten(value[key], nested.get(key)) for key in changed}
    return next((part for part in kept.values() if record.expand_shorthand(part) == kept), kept)


def _find_passwords(document: Json) -> Iterator[str]:
    """Yield the fields that seem to hold a password, but for which a server can't restore a hidden value."""
    fields = {key: value for key, value in document.items() if key not in ("executor_config", "processors", "tags")}
    fields["schedules"] = {str(index): each for index, each in enumerate(document.get("schedules", ()))}
    fields["parameters"] = {each["name"]: each.get("default") for each in document.get("parameters", ())}
    for path, text in flatten_fields(fields):
        if isinstance(text, str) and (is_password(path.rpartition(".")[2], text) or contains_password(text)):
            yield path
