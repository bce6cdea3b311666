"""Looks up the steps of a chain."""

from typing import TYPE_CHECKING

from dkronpy.client import Client, Refused

if TYPE_CHECKING:
    from dkronpy.client import Job


def fetch_step_names(client: Client, name: str) -> list[str]:
    """Return the names of a chain's steps, or nothing for any other name."""
    try:
        return client.job(name).get("steps", []) if name else []
    except Refused as error:
        if error.status not in (403, 404):
            raise
        return []  # The runs of a job outlive it, and the request for those has the better error.


def fetch_steps(client: Client, name: str) -> list[Job]:
    """Return the steps of a chain that the caller may see, in the order of its file. Retired ones come last."""
    positions = {step: position for position, step in enumerate(fetch_step_names(client, name))}
    steps = (job for job in client.jobs({"chain": name}) if job.get("chain") == name) if positions else ()
    return sorted(steps, key=lambda job: positions.get(job["name"], len(positions)))
