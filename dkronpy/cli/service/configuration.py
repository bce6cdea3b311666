"""Works out a service's settings. Options and variables override its file, and a join token fills the gaps."""

import base64
import json
import os
import re
import secrets
import socket
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from cryptography.x509 import SubjectAlternativeName

from dkronpy.cli.service.plan import SERVER_UNIT, MachineState, WriteFile
from dkronpy.cluster.config import HostPort, Settings, SettingsError, load, sources
from dkronpy.cluster.config.addresses import reachable_ip
from dkronpy.cluster.config.loading import CONFIG_FILE_KEY
from dkronpy.cluster.config.settings import GOSSIP_SETTINGS, SETTING_KEYS
from dkronpy.cluster.config.tokens import find_write_token
from dkronpy.cluster.rpc.certificates import load_rpc_tls
from dkronpy.cluster.rpc.join_token import JoinToken, redeem_join_token
from dkronpy.console.context import CLIENT_FILE_NAME, LocalServer, UsageError
from dkronpy.core.values.scalars import as_bool
from dkronpy.util.files.text import read_text
from dkronpy.util.tls.pem import PemFile

_KEYS: Final = (*SETTING_KEYS.values(), CONFIG_FILE_KEY)
_RawValues = dict[str, str | list[str]]


class ServiceConfiguration:
    """The settings that a node will have, and the `files` that hold them. Nothing is written to the machine."""

    def __init__(self, machine: MachineState, options: Sequence[str], environment: Mapping[str, str]) -> None:
        """Raises SettingsError and UsageError."""
        self._machine = machine
        self._folder = machine.layout.settings
        self._how_to_move = (
            f"To join another cluster, uninstall it, and delete {self._folder} and {machine.layout.data}."
        )
        self._diagnostics = diagnostics = sources.ConfigDiagnostics()
        self.notes = diagnostics.warnings
        self.files: list[WriteFile] = []
        self._dropped: list[str] = []
        """The settings to take out of the file."""
        found = sources.find_file([self._folder], diagnostics)
        self.path = found or self._folder / "dkron.yml"
        self._stored = _values(sources.read_file(found, _KEYS, diagnostics)) if found else {}
        self._from_unit = sources.read_environment(machine.environment, _KEYS, diagnostics)
        given = sources.read_environment(environment, _KEYS, diagnostics) | sources.read_flags(
            options, _KEYS, diagnostics
        )
        self._given = {name: _make_absolute(name, item.value) for name, item in given.items()}
        for name, place in (("config", self.path), ("data-dir", machine.layout.data)):
            if self._given.pop(name, str(place)) != str(place):
                diagnostics.problems.append(f"{given[name].source}: a service always uses {place}: put yours there")
        if diagnostics.problems:
            raise SettingsError(diagnostics.problems)
        was_server = machine.unit == SERVER_UNIT or as_bool(self._stored.get("server")) is True
        self.server = as_bool(self._given.get("server", was_server)) is not False
        self.is_new = not machine.unit or (self.server and not was_server)
        """Whether the node is new in its role. Any other node gets no defaults, which would change how it works."""

    def _get(self, name: str) -> str | list[str]:
        return (self._stored | _values(self._from_unit) | self._given).get(name, "")

    def redeem(self, token: JoinToken, *, dry_run: bool) -> None:
        """Add the cluster's settings. Raises JoinError."""
        if token.dials_out and not self.server:
            self._dial_out(token)
        elif not self.is_new:
            if not (self._get("retry-join") or self._get("join") or self._get("join-token")):
                fixes = [self._how_to_move, "To keep its cluster, leave out the token."]
                raise UsageError("this node was set up as the first server of a cluster", fixes)
            self.notes.append(f"The token is not used, as this node is set up. {self._how_to_move}")
        elif self.server != token.server:
            fix = "servers: add --server" if token.server else "agents: write --server=false"
            raise UsageError(f"this token is for {fix}, or get another with dkron cluster join-command")
        elif dry_run:
            self.notes.append("A dry run doesn't use the token, which may bring further settings and files.")
            self._given = {
                "encrypt": self._get("encrypt") or _new_key(),
                "retry-join": [*token.addresses],
            } | self._given
        else:
            paths = [Path(str(path)) for part in ("cert", "key", "ca") if (path := self._get(f"rpc-{part}-file"))]
            optional = as_bool(self._get("rpc-tls-optional")) is True
            tls = load_rpc_tls(*paths, optional=optional) if len(paths) == 3 else None
            grant = redeem_join_token(token, str(self._get("node-name")) or socket.gethostname(), tls)
            for name, content in grant.files.items():
                self._add_secret_file(name, content.decode(errors="surrogateescape"))
            granted = _values(sources.read_flags(grant.arguments, _KEYS, self._diagnostics))
            missing = {name: value for name, value in granted.items() if name == "encrypt" or not self._get(name)}
            self._given = missing | self._given
            self.notes += grant.notes

    def _dial_out(self, token: JoinToken) -> None:
        """Let the agent enrol at its next start. One that has gossiped until now gives up the cluster's key."""
        self._given["join-token"] = token.to_text()
        if token.node:
            self._given.setdefault("node-name", token.node)
        self._dropped = [name for name in (*GOSSIP_SETTINGS, "bind-addr", "advertise-addr") if name in self._stored]
        self._stored = {name: value for name, value in self._stored.items() if name not in self._dropped}

    def _add_secret_file(self, setting: str, text: str) -> None:
        path = self._folder / ("tokens" if setting == "http-token-file" else Path(setting).name)
        if not self._get(setting):
            self._given[setting] = str(path)
            self.files.append(WriteFile(path, self._machine.files.get(path, text), 0o600, ("dkron", "dkron")))

    def _add_defaults(self) -> None:
        if self._get("join-token"):
            return
        joins = self._get("retry-join") or self._get("join")
        if not (self.server or joins):
            raise UsageError("add --server for a new cluster, or the --join-token of dkron cluster join-command")
        # A new key would keep a node out of the cluster that it is meant to join.
        if not (joins or self._get("encrypt") or self._get("allow-unencrypted")):
            self._given["encrypt"] = _new_key()
        if not self._get("bind-addr") and (reachable_ip() or self._get("advertise-addr")):
            self._given["bind-addr"] = "0.0.0.0"
        if self.server and as_bool(self._get("allow-unauthenticated")) is not True:
            self._add_secret_file("http-token-file", f"write {secrets.token_urlsafe(32)} admin\n")

    def complete(self) -> Settings:
        """Add the defaults and the remaining files. Returns the settings as the node will read them."""
        if self.is_new:
            self._add_defaults()
        stored = self._stored
        if stored.get("encrypt") not in (None, "", self._get("encrypt")):
            fixes = ["dkron keyring changes a cluster's key.", self._how_to_move]
            raise UsageError(f"this node has another key in {self.path}", fixes)
        for name, variable in self._from_unit.items():
            if self._given.get(name, variable.value) != variable.value:
                raise UsageError(f"{self._machine.unit} sets {variable.source}, which wins: change or remove it there")
        changes = {name: value for name, value in self._given.items() if stored.get(name) != value}
        text = self._machine.files.get(self.path, "")
        for name in self._dropped:
            text = re.sub(_yaml_entry(name) + r"\n?", "", text)
        for name, value in changes.items():
            text = _set_yaml_key(text, name, value)
        tokens = next((file.text for file in self.files if str(file.path) == self._get("http-token-file")), "")
        settings = self._load(text, tokens, stored | changes)
        self.files.append(WriteFile(self.path, text, 0o640, ("root", "dkron"), ", ".join([*changes, *self._dropped])))
        if settings.server:
            tokens = tokens or (read_text(settings.http_token_file) if settings.http_token_file else "")
            client = LocalServer(_local_url(settings), find_write_token(tokens), str(settings.http_cert_file or ""))
            self.files.append(WriteFile(self._folder / CLIENT_FILE_NAME, json.dumps(client._asdict()) + "\n", 0o600))
        return settings

    def _load(self, text: str, tokens: str, expected: _RawValues) -> Settings:
        with tempfile.TemporaryDirectory() as folder:
            draft = Path(folder, self.path.name)
            draft.write_text(text, "utf-8", "surrogateescape")
            if _values(sources.read_file(draft, _KEYS, sources.ConfigDiagnostics())) != expected:
                names = ", ".join(self._given)
                raise UsageError(
                    f"{self.path} is not YAML with one key on each line: set these there yourself: {names}"
                )
            flags = [
                f"--config={draft}",
                f"--server={self._given.get('server', self.server)}",
                f"--data-dir={self._machine.layout.data}",
            ]
            if tokens:
                Path(folder, "tokens").write_text(tokens, "utf-8", "surrogateescape")
                flags.append(f"--http-token-file={folder}/tokens")
            try:
                return load(flags, self._machine.environment).settings
            except SettingsError as error:
                raise SettingsError(str(error).replace(f"{draft}: ", "").splitlines()) from None


