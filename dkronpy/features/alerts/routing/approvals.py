"""Tells the channels of a job, and those of its chain, that one of its runs waits for approval."""

from dkronpy.core.model.auth.chain_rights import list_approving_roles
from dkronpy.core.model.outage import Outage, OutageKind
from dkronpy.core.model.runs.execution import Execution
from dkronpy.features.alerts.model.notification import ApprovalRequest, NotificationSubject
from dkronpy.features.alerts.state.alerts import AlertState


def announce_request(alerts: AlertState, run: Execution) -> None:
    """Notify the receivers that have no notification about this run yet. A new leader repeats this for each waiting
    run, so none is lost. Paging services are left out, because nothing is broken."""
    scheduler = alerts.scheduler
    outbox = alerts.outbox
    job = scheduler.current(run.job)
    if job is None or not (roles := list_approving_roles(job, run)):
        return
    subject = NotificationSubject(
        job.name,
        Outage(OutageKind.UNUSUAL, run.decided, scheduler.now, run.run_id, run.run_id, detail="it waits for approval"),
        urgent=scheduler.is_urgent(job),
        owner=job.owner,
        team=alerts.team_of(job.name, job),
        request=ApprovalRequest(" and ".join(roles), run.deadline),
    )
    head = scheduler.head_of(job)
    for receiver in dict.fromkeys([*alerts.receivers_of(job), *(alerts.receivers_of(head) if head else ())]):
        if not (outbox.channel(receiver[0]).keeps_incidents or outbox.has_topic(receiver, subject)):
            outbox.add(receiver, subject.team, [subject], scheduler.now)
