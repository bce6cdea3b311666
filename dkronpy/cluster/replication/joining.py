"""Lets a server without a store join the etcd of the other servers, or find out that it is the first server."""

import logging
import time
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication import diagnostics, rules
from dkronpy.cluster.replication.context import (
    FAST_POLL_INTERVAL_SECONDS,
    POLL_INTERVAL_SECONDS,
    ReplicationContext,
    common_settings,
)
from dkronpy.cluster.replication.data_directory import Membership, ReplicationError, StoreStage
from dkronpy.cluster.replication.peer_probe import (
    MembershipDenied,
    MembershipGranted,
    MembershipRequest,
    PeerResponse,
    RetryLater,
)
from dkronpy.cluster.replication.peer_search import MAX_DISCOVERY_SECONDS
from dkronpy.util.files.durable import replace_file

log = logging.getLogger(__name__)

FIRST_JOIN_WAIT_SECONDS: Final = 3.0
"""How long a new server waits for its first gossip join before it creates a store. Cloud discovery gets extra time."""


async def join_existing_store(context: ReplicationContext, get_join_error: Callable[[], str | None]) -> bool:
    """Return True once this server is a member of etcd, or False if it has to create the first store. `get_join_error`
    returns why gossip's join was rejected: "" if it was not, None before the first result. Raises ReplicationError and
    OSError."""
    fast_poll_until = time.monotonic() + FIRST_JOIN_WAIT_SECONDS
    # A server with a job directory runs its jobs as soon as it has a store. If it replaces a member of an existing
    # cluster, that cluster must get the time to find it first.
    discoverable_until = time.monotonic() + (0 if context.settings.job_dir is None else MAX_DISCOVERY_SECONDS)
    lookup_seconds = max((lookup.timeout_seconds for lookup in context.settings.lookups), default=0)
    first_join_deadline = fast_poll_until + lookup_seconds
    while True:
        join_error = get_join_error()
        others = await context.probe_all_servers()
        target = rules.pick_join_target(context.me, others)
        awaits_first_join = join_error is None and context.me.joins and time.monotonic() < first_join_deadline
        if target is not None:
            _remember_cluster(context, target)
            problem = await _request_membership(context, target)
        elif join_error and not context.probe.alive_addresses():
            raise ReplicationError(f"this server can't join: {join_error}; check the address and --encrypt")
        elif refusal_reasons := context.view().refusal_reasons:
            problem = diagnostics.describe_refusals(refusal_reasons)
        elif awaits_first_join or time.monotonic() < discoverable_until:
            problem = "looks for other servers"
        else:
            problem = rules.why_wait(context.me, others, context.probe.unresponsive, context.settings.bootstrap_expect)
        if problem is None:
            return target is not None
        context.set_problem(problem)
        is_urgent = target is not None or time.monotonic() < fast_poll_until
        await context.sleep(FAST_POLL_INTERVAL_SECONDS if is_urgent else POLL_INTERVAL_SECONDS / 2)


def _remember_cluster(context: ReplicationContext, target: rules.PeerStatus) -> None:
    """Keep this server from creating a second store if the target fails before admitting it. The cluster id is not
    saved to disk, so that a server that was denied membership can still be restarted on its own."""
    if target.used and not context.membership.cluster:
        context.membership = replace(context.membership, cluster=target.cluster, generation=target.generation)


async def _request_membership(context: ReplicationContext, target: rules.PeerStatus) -> str | None:
    """Ask the target to add this server to etcd. Return None on success, or else the reason to try again."""
    if target.stage is StoreStage.OUTSIDE:
        raise ReplicationError(rules.describe_store_conflict(target, context.me))
    program = await context.etcd.select_program(Membership(version=target.version))
    await context.etcd.prepare()
    address = context.settings.advertise_rpc_addr
    settings = common_settings(context.settings)
    request = MembershipRequest(context.name, context.etcd.url, address, program.version, settings)
    match await context.probe.request(target.name, request):
        case MembershipGranted(membership, store_key):
            if store_key:
                replace_file(context.directory.store_key, store_key)
            context.directory.set_etcd_data_aside()
            context.save_membership(membership)
            context.last_snapshot_at = 0
            log.info("joining the store of %s", target.name)
            return None
        case MembershipDenied(reason):
            raise ReplicationError(f"this server can't join: {reason}")
        case reply:
            return reply.reason if isinstance(reply, RetryLater) else f"{target.name} has not admitted this server"


def validate_join_request(context: ReplicationContext, request: MembershipRequest) -> PeerResponse | None:
    """Return a rejection if the joining server has conflicting settings or is unknown to gossip, or else None."""
    for key, own in common_settings(context.settings).items():
        if (theirs := request.settings.get(key)) != own:
            return MembershipDenied(f"its {key} is {theirs}, but that of {context.name} is {own}: set --{key}")
    if context.probe.alive_addresses().get(request.name) != request.rpc_addr:
        return RetryLater(f"{context.name} knows no server {request.name} at {request.rpc_addr} yet")
    return None
