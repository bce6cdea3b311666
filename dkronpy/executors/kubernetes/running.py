"""Creates and deletes the Job of a run."""

from __future__ import annotations

import os
import secrets
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Final

from dkronpy.executors.contract import Context, Failed
from dkronpy.executors.kubernetes.cluster import ApiError, Cluster, tls_of
from dkronpy.executors.kubernetes.following import KEPT, Following, deadline, from_image, manifest, new_name
from dkronpy.executors.kubernetes.options import Account, KubernetesOptions, Object, Template, read_template
from dkronpy.executors.owner import is_gone, this_run

# ---- Deletes Jobs whose runs ended without doing so, because their processes were killed: perhaps with the agent's
# pod.

_SPOOL: Final = "dkronpy/spool"
_MARK: Final = "dkronpy/mark"


def labels() -> Mapping[str, str]:
    """Return the labels that say whose a Job is."""
    owner = this_run()
    return {_SPOOL: owner.spool, _MARK: owner.mark}


async def delete_left_behind(cluster: Cluster, jobs: str, patience: float) -> None:
    """Delete what earlier runs of this node have left in a namespace. Raises ApiError."""
    selector = f"{_SPOOL}={this_run().spool}"
    left = await cluster.call("GET", jobs, patience=patience, labelSelector=selector, resourceVersion="0")
    for job in left["items"]:
        if is_gone(job["metadata"]["labels"][_MARK]):
            await cluster.delete_job(f"{jobs}/{job['metadata']['name']}", patience)


# ---- Creates the Job of a run, and deletes it when the run ends.

_PATIENCE: Final = 30
"""How long, in seconds, the API server may be away when a Job is created."""
_CLEANING: Final = 5
"""The same when it is deleted: the run's process may be killed soon."""


class Running:
    def __init__(self, options: KubernetesOptions, context: Context) -> None:
        self._options = options
        self._context = context
        self._following: Following | None = None

    async def exit_code(self) -> int:
        """Run the pod, and return the exit code. Raises Failed."""
        try:
            account = Account(os.environ)
            template = self._template()
            namespace = self._options.namespace or template.namespace or account.namespace
            name = new_name(self._context.job, secrets.token_hex(5))
            job = manifest(self._options, self._context, template, name, labels())
            async with Cluster(account, tls_of(account)) as cluster:
                return await self._run(cluster, f"/apis/batch/v1/namespaces/{namespace}/jobs", job, template)
        except ApiError as error:
            raise Failed(_explained(error)) from error
        except (OSError, ValueError) as error:
            raise Failed(str(error)) from error

    async def stop(self, grace: float) -> bool:
        """Make the pod end within `grace` seconds. Return whether there is one. Raises ApiError."""
        return self._following is not None and await self._following.stop(grace)

    def _template(self) -> Template:
        if self._options.image:
            return from_image(self._options)
        if self._options.template:
            return read_template(self._options.template)
        path = self._options.template_file
        try:
            return read_template(Path(path).read_text(encoding="utf-8"))
        except ValueError as error:
            raise ValueError(f"{path}: {error}") from error

    async def _run(self, cluster: Cluster, jobs: str, job: Object, template: Template) -> int:
        place = f"{jobs}/{job['metadata']['name']}"
        await delete_left_behind(cluster, jobs, _PATIENCE)
        try:
            created = await _create(cluster, jobs, job, place)
            age_limit = partial(deadline, self._options, template)
            self._following = Following(cluster, created, self._options.start_timeout, age_limit)
            end = await self._following.end()
        finally:
            await _delete(cluster, place)
        if end.problem:
            print(f"dkron: {end.problem}")
        return end.exit_code


async def _create(cluster: Cluster, jobs: str, job: Object, place: str) -> Object:
    try:
        return await cluster.call("POST", jobs, job, patience=_PATIENCE)
    except ApiError as error:
        if error.reason != "AlreadyExists":
            raise
        return await cluster.call("GET", place, patience=_PATIENCE)  # the first response was lost


async def _delete(cluster: Cluster, place: str) -> None:
    try:
        await cluster.delete_job(place, _CLEANING)
    except ApiError as error:
        name = place.rpartition("/")[2]
        print(f"dkron: can't delete the Job {name}; Kubernetes does so {KEPT // 60} minutes after its end: {error}")


def _explained(error: ApiError) -> str:
    if error.status == 401:
        return f"the API server does not accept the token of the agent's pod: {error}"
    if error.status == 403 and "cannot" in str(error):
        return f"{error}: give the agent's service account the rights in deploy/kubernetes/jobs.yaml"
    return str(error)
