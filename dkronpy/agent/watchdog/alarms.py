"""Faults of the cluster, and the alarms that they become."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Coroutine, Iterable, Mapping, Sequence
from typing import Any, Final

import msgspec

from dkronpy.catalog.controls import Alarms
from dkronpy.catalog.mirror import Mirror
from dkronpy.model.job import Job
from dkronpy.model.member import Member, MemberStatus
from dkronpy.model.moving import Move
from dkronpy.model.notification import OWNER, Alarm, Notification
from dkronpy.model.records import Pause
from dkronpy.model.standby import Pairing
from dkronpy.model.times import rfc3339
from dkronpy.model.units import DAY, SECOND
from dkronpy.model.untagged import ALARM as UNTAGGED
from dkronpy.notify.faults import Unrepaired
from dkronpy.notify.message import one_line, sentence
from dkronpy.store.contract import StoreError

log = logging.getLogger(__name__)

# ---- Turns lasting faults into alarms, and ends these when the faults are over.

OVER: Final = 60.0
"""Seconds for which a fault must be gone before its alarm ends, so that a fault that comes and goes is one alarm."""
GONE: Final = 3600.0
"""Seconds after which the leader ends the alarms of a node that is gone. It can't say any more whether they hold."""
WITHIN: Final = 10.0
"""Seconds that a write of an alarm may take."""


class Fault(msgspec.Struct, frozen=True):
    """What is wrong now. `title` says so in one sentence, which names no job and becomes the subject of a mail.
    `details` say what that means and what to do. It becomes an alarm after `patience` seconds. `node` is the node that
    is away, if that is the fault. With `live`, the text of the alarm follows the details when they change."""

    title: str
    details: str
    patience: float = 0.0
    node: str = ""
    live: bool = False

    @property
    def text(self) -> str:
        return f"{self.title} {self.details}"


class AlarmKeeper:
    """Keeps the alarms of one server, `name`. For most kinds of alarms one server is `in_charge`, usually the leader.
    That function says whether this one is, or returns None if each alarm belongs to the server that raised it. The kind
    is the part of an alarm's name before the slash.

    `leading` says whether this server leads, `alive` returns the nodes that are alive, and `now` ns since the epoch."""

    def __init__(
        self,
        name: str,
        alarms: Alarms,
        mirror: Mirror,
        *,
        in_charge: Callable[[str], bool | None],
        leading: Callable[[], bool],
        alive: Callable[[], Collection[str]],
        now: Callable[[], int],
    ) -> None:
        self._name = name
        self._alarms = alarms
        self._mirror = mirror
        self._in_charge = in_charge
        self._leading = leading
        self._alive = alive
        self._now = now
        self._since: dict[str, float] = {}
        """When (monotonic) this server first noticed each current fault."""
        self._over: dict[str, float] = {}
        """When (monotonic) the fault of an open alarm was first gone, or the server that raised it."""
        self.unwritten: str | None = None
        """Why the last check could not write an alarm; None if it could, or had nothing to write."""
        self._failure: str | None = None

    async def check(self, faults: Mapping[str, Fault], clock: float, unsure: Collection[str] = ()) -> None:
        """Raise and end alarms. `faults` has the current faults by the alarm's name, `clock` is monotonic. Alarms whose
        fault this server is `unsure` of stay open."""
        self._since = {name: self._since.get(name, clock) for name in faults}
        self._failure = None
        leading = self._leading()
        for name, fault in faults.items():
            lasted = clock - self._since[name]
            if lasted >= fault.patience and self._in_charge(_kind(name)) is not False:
                await self._raise(name, fault, lasted)
        over: dict[str, float] = {}
        for name, alarm in self._mirror.open_alarms.items():
            if name in faults or name in unsure or not (wait := self._until_end(name, alarm, leading)):
                continue
            over[name] = self._over.get(name, clock)
            if clock - over[name] >= wait:
                log.info("alarm %s is over", name)
                why = self._unrepaired(name, alarm)
                await self._write(self._alarms.end(name, "" if why is None else why.text(name)))
        self._over = over
        self.unwritten = self._failure

    def _until_end(self, name: str, alarm: Alarm, leading: bool) -> float:
        """Return after how many seconds without the fault this server ends an alarm; 0 if it is not up to this one."""
        kind, _, of = name.partition("/")
        if (in_charge := self._in_charge(kind)) is not None:
            may_return = of and kind not in OF_LEADER and of not in self._alive()
            return 0.0 if not in_charge else GONE if may_return else OVER
        if alarm.by == self._name:
            return OVER
        return GONE if leading and alarm.by not in self._alive() else 0.0

    def _unrepaired(self, name: str, alarm: Alarm) -> Unrepaired | None:
        """Return why an alarm ends although its fault may not be repaired; None if it is."""
        kind, _, of = name.partition("/")
        if kind == "standby":
            pairing = self._mirror.pairing
            if pairing is None:
                return Unrepaired.UNPAIRED
            was_standby = of != "takeover" and pairing.value.turn > alarm.since and not pairing.value.standby
            return Unrepaired.TAKEN_OVER if was_standby else None
        if kind == "channel" or not of or of in self._alive():
            return None
        if kind == "node":
            return Unrepaired.DRAINED if of in self._mirror.drains else Unrepaired.REMOVED
        return Unrepaired.GONE if kind in OF_LEADER else Unrepaired.LONG_GONE

    async def _raise(self, name: str, fault: Fault, lasted: float) -> None:
        raised = self._mirror.open_alarms.get(name)
        if raised is None:
            log.error("alarm %s: %s", name, fault.text)
            alarm = Alarm(fault.text, self._now() - int(lasted * SECOND), self._name, fault.node, title=fault.title)
            await self._write(self._alarms.begin(name, alarm))
        elif raised.by != self._name and raised.by not in self._alive():
            await self._write(self._alarms.take_over(name, self._name))
        elif fault.live and raised.text != fault.text:
            await self._write(self._alarms.reword(name, fault.text))

    async def _write(self, writing: Coroutine[Any, Any, None]) -> None:
        try:
            async with asyncio.timeout(WITHIN):
                await writing
        except (StoreError, TimeoutError) as error:
            self._failure = str(error) or "the store does not answer"