def _values(raw: Mapping[str, sources.RawSetting]) -> _RawValues:
    return {name: item.value for name, item in raw.items()}


def _new_key() -> str:
    return base64.b64encode(secrets.token_bytes(32)).decode()


def _make_absolute(name: str, value: str | list[str]) -> str | list[str]:
    """The service has another working directory and home than this command."""
    is_path = name.endswith(("-file", "-dir")) or (name == "etcd" and "/" in value)
    return os.path.abspath(os.path.expanduser(str(value))) if value and is_path else value


def _yaml_entry(name: str) -> str:
    """Return the pattern of a key and its value."""
    return rf"(?im)^{name.replace('-', '[-_]?')} *:.*(?:(?:\n(?:#.*)?)*\n[ -].*)*"


def _set_yaml_key(text: str, name: str, value: str | list[str]) -> str:
    """Replace or append one key. The rest of the text stays as it is, with its comments."""
    line = f"{name}: {json.dumps(value, ensure_ascii=False)}"
    edited, count = re.subn(_yaml_entry(name), lambda _: line, text)
    return edited if count else "\n".join([*text.splitlines(), line, ""])


def _local_url(settings: Settings) -> str:
    """Return the API's URL, if possible with a host that its certificate names. Raises BadCertificateError."""
    address = settings.http_addr
    hosts = ["127.0.0.1", settings.advertise_addr.host] if address.is_unspecified else [address.host]
    if settings.http_cert_file:
        # Only this machine's names count: any other in the certificate may lead to another server.
        hosts += ["localhost"] if "127.0.0.1" in hosts else []
        hosts += [socket.getfqdn(), socket.gethostname()]
        extensions = [
            each.value for each in PemFile("http-cert-file", settings.http_cert_file).certificates()[0].extensions
        ]
        names = {str(name.value) for each in extensions if isinstance(each, SubjectAlternativeName) for name in each}
        hosts = [host for host in hosts if names & {host, f"*.{host.partition('.')[2]}"}] or hosts
    return f"{settings.http_scheme}://{HostPort(hosts[0], address.port)}"
