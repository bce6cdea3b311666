"""Declares the settings of a node. Each field has a setting's type, parser, help text and default."""

import os
import socket
from collections.abc import Iterator
from dataclasses import dataclass, field
from functools import partial
from ipaddress import IPv4Network, IPv6Network
from pathlib import Path
from typing import Annotated, Any
from urllib.parse import urlsplit

from dkronpy.cluster.config import keys, values
from dkronpy.cluster.config.addresses import HostPort, parse_address, reachable_ip
from dkronpy.cluster.config.keys import Backend, NetworkProfile, SettingGroup, SettingInfo, SettingKey, ValueKind
from dkronpy.cluster.config.model import (
    ComputedDefault,
    DependentParser,
    EarlierValues,
    SettingField,
)
from dkronpy.cluster.config.sections import NotificationSettings, SignInSettings
from dkronpy.cluster.config.tokens import FileToken
from dkronpy.cluster.config.values import OptionalPath, Switch
from dkronpy.cluster.discovery.providers import ProviderLookup
from dkronpy.core.model.nodes.limits import parse_allowed_command
from dkronpy.core.model.runs.execution import DEFAULT_EPHEMERAL_RETENTION_NS
from dkronpy.core.values.units import (
    DAY,
    MINUTE,
    SECOND,
    UNLIMITED_AGE_OR_SIZE,
    DurationNs,
    format_duration,
    parse_duration,
    parse_size,
)
from dkronpy.util.net.hosts import join_host_port
from dkronpy.util.net.sockets import ALL_INTERFACES, ALL_IPV4

HTTP_PORT = 8080
GOSSIP_PORT = 8946
RPC_PORT = 6868
METRICS_PORT = 8947
STATSD_PORT = 8125
MIN_ETCD_QUOTA_BYTES = parse_size("1GB")
"""The history's replication log may take 256 MB in etcd, and old revisions as much again."""
MIN_LOST_AFTER_NS = parse_duration("10s")
"""A node that has lost contact may start runs for this long, so no run counts as lost earlier."""
MIN_STANDBY_AFTER_NS = parse_duration("10s")
"""A cluster may be without a leader for nearly this long when one fails."""

IDENTITY_FILE = "identity/node.json"
"""In the data directory of an agent that dials out."""
JOIN_TOKEN_FILE = "join-token"
"""In the data directory, instead of the setting. The agent deletes it once it has used it."""
GOSSIP_SETTINGS = ("server", "encrypt", "join", "retry-join")
"""A node with any of these gossips, so it doesn't dial out."""

_LOCAL_HTTP = HostPort("127.0.0.1", HTTP_PORT)
_LOCAL_GOSSIP = HostPort("127.0.0.1", GOSSIP_PORT)

_node_info = partial(SettingInfo, SettingGroup.NODE)
_network_info = partial(SettingInfo, SettingGroup.NETWORK)
_security_info = partial(SettingInfo, SettingGroup.SECURITY)
_cluster_info = partial(SettingInfo, SettingGroup.CLUSTER)
_storage_info = partial(SettingInfo, SettingGroup.STORAGE)
_logging_info = partial(SettingInfo, SettingGroup.LOGGING)
_metrics_info = partial(SettingInfo, SettingGroup.METRICS)


def _default_node_name(_: EarlierValues) -> str:
    return socket.gethostname()


def _default_etcd_port(data: EarlierValues) -> int:
    return etcd_port_for(data["rpc_port"] or RPC_PORT)


def _default_history(data: EarlierValues) -> str:
    embedded = data.get("backend", Backend.EMBEDDED) is Backend.EMBEDDED
    return f"sqlite:{data['data_dir'] / 'history.db'}" if embedded else "store"


def _default_advertise(data: EarlierValues) -> HostPort:
    """Return `bind_addr`, or this machine's likeliest address if that stands for all interfaces."""
    bind: HostPort = data["bind_addr"]
    if not bind.is_unspecified:
        return bind
    return HostPort(reachable_ip(4 if bind.host == ALL_IPV4 else 6) or bind.host, bind.port)