def _kind(alarm: str) -> str:
    return alarm.partition("/")[0]


# ---- The messages of faults. `docs/notifications.md` lists the alarms.

LASTING: Final = 300.0
"""Seconds after which most faults become alarms. A node can restart in that time."""
HISTORY_AWAY: Final = 120.0
OUT_OF_TOUCH: Final = 60.0
STUCK: Final = 120.0
FIRST_LOOK: Final = 10.0
"""Seconds within which a new leader has read the comparisons with the old schedulers."""
DEFERRED: Final = 900.0
"""Mail servers may defer the first message of a new sender for some minutes."""
LONG_PAUSE: Final = 86400 * SECOND

_NAMED: Final = 5
"""How many jobs or owners a message names."""
_NAMED_DOUBLED: Final = 20
_UNHEARD: Final = (
    "Until that is repaired, some people may not hear of jobs that fail. Messages that wait are sent within 5 minutes "
    "after the repair."
)

STORE: Final = "store"
"""The alarm about members of the store."""
OF_LEADER: Final = frozenset(
    {"channel", "history", "node", "node-clock", "pause", "server", "standby", "starts", "switch", "twice", UNTAGGED}
)
"""The kinds of alarms that only the leader raises."""


def cluster_faults(
    nodes: Sequence[Member],
    drained: Collection[str],
    failing_members: Mapping[str, str],
    history_away: float,
    pause: Pause | None,
    now: int,
) -> dict[str, Fault]:
    """Return the faults that the leader reports. `failing_members` has a message for each member of the store that
    does not work, and `history_away` the seconds for which the history has not been writable."""
    faults = {
        f"node/{node.name}": Fault(
            f"The node {node.name} is gone.",
            "It gets no runs, and those that were on it are lost unless it comes back soon. "
            "Check its machine and its network. If you have removed it for good, this ends after a day."
            + (f" {sentence(failing_members[node.name])}" if node.name in failing_members else ""),
            LASTING,
            node.name,
        )
        for node in nodes
        if node.status is MemberStatus.FAILED and node.name not in drained
    }
    gone = {node.name for node in nodes if node.status is MemberStatus.FAILED}  # they have an alarm, or are drained
    if failing := sorted({text for member, text in failing_members.items() if member not in gone}):
        faults[STORE] = Fault(
            "A member of the store does not work.",
            f"{sentences(failing)} Jobs run, but one more failure may stop them all. Repair or replace the member. If "
            "you have removed one of an outside store, take it out of backend-machine.",
            LASTING,
            live=True,
        )
    if history_away > 0:
        faults["history"] = Fault(
            "The run history can't be written.",
            "Jobs still run, and their results wait on the nodes' disks. "
            "Check that the history's database is up, has free space, and can be reached from the servers.",
            HISTORY_AWAY,
        )
    if pause is not None and pause.holds and now - pause.since > LONG_PAUSE:
        by = f" by {pause.by}" if pause.by else ""
        reason = f": {pause.reason}" if pause.reason else ""
        faults["pause"] = Fault(
            "All scheduling has been paused for more than a day.",
            f"It was paused{by} at {_time(pause.since)}{reason}. To resume it: dkron unpause",
        )
    return faults


def standby_faults(pairing: Pairing) -> dict[str, Fault]:
    """Return the faults of a cluster that has a standby, or is one."""
    faults: dict[str, Fault] = {}
    if pairing.unplanned:
        faults["standby/takeover"] = Fault(
            "The standby has taken over.",
            f"It has been running the jobs since {_time(pairing.since)}, without having stopped the other cluster. "
            "If that one is only cut off, jobs run in both until they are in touch again. It then becomes the standby.",
        )
    elif pairing.trouble:
        title = "This standby is not following the other cluster." if pairing.standby else "The standby is not ready."
        faults["standby/link"] = Fault(title, sentences([pairing.trouble]), OUT_OF_TOUCH, live=True)
    if pairing.missing:
        faults["standby/missing"] = Fault(
            "This standby lacks something that jobs need.", sentences(pairing.missing), LASTING, live=True
        )
    return faults


