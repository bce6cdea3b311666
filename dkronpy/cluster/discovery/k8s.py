"""Finds pods in Kubernetes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final
from urllib.parse import quote

import msgspec

from dkronpy.cluster.discovery.kubeconfig import find_access
from dkronpy.cluster.discovery.providers import DiscoveryError, Endpoint, Lookup
from dkronpy.executors.kubernetes.cluster import ApiError, Cluster

_PORT_ANNOTATIONS: Final = ("consul.hashicorp.com/auto-join-port", "dkron.hashicorp.com/auto-join-port")
"""Dkron reads the first, and its manual names the second."""


class _ContainerPort(msgspec.Struct, rename="camel"):
    name: str = ""
    container_port: int = 0
    host_port: int = 0


class _PodContainer(msgspec.Struct):
    ports: list[_ContainerPort] = []


class _PodSpec(msgspec.Struct):
    containers: list[_PodContainer] = []


class _PodMetadata(msgspec.Struct):
    annotations: dict[str, str] = {}


class _PodCondition(msgspec.Struct):
    type: str
    status: str


class _PodStatus(msgspec.Struct, rename={"pod_ip": "podIP", "host_ip": "hostIP"}):
    phase: str = ""
    conditions: list[_PodCondition] = []
    pod_ip: str = ""
    host_ip: str = ""


class _ListedPod(msgspec.Struct):
    metadata: _PodMetadata
    spec: _PodSpec
    status: _PodStatus

    @property
    def ready(self) -> bool:
        return all(condition.status == "True" for condition in self.status.conditions if condition.type == "Ready")


class _PodList(msgspec.Struct):
    items: list[_ListedPod]


async def find(lookup: Lookup) -> list[Endpoint]:
    """Raises DiscoveryError."""
    namespace = lookup["namespace"]
    selectors = {"labelSelector": lookup["label_selector"], "fieldSelector": lookup["field_selector"]}
    try:
        async with Cluster(*find_access(lookup["kubeconfig"], "add kubeconfig=FILE")) as cluster:
            path = f"/api/v1/namespaces/{quote(namespace, safe='')}/pods"
            pods = msgspec.convert(await cluster.call("GET", path, None, patience=0, **selectors), _PodList).items
    except ApiError as error:
        fixes = {
            400: "check label_selector and field_selector",
            401: "renew the credentials",
            403: f"give the account a role that may list pods in the namespace {namespace}",
        }
        raise DiscoveryError(f"{error}: {fixes.get(error.status, 'check the address of the API server')}") from error
    except msgspec.DecodeError as error:
        raise DiscoveryError(f"the answer is no list of pods ({error}): check the address of the API server") from error
    return _endpoints(pods, on_host=lookup.on("host_network"))


def _endpoints(pods: Sequence[_ListedPod], *, on_host: bool) -> list[Endpoint]:
    """Return those of the pods that are ready. If none is, return those that run: new servers only become ready once
    they have found each other."""
    running = [pod for pod in pods if pod.status.phase == "Running"]
    endpoints: list[Endpoint] = []
    for pod in [pod for pod in running if pod.ready] or running:
        host, port = pod.status.host_ip if on_host else pod.status.pod_ip, _port(pod, on_host=on_host)
        if host and port is not None:
            endpoints.append(Endpoint(host, port))
    return endpoints


def _port(pod: _ListedPod, *, on_host: bool) -> int | None:
    """Return the port whose name or number is in the pod's annotation: 0 without one, None if there is no such port."""
    wanted = next(filter(None, map(pod.metadata.annotations.get, _PORT_ANNOTATIONS)), "0")
    for container in pod.spec.containers:
        for port in container.ports:
            if port.name == wanted and (number := port.host_port if on_host else port.container_port):
                return number
    return int(wanted) if wanted.isdecimal() and int(wanted) <= 65535 else None
