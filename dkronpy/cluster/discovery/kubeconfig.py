"""Reads how to reach the cluster of a kubeconfig's current context, or the one in which the agent runs."""

from __future__ import annotations

import json
import os
import ssl
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from dkronpy.cluster.discovery.providers import DiscoveryError
from dkronpy.executors.kubernetes.cluster import tls_of
from dkronpy.executors.kubernetes.options import Account
from dkronpy.util.files.documents import parse_one
from dkronpy.util.files.text import read_text
from dkronpy.util.tls.outgoing import TlsFiles, client_context


class KubeAccess(NamedTuple):
    url: str
    token: str
    namespace: str


class _KubeCluster(msgspec.Struct, rename="kebab"):
    server: str
    certificate_authority: str = ""
    certificate_authority_data: bytes = b""
    insecure_skip_tls_verify: bool = False


class _CredentialPlugin(msgspec.Struct, rename="camel"):
    """A program that prints credentials, as for the clusters of AWS, Azure and Google."""

    api_version: str
    command: str
    args: list[str] | None = None
    env: list[dict[str, str]] | None = None


class _Issued(msgspec.Struct, rename="camel"):
    token: str = ""
    client_certificate_data: str = ""
    client_key_data: str = ""


class _ExecCredential(msgspec.Struct):
    status: _Issued


class _KubeUser(msgspec.Struct, rename="kebab"):
    token: str = ""
    token_file: str = msgspec.field(default="", name="tokenFile")
    client_certificate: str = ""
    client_certificate_data: bytes = b""
    client_key: str = ""
    client_key_data: bytes = b""
    exec: _CredentialPlugin | None = None


class _KubeContext(msgspec.Struct):
    cluster: str
    user: str = ""
    namespace: str = ""


class _Kubeconfig(msgspec.Struct, rename="kebab"):
    current_context: str
    contexts: list[dict[str, Any]]
    clusters: list[dict[str, Any]]
    users: list[dict[str, Any]] | None = None


def find_access(kubeconfig: str, fix: str) -> tuple[KubeAccess | Account, ssl.SSLContext]:
    """Use the kubeconfig if there is one, else the pod's service account. `fix` says how to name another file. Raises
    DiscoveryError."""
    path = Path(os.path.expanduser(kubeconfig or "~/.kube/config"))
    if os.path.exists(path):  # Path.exists would raise without permission
        return _read_kubeconfig(path)
    try:
        account = Account(os.environ)
        return account, tls_of(account)
    except (OSError, ValueError) as error:
        raise DiscoveryError(f"{path} doesn't exist, and {error}, or {fix}") from error


def _read_kubeconfig(path: Path) -> tuple[KubeAccess, ssl.SSLContext]:
    """Raises DiscoveryError."""
    folder = path.absolute().parent
    try:
        config = msgspec.convert(parse_one(read_text(path)), _Kubeconfig)
        context = msgspec.convert(_named(config.contexts, "context", config.current_context), _KubeContext)
        cluster = msgspec.convert(_named(config.clusters, "cluster", context.cluster), _KubeCluster)
        user = msgspec.convert(_named(config.users or (), "user", context.user) if context.user else {}, _KubeUser)
        if user.exec is not None:
            user = _issued_by(user.exec, folder)
        token = read_text(folder / user.token_file).strip() if user.token_file else user.token
        return KubeAccess(cluster.server.rstrip("/"), token, context.namespace or "default"), _tls(
            cluster, user, folder
        )
    except (OSError, ValueError, msgspec.DecodeError) as error:
        raise DiscoveryError(f"{path} can't be used: {error}: try it with kubectl get pods") from error


def _named(entries: Sequence[dict[str, Any]], kind: str, name: str) -> object:
    """Raises ValueError."""
    for entry in entries:
        if entry.get("name") == name:
            return entry.get(kind)
    raise ValueError(f'it has no {kind} "{name}"')


def _issued_by(plugin: _CredentialPlugin, folder: Path) -> _KubeUser:
    """Raises OSError, ValueError and msgspec.DecodeError."""
    request = {"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": {"interactive": False}}
    variables = {entry.get("name", ""): entry.get("value", "") for entry in plugin.env or ()}
    done = subprocess.run(
        [folder / plugin.command if "/" in plugin.command else plugin.command, *(plugin.args or ())],
        env={**os.environ, **variables, "KUBERNETES_EXEC_INFO": json.dumps(request)},
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
    )
    if done.returncode:
        raise ValueError(f"{plugin.command} failed: {done.stderr.decode(errors='replace').strip()[-500:]}")
    issued = msgspec.json.decode(done.stdout, type=_ExecCredential).status
    certificate, key = issued.client_certificate_data.encode(), issued.client_key_data.encode()
    return _KubeUser(issued.token, client_certificate_data=certificate, client_key_data=key)


def _tls(cluster: _KubeCluster, user: _KubeUser, folder: Path) -> ssl.SSLContext:
    """Raises OSError."""
    with tempfile.TemporaryDirectory() as private:  # ssl reads keys only from files

        def file(name: str, data: bytes, path: str) -> Path | None:
            if not data:
                return folder / path if path else None
            Path(private, name).write_bytes(data)
            return Path(private, name)

        files = TlsFiles(
            file("certificate-authority-data", cluster.certificate_authority_data, cluster.certificate_authority),
            file("client-certificate-data", user.client_certificate_data, user.client_certificate),
            file("client-key-data", user.client_key_data, user.client_key),
        )
        try:
            context = client_context("the API server", files)
        except OSError as error:  # the message stays the same from one attempt to the next
            raise OSError(str(error).replace(f"{private}/", "")) from error
    if cluster.insecure_skip_tls_verify:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return context