def switch_faults(moves: Iterable[tuple[Job, Move]]) -> dict[str, Fault]:
    """Return a fault while the fires of jobs wait for the end of a switch."""
    stuck = [
        f"{job.name}: {'it waits for --done' if move.switch.by_hand else move.switch.waiting or 'no answer yet'}"
        for job, move in moves
        if job.waits and move.switch is not None
    ]
    if not stuck:
        return {}
    advice = "Their fires wait. If that can't be repaired, end the switch with --by-hand and --done."
    details = f"{sentences(stuck[:_NAMED])} {advice}"
    return {"switch": Fault("Jobs are stuck between two schedulers.", details, STUCK, live=True)}


def doubled_jobs(names: Sequence[str]) -> Fault:
    """Return the fault that the old schedulers still run these jobs, which were taken from them."""
    return Fault(
        "Jobs run twice: here and at their old scheduler.",
        f"It runs these again, although they were taken from it: {some(names, _NAMED_DOUBLED)}. Stop them there, and "
        "in any tool that writes its configuration. This ends when a later fire has run only here. "
        f"To see where and when: dkron compare {names[0]}",
        FIRST_LOOK,
        live=True,
    )


def failing_channels(notifications: Iterable[Notification], changed: Mapping[str, int], now: int) -> dict[str, Fault]:
    """Return a fault for each channel with a message that is tried again, unless a newer one has arrived. One that was
    rejected counts for a day, or until its channel is `changed` (ns) or deleted. What was given up otherwise doesn't
    count: it would keep the alarm for weeks."""
    failing: dict[str, dict[str, str]] = {}  # the newest error by channel and address
    for notification in sorted(notifications, key=lambda one: one.made):
        errors = failing.setdefault(notification.channel, {})
        if notification.sent:
            errors.pop(notification.address, None)
        elif notification.error and not notification.ended:
            errors[notification.address] = notification.error
        elif notification.rejected:
            since = 0 if notification.channel == OWNER else changed.get(notification.channel, now)
            if notification.ended > max(since, now - DAY):
                errors[notification.address] = f"{notification.error}; that message is not sent again"
    return {
        f"channel/{channel}": _owners_fail(errors) if channel == OWNER else _channel_fails(channel, errors)
        for channel, errors in failing.items()
        if errors
    }


def _channel_fails(channel: str, errors: Mapping[str, str]) -> Fault:
    return Fault(
        f"Messages to the channel {channel} fail.",
        f"{sentences([*errors.values()])} {_UNHEARD} To test the channel: dkron channel test {channel}",
        DEFERRED,
    )


def _owners_fail(errors: Mapping[str, str]) -> Fault:
    """Return what to say about the owners with these addresses. The title names none of them, because people who may
    not see their jobs can read it."""
    addresses = some([one_line(address, 100) for address in errors])
    return Fault(
        "Messages to owners of jobs fail.",
        f"They are for {addresses}. {sentences([*errors.values()][-1:])} {_UNHEARD} "
        "To see which ones wait: dkron notification list",
        DEFERRED,
    )


def overdue_fires(leader: str, fires: Mapping[str, int]) -> Fault:
    """Return the fault that the leader has not decided `fires` (ns), by job, for much too long."""
    listed = some([f"{name} ({_time(fires[name])})" for name in sorted(fires, key=lambda name: fires[name])])
    return Fault(
        f"{leader} leads, but does not start all jobs.",
        f"These were due more than two minutes ago: {listed}. "
        f"Restart the agent on {leader}, so that another server leads.",
    )


def multiplied_jobs(names: Sequence[str]) -> Fault:
    """Return the fault that these jobs, which were made for a single node, run on several."""
    return Fault(
        "Jobs without tags now run more than once.",
        f"The cluster has grown from one node, and every node runs them: {some(names, _NAMED_DOUBLED)}. "
        'To run each on one server, enter "dkron cluster untagged one". '
        'To keep them on every node, enter "dkron cluster untagged all".',
        live=True,
    )


def cut_off(server: str) -> Fault:
    """Return the fault that a server sees neither the store nor a leader, although there is one."""
    return Fault(
        f"The server {server} can't reach the store.",
        "Jobs run, but it can't take over if the leader fails. "
        "Check the network between them, and the log of its agent.",
        LASTING,
    )


def no_leader(*reasons: str) -> Fault:
    """Return the fault of a cluster in which nobody can lead."""
    return Fault(
        "No job starts.",
        f"{sentences(reasons)} Runs in flight continue. Check that the store is up, has free space, and can be "
        "reached from the servers.",
    )


def some(names: Sequence[str], most: int = _NAMED) -> str:
    """Return the first names, and how many more there are."""
    more = f" and {len(names) - most} more" if len(names) > most else ""
    return ", ".join(names[:most]) + more


def _time(ns: int) -> str:
    """Return a time in whole seconds."""
    return rfc3339(ns - ns % SECOND)


def sentences(texts: Sequence[str]) -> str:
    """Return clauses as sentences."""
    return " ".join(map(sentence, texts))