def etcd_port_for(rpc_port: int) -> int:
    """Return etcd's default port. It is derived from the RPC port, so servers on one machine need no extra option."""
    return rpc_port + 1000 if rpc_port + 1000 <= 65535 else rpc_port - 1000


def _parse_advertise(value: Any, data: EarlierValues) -> Any:
    bind: HostPort = data.get("bind_addr", HostPort("", GOSSIP_PORT))
    return parse_address(value, bind.port) if isinstance(value, str) else value


@dataclass(frozen=True, kw_only=True, init=False)
class Settings(SignInSettings, NotificationSettings):
    """A node's checked settings, with all defaults filled in and addresses resolved. Invalid values raise
    InvalidSettingsError, which `load` turns into SettingsError."""

    server: Annotated[
        Switch, _node_info("", "run as a server, which serves the HTTP API and can become the leader")
    ] = False
    node_name: Annotated[
        str,
        values.name,
        ComputedDefault(_default_node_name),
        _node_info("NAME", "the node's name, which must be unique in the cluster", "the host name"),
    ]
    tags: Annotated[
        dict[str, str],
        values.tags,
        _node_info(
            "NAME=VALUE",
            "a tag by which jobs select this node; repeatable. Flags or DKRON_TAG replace the file's tags",
            "none",
            reloadable=True,
            flag="tag",
        ),
    ] = field(default_factory=dict[str, str])
    region: Annotated[str, values.name, _node_info("NAME", "the value of the node's region tag")] = "global"
    datacenter: Annotated[str, values.name, _node_info("NAME", "the value of the node's dc tag")] = "dc1"

    http_addr: Annotated[
        HostPort, values.address(HTTP_PORT), _network_info("ADDR", "the listen address of the API and dashboard")
    ] = _LOCAL_HTTP
    bind_addr: Annotated[
        HostPort,
        values.address(GOSSIP_PORT),
        _network_info("ADDR", "the listen address for gossip between nodes. RPC uses the same host"),
    ] = _LOCAL_GOSSIP
    advertise_addr: Annotated[
        HostPort,
        DependentParser(_parse_advertise),
        ComputedDefault(_default_advertise),
        _network_info("ADDR", "the gossip address that other nodes use", "bind-addr, or this machine's address"),
    ]
    rpc_port: Annotated[
        int, values.integer(0, 65535), _network_info("PORT", "the listen port for RPC between nodes")
    ] = RPC_PORT
    advertise_rpc_port: Annotated[
        int,
        values.integer(0, 65535),
        DependentParser(lambda port, data: port or data.get("rpc_port", 0)),
        ComputedDefault(lambda data: data["rpc_port"]),
        _network_info("PORT", "the RPC port that other nodes connect to; 0 means rpc-port", "rpc-port"),
    ]
    etcd_port: Annotated[
        int,
        values.integer(1, 65535),
        ComputedDefault(_default_etcd_port),
        _network_info("PORT", "the port on which servers replicate the embedded store", "rpc-port + 1000"),
    ]

    http_token_file: Annotated[
        OptionalPath,
        _security_info(
            "FILE",
            "require API tokens. Each line of the file has a scope (read or write), a token and an optional name",
            reloadable=True,
        ),
    ] = None
    http_cert_file: Annotated[
        OptionalPath, _security_info("FILE", "the PEM certificate for HTTPS, followed by any intermediate certificates")
    ] = None
    http_key_file: Annotated[OptionalPath, _security_info("FILE", "the private key for http-cert-file")] = None
    http_client_ca_file: Annotated[
        OptionalPath, _security_info("FILE", "require a client certificate from this CA for every HTTP request")
    ] = None
    allow_unauthenticated: Annotated[
        Switch,
        _security_info(
            "", "without tokens, let the API answer other users and machines, so that anybody can run commands"
        ),
    ] = False
    cors_origin: Annotated[
        tuple[str, ...],
        values.origins,
        _security_info("ORIGIN", "a website whose pages may call the API (CORS), or * for all; repeatable"),
    ] = ()
    trusted_proxies: Annotated[
        tuple[IPv4Network | IPv6Network, ...],
        values.networks,
        _security_info(
            "ADDR",
            "the address or network of a reverse proxy whose X-Forwarded-For header is trusted; repeatable",
            reloadable=True,
        ),
    ] = ()
    encrypt: Annotated[
        bytes | None,
        values.gossip_key,
        _security_info(
            "KEY",
            "the cluster key, which authenticates nodes and encrypts traffic and secrets. Create it with dkron keygen "
            "(base64 of 16, 24 or 32 bytes)",
        ),
    ] = field(default=None, repr=False)
    join_token: Annotated[
        str,
        _security_info(
            "TOKEN",
            "enrol this machine as an agent that only dials out, with a token from dkron cluster join-command --agent",
        ),
    ] = field(default="", repr=False)
    allow_unencrypted: Annotated[
        Switch, _security_info("", "without a key, talk to nodes of other users and machines, so that anybody can join")
    ] = False
    job_user: Annotated[
        str,
        _security_info(
            "USER",
            "the user that runs jobs without su, so that they can't read the node's keys. Other users then need "
            "allow-su. The agent must be allowed to change users",
            "the agent's user",
            reloadable=True,
        ),
    ] = ""
    allow_su: Annotated[
        tuple[str, ...] | None,
        values.allow_list(values.check_user),
        _security_info(
            "USER",
            "a user that jobs may run as on this node, such as team-*; repeatable. none allows only job-user",
            "any",
            reloadable=True,
            kind=ValueKind.LIST,
        ),
    ] = None
    allow_executors: Annotated[
        tuple[str, ...] | None,
        values.allow_list(values.check_executor),
        _security_info(
            "NAME",
            "an executor that jobs may use on this node; repeatable. With none, the node runs no jobs",
            "all",
            reloadable=True,
            kind=ValueKind.LIST,
        ),
    ] = None
    allow_commands: Annotated[
        tuple[str, ...] | None,
        values.allow_list(parse_allowed_command),
        _security_info(
            "COMMAND",
            "a command that jobs may run on this node, or none; repeatable. See docs/reference/access-control.md",
            "any",
            reloadable=True,
            kind=ValueKind.LINES,
        ),
    ] = None
    rpc_cert_file: Annotated[OptionalPath, _security_info("FILE", "this node's certificate, for TLS between nodes")] = (
        None
    )
    rpc_key_file: Annotated[OptionalPath, _security_info("FILE", "the private key for rpc-cert-file")] = None
    rpc_ca_file: Annotated[OptionalPath, _security_info("FILE", "the CA that signed all nodes' certificates")] = None
    rpc_tls_optional: Annotated[
        Switch,
        _security_info("", "allow plain connections with nodes that have no certificate, while you turn TLS on or off"),
    ] = False

    join: Annotated[
        tuple[HostPort, ...],
        values.peers(GOSSIP_PORT),
        _cluster_info("ADDR", "a node to join at startup, tried once; repeatable", kind=ValueKind.PEERS),
    ] = ()
    retry_join: Annotated[
        tuple[HostPort | ProviderLookup, ...],
        values.peers(GOSSIP_PORT, providers=True),
        _cluster_info(
            "ADDR",
            "a node to join, retried until it responds; repeatable. For cloud discovery with provider=NAME, see "
            "docs/reference/network.md",
            kind=ValueKind.PEERS,
        ),
    ] = ()
    retry_interval: Annotated[
        DurationNs, values.duration(1), _cluster_info("DURATION", "the longest wait between retry-join attempts")
    ] = 30 * SECOND
    retry_max: Annotated[
        int,
        values.integer(0, 10**9),
        _cluster_info("NUMBER", "how many attempts retry-join makes before it gives up; 0 means no limit"),
    ] = 0
    bootstrap_expect: Annotated[
        int,
        values.integer(0, 1000),
        _cluster_info("NUMBER", "how many servers a new cluster waits for before it elects its first leader"),
    ] = 0
    profile: Annotated[
        NetworkProfile,
        values.choice(NetworkProfile),
        _cluster_info(
            "NAME",
            "the timing of gossip: lan, wan or local. wan also raises the embedded etcd's election timeout from 0.5s "
            "to 2.5s",
        ),
    ] = NetworkProfile.LAN
    lost_after: Annotated[
        DurationNs,
        values.duration(MIN_LOST_AFTER_NS),
        _cluster_info("DURATION", "how long a node may be unreachable before its runs count as lost; at least 10s"),
    ] = 2 * MINUTE
    leave_on_stop: Annotated[
        Switch,
        _cluster_info(
            "", "leave the cluster when this agent is stopped, and fail no run if it isn't back in 10 minutes"
        ),
    ] = False
    standby_of: Annotated[
        tuple[str, ...],
        values.web_addresses,
        _cluster_info("URL", "the API URL of a server in the other cluster of an active/standby pair; repeatable"),
    ] = ()
    standby_token: Annotated[
        str, _cluster_info("TOKEN", "an admin token for the standby-of cluster. Avoid passing it as a flag")
    ] = field(default="", repr=False)
    standby_after: Annotated[
        DurationNs,
        values.duration(0),
        _cluster_info(
            "DURATION",
            "fail over to this cluster when the active one has been unreachable for this long; at least 10s",
            "manual failover",
        ),
    ] = 0

    data_dir: Annotated[
        Path, values.path, _storage_info("DIR", "where the node keeps its files. A directory belongs to one node-name")
    ] = Path("dkron.data")
    take_over: Annotated[
        keys.TakeOver,
        values.choice(keys.TakeOver),
        _storage_info(
            "WHEN",
            "when a new cluster imports the jobs that Dkron left in data-dir: majority (once over half of Dkron's "
            "servers are replaced), alone (immediately) or never",
        ),
    ] = keys.TakeOver.MAJORITY
    job_dir: Annotated[
        OptionalPath,
        _storage_info("DIR", "keep the cluster's jobs in sync with this dsari configuration directory (servers only)"),
    ] = None
    job_dir_remove: Annotated[
        keys.JobDirRemove,
        values.choice(keys.JobDirRemove),
        _storage_info(
            "ACTION",
            "what to do with jobs that disappear from job-dir: disable them until they are back, or delete them",
        ),
    ] = keys.JobDirRemove.DISABLE
    trigger_dir: Annotated[
        Path,
        values.path,
        ComputedDefault(lambda data: data["data_dir"] / "trigger"),
        _storage_info(
            "DIR",
            "where a server looks for trigger files (JOB/trigger.json or .yaml). Servers may share it",
            "DATA-DIR/trigger",
        ),
    ]
    backend: Annotated[
        Backend,
        values.choice(Backend, keys.BACKEND_ALIASES),
        _storage_info(
            "NAME",
            "the store for jobs and active runs: embedded (kept by the servers themselves), etcd, consul, zookeeper, "
            "redis or dynamodb",
        ),
    ] = Backend.EMBEDDED
    etcd: Annotated[str, _storage_info("PROGRAM", "the etcd binary that replicates the embedded store")] = "etcd"
    etcd_quota: Annotated[
        int, values.size(MIN_ETCD_QUOTA_BYTES), _storage_info("SIZE", "the embedded etcd's size limit", "4GB")
    ] = 4 << 30
    backend_machine: Annotated[
        tuple[str, ...],
        _storage_info("ADDR", "an address of the external store; repeatable. See docs/reference/stores.md"),
    ] = ()
    backend_username: Annotated[str, _storage_info("NAME", "the user name for the external store")] = ""
    backend_password: Annotated[
        str,
        _storage_info(
            "PASSWORD",
            "the password or token for the external store. Avoid passing it as a flag",
            kind=ValueKind.EXACT,
        ),
    ] = field(default="", repr=False)
    backend_sentinel_username: Annotated[
        str, _storage_info("NAME", "the user name for Redis Sentinel, if it is not the default user")
    ] = ""
    backend_sentinel_password: Annotated[
        str,
        _storage_info(
            "PASSWORD", "the Redis Sentinel password, if it differs from backend-password", kind=ValueKind.EXACT
        ),
    ] = field(default="", repr=False)
    backend_ca_file: Annotated[
        OptionalPath,
        _storage_info("FILE", "the CA that signed the store's certificate, if the system doesn't trust it"),
    ] = None
    backend_cert_file: Annotated[
        OptionalPath, _storage_info("FILE", "the client certificate for the store. Renewing it needs no restart")
    ] = None
    backend_key_file: Annotated[OptionalPath, _storage_info("FILE", "the private key for backend-cert-file")] = None
    keyspace: Annotated[
        str,
        values.keyspace,
        _storage_info(
            "PREFIX", "the prefix of all keys in the store. Clusters that share a store need different prefixes"
        ),
    ] = "dkron"
    history: Annotated[
        str,
        values.history,
        ComputedDefault(_default_history),
        _storage_info(
            "URL",
            "the database for finished executions: sqlite:PATH, postgresql://…, mysql://…, mongodb://…, or store (the "
            "default with an external store). See docs/reference/history.md",
            "sqlite:DATA-DIR/history.db",
        ),
    ] = field(repr=False)
    history_password: Annotated[
        str,
        _storage_info(
            "PASSWORD",
            "the password for the history database, if its URL has none. Avoid passing it as a flag. PostgreSQL falls "
            "back to PGPASSWORD and ~/.pgpass",
            kind=ValueKind.EXACT,
        ),
    ] = field(default="", repr=False)
    history_password_file: Annotated[
        OptionalPath, _storage_info("FILE", "a file with the history database's password, read for each new connection")
    ] = None
    retention_count: Annotated[
        int,
        values.retention_limit(values.parse_count, values.UNLIMITED_RUNS),
        _storage_info(
            "NUMBER", "how many executions to keep per job, plus as many skipped or missed fires; none means no limit"
        ),
    ] = 1000
    retention_age: Annotated[
        DurationNs | None,
        values.retention_age,
        _storage_info("DURATION", "how long to keep executions after they end; none means no limit"),
    ] = None
    retention_size: Annotated[
        int | None,
        values.retention_limit(parse_size),
        _storage_info(
            "SIZE", "how much output to keep per job, such as 500MB; none means no limit. The newest run is always kept"
        ),
    ] = None
    retention_failed_count: Annotated[
        int | None,
        values.retention_limit(values.parse_count),
        _storage_info(
            "NUMBER",
            "how many failed, timed-out, killed or lost executions to keep per job; by default as for retention-count",
        ),
    ] = None
    retention_failed_age: Annotated[
        DurationNs | None,
        values.retention_age,
        _storage_info("DURATION", "how long to keep failed executions, if different from retention-age"),
    ] = None
    retention_output: Annotated[
        int,
        values.retention_limit(parse_size, UNLIMITED_AGE_OR_SIZE),
        _storage_info("SIZE", "how much of the end of each execution's output to keep; none means no limit", "250KB"),
    ] = 256_000
    retention_total: Annotated[
        int | None,
        values.retention_limit(parse_size, UNLIMITED_AGE_OR_SIZE),
        _storage_info(
            "SIZE",
            "how much output to keep of all jobs together; none means no limit. By default 10GB, unless the history "
            "already has more",
        ),
    ] = None
    retention_activity: Annotated[
        DurationNs | None,
        values.retention_age,
        _storage_info("DURATION", "how long to keep the audit log; none means no limit"),
    ] = 365 * DAY
    retention_ephemeral: Annotated[
        DurationNs,
        values.duration(),
        _storage_info("DURATION", "how long to keep an ephemeral job's history after the job has deleted itself"),
    ] = DEFAULT_EPHEMERAL_RETENTION_NS

    log_level: Annotated[
        keys.LogLevel,
        values.choice(keys.LogLevel, {"warn": "warning", "fatal": "critical", "panic": "critical"}),
        _logging_info(
            "LEVEL",
            "the lowest level to log: debug, info, warning (warn), error or critical (fatal, panic)",
            reloadable=True,
        ),
    ] = keys.LogLevel.INFO
    log_format: Annotated[
        keys.LogFormat, values.choice(keys.LogFormat), _logging_info("FORMAT", "the log format: text or json")
    ] = keys.LogFormat.TEXT
    activity_log: Annotated[
        str,
        values.activity_log,
        _logging_info(
            "FILE",
            "where this server sends a copy of its audit events, as JSON lines: a file, syslog (the local daemon), or "
            "a syslog server at udp://HOST:PORT or tcp://HOST:PORT",
        ),
    ] = ""

    metrics_addr: Annotated[
        HostPort | None,
        values.address(METRICS_PORT, optional=True),
        _metrics_info(
            "ADDR",
            "an extra address on which a server serves /metrics without a token or TLS. Per-job metrics are left out, "
            "and the default port is 8947",
        ),
    ] = None
    metrics_addr_jobs: Annotated[
        Switch, _metrics_info("", "include per-job metrics at metrics-addr, which reveals the job names")
    ] = False
    metrics_quantiles: Annotated[
        tuple[float, ...],
        values.quantiles,
        _metrics_info(
            "NUMBER",
            "a quantile from 0 to 1 to report for each job's duration and latency; repeatable",
            "0.01,0.1,0.5,0.9,0.99",
        ),
    ] = (0.01, 0.1, 0.5, 0.9, 0.99)
    metrics_max_jobs: Annotated[
        int | None,
        values.retention_limit(values.parse_count),
        _metrics_info("NUMBER", "how many jobs get their own time series; none means no limit"),
    ] = None
    metrics_dsari_names: Annotated[
        Switch, _metrics_info("", "also serve job metrics under the names that dsari's exporter uses")
    ] = False
    statsd_addr: Annotated[
        HostPort | None,
        values.optional_peer(STATSD_PORT),
        _metrics_info("ADDR", "send metrics to this StatsD server over UDP. The default port is 8125"),
    ] = None
    dog_statsd_addr: Annotated[
        HostPort | None,
        values.optional_peer(STATSD_PORT),
        _metrics_info("ADDR", "send tagged metrics to this DogStatsD server"),
    ] = None
    dog_statsd_tags: Annotated[
        tuple[str, ...],
        values.statsd_tags,
        _metrics_info("NAME:VALUE", "add this tag to everything sent to DogStatsD; repeatable"),
    ] = ()
    otel_endpoint: Annotated[
        str,
        values.collector,
        _metrics_info("URL", "send traces of runs to this OpenTelemetry collector. HOST:PORT means gRPC with TLS"),
    ] = ""

    tokens: tuple[FileToken, ...] = ()
    """The tokens in `http_token_file`."""

    def _conflicts(self) -> Iterator[str]:
        if self.join_token and (unwanted := self._gossip_settings):
            yield f"join-token is for an agent without the cluster key and gossip: remove {', '.join(unwanted)}"
        if self.leave_on_stop and self.server:
            yield "leave-on-stop is for agents: remove it, and retire a server with dkron leave"
        if self.advertise_addr.is_unspecified:
            fix = "add --advertise-addr with an address of this machine"
            yield f"advertise-addr {self.advertise_addr}: other nodes can't reach that: {fix}"
        open_http = self.server and not self.http_addr.is_loopback
        authenticates = self.http_token_file or self.http_client_ca_file or self.requires_authentication
        if open_http and not (authenticates or self.allow_unauthenticated):
            fix = "add --http-token-file FILE to require tokens, or --allow-unauthenticated to accept everyone"
            yield f"http-addr {self.http_addr} is open to other machines: {fix}"
        if (self.http_cert_file is None) != (self.http_key_file is None):
            yield "http-cert-file and http-key-file: set both or neither"
        if self.http_client_ca_file is not None and self.http_cert_file is None:
            yield "http-client-ca-file: add http-cert-file and http-key-file, or remove it"
        yield from self.sign_in_conflicts()
        if not (self.bind_addr.is_loopback or self.encrypt or self.allow_unencrypted or self.dials_out):
            fix = "add --encrypt KEY with a key from dkron keygen, or --allow-unencrypted to accept everyone"
            yield f"bind-addr {self.bind_addr} (gossip and RPC) is open to other machines: {fix}"
        if self.backend is not Backend.EMBEDDED:
            if self.history.startswith("sqlite:"):
                yield f"history {self.history}: other servers can't read that file: remove it, or name a database"
            if not self.backend_machine:
                yield f"backend {self.backend}: add --backend-machine for each of its servers, usually HOST:PORT"
            if self.backend_username and not self.backend_password:
                yield f"backend-username {self.backend_username}: add backend-password"
            if self.backend_sentinel_username and not self.backend_sentinel_password:
                yield f"backend-sentinel-username {self.backend_sentinel_username}: add backend-sentinel-password"
        if self.history_password and self.history_password_file:
            yield "history-password and history-password-file: set only one of them"
        has_separate_password = self.history_password or self.history_password_file
        if has_separate_password and self.history_server and urlsplit(self.history).password:
            yield "history: its URL has a password, too: remove it, or history-password and history-password-file"
        if (self.backend_cert_file is None) != (self.backend_key_file is None):
            yield "backend-cert-file and backend-key-file: set both or neither"
        if len({self.rpc_cert_file is None, self.rpc_key_file is None, self.rpc_ca_file is None}) > 1:
            yield "rpc-cert-file, rpc-key-file and rpc-ca-file: set all three or none"
        if self.rpc_tls_optional and self.rpc_cert_file is None:
            yield "rpc-tls-optional: add rpc-cert-file, rpc-key-file and rpc-ca-file, or remove it"
        if (self.standby_token or self.standby_after) and not self.standby_of:
            yield "standby-token and standby-after: add standby-of, or remove them"
        if 0 < self.standby_after < MIN_STANDBY_AFTER_NS:
            yield f"standby-after {format_duration(self.standby_after)} is too short: it must be at least 10s"
        if self.dog_statsd_tags and self.dog_statsd_addr is None:
            yield "dog-statsd-tags: add dog-statsd-addr, or remove them"

    @property
    def _gossip_settings(self) -> list[str]:
        return [name for name in GOSSIP_SETTINGS if getattr(self, name.replace("-", "_"))]

    @property
    def dials_out(self) -> bool:
        """Whether this is an agent with a key of its own. Once it is enrolled, it needs no join token."""
        files = (self.data_dir / name for name in (IDENTITY_FILE, JOIN_TOKEN_FILE))
        return not self._gossip_settings and bool(self.join_token or any(map(os.path.exists, files)))

    @property
    def requires_authentication(self) -> bool:
        """Whether HTTP requests need a token or a user who has signed in."""
        return bool(self.tokens) or self.has_sign_in

    @property
    def api_is_for_own_user(self) -> bool:
        """Whether nothing else protects the API, so that it only answers the server's own user and root."""
        return not (self.requires_authentication or self.http_client_ca_file or self.allow_unauthenticated)

    @property
    def cluster_is_for_own_user(self) -> bool:
        """Whether no key protects the cluster, so that this node only talks to nodes of its own user."""
        return not (self.encrypt or self.allow_unencrypted)

    @property
    def http_host(self) -> str:
        """The host on which the API listens. If it is `bind-addr`'s host, it is extended to IPv6 like `bind_host`."""
        return self.bind_host if self.http_addr.host == self.bind_addr.host else self.http_addr.host

    @property
    def http_port(self) -> int:
        return self.http_addr.port

    @property
    def http_scheme(self) -> str:
        return "http" if self.http_cert_file is None else "https"

    @property
    def bind_host(self) -> str:
        """The host on which gossip and RPC listen. 0.0.0.0 is extended to IPv6 if the advertised address is IPv6."""
        return ALL_INTERFACES if self.bind_addr.host == ALL_IPV4 and ":" in self.advertise_host else self.bind_addr.host

    @property
    def bind_port(self) -> int:
        return self.bind_addr.port

    @property
    def advertise_host(self) -> str:
        """The host at which other nodes reach gossip and RPC."""
        return self.advertise_addr.host

    @property
    def advertise_port(self) -> int:
        return self.advertise_addr.port

    @property
    def advertise_rpc_addr(self) -> str:
        return join_host_port(self.advertise_host, self.advertise_rpc_port)

    @property
    def lookups(self) -> list[ProviderLookup]:
        """The entries of `retry-join` that find nodes through a discovery provider, such as a cloud's API."""
        return [entry for entry in self.retry_join if isinstance(entry, ProviderLookup)]

    @property
    def history_file(self) -> Path | None:
        """The file of a SQLite history."""
        scheme, _, path = self.history.partition(":")
        return Path(path) if scheme == "sqlite" else None

    @property
    def history_server(self) -> str | None:
        """The kind of database server that holds the history, such as `postgresql`, or None. It is a pip extra too."""
        return values.HISTORY_EXTRAS.get(self.history.partition(":")[0])


