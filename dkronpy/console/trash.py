"""Tells users which deleted jobs need something that they delete."""

from dkronpy.console.context import CommandContext
from dkronpy.util.plain_text import join_names


def warn_of_deleted_users(context: CommandContext, kind: str, name: str) -> None:
    if jobs := sorted(
        {job["name"] for job in context.client.deleted_jobs() if f"{kind} {name}" in job.get("uses", ())}
    ):
        context.warn(f"warning: without {kind} {name}, these deleted jobs can't be brought back: {join_names(jobs)}")
