"""A server on loopback that stands in for the API of a cloud or of Kubernetes."""

from __future__ import annotations

import json
import ssl
from collections.abc import Callable, Generator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from aiohttp import web

from tests.support.loop_thread import loop_thread
from tests.support.processes import HOST


@dataclass(frozen=True)
class Asked:
    path: str
    query: dict[str, str]
    headers: dict[str, str]
    body: str


@dataclass
class CloudApi:
    """`answers` has, by path, JSON, a text, or a function of the request that returns one of them or a response."""

    url: str = ""
    answers: dict[str, Any | Callable[[Asked], Any]] = field(default_factory=dict)
    asked: list[Asked] = field(default_factory=list)

    async def handle(self, request: web.Request) -> web.Response:
        self.asked.append(Asked(request.path, dict(request.query), dict(request.headers), await request.text()))
        answer = self.answers.get(request.path, web.Response(status=404))
        answer = answer(self.asked[-1]) if callable(answer) else answer
        if isinstance(answer, web.Response):
            return answer
        return web.Response(text=answer) if isinstance(answer, str) else web.json_response(answer)


@contextmanager
def cloud_api(tls: ssl.SSLContext | None = None) -> Generator[CloudApi]:
    api = CloudApi()

    async def listen() -> web.ServerRunner:
        runner = web.ServerRunner(web.Server(api.handle, access_log=None), shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, HOST, 0, ssl_context=tls).start()
        return runner

    with loop_thread() as thread:
        runner = thread.run(listen())
        api.url = f"{'https' if tls else 'http'}://{HOST}:{runner.addresses[0][1]}"
        try:
            yield api
        finally:
            thread.close_servers()
            thread.run(runner.cleanup())


PODS = "/api/v1/namespaces/default/pods"


def pod(ip: str, *, phase: str = "Running", ready: bool = True, port: object = "") -> dict[str, Any]:
    """Return a pod as Kubernetes lists it. `port` is its annotation."""
    ports = [{"name": "serf", "containerPort": 7000, "hostPort": 17000}, {"name": "inner", "containerPort": 7001}]
    return {
        "metadata": {"annotations": {"consul.hashicorp.com/auto-join-port": str(port)}} if port else {},
        "spec": {"containers": [{"name": "sidecar"}, {"name": "dkron", "ports": ports}]},
        "status": {
            "phase": phase,
            "conditions": [{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": str(ready)}],
            **({"podIP": ip, "hostIP": ip.replace("10.0.", "10.1.")} if ip else {}),
        },
    }


def write_kubeconfig(path: Path, cluster: dict[str, Any], user: dict[str, Any]) -> Path:
    config = {
        "current-context": "here",
        "contexts": [{"name": name, "context": {"cluster": name, "user": name}} for name in ("other", "here")],
        "clusters": [{"name": "here", "cluster": cluster}],
        "users": [{"name": "here", "user": user}],
    }
    path.write_text(json.dumps(config))
    return path
