"""/v1/join-command: composes the command line of a new node from the settings of a server."""

import asyncio
import base64
import os
import re
import secrets
import shlex
import shutil
import socket
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Annotated, Any, Final

import msgspec
from aiohttp.web import Request

from dkronpy.api.base.access import author_of
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.query import QueryBoolean
from dkronpy.api.base.responses import HttpError, JsonResponse, respond, retry_later
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.base.services import ApiCluster
from dkronpy.cluster.config import Backend, HostPort, Settings
from dkronpy.cluster.config.keys import SettingKey, ValueKind
from dkronpy.cluster.config.settings import (
    GOSSIP_PORT,
    HTTP_PORT,
    RPC_PORT,
    SETTING_KEYS,
    etcd_port_for,
    has_default,
    is_secret,
)
from dkronpy.cluster.config.values import parse_web_address
from dkronpy.cluster.dialling.authority import create_authority
from dkronpy.cluster.replication.etcd.versions import INSTALL_ADVICE
from dkronpy.cluster.rpc.join_token import (
    AGENT_NAME_PREFIX,
    OUTBOUND_NAME_PREFIX,
    SERVER_NAME_PREFIX,
    JoinGrant,
    JoinToken,
    list_server_urls,
)
from dkronpy.core.model.auth.audit import AuditAction, ObjectKind
from dkronpy.core.model.auth.credentials import SIGNATURE_BYTES, TokenRecord, derive_join_secret, hash_enrolment_secret
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.model.nodes.enrolment import is_reserved_tag
from dkronpy.core.model.nodes.member import NODE_NAME_PATTERN, Member
from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import Duration
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import DAY, HOUR, SECOND, UNLIMITED_AGE_OR_SIZE, format_duration, format_size
from dkronpy.storage.catalog.writers.secrets import NoKeyError
from dkronpy.util.net.sockets import ALL_INTERFACES, ALL_IPV4, bind_socket

SERVICE_VARIABLE: Final = "DKRONPY_SERVICE"
"""The units of `dkron service install` set it to `system` or `user`."""
_MAX_TAG_CHARS: Final = 512


class JoinSpec(Document, frozen=True):
    """The kind of node that is to join, and how."""

    agent: bool = False
    service: bool | None = None
    ttl: Duration = HOUR
    gossip: bool = False
    node: str = ""
    tags: dict[str, str] = msgspec.field(default_factory=dict[str, str])
    url: str = ""
    own: bool = False

    @property
    def has_terms(self) -> bool:
        """Whether it has fields that only apply to an agent that dials out."""
        return bool(self.node or self.tags or self.url)

    def check(self) -> None:
        if self.has_terms and (self.gossip or not self.agent):
            raise ValueError("node, tags and url are for an agent that dials out: add agent, and leave out gossip")
        if self.node and not NODE_NAME_PATTERN.fullmatch(self.node):
            raise ValueError("node must be 1 to 128 letters (A-Z, a-z), digits, dots, dashes or underscores")
        if reserved := [name for name in self.tags if is_reserved_tag(name)]:
            raise ValueError(f"tags: the cluster sets {reserved[0][:80]} itself: choose another name")
        text = "".join(f"{name}={value}," for name, value in self.tags.items())
        if "" in self.tags or len(text) > _MAX_TAG_CHARS or not text.isprintable():
            raise ValueError(f"tags need names, and may have {_MAX_TAG_CHARS} printable characters in all")
        parse_web_address(self.url)
        if not SECOND <= self.ttl <= 7 * DAY:
            raise ValueError("ttl must be between 1s and 7d")


class CommandLineSchema(msgspec.Struct, frozen=True):
    """A command line of `dkron`."""

    environment: dict[str, str]
    """Variables to set. They hold the cluster's key, because other users can read the arguments of a process."""
    arguments: list[str]
    """The words after `dkron`."""


class JoinCommandSchema(msgspec.Struct, frozen=True):
    """How to start another node."""

    command: CommandLineSchema
    same_machine: bool
    """Whether the cluster only listens on loopback, so that the command is for the machine of this server."""
    notes: list[str]
    """What else the new node needs, such as passwords and files."""
    restart: CommandLineSchema | msgspec.UnsetType
    """With `same_machine`: how to start this server again so that other machines can join."""


