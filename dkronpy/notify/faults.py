"""Writes about faults of the cluster, and about their end."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from dkronpy.model.notification import Problem, title_of
from dkronpy.model.units import SECOND
from dkronpy.notify.details import NOTHING_TO_DO
from dkronpy.notify.facts import Facts, JobFacts, Presence
from dkronpy.notify.message import Section, sentence
from dkronpy.schedule.wording import clock, span

_REPAIRED: Final = {
    "activity-log": "{of} writes its activity log again",
    "certificates": "The certificates of {of} are in order again",
    "channel": "No message waits for the channel {of} any more",
    "channel/owner": "No message waits for owners of jobs any more",
    "clock": "The clock of {of} is right again",
    "configuration": "The configuration of {of} is valid again",
    "disk": "The disk of {of} has room again",
    "dkron": "No node runs Dkron any more",
    "etcd": "{of} has no problem with the embedded store any more",
    "fires": "The leader starts all jobs again",
    "history": "The run history can be written again",
    "host-zone": "The agent and the host of {of} have the same time zone again",
    "job-dir": "The job directory of {of} is in force again",
    "missing": "{of} has all that jobs and channels need",
    "node": "{of} is back",
    "node-clock": "The clock of {of} agrees with the leader's again",
    "pause": "Scheduling is no longer paused",
    "runner": "{of} can start jobs again",
    "runner-died": "The runner of {of} has not died again",
    "scheduling": "Jobs start again",
    "server": "The server {of} can reach the store again",
    "standby/link": "The cluster and its standby work together again",
    "standby/missing": "The standby no longer lacks anything that jobs need",
    "standby/takeover": "The takeover by the standby is complete",
    "starts": "{of} no longer fails to start runs",
    "store": "All members of the store work again",
    "switch": "No job is stuck between two schedulers any more",
    "trigger-files": "{of} handles trigger files again",
    "twice": "No job is seen to run twice any more",
    "unreachable": "{of} can be reached again",
    "untagged": "It is settled where jobs without tags run",
    "zone": "{of} has the cluster's time zone",
}
"""What holds when an alarm has ended, by its name or its kind. `of` is the part of the name after the slash; an alarm
without one is about several nodes."""


class Unrepaired(StrEnum):
    """The last text of an alarm that ends although its fault may not be repaired."""

    REMOVED = "{of} is no longer a member of the cluster."
    DRAINED = "{of} is drained, so the cluster no longer waits for it."
    GONE = "{of} is gone, and its alarm {name} with it."
    LONG_GONE = "{of} has been gone for an hour, and its alarm {name} with it."
    UNPAIRED = "This cluster is no longer one of a pair."
    TAKEN_OVER = "The standby has taken over, which ends the alarm {name}."

    def text(self, alarm: str) -> str:
        """Return the text for the alarm of this name."""
        return _filled(self, alarm)


def _filled(template: str, alarm: str) -> str:
    return template.format(name=alarm, of=alarm.partition("/")[2] or "each of these nodes")


def fault_title(fault: JobFacts) -> str:
    """Return what holds now, in a few words."""
    name, outage = fault.subject.name, fault.subject.outage
    if _is_back(fault):
        return f"{outage.node} was gone, but is back"
    if not _is_repaired(fault):
        return title_of(outage.title, outage.detail).rstrip(".") or name
    if fault.presence is Presence.AWAY:
        return f"{outage.node} was back, but is away again"
    repaired = _REPAIRED.get(name) or _REPAIRED.get(name.partition("/")[0], "The alarm {name} has ended")
    return _filled(repaired, name) if "/" in name else sentence(_filled(repaired, name)).rstrip(".")


def is_well(fault: JobFacts) -> bool:
    """Return whether nothing is wrong now."""
    outage = fault.subject.outage
    over = outage.ended > 0 and fault.presence is not Presence.AWAY
    return over or _is_back(fault) or outage.problem is Problem.TEST


def fault_details(facts: Facts, fault: JobFacts, title: str = "") -> Section:
    """Return what follows the fault's title. The text of an alarm already says what to do."""
    outage, show = fault.subject.outage, clock(None, facts.now)
    if outage.ended:
        rows = (
            ("Alarm", fault.subject.name),
            ("From", show(outage.since)),
            ("To", f"{show(outage.ended)}, {span(outage.ended - outage.since)} later"),
        )
        return Section(title, NOTHING_TO_DO if facts.reassures and _is_repaired(fault) else "", rows)
    since = f"{show(outage.since)}, {span(facts.now - outage.since)} ago"
    if _is_back(fault):
        return Section(title, "The alarm ends if the node stays.", (("Went away", since),))
    text = outage.detail[len(title_of(outage.title, outage.detail)) :].lstrip()
    return Section(title, text, (("Since", since),) if facts.now - outage.since > SECOND else ())


def _is_back(fault: JobFacts) -> bool:
    """Return whether the alarm's node is back. The alarm only ends a little later."""
    return fault.presence is Presence.BACK and not fault.subject.ended


def _is_repaired(fault: JobFacts) -> bool:
    name, outage = fault.subject.name, fault.subject.outage
    return outage.ended > 0 and all(outage.detail != end.text(name) for end in Unrepaired)
