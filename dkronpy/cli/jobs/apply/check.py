"""Implements `dkron apply --check`, which calls the server's validation in this process."""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from dkronpy.api.jobs.admission import FILE_FIELDS, Door, admit
from dkronpy.api.jobs.apply_plan import strict_message
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.console.context import CommandContext, ExitCode, UsageError
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.hidden_options import find_marker_fields
from dkronpy.core.options.options import FieldProblem, Problems
from dkronpy.core.options.processors import NOTIFIERS
from dkronpy.core.values.fields import SpecError
from dkronpy.executors import found
from dkronpy.features.alerts.model.channel_kinds import CHANNEL_KINDS
from dkronpy.features.alerts.model.channel_secrets import find_omitted_secrets, with_secrets
from dkronpy.features.documents.files import (
    locate_problems,
    locate_warnings,
    note_manual_jobs,
    read_files,
    split_documents,
)
from dkronpy.features.documents.kinds import PlannedChange
from dkronpy.plugins import packaged
from dkronpy.util.plain_text import pluralize
from dkronpy.util.work import finish

_UNCHECKED_NOTE: Final = """\
Only a server can check where the jobs run, what your roles allow, what is pruned, whether a new schedule is in the
past, and the secrets, parents, calendars and channels that are not in these files: use --dry-run for that."""
_HIDDEN_WARNING: Final = "stands for a value that only the server has: use dkron secret set, and write {{secret: NAME}}"


def check_files(context: CommandContext, names: Sequence[str], *, strict: bool) -> ExitCode:
    documents = read_files(context, names, strict=strict, offline=True)
    if any(isinstance(each.value, dict) and needs_plugins(each.value) for each in documents):
        load_plugins()
    problems: list[str] = []
    jobs, plans = split_documents(context, documents, problems, offline=True)
    problems += [f"{plan.location}: {plan.kind}/{plan.name}: {text}" for plan in plans if (text := _find_error(plan))]
    warnings = locate_warnings(plans)
    job_errors, job_warnings = _check_jobs([job.value for job in jobs], strict=strict)
    problems += locate_problems(job_errors, jobs)
    warnings += locate_problems(job_warnings, jobs)
    if problems or (strict and warnings):
        raise UsageError("the files have errors", problems + warnings if strict else problems)
    for warning in warnings:
        context.warn(f"warning: {warning}")
    note_manual_jobs(context, jobs)
    count = sum(not job.value.get("chain") for job in jobs) + len(plans)
    context.output.print_result({"checked": count, "warnings": warnings}, f"No errors in {pluralize(count, 'object')}.")
    context.note(_UNCHECKED_NOTE)
    return ExitCode.OK


def needs_plugins(document: Mapping[str, Any]) -> bool:
    """Return whether a document may name a plug-in. Loading them takes longer than checking most files."""
    return bool(document.get("kind") or document.get("processors") or not find_executor(str(document.get("executor"))))


def load_plugins() -> None:
    packaged.learn()
    found.installed()


def _check_jobs(documents: Sequence[dict[str, Any]], *, strict: bool) -> tuple[Problems, Problems]:
    """Return the errors and the warnings, with fields as the server names them. No time is past, because a server keeps
    a job whose time has come, and its file must not begin to fail then."""
    try:
        admission = finish(admit(documents, Door(Dialect.OFFLINE, other_fields=FILE_FIELDS)))
    except SpecError as error:
        return error.errors, []
    warnings: list[FieldProblem] = []
    for plan in admission.plans.values():
        hidden = find_marker_fields(documents[plan.position])
        plan.warnings = [(field, text) for field, text in plan.warnings if field not in hidden]
        for field in hidden:
            plan.warn(field, _HIDDEN_WARNING)
        for field, text in plan.warnings:
            warnings.append((f"jobs.{plan.position}.{field}", strict_message(field, text) if strict else text))
    return admission.problems, warnings


def _find_error(plan: PlannedChange) -> str:
    """Run the checks that planning a change leaves to the server."""
    if plan.kind not in ("channel", "role", "settings"):
        return ""
    # These load most of the server.
    from dkronpy.api.auth.roles import parse_role
    from dkronpy.api.base.responses import HttpError
    from dkronpy.api.cluster.routes import parse_settings
    from dkronpy.features.alerts.api.channels import check_transport
    from dkronpy.features.alerts.store.channels import parse_channel

    try:
        if plan.kind == "channel":
            check_transport(parse_channel(plan.name, _with_dummy_secrets(plan.document)))
        elif plan.kind == "role":
            parse_role(plan.name, plan.document)
        else:
            parse_settings(plan.document)
    except (SpecError, HttpError) as error:
        return str(error)
    return ""


def _with_dummy_secrets(channel: dict[str, Any]) -> dict[str, Any]:
    """Fill in the required secrets that a channel's file omits, as the server does with the stored ones."""
    name = str(channel.get("notifier"))
    options = NOTIFIERS.known[name].options if name in NOTIFIERS.known else ()
    secrets = {f"notifier_config.{each.name}": "secret" for each in options if each.required and each.type.is_secret}
    # Of a chat's channel, nothing is left that tells its kind.
    kind = next((kind for kind in CHANNEL_KINDS if channel.get(kind) not in (None, "")), "slack")
    target = CHANNEL_KINDS[kind].inputs[0]
    if target.secret:
        secrets[target.path] = "https://example.invalid/secret" if target.type == "url" else "0" * 32
    return with_secrets(channel, {path: secrets[path] for path in find_omitted_secrets(channel, secrets, name)})
