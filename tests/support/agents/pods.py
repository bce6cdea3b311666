"""A kubelet for dkron's own pods. It needs root.

It runs their containers as processes, with the commands, variables, users, capabilities, volumes and probes that they
declare. This checkout stands in for the image, and `/etc/hosts` for the names of headless Services.
"""

import base64
import datetime
import os
import re
import shlex
import signal
import ssl
import subprocess
import sys
import urllib.request
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import psutil

from tests.support.executors.kubernetes import Kubernetes
from tests.support.network import Network
from tests.support.programs import ROOT
from tests.support.sandbox import reaching

MACHINE = "machine"
MERGE = "application/merge-patch+json"
_ENTRYPOINT = [sys.executable, "-m", "dkronpy"]
_IMAGE_VARIABLES = {
    "PATH": f"{ROOT}/deploy/docker:{Path(sys.executable).parent}:{os.environ['PATH']}",
    "PYTHONPATH": str(ROOT),
    "HOME": "/var/lib/dkron",
    "DKRON_DATA_DIR": "/var/lib/dkron",
}


@dataclass
class RunningPod:
    name: str
    labels: dict[str, str]
    address: str
    process: subprocess.Popen[bytes]
    is_ready: bool = False

    def stop(self) -> None:
        """Send TERM to the container's first process, whose end also ends the others."""
        if self.process.poll() is None:
            for child in psutil.Process(self.process.pid).children():
                child.send_signal(signal.SIGTERM if self.is_ready else signal.SIGKILL)
        try:
            self.process.wait(30)
        finally:
            self.process.kill()


