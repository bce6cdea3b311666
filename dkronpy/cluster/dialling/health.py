"""The alarms and warnings about agents that dial out, and run, but can't work as they should."""

from collections.abc import Callable, Sequence
from typing import Final

from dkronpy.core.model.faults import LOCKED_OUT_ALARM, ClusterCheck, Fault
from dkronpy.storage.catalog.catalog import Catalog
from dkronpy.util.plain_text import join_names

_PAGE: Final = "docs/guides/branch-offices.md"
_MAX_LISTED_MACHINES: Final = 20
_UNKNOWN_CERTIFICATE_REASON: Final = (
    "it expects a certificate that the servers lack or can't decrypt, as after the restore of an older backup"
)


def agent_checks(catalog: Catalog, list_strangers: Callable[[], Sequence[str]]) -> list[ClusterCheck]:
    """`list_strangers` returns the machines that expect a certificate which the servers lack."""

    def find_locked_out() -> dict[str, Fault]:
        by_reason = {_UNKNOWN_CERTIFICATE_REASON: [*list_strangers()]}
        for node, enrolment in sorted(catalog.enrolments.list_valid().items()):
            if enrolment.presence.refusal and not enrolment.left:
                by_reason.setdefault(enrolment.presence.refusal, []).append(node)
        found = [f"{join_names(nodes, _MAX_LISTED_MACHINES)}: {why}." for why, nodes in by_reason.items() if nodes]
        if not found:
            return {}
        fix = "Start each with a new join token for its name, or stop it and run dkron cluster remove if it is listed."
        details = " ".join([*found[:_MAX_LISTED_MACHINES], fix])
        return {LOCKED_OUT_ALARM: Fault("Machines that dial out can't get runs.", details, updates_alarm=True)}

    def find_copies() -> dict[str, Fault]:
        copies = [
            f"{node} (at {one.presence.address}, and at {one.presence.copy_at})"
            for node, one in sorted(catalog.enrolments.list_valid().items())
            if one.presence.copy_at
        ]
        if not copies:
            return {}
        details = (
            f"Only the first gets runs: {join_names(copies, _MAX_LISTED_MACHINES)}. Empty the data directory of the "
            "copy, and give it a join token. If the copy is not yours, run dkron node revoke."
        )
        return {"copy": Fault("Two machines have the same key.", details, updates_alarm=True)}

    return [
        ClusterCheck(
            name=LOCKED_OUT_ALARM,
            description="The cluster doesn't know an agent that dials out, or the agent refuses it. Raised at once.",
            page=_PAGE,
            probe=find_locked_out,
            resolved_text="No machine is locked out any more",
        ),
        ClusterCheck(
            name="copy",
            description="A second machine dials in with the key of a connected agent. Raised at once.",
            page=_PAGE,
            probe=find_copies,
            resolved_text="No copy of a machine dials in any more",
        ),
    ]


def describe_former_certificate(catalog: Catalog) -> list[str]:
    """Return a warning about the machines to which an old backup and a former cluster key could still give orders."""
    current = catalog.authority.current
    if current is None or not catalog.authority.list_former():
        return []
    id = current.id
    nodes = sorted(
        node for node, one in catalog.enrolments.list_valid().items() if one.key and not one.left and one.trusts != id
    )
    fix = "switch them on, or end them with dkron cluster remove"
    return (
        [f"{join_names(nodes, _MAX_LISTED_MACHINES)} still trust the servers' former certificate: {fix}"]
        if nodes
        else []
    )
