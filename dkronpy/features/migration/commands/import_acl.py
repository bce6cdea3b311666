"""Implements `dkron import acl`, which converts the access policies of Dkron's commercial edition into roles."""

from argparse import Namespace
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

from dkronpy.console.context import CommandContext, ExitCode, as_usage_error
from dkronpy.console.output import Listing, OutputFormat, sanitize, state_style
from dkronpy.console.parser import CommandParser, add_flag, add_repeatable

if TYPE_CHECKING:
    from dkronpy.features.documents.kinds import PlannedChange
    from dkronpy.features.migration.sources.dkron.acl_roles import PolicyRoles

_HELP_DETAILS: Final = """\
A file contains the rules of one policy (named after the file), or the response
of GET /v1/acl/policies/NAME. A directory stands for its JSON and YAML files.

A policy becomes one role, or one for each level that it gives to some jobs.
Permissions that no role can express exactly are skipped and reported. Reads and
checks everything before it writes anything. Keeps existing roles that differ,
unless --replace is given. Tokens can't be imported. A role that the policy no
longer produces is reported as `gone`, and works until you delete it."""
Row = dict[str, Any]


def add_command_to(group: CommandParser) -> None:
    command = group.add_command("acl", import_acl, "import the ACL policies of Dkron Pro as roles")
    command.details = _HELP_DETAILS
    command.examples = ["dkron import acl readonly.json --dry-run", "dkron import acl policies/ --user batch"]
    command.add_argument("files", metavar="FILE|DIR", nargs="+")
    add_repeatable(command, "--user", "USER", "the editors' jobs may run as this user; * allows all, as Dkron does")
    add_flag(command, "--dry-run", "only show what would change")
    add_flag(command, "--replace", "replace existing roles that differ")


def import_acl(context: CommandContext, arguments: Namespace) -> ExitCode:
    from dkronpy.features.documents.kinds import write_change

    with as_usage_error("nothing was changed: "):
        imported = _read_policy_files(arguments.files)
        plans = _plan_roles(context, imported, arguments.user or [])
    stored = context.client.roles()
    reports = [(converted, _build_rows(converted, plans, stored, replace=arguments.replace)) for converted in imported]
    rows = [row for _, policy_rows in reports for row in policy_rows]
    for row in rows:
        if row["action"] in ("created", "changed") and not arguments.dry_run:
            write_change(context.client, plans[row["name"]])
    _print_report(context, rows)
    _print_token_advice(context, reports)
    return ExitCode.FAILED if any(row["problem"] for row in rows) else ExitCode.OK


def _read_policy_files(names: Sequence[str]) -> list[PolicyRoles]:
    """Read the policies in files or directories, and convert each to roles. Raises CommandError and ValueError."""
    from dkronpy.console.files import display_name, list_document_files, read_input_file
    from dkronpy.features.migration.sources.dkron.acl_policies import read_policies
    from dkronpy.features.migration.sources.dkron.acl_roles import convert_policy

    return [
        convert_policy(policy)
        for file in dict.fromkeys(file for name in names for file in list_document_files(name))
        for policy in read_policies(read_input_file(file), display_name(file), "" if file == "-" else Path(file).stem)
    ]


def _plan_roles(context: CommandContext, imported: Sequence[PolicyRoles], users: list[str]) -> dict[str, PlannedChange]:
    """Check each role, and compare it with the server's. Raises ValueError."""
    from dkronpy.features.documents.kinds import plan_change
    from dkronpy.util.files.documents import FileDocument

    documents: dict[str, FileDocument] = {}
    for converted in imported:
        for role in converted.roles:
            if other := documents.get(role["name"]):
                places = f"{other.location} and {converted.policy.location}"
                raise ValueError(f"policies in {places} both become the role {role['name']}: rename one")
            if role["level"] == "editor" and not users:
                fix = "add --user with the Unix user that they may run as, or --user '*' for all, which includes root"
                raise ValueError(f"the role {role['name']} may write jobs: {fix}")
            limits = {"users": users} if role["level"] == "editor" else {}
            documents[role["name"]] = FileDocument(converted.policy.location, {"kind": "role", **role, **limits})
    return {name: plan_change(context.client, document) for name, document in documents.items()}


def _build_rows(
    imported: PolicyRoles, plans: Mapping[str, PlannedChange], stored: Sequence[Mapping[str, Any]], *, replace: bool
) -> list[Row]:
    """Return a report row for each role of a policy, and for each obsolete role from an earlier import of it. The first
    row also lists how the roles behave differently from the policy."""
    from dkronpy.features.migration.sources.dkron.acl_roles import role_description

    def row(role: Mapping[str, Any], action: str, problem: str = "", differs: Sequence[str] = ()) -> Row:
        return {
            "policy": imported.policy.name,
            "name": role["name"],
            "action": action,
            "level": role.get("level", ""),
            "jobs": role.get("jobs", []),
            "problem": problem,
            "differs": differs,
            "changes": [],
            "place": imported.policy.location,
        }

    rows = [row({"name": imported.policy.name}, "refused", imported.problem)] if imported.problem else []
    for role in imported.roles:
        plan = plans[role["name"]]
        differs = [field for field in plan.new if plan.old and plan.old[field] != plan.new[field]]
        if differs and not replace:
            problem = f"a role of this name exists and differs in {', '.join(differs)}: use --replace to replace it"
            rows.append(row(role, "kept", problem, differs))
        else:
            rows.append(row(role, plan.to_row()["action"], differs=differs))
    rows[0]["changes"] = [{"kind": change.kind.value, "text": change.text} for change in imported.changes]
    for role in stored:
        if role["description"] == role_description(imported.policy) and role["name"] not in plans:
            fix = f"revoke its tokens, then run dkron role delete {role['name']}"
            rows.append(row(role, "gone", f"the policy no longer has this role, but it still works here: {fix}"))
    return rows


def _print_report(context: CommandContext, rows: Sequence[Row]) -> None:
    output = context.output
    if output.format is OutputFormat.PRETTY:
        for row in rows:
            jobs = "all jobs" if row["jobs"] in ([], ["*"]) else ", ".join(row["jobs"])
            role = f"  {row['level']} of {jobs}" if row["level"] else ""
            output.print_line(sanitize(f"{row['action']:9} {row['name']}{role}"), state_style(row["action"]))
            for change in row["changes"]:
                output.print_line(f"    ! {sanitize(change['text'])}", "yellow")
    else:
        output.print_rows(rows, Listing(keys="policy name action level jobs"), "")
    for row in rows:
        changes = [change["text"] for change in row["changes"]] if output.format is OutputFormat.TABULAR else []
        for message in filter(None, (row["problem"], *changes)):
            context.warn(f"{row['name']}: {message}")


def _print_token_advice(context: CommandContext, reports: Sequence[tuple[PolicyRoles, Sequence[Row]]]) -> None:
    """Print the command that creates a token, for each policy whose roles were all imported."""
    ready = [result for result, rows in reports if result.roles and all(row["action"] != "kept" for row in rows)]
    if ready:
        context.note("dkron: Dkron's tokens don't work here. Make a new one for each holder of a policy:")
    for converted in ready:
        roles = " ".join(f"--role {role['name']}" for role in converted.roles)
        context.note(sanitize(f"  dkron token create NAME {roles}  # {converted.policy.name}"))