def nodes_of(cluster: ApiCluster) -> list[Member]:
    """Return the members that run jobs. Other programs can join the gossip, too, but they lack the tag."""
    return [member for member in cluster.members() if "dkron_server" in member.tags]


def _living_servers(nodes: Sequence[Member]) -> list[Member]:
    return [node for node in nodes if node.is_alive and node.tags.get("dkron_server") == "true"]


class JoiningRoutes(ContextResource, tag="cluster"):
    @route("GET /v1/join-command", Permission.ADMIN, errors=[409, 503])
    async def join_command(self, request: Request, agent: QueryBoolean) -> JsonResponse[JoinCommandSchema]:
        """The command line that starts another node. It has the cluster's key, so the request is audited.

        agent: For a node that only runs jobs, instead of a server.
        200: The command line, and what else the node needs."""
        key = await self._find_primary_key()
        nodes = nodes_of(self._cluster)
        command = await asyncio.to_thread(build_join_command, self._settings(), nodes, key, agent=bool(agent))
        self._auditor.record(author_of(request), AuditAction.READ, ObjectKind.KEYRING, detail="for a new node")
        return respond(request, command, headers={"Cache-Control": "no-store"})

    @route("POST /v1/join-command", Permission.ADMIN, errors=[409, 503, 507])
    async def create_join_command(
        self, request: Request, spec: Annotated[JoinSpec, InBody()]
    ) -> JsonResponse[JoinCommandSchema]:
        """The command line that adds a node, with a new join token instead of the key.

        The token works until it expires or `DELETE /v1/tokens/{token}` revokes it.

        agent: For a node that only runs jobs, instead of a server. If the cluster has a key, the agent only dials out.
        service: Whether the line installs a service. Without that, a node that gossips gets the answer of GET.
            Default: whether `dkron service install` set up this server.
        gossip: For an agent that gets the cluster's key and gossips, instead of dialling out.
        node: The name of the agent that dials out. Default: any number of machines, each with an unused name.
        tags: The tags of the agents that dial out. They can't set others.
        url: Where they reach a server's API or RPC port. Default: `public-url`, and the RPC ports.
        own: Lets a standby have agents of its own. Those of the other cluster then no longer follow a switch.
        ttl: How long the token works, at most `7d`. Default: `1h`.
        200: The command line, and what else the node needs."""
        settings = self._settings()
        installed_as = os.environ.get(SERVICE_VARIABLE)
        is_service = bool(installed_as) if spec.service is None else spec.service
        install = ["service", "install", *(["--user"] if installed_as == "user" else [])]
        is_remote_agent = spec.agent and settings.encrypt and not settings.advertise_addr.is_loopback
        if spec.has_terms or (is_remote_agent and not spec.gossip):
            options, notes = await self._issue_outbound_token(spec, by=author_of(request))
            command = CommandLineSchema({}, [*(install if is_service else ["agent"]), *options])
            join = JoinCommandSchema(command, False, notes, msgspec.UNSET)
            return respond(request, join, headers={"Cache-Control": "no-store"})
        if not is_service:
            return await self.join_command(request, spec.agent)
        if settings.advertise_addr.is_loopback:
            fix = "give it a key and --bind-addr 0.0.0.0, or use --no-service for a node on the same machine"
            raise HttpError(409, f"no other machine can join, because this server only listens on loopback: {fix}")
        key = await self._find_primary_key()
        nodes = nodes_of(self._cluster)
        join = build_join_command(settings, nodes, key, agent=spec.agent, with_secrets=bool(key))
        if key:
            options, note = await self._issue_token(spec, key, by=author_of(request))
        else:
            options = join.command.arguments[1:]
            note = "The line has no token, because the cluster has no key: anybody can join. Set encrypt on every node."
        command = CommandLineSchema({}, [*install, *options])
        join = msgspec.structs.replace(join, command=command, notes=[note, *join.notes])
        return respond(request, join, headers={"Cache-Control": "no-store"})

    async def _issue_token(self, spec: JoinSpec, key: str, *, by: str) -> tuple[list[str], str]:
        """Store a new join token. Return the options that redeem it, and a note about it."""
        settings = self._settings()
        name = (AGENT_NAME_PREFIX if spec.agent else SERVER_NAME_PREFIX) + secrets.token_hex(4)
        _, record = await self._catalog.tokens.create(name, (), self._now() + spec.ttl, by=by)
        others = [node for node in _living_servers(nodes_of(self._cluster)) if node.name != settings.node_name]
        addresses = [settings.advertise_rpc_addr, *(node.tags["rpc_addr"] for node in others)]
        token = JoinToken(name, derive_join_secret(base64.b64decode(key), name, record), addresses)
        options = [*([] if spec.agent else ["--server"]), "--join-token", token.to_text()]
        return options + _SettingFlags(settings, _RPC_TLS_SETTINGS).arguments, _describe_token(name, record)

    async def _issue_outbound_token(self, spec: JoinSpec, *, by: str) -> tuple[list[str], list[str]]:
        """Store a new token for agents that dial out. Return the options that use it, and notes about it."""
        settings = self._settings()
        if not settings.encrypt:
            raise HttpError(409, "agents can only dial in if the cluster has a key: start the servers with --encrypt")
        servers = _living_servers(nodes_of(self._cluster))
        await self._check_shared_agents(spec, by=by)
        try:
            is_in_use = bool(self._catalog.enrolments.list_valid())
            authority = await self._catalog.authority.ensure(create_authority, is_in_use=is_in_use, by=by)
        except NoKeyError:
            fix = "add it with dkron keyring install, or revoke all agents that dial out"
            raise HttpError(409, f"the servers' certificate needs a former key of the cluster: {fix}") from None
        name = OUTBOUND_NAME_PREFIX + secrets.token_hex(4)
        secret = secrets.token_bytes(SIGNATURE_BYTES)
        digest = hash_enrolment_secret(secret)
        draft = TokenRecord(digest, (), 0, by, self._now() + spec.ttl, node=spec.node, tags=spec.tags)
        record = await self._catalog.tokens.add(name, draft)
        urls = [parse_web_address(spec.url)] if spec.url else list_server_urls(settings.public_url, servers)
        token = JoinToken(name, secret, urls, bytes.fromhex(authority.id), spec.node)
        notes = [_describe_token(name, record), f"The machine needs no open port. It must reach {' or '.join(urls)}."]
        return ["--join-token", token.to_text(), *_SettingFlags(settings, _RESTRICTIONS).arguments], notes

    async def _check_shared_agents(self, spec: JoinSpec, *, by: str) -> None:
        """A standby can't both copy the other cluster's agents and enrol its own."""
        current = self._catalog.authority.current
        if current is None or not current.partner_urls or not any(hooks.is_held() for hooks in self._context.hooks):
            return
        if not spec.own:
            fix = "ask that one for the token, or add --own to give up its agents and enrol others here"
            raise HttpError(409, f"this cluster stands by, and shares the agents of the other one: {fix}")
        await self._catalog.authority.start_over(create_authority, by=by)

    async def _find_primary_key(self) -> str:
        """Return the key with which the nodes encrypt, which need not be the configured one; "" if there is none."""
        keyring = self._cluster.keyring()
        if keyring is None:
            return ""
        in_use = [*(await keyring.list_keys()).primary]
        if not in_use:
            raise retry_later("no node has reported its key: try again")
        if len(in_use) > 1:
            raise HttpError(409, "the nodes encrypt with different keys: finish the change with dkron keyring use")
        return in_use[0]