class PodRunner:
    """Runs the pods of one namespace. Each gets an address that no other has had."""

    def __init__(self, cluster: Kubernetes, namespace: str, folder: Path) -> None:
        self.network = Network()
        self._cluster = cluster
        self._path = f"/api/v1/namespaces/{namespace}"
        self._folder = folder
        self._running: dict[str, RunningPod] = {}
        self._hosts = folder / "hosts"
        self._hosts.touch()

    def address(self, name: str) -> str:
        return next(pod.address for pod in self._running.values() if pod.name == name)

    def stop_deleted(self) -> dict[str, Any]:
        """Stop the pods that were deleted, and return the others by their ids."""
        pods = {pod["metadata"]["uid"]: pod for pod in self._get("pods")["items"]}
        for uid in self._running.keys() - pods.keys():
            self._running.pop(uid).stop()
        return pods

    def sync(self) -> None:
        """Stop deleted pods, start new ones, and report those that have become ready. Fails if one has ended."""
        pods = self.stop_deleted()
        for uid in pods.keys() - self._running.keys():
            self._running[uid] = self._start(pods[uid])
        self._write_hosts()
        for uid, pod in self._running.items():
            assert pod.process.poll() is None, (self._folder / f"{pod.name}.log").read_text()[-3000:]
            space = self.network.space(f"pod{uid[:8]}")
            if not pod.is_ready and _passes_probes(pods[uid]["spec"]["containers"][0], pod.address, space):
                pod.is_ready = True
                self._report_ready(uid, pod.name)

    def close(self) -> None:
        for pod in self._running.values():
            pod.process.kill()
            pod.process.wait()
        self.network.clean_up()

    def secret(self, name: str) -> dict[str, str]:
        return {key: base64.b64decode(value).decode() for key, value in self._get(f"secrets/{name}")["data"].items()}

    def _get(self, path: str) -> Any:
        return self._cluster.call("GET", f"{self._path}/{path}")

    def _report_ready(self, uid: str, name: str) -> None:
        now = datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds")
        status = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": now}]}
        try:
            self._cluster.call(
                "PATCH", f"{self._path}/pods/{name}/status", {"metadata": {"uid": uid}, "status": status}, MERGE
            )
        except HTTPError as error:
            error.close()
            if error.code not in (404, 409, 422):  # the pod has just been deleted or replaced
                raise

    def _write_hosts(self) -> None:
        lines = ["127.0.0.1 localhost"]
        for service in self._get("services")["items"]:
            spec = service["spec"]
            for pod in self._running.values():
                is_listed = spec["clusterIP"] == "None" and (pod.is_ready or spec.get("publishNotReadyAddresses"))
                if is_listed and spec["selector"].items() <= pod.labels.items():
                    lines.append(f"{pod.address} {service['metadata']['name']}")
        if (text := "\n".join(lines) + "\n") != self._hosts.read_text():
            self._hosts.write_text(text)

    def _start(self, pod: Any) -> RunningPod:
        name, spec = pod["metadata"]["name"], pod["spec"]
        key = f"pod{pod['metadata']['uid'][:8]}"
        fields = {"metadata.name": name, "spec.nodeName": MACHINE, "status.podIP": self.network.add(key)}
        volumes = {volume["name"]: self._volume(volume, key, spec) for volume in spec["volumes"]}
        spaces = ["nsenter", f"--net=/run/netns/{self.network.space(key)}", "setpriv", "--pdeathsig=KILL"]
        spaces += reaching(Path(sys.base_prefix))  # Python may be in root's home.
        spaces += ["unshare", "--pid", "--kill-child", "--mount-proc"]
        path = self._folder / f"{name}.log"

        def line(container: Any) -> str:
            variables = self._variables(container, fields)
            script = self._script(container, spec["securityContext"], volumes, variables)
            return shlex.join(["env", "-i", *map("=".join, variables.items()), *spaces, "sh", "-ec", script])

        # An init container may wait for other pods, so this doesn't wait for it.
        lines = [*map(line, spec["initContainers"]), f"exec {line(spec['containers'][0])}"]
        with path.open("ab") as log:
            process = subprocess.Popen(["sh", "-ec", "\n".join(lines)], stdout=log, stderr=log, cwd="/")
        return RunningPod(name, pod["metadata"]["labels"], fields["status.podIP"], process)

    def _script(self, container: Any, security: Any, volumes: dict[str, Path], variables: dict[str, str]) -> str:
        security = security | container["securityContext"]
        capabilities = ",".join(["-all", *(f"+{name.lower()}" for name in security["capabilities"].get("add", []))])
        user = [f"--reuid={security['runAsUser']}", f"--regid={security['runAsGroup']}", "--clear-groups"]
        words = [*container.get("command", _ENTRYPOINT), *container.get("args", [])]
        command = [_expand(word, variables) for word in words]
        steps = [
            "mount -t tmpfs none /run; mount -t tmpfs -o mode=755 none /var/lib; mkdir /run/etc /run/work",
            "mount -t overlay -o lowerdir=/etc,upperdir=/run/etc,workdir=/run/work none /etc",
            "echo 'multi on' >/etc/host.conf; echo 'hosts: files' >/etc/nsswitch.conf",
            "echo dkron:x:8946:8946::/var/lib/dkron:/bin/sh >>/etc/passwd",
            f"mount --bind {self._hosts} /etc/hosts",
            *(
                f"mount --mkdir --bind {volumes[item['name']]} {item['mountPath']}"
                for item in container["volumeMounts"]
            ),
            shlex.join(
                [
                    "exec",
                    "setpriv",
                    *user,
                    f"--bounding-set={capabilities}",
                    "--no-new-privs",
                    "--pdeathsig=keep",
                    *command,
                ]
            ),
        ]
        return "\n".join(steps)

    def _variables(self, container: Any, fields: dict[str, str]) -> dict[str, str]:
        found = dict(_IMAGE_VARIABLES)
        for source in container.get("envFrom", []):
            found |= self._get(f"configmaps/{source['configMapRef']['name']}")["data"]
        for item in container.get("env", []):
            match item.get("valueFrom"):
                case {"fieldRef": {"fieldPath": field}}:
                    value = fields[field]
                case {"secretKeyRef": {"name": name, "key": key}}:
                    value = self.secret(name)[key]
                case _:
                    value = _expand(item["value"], found)
            found[item["name"]] = value
        return found

    def _volume(self, volume: Any, key: str, spec: Any) -> Path:
        match volume:
            case {"persistentVolumeClaim": {"claimName": name}}:
                folder = self._folder / self._get(f"persistentvolumeclaims/{name}")["metadata"]["uid"]
            case {"hostPath": {"path": path}}:
                folder = self._folder / path.lstrip("/")
            case _:
                folder = self._folder / key / volume["name"]
        folder.mkdir(parents=True, exist_ok=True)
        if "persistentVolumeClaim" in volume:  # as Kubernetes does for fsGroup, at each start
            subprocess.run(["chmod", "-R", "g+rwX", folder], check=True)
        if source := volume.get("secret"):
            data = self.secret(source["secretName"])
            for item in source.get("items") or [{"key": name, "path": name} for name in data]:
                file = folder / item["path"]
                file.write_text(data[item["key"]])
                file.chmod(source["defaultMode"])
                os.chown(file, 0, spec["securityContext"].get("fsGroup", 0))
        return folder


def _expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda reference: variables[reference[1]], text)


def _passes_probes(container: Any, address: str, space: str) -> bool:
    if command := container.get("readinessProbe", {}).get("exec", {}).get("command"):
        entering = ["nsenter", f"--net=/run/netns/{space}", *_ENTRYPOINT, *command[1:]]
        return subprocess.run(entering, cwd=ROOT, capture_output=True, check=False).returncode == 0
    ports = {port["name"]: port["containerPort"] for port in container["ports"]}
    for probe in (value["httpGet"] for name, value in container.items() if name.endswith("Probe")):
        url = f"{probe['scheme'].lower()}://{address}:{ports[probe['port']]}{probe['path']}"
        try:
            urllib.request.urlopen(url, timeout=3, context=ssl._create_unverified_context()).close()
        except HTTPError as error:
            error.close()
            return False
        except OSError:
            return False
    return True
