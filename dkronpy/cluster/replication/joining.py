"""A server without a store: it asks another one for a seat, or finds that it is the first."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from dkronpy.cluster.replication import advice, rules
from dkronpy.cluster.replication.files import Membership, ReplicationError, Stage
from dkronpy.cluster.replication.meeting import FOUND_WITHIN_SECONDS
from dkronpy.cluster.replication.situation import HURRY, TICK, Situation, common_settings
from dkronpy.cluster.replication.survey import AskSeat, Denied, NotYet, Seated
from dkronpy.runner.spool import replace_file

log = logging.getLogger(__name__)

FIRST_JOIN: Final = 3.0
"""Seconds that a new server waits for its first attempt to join before it makes a store of its own, besides the
time that providers may take."""


async def find_seat(here: Situation, rejection: Callable[[], str | None]) -> bool:
    """Return True once this server has a seat, or False if it has to make the first store. `rejection` is that of
    gossip. Raises ReplicationError and OSError.

    A server with a job directory would run its jobs as soon as it has a store. So it first gives a cluster in which it
    has a place the time to find it."""
    hurried = time.monotonic() + FIRST_JOIN
    found_by = time.monotonic() + (0 if here.settings.job_dir is None else FOUND_WITHIN_SECONDS)
    patient = hurried + max((lookup.time_limit for lookup in here.settings.lookups), default=0)
    while True:
        rejected, others = rejection(), await here.roll_call()
        host = rules.host_of(here.me, others)
        if host is not None:
            _remember(here, host)
            problem = await _ask_for_seat(here, host)
        elif rejected and not here.survey.alive():
            raise ReplicationError(f"this server can't join: {rejected}; check the address and --encrypt")
        elif refusing := here.view().refusing:
            problem = advice.about_refusals(refusing)
        elif (rejected is None and here.me.joins and time.monotonic() < patient) or time.monotonic() < found_by:
            problem = "looks for other servers"
        else:
            problem = rules.why_wait(here.me, others, here.survey.silent, here.settings.bootstrap_expect)
        if problem is None:
            return host is not None
        here.report(problem)
        await here.pause(HURRY if host is not None or time.monotonic() < hurried else TICK / 2)


def _remember(here: Situation, host: rules.Standing) -> None:
    """Keep this server from making a second store if the host fails before it has given a seat. That lasts until the
    next start only, so that a server that was denied a seat can still be started on its own."""
    if host.used and not here.membership.cluster:
        here.membership = replace(here.membership, cluster=host.cluster, generation=host.generation)


async def _ask_for_seat(here: Situation, host: rules.Standing) -> str | None:
    """Return why there is none yet, or None."""
    if host.stage is Stage.OUTSIDE:
        raise ReplicationError(rules.two_stores(host, here.me))
    settings, program = here.settings, await here.etcd.program(Membership(version=host.version))
    await here.etcd.prepare()
    request = AskSeat(here.name, here.etcd.url, settings.advertise_rpc_addr, program.version, common_settings(settings))
    match await here.survey.ask(host.name, request):
        case Seated(membership, store_key):
            if store_key:
                replace_file(here.directory.store_key, store_key)
            here.directory.set_etcd_data_aside()
            here.record(membership)
            here.snapshot = 0
            log.info("joining the store of %s", host.name)
            return None
        case Denied(reason):
            raise ReplicationError(f"this server can't join: {reason}")
        case reply:
            return reply.reason if isinstance(reply, NotYet) else f"{host.name} gives no seat"


def objection(here: Situation, request: AskSeat) -> Denied | NotYet | None:
    """Return why the server that asks can't have a seat, whatever the state of the store."""
    for key, own in common_settings(here.settings).items():
        if (theirs := request.settings.get(key)) != own:
            return Denied(f"its {key} is {theirs}, but that of {here.name} is {own}: set --{key}")
    if here.survey.alive().get(request.name) != request.rpc_addr:
        return NotYet(f"{here.name} knows no server {request.name} at {request.rpc_addr} yet")
    return None