def _describe_token(name: str, record: TokenRecord) -> str:
    machines = f"the machine {record.node}" if record.node else "any number of machines"
    until = format_rfc3339(record.expires // SECOND * SECOND)
    return f"The token serves {machines} until {until}. To end it earlier: dkron token revoke {name}"


# ---- A new server gets every setting that differs from its default, except the computed and the per-node settings.

_COMPUTED_SETTINGS: Final = {
    *("server", "encrypt", "data-dir", "bind-addr", "advertise-addr", "advertise-rpc-port"),
    *("join", "retry-join", "join-token", "bootstrap-expect"),
}
"""Settings that are worked out for each command line."""
_PER_NODE_SETTINGS: Final = {
    *("node-name", "tags", "region", "datacenter", "http-addr", "rpc-port", "etcd", "etcd-port"),
    *("job-dir", "job-dir-remove", "job-user", "trigger-dir", "log-level", "log-format"),
}
_RPC_TLS_SETTINGS: Final = ("rpc-cert-file", "rpc-key-file", "rpc-ca-file", "rpc-tls-optional")
_RESTRICTIONS: Final = ("allow-su", "allow-executors", "allow-commands")
_AGENT_SETTINGS: Final = {"profile", "allow-unencrypted", *_RESTRICTIONS, *_RPC_TLS_SETTINGS}
"""The only settings that a node gets if it is not a server."""
_CERTIFICATE_SETTINGS: Final = frozenset({"http-cert-file", "http-key-file", "rpc-cert-file", "rpc-key-file"})
"""Files of which each node has its own."""
_GRANTED_FILE_SETTINGS: Final = {
    *("http-token-file", "http-client-ca-file", "oidc-client-secret-file", "oidc-ca-file"),
    *("backend-ca-file", "backend-cert-file", "backend-key-file", "history-password-file"),
}
"""Files that a new server gets for its join token."""
_PASSWORD_PATTERN: Final = re.compile(r"(://[^/:@]*):[^/]*@")
_SECRET_PATTERN: Final = re.compile(r"(?<=[?&])[^=&]*(?:password|authMechanismProperties)=[^&]*&?", re.IGNORECASE)
_FILE_OPTION_PATTERN: Final = re.compile(r"[?&][^=&]+=(/[^&]+)")
_LOOPBACK_PATTERN: Final = re.compile(r"(?:^|[/@,])(?:localhost|127(?:\.\d+){3}|\[::1\])(?:[:/,]|$)")
_MAX_LOCAL_NODES: Final = 100


def build_join_grant(settings: Settings, nodes: Sequence[Member], key: str, *, agent: bool) -> JoinGrant:
    """Return what a join token yields. The arguments are those of `build_join_command`. Raises OSError."""
    join = build_join_command(settings, nodes, key, agent=agent, with_secrets=True)
    paths = {name: getattr(settings, name.replace("-", "_")) for name in _GRANTED_FILE_SETTINGS}
    files = {} if agent else {name: path.read_bytes() for name, path in paths.items() if path is not None}
    notes = [note for note in join.notes if INSTALL_ADVICE not in note]  # The installer looks for etcd itself.
    return JoinGrant([*join.command.arguments[1:], "--encrypt", key], files, notes)


def build_join_command(
    settings: Settings, nodes: Sequence[Member], key: str, *, agent: bool, with_secrets: bool = False
) -> JoinCommandSchema:
    """Return how to start a server, or an `agent`, that joins the `nodes`. `settings` belong to this server, and `key`
    is the cluster's gossip key in base64, or empty. Raises HttpError 409."""
    same_machine = settings.advertise_addr.is_loopback
    names = _AGENT_SETTINGS if agent else SETTING_KEYS.keys() - _COMPUTED_SETTINGS - _PER_NODE_SETTINGS
    if settings.history_file:
        names = names - {"history"}
    shared = _SettingFlags(settings, [name for name in SETTING_KEYS if name in names], with_secrets=with_secrets)
    arguments = ["agent", *([] if agent else ["--server"])]
    for node in _living_servers(nodes):
        arguments += ["--retry-join", str(HostPort(node.addr, node.port))]
    if not agent and settings.backend is Backend.EMBEDDED:
        arguments.append("--bootstrap-expect=2")  # so that it never starts a cluster of its own
    notes = [*shared.withheld_note()]
    if same_machine:
        arguments += _local_node_flags(settings, nodes, agent=agent)
    else:
        arguments += _remote_node_flags(settings, agent=agent)
        notes += [*shared.machine_notes(), *_remote_node_notes(settings, agent=agent)]
    if not agent and settings.backend is Backend.EMBEDDED:
        if shutil.which(settings.etcd) is None:
            notes.append(f"Every server, this one too, needs the program etcd: {INSTALL_ADVICE}")
        elif not same_machine:
            notes.append(f"The new server needs the program etcd: {INSTALL_ADVICE}")
    if tags := shlex.join(_SettingFlags(settings, ["tags"]).arguments):
        notes.append(f"Jobs that ask for the tags of {settings.node_name} only run there too if you add: {tags}")
    command = CommandLineSchema({SETTING_KEYS["encrypt"].variable: key} if key else {}, arguments + shared.arguments)
    restart = _restart_command(settings, key) if same_machine else msgspec.UNSET
    return JoinCommandSchema(command, same_machine, notes, restart)


class _SettingFlags:
    """The flags for the named settings that differ from their defaults, with notes on what flags can't carry."""

    def __init__(self, settings: Settings, names: Sequence[str], *, with_secrets: bool = False) -> None:
        self._with_secrets = with_secrets
        """Whether the flags are for a grant, which is encrypted and also carries files."""
        self.arguments: list[str] = []
        self._withheld: list[str] = []
        """The variables of secrets and templates, which don't belong in a command line."""
        self._files: list[str] = []
        self._certificates: list[str] = []
        self._local: list[str] = []
        """The flags that name a service on loopback."""
        for name in names:
            if has_default(settings, name):
                continue
            value = getattr(settings, name.replace("-", "_"))
            is_public = not is_secret(name) or name == "history"  # The history's URL can be shown without its password.
            if with_secrets or (is_public and SETTING_KEYS[name].kind is not ValueKind.TEXT):
                self._add(SETTING_KEYS[name], value)
            else:
                self._withheld.append(SETTING_KEYS[name].variable)

    def _add(self, key: SettingKey, value: Any) -> None:
        if value is True:
            self.arguments.append(f"--{key.flag}")
            return
        for text in _format_values(key, value):
            if isinstance(value, Path) and not (self._with_secrets and key.name in _GRANTED_FILE_SETTINGS):
                (self._certificates if key.name in _CERTIFICATE_SETTINGS else self._files).append(text)
            elif key.name in ("history", "backend-machine"):
                public = self._strip_passwords(key, text)
                text = text if self._with_secrets else public
            self.arguments += [f"--{key.flag}", text]

    def _strip_passwords(self, key: SettingKey, address: str) -> str:
        """Return the address of a database or a store without its passwords, and record its files and local hosts."""
        without_password = _PASSWORD_PATTERN.sub(r"\1@", address)
        public = _SECRET_PATTERN.sub("", without_password).rstrip("?&")
        if public != without_password or (public != address and key.name != "history"):
            self._withheld.append(f"the passwords in --{key.flag}")
        elif public != address:
            self._withheld.append(SETTING_KEYS["history-password"].variable)
        self._files += _FILE_OPTION_PATTERN.findall(public)
        if _LOOPBACK_PATTERN.search(public):
            self._local.append(f"--{key.flag} {public}")
        return public

    def withheld_note(self) -> Iterator[str]:
        if self._withheld and not self._with_secrets:
            yield f"The line has no passwords or templates. Set these as on this server: {', '.join(self._withheld)}"

    def machine_notes(self) -> Iterator[str]:
        """Yield what another machine needs for these settings."""
        if self._files:
            yield f"Copy these files to the new machine: {', '.join(self._files)}"
        if self._certificates:
            yield f"It needs certificates and keys of its own in: {', '.join(self._certificates)}"
        if self._local:
            yield f"Write addresses that the new machine reaches in place of: {', '.join(self._local)}"


def _format_values(key: SettingKey, value: Any) -> list[str]:
    """Return a setting as users write it: one text for each time that its flag is given."""
    if value is None or value in ((), UNLIMITED_AGE_OR_SIZE):
        return ["none"]
    if key.kind is ValueKind.TAGS:
        return [f"{name}={text}" for name, text in value.items()]
    if key.kind is ValueKind.HEADERS:
        return [f"{name}:{text}" for name, text in value]
    if key.kind in (ValueKind.LIST, ValueKind.LINES):
        return [str(item) for item in value]
    if isinstance(value, Path):
        return [str(value.absolute())]
    return [{"DURATION": format_duration, "SIZE": format_size}.get(key.info.placeholder, str)(value)]


# ---- A node on another machine.


def _remote_node_flags(settings: Settings, *, agent: bool) -> list[str]:
    """Return where the node listens: at the same ports as this server, for which the firewalls are open."""
    arguments = ["--bind-addr", str(_any_address(settings.advertise_addr.host, settings.bind_port or GOSSIP_PORT))]
    if settings.rpc_port not in (0, RPC_PORT):
        arguments += ["--rpc-port", str(settings.rpc_port)]
    http = settings.http_addr
    if not http.is_loopback:
        http = _any_address(settings.http_host, settings.http_port)
    if not agent and http != HostPort("127.0.0.1", HTTP_PORT):
        arguments += ["--http-addr", str(http)]
    return arguments


def _any_address(host: str, port: int) -> HostPort:
    """Return the address of all interfaces in the family of a host."""
    return HostPort(ALL_INTERFACES if ":" in host else ALL_IPV4, port)


def _remote_node_notes(settings: Settings, *, agent: bool) -> Iterator[str]:
    ports = [f"{settings.bind_port or GOSSIP_PORT} (TCP and UDP)", str(settings.rpc_port or RPC_PORT)]
    if not agent and settings.backend is Backend.EMBEDDED:
        ports.append(str(settings.etcd_port))
    yield f"The machines must reach each other at the ports {', '.join(ports)}."
    if not agent and settings.job_dir is not None:
        yield f"To keep the jobs of {settings.job_dir.absolute()} in sync there too, copy it and add --job-dir."


# ---- A cluster that only listens on loopback.


def _local_node_flags(settings: Settings, nodes: Sequence[Member], *, agent: bool) -> list[str]:
    """Return flags for a name, ports and a data directory that are free on this machine. Raises HttpError 409."""
    taken = {node.name for node in nodes}
    for number in range(2, _MAX_LOCAL_NODES):
        name = f"{settings.node_name[:120]}-{number}"
        data_dir = Path(f"{settings.data_dir.resolve()}-{number}")
        gossip = HostPort(settings.advertise_host, (settings.bind_port or GOSSIP_PORT) + number - 1)
        http = HostPort(settings.http_host, (settings.http_port or HTTP_PORT) + number - 1)
        rpc = (settings.rpc_port or RPC_PORT) + number - 1
        addresses = [gossip, http, HostPort(gossip.host, rpc), HostPort(gossip.host, etcd_port_for(rpc))]
        if name in taken or data_dir.exists() or not all(map(_is_free, addresses)):
            continue
        arguments = ["--node-name", name, "--data-dir", str(data_dir), "--bind-addr", str(gossip)]
        arguments += ["--rpc-port", str(rpc)]
        # The new node reads the same configuration file as this server, if there is one.
        if agent:
            return [*arguments, "--server=false"]
        if settings.history_file not in (None, settings.data_dir / "history.db"):
            arguments += ["--history", f"sqlite:{data_dir / 'history.db'}"]
        return [*arguments, "--http-addr", str(http)]
    problem = f"there are no free ports for another node above those of {settings.node_name}"
    raise HttpError(409, f"{problem}: choose them yourself")


def _is_free(address: HostPort) -> bool:
    """Whether a node could listen there, by TCP and UDP."""
    try:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            bind_socket(address.host, address.port, kind).close()
    except OSError:
        return False
    return address.port <= 65535


def _restart_command(settings: Settings, key: str) -> CommandLineSchema:
    """Return the command line of this server with an address that other machines reach, and with a key."""
    bind = _any_address(settings.advertise_host, settings.bind_port or GOSSIP_PORT)
    arguments = ["agent", "--server", "--bind-addr", str(bind), "--data-dir", str(settings.data_dir.absolute())]
    arguments += _SettingFlags(settings, [name for name in SETTING_KEYS if name not in _COMPUTED_SETTINGS]).arguments
    key = key or base64.b64encode(secrets.token_bytes(32)).decode()
    return CommandLineSchema({SETTING_KEYS["encrypt"].variable: key}, arguments)
