"""Finds the branches of a chain that a rerun does not repeat."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from dkronpy.core.planner.chains import JobLookup, find_reachable


def find_side_parents(name: str, job_of: JobLookup, dependents: Mapping[str, Collection[str]]) -> set[str]:
    """Return the jobs that a rerun of this job doesn't repeat, but whose runs the steps after it need."""
    repeated = find_reachable(name, lambda job: dependents.get(job, ()))
    dependencies = [job.dependency for job in map(job_of, repeated - {name}) if job and job.dependency]
    return {parent for each in dependencies if not each.needs_only_one_parent for parent in each.names} - repeated
