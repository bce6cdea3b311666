"""Defines the types with which `settings.py` declares a node's settings, and lists Dkron's ignored settings."""

import re
from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, StrEnum, auto

from dkronpy.util.logs import escape_unprintable

# ---- The description of a setting, and its names in flags, the environment and files.


class SettingsError(Exception):
    """An invalid configuration. One line per problem says where it is and what is allowed."""

    def __init__(self, problems: Iterable[str]) -> None:
        super().__init__("\n".join(map(escape_unprintable, problems)))


class ValueKind(Enum):
    """The form in which users write a key's value."""

    ONE = auto()
    SWITCH = auto()
    """True or false; a bare flag means true."""
    LIST = auto()
    """Several values: a repeated flag, a list in a file, or separated by commas anywhere."""
    PEERS = auto()
    """Several addresses or cloud discovery specifications (`provider=aws …`), which may contain blanks and quotes."""
    TAGS = auto()
    """Several `name=value`: separated by commas or blanks in the environment, a map or a list of maps in a file."""
    LINES = auto()
    """Several texts that may have blanks and commas: a repeated flag, a list in a file, or a line each."""
    EXACT = auto()
    """One value, including blanks and quotes around it."""
    TEXT = auto()
    """Like EXACT, but it may have several lines."""
    HEADERS = auto()
    """Several `name:value`, like a list. A comma only separates two of them if a name follows it."""


class SettingGroup(Enum):
    """The headings of the help and the documentation."""

    NODE = "node"
    NETWORK = "network"
    SECURITY = "security"
    SIGN_IN = "sign-in"
    CLUSTER = "cluster"
    STORAGE = "storage"
    LOGGING = "logging"
    METRICS = "metrics"
    NOTIFICATIONS = "notifications"


@dataclass(frozen=True, slots=True)
class SettingInfo:
    """The help for a setting."""

    group: SettingGroup
    placeholder: str
    description: str
    default: str = ""
    """Describes a default that is computed."""
    reloadable: bool = False
    """Whether a running node applies a change on SIGHUP."""
    flag: str = ""
    """The flag's name if it differs from the field's."""
    legacy_name: str = ""
    """The name in earlier versions of Dkron, which works everywhere, too."""
    kind: ValueKind | None = None
    """The form of the value if the field's type doesn't say it."""


@dataclass(frozen=True, slots=True)
class SettingKey:
    """A setting's names: `name` in a file, `--flag`, and `variable` in the environment."""

    name: str
    flag: str
    kind: ValueKind
    info: SettingInfo
    default: str

    @property
    def variable(self) -> str:
        return variable_name(self.flag)


VARIABLE_PREFIX = "DKRON_"


def variable_name(flag: str) -> str:
    """Return the environment variable for a flag."""
    return VARIABLE_PREFIX + flag.upper().replace("-", "_")


def did_you_mean(wrong: str, allowed: Iterable[str], prefix: str = "") -> str:
    """Return ` (did you mean …?)` if an allowed name is similar to `wrong`, or is the only name that contains it as a
    word. Otherwise return an empty string."""
    from difflib import get_close_matches  # Only mistakes need it.

    folded = {name.lower(): name for name in allowed}
    matches = get_close_matches(wrong.lower(), folded, n=1)
    if not matches:
        matches = [name for name in folded if wrong.lower() in re.split("[-_]", name)]
    return f" (did you mean {prefix}{folded[matches[0]]}?)" if len(matches) == 1 else ""


# ---- Keys of Dkron (of any version) that have no effect here. They are accepted with a warning.

_IGNORED_BY_REASON = {
    "metrics are always served at /metrics": ["enable-prometheus"],
    "leader election needs no tuning": [
        *("raft-multiplier", "raft-duration", "fast", "bootstrap", "node-id", "reconcileinterval"),
    ],
    "gossip has fixed timeouts": [
        *("serf-reconnect-timeout", "reconnect-interval", "reconnect-timeout", "tombstone-timeout"),
        *("snapshot-path", "keyring-file", "rejoin-after-leave", "disable-name-resolution", "interface"),
    ],
    "to use TLS, write https:// in backend-machine or set backend-ca-file, backend-cert-file and backend-key-file": [
        *("backend-tls", "etcd-config-file-path"),
    ],
    "TLS and access control have other settings: see docs/concepts/security.md": [
        *("username", "password", "cert-file", "key-file", "trusted-ca-file", "client-cert-auth"),
        *("client-crl-file", "auto-tls", "disable-http-tls", "acl"),
    ],
    "use standby-of for a standby cluster: see docs/guides/standby.md": ["federation-mode"],
    "the leader retries a dispatch until the node responds": [
        *("agent-run-max-retries", "agent-run-retry-initial-interval", "agent-run-retry-max-interval"),
    ],
    "every server has the dashboard": ["ui"],
    "dkronpy never reports usage": ["disable-usage-stats"],
    "dkronpy has no such mode": ["devmode"],
}
IGNORED_SETTINGS: dict[str, str] = {name: reason for reason, names in _IGNORED_BY_REASON.items() for name in names}
"""Why each key has no effect."""
IGNORED_SWITCHES = {
    *("backend-tls", "enable-prometheus", "fast", "bootstrap", "rejoin-after-leave", "disable-name-resolution"),
    *("client-cert-auth", "auto-tls", "disable-http-tls", "ui", "disable-usage-stats", "devmode"),
}
"""The keys that take no value as a flag."""


# ---- Settings with a fixed set of values.


class Backend(StrEnum):
    """The store that holds jobs and runs in flight."""

    EMBEDDED = "embedded"
    """The servers keep the store themselves: a single server in SQLite, several in their own etcd."""
    ETCD = "etcd"
    CONSUL = "consul"
    ZOOKEEPER = "zookeeper"
    REDIS = "redis"
    DYNAMODB = "dynamodb"


BACKEND_ALIASES = {"boltdb": "embedded", "etcdv3": "etcd", "zk": "zookeeper"}


class TakeOver(StrEnum):
    """When a server takes over Dkron's data from its data directory."""

    MAJORITY = "majority"
    ALONE = "alone"
    NEVER = "never"


class JobDirRemove(StrEnum):
    """How to handle a job that disappears from the job directory."""

    DISABLE = "disable"
    """Disable the job until it is back, and keep its history."""
    DELETE = "delete"
    """Delete the job."""


class NetworkProfile(StrEnum):
    """The timing of gossip."""

    LAN = "lan"
    """Nodes in one network."""
    WAN = "wan"
    """Nodes far apart: slower to suspect a failure."""
    LOCAL = "local"
    """Nodes on one machine: faster."""


class LogLevel(StrEnum):
    """The lowest level that is logged."""

    DEBUG = "debug"
    INFO = "info"
    WARNING = "warning"
    ERROR = "error"
    CRITICAL = "critical"


class LogFormat(StrEnum):
    TEXT = "text"
    JSON = "json"
    """One object per line."""