def _kind(setting: SettingField, info: SettingInfo) -> ValueKind:
    if info.kind is not None:
        return info.kind
    kinds: dict[object, ValueKind] = {bool: ValueKind.SWITCH, tuple: ValueKind.LIST, dict: ValueKind.TAGS}
    return kinds.get(setting.type, ValueKind.ONE)


def _default_text(setting: SettingField, info: SettingInfo) -> str:
    """Return a field's default as users write it."""
    default: Any = setting.declaration.default
    if info.default:
        return info.default
    if default is False:
        return "false"
    if default in (None, "") or isinstance(default, (tuple, dict)):
        return "none"
    return format_duration(default) if info.placeholder == "DURATION" else str(default)


def _describe_fields() -> Iterator[SettingKey]:
    for field_name, setting in Settings.declared_fields().items():
        for info in setting.find(SettingInfo):
            name = field_name.replace("_", "-")
            yield SettingKey(name, info.flag or name, _kind(setting, info), info, _default_text(setting, info))


SETTING_KEYS = {key.name: key for key in _describe_fields()}
"""Every key by its name in a file, in the order of the settings."""


def has_default(settings: Settings, name: str) -> bool:
    """Return whether the setting with this key has the value that it would get if it were not set."""
    attribute = name.replace("-", "_")
    return getattr(settings, attribute) == Settings.declared_fields()[attribute].default(vars(settings))


def is_secret(name: str) -> bool:
    return not Settings.declared_fields()[name.replace("-", "_")].declaration.repr


def diff_settings(old: Settings, new: Settings) -> tuple[frozenset[str], frozenset[str]]:
    """Return the keys whose values differ: those that a running node applies at once, and those that need a restart."""
    fields = {name: name.replace("-", "_") for name in SETTING_KEYS}
    differing = {name for name, field in fields.items() if getattr(old, field) != getattr(new, field)}
    if old.tokens != new.tokens:
        differing.add("http-token-file")
    reloadable = frozenset(name for name in differing if SETTING_KEYS[name].info.reloadable)
    return reloadable, frozenset(differing) - reloadable


def apply_reloadable(old: Settings, new: Settings) -> Settings:
    """Return the old settings with the new values of those that a running node can change."""
    names = ["tokens", *(name.replace("-", "_") for name, key in SETTING_KEYS.items() if key.info.reloadable)]
    return old.with_values(**{name: getattr(new, name) for name in names})
