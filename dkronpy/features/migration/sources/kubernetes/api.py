"""Asks the API server of Kubernetes about CronJobs, and changes them."""

from __future__ import annotations

import asyncio
import time
from typing import Any, TypeVar
from urllib.parse import quote

import msgspec

from dkronpy.core.values.times import rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.executors.kubernetes import pod as pods
from dkronpy.executors.kubernetes.cluster import Cluster, read_lines
from dkronpy.features.migration.model.move import OUTPUT_TAIL
from dkronpy.features.migration.sources.kubernetes.runs import SWITCHED, BatchJob, CronJob

_Listed = TypeVar("_Listed")


class CronJobsApi:
    """The requests about the CronJobs of a namespace, for one question. They raise ApiError and msgspec.DecodeError."""

    def __init__(self, cluster: Cluster, namespace: str) -> None:
        self._cluster = cluster
        self._batch = f"/apis/batch/v1/namespaces/{quote(namespace, safe='')}"
        self._pods = f"/api/v1/namespaces/{quote(namespace, safe='')}/pods"
        self._listing = asyncio.Lock()
        self._lists: tuple[list[CronJob], list[BatchJob]] | None = None
        self.listed = time.time_ns()
        """The lists are not older than this (ns)."""

    async def look_up(self, name: str) -> tuple[CronJob | None, list[BatchJob]]:
        """Return a CronJob and its Jobs. These are listed last, so they include the newest that the CronJob knows."""
        async with self._listing:
            if self._lists is None:
                self._lists = await self._list("cronjobs", list[CronJob]), await self._list("jobs", list[BatchJob])
        cron_jobs, jobs = self._lists
        named = next((cron_job for cron_job in cron_jobs if cron_job.metadata.name == name), None)
        return named, [job for job in jobs if job.cron_job == name]

    async def _list(self, resource: str, kind: type[_Listed]) -> _Listed:
        listed = await self._cluster.call("GET", f"{self._batch}/{resource}", patience=0)
        return msgspec.convert(msgspec.convert(listed, dict[str, Any]).get("items"), kind)

    async def set_suspended(self, cron_job: CronJob, at: int, *, suspend: bool, dry_run: bool = False) -> CronJob:
        """Suspend or resume a CronJob, unless it has changed since it was read."""
        metadata = {"annotations": {SWITCHED: rfc3339(at)}}
        return await self._patch(cron_job, "", {"metadata": metadata, "spec": {"suspend": suspend}}, dry_run=dry_run)

    async def set_last_fire(self, cron_job: CronJob, at: int, *, dry_run: bool = False) -> CronJob:
        """Make the controller leave out the fires up to a time."""
        status = {"lastScheduleTime": rfc3339(at - at % SECOND)}
        return await self._patch(cron_job, "/status", {"metadata": {}, "status": status}, dry_run=dry_run)

    async def _patch(self, cron_job: CronJob, part: str, patch: dict[str, Any], *, dry_run: bool) -> CronJob:
        patch["metadata"]["resourceVersion"] = cron_job.metadata.resource_version
        query = {"fieldManager": "dkronpy", **({"dryRun": "All"} if dry_run else {})}
        path, kind = f"{self._batch}/cronjobs/{cron_job.metadata.name}{part}", "application/merge-patch+json"
        return msgspec.convert(await self._cluster.call("PATCH", path, patch, patience=0, kind=kind, **query), CronJob)

    async def last_pod(self, job: BatchJob) -> pods.Object | None:
        listed = await self._cluster.call("GET", self._pods, patience=0, labelSelector=f"job-name={job.metadata.name}")
        own: list[pods.Object] = listed["items"]
        return max(own, key=lambda pod: pod["metadata"]["creationTimestamp"]) if own else None

    async def log_tail(self, pod: str, container: str) -> str:
        tail = b""
        query = {"container": container, "tailLines": str(OUTPUT_TAIL)}
        async with await self._cluster.open("GET", f"{self._pods}/{pod}/log", None, **query) as response:
            async for lines in read_lines(response):
                tail = b"".join((tail, *lines))[-4 * OUTPUT_TAIL :]  # a character has up to four bytes
        return tail.decode(errors="replace")[-OUTPUT_TAIL:]
