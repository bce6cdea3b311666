"""Finds the line of an output that says why a run failed, and what the failure may share with those of other jobs: a
host that can't be reached, or a full disk.

Failures with the same cause are collected, so a wrong cause would delay a real failure. Only the last thing that a
program says counts, and only in wordings that leave no doubt.

The patterns are texts, which `re` compiles at the first failure: the runner must start quickly. Each repetition in them
is bounded or can't overlap another, so the time is linear."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import islice
from typing import Final

EXAMINED: Final = 8 << 10
"""How many bytes at the end of an output are examined."""


def common_cause(output: bytes, node: str, *, remote: bool = False) -> str:
    """Return the cause that the end of a failure's output or its error names, such as `db9 can't be reached`, or "".
    The words are the same for every client, and contain nothing of the output but a host, a port or a socket.

    `node` is where the job ran; "" if that is unknown. With `remote`, an executor may have passed on the output of
    another machine, whose disks and ports are not the node's."""
    line = next(_statements(output), "")
    if re.search(_DOUBT, line):
        return ""
    if "no space left on device" in line.lower():
        return f"a disk on {node} is full" if node and not remote and not re.search(_OTHER_SPACE, line) else ""
    host, local = _unreached(line)
    if local and node and (not remote or line.startswith("dkron: ")):
        return f"{local} on {node} can't be reached"
    return host and f"{host} can't be reached"


# ---- The line that says why a program has ended.

_COLOR: Final = r"\x1b\[[0-9;]{0,20}[mK]"
_CONTINUED: Final = r"\r?\n\t(?=Is the server running |TCP/IP connections |connections on Unix )"
"""libpq spreads a message over several lines."""
_AFTERMATH: Final = (
    r"$|exit status \d+$|make(?:\[\d+\])?: \*\*\* "
    # Java. The exception around one without a host may name it.
    r"|\s+at |\s+\.\.\. \d+ (?:more|common frames omitted)$"
    r"|Caused by: java\.net\.(?:Connect|NoRouteToHost|SocketTimeout)Exception: [A-Za-z ()]+$"
    # Node
    r"|Node\.js v\d|Emitted 'error' event |\s+(?:errno|code|syscall|address|port|hostname): \S+$|\s*[}\]],?$"
    # Go
    r"|goroutine \d+ \[running\]:$|[\w./-]+\.(?:\(\*\w+\)\.)?\w+\([^()]*\)$|\t\S+\.go:\d+"
    # dd, tar, wget, rsync, scp, git, SQLAlchemy
    r"|\d+\+\d+ records (?:in|out)$|\d+ bytes (?:\([^()]*\) )?copied, |tar: Error is not recoverable: "
    r"|Giving up\.$|rsync error: |rsync: connection unexpectedly closed |scp: Connection closed$|lost connection$"
    r"|fatal: Could not read from remote repository\.$|Please make sure you have the correct access rights$"
    r"|and the repository exists\.$|\(Background on this error at: "
)
"""Lines that follow a message, and add no other reason."""
_DOUBT: Final = (
    r"(?i)\b(?:warn(?:ing)?|retrying|will retry|ignor(?:ed|ing)|skipp(?:ed|ing)|fall(?:ing)? ?back)[\s:,.\]]"
)
"""Signs that the program went on."""
_ERROR: Final = (
    r"(?i)(?:error|exception)[\s:\]\"]|\b(?:fatal|panic|denied|refused|cannot|can't|could not|unable to|no such"
    r"|no space|not found|timed out|failed to)\b|\bfailed: "
)
"""Signs of a line that gives a reason, unlike a script's closing `backup failed`."""
_PREFIX: Final = r"^\s*(?:dkron: |\[?\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]{5,20}(?:Z| UTC| ?[+-]\d\d:?\d\d)?\]?[\s:-]+)"
"""What a subject has no room for."""
_CANDIDATES: Final = 5


def error_line(output: bytes) -> str:
    """Return the line that says best why a program has failed: of its last few, the last that sounds like an error, or
    else the very last. Empty if it wrote no words."""
    bare = (re.sub(_PREFIX, "", line) for line in _statements(output))
    lines = [*islice((line for line in bare if any(map(str.isalpha, line))), _CANDIDATES)]
    errors = [line for line in lines if re.search(_ERROR, line) and not re.search(_DOUBT, line)]
    return (errors or lines or [""])[0].strip()


def _statements(output: bytes) -> Iterator[str]:
    """Return the lines that say something of their own, the last one first, each with a line break."""
    text = output[-EXAMINED:].decode(errors="replace")
    lines = re.sub(_CONTINUED, " ", re.sub(_COLOR, "", text)).splitlines()
    if len(output) >= EXAMINED:
        del lines[:1]  # it may lack its beginning
    return (f"{line}\n" for line in map(str.rstrip, reversed(lines)) if not re.match(_AFTERMATH, line))


# ---- A full disk.

_OTHER_SPACE: Final = (
    r"(?:ERROR|FATAL|PANIC):  |ERROR \d+ \(|Got error|SQL|psycopg|asyncpg|mysql\.|\{\"|HTTP"
    r"|remote|rsync|scp: |sftp|daemon|watch|inotify|semget|shmget|shared memory"
)
"""Signs that a server may have said it, or that it is about a limit of the kernel."""


# ---- Something that can't be reached.

_REASON: Final = (
    r"(?i)connection refused|\d refused\. Check|no route to host|(?:network|host) is unreachable|connect call failed"
    r"|(?:connect|connection|operation|\d:|\(tcp\)) timed out|connect timeout=|timeout expired|i/o timeout"
    r"|no answer within|curl: \(7\)|(?:couldn't|could not) connect to server\n|\d ms: timeout was reached"
    r"|' \((?:101|110|111|113|115|timed out)\)|connect E(?:CONNREFUSED|TIMEDOUT|HOSTUNREACH|NETUNREACH)"
    r"|name or service not known|failure in name resolution|no address associated|no such host|errors resolving"
    r"|(?:not|unable to) resolve host|unknown (?:MySQL )?server host|UnknownHostException|ENOTFOUND|EAI_AGAIN"
)
_NO_SOCKET: Final = r"(?i)no such file or directory|' \(2\)|connect ENOENT|Is the docker daemon running"
_PROXY: Final = r"ProxyError|proxyconnect| via | over proxy "
"""It may be the proxy that can't be reached."""
_WORDINGS: Final = (
    # libpq
    r'connection to server (?:at|on socket) "PLACE"',
    r'(?:running on host|Unix domain socket|translate host name) "PLACE"',
    # MySQL and MariaDB
    r"(?:connect to (?:local )?(?:MySQL )?server (?:on|through socket)|Unknown (?:MySQL )?server host) 'PLACE'",
    # curl, ssh, nc, rsync, wget
    r"connect to (?:host )?PLACE (?:\([\d.:a-f]{2,45}\) )?port \d",
    r"failed to connect to PLACE \([\d.:a-f]{2,45}\):",
    r"Connecting to PLACE \(\S{1,100}\.\.\. failed",
    r"resolve host(?:: |name (?=\S{1,120}: )| address [‘'])PLACE",
    r'getaddrinfo(?:: (?=\S{1,120} \d)| for host "| ENOTFOUND | EAI_AGAIN )PLACE',
    # With a port or a path, so that it can't be a word like "database": redis-cli, aiohttp, JDBC, and many others
    (
        r"[Cc]onnect(?:ion|ing)? to (?:host |Redis at |https?://|the Docker daemon at unix://|unix socket )?"
        r"(?=/|\S{1,120}:\d)PLACE"
    ),
    # Go names only the address, unless it has a URL
    r'"https?://(?:[^\s"/@]{1,200}@)?([\w.:\[\]-]{1,120})(?:[/?][^\s"]{0,500})?": dial tcp',
    r"dial (?:tcp[46]?|unix)(?:: lookup)? PLACE",
    # Node, Python, Java
    r"connect E[A-Z]{4,12} PLACE",
    r"(?:ConnectionPool\(host=|Connect call failed \()'PLACE'",
    r"(?:ServerSelectionTimeoutError|UnknownHostException): PLACE(?:(?<=:)|\n)",
    r"ConnectException: Connection refused: ([\w.-]{1,120})/",
    # dkronpy's executors
    r"^dkron: (?:PostgreSQL: )?no connection to PLACE",
    r"^dkron: can't log in to (?:\S{1,100}@)?PLACE",
)
"""Each has one group. The first in a line counts, because clients name a host before its address."""
_PLACED: Final = "|".join(_WORDINGS).replace("PLACE", r"""([^\s'"’,;()]{1,120}+)(?=[\s'"’,;()])""")
_SOCKET: Final = r"/[\w./-]+"
_ADDRESS: Final = r"([a-z0-9][\w.-]*|\[[\da-f:]+\])(?::(\d{1,5}))?|([\da-f]*:[\da-f]*:[\da-f:]+)"
_LOCAL: Final = r"localhost(?:\.localdomain)?|127\.[\d.]+|0\.0\.0\.0|::1(?::(\d+))?"
_PORT: Final = r"(?:\bport[ =]|\|:|', |/127\.0\.0\.1:)(\d{1,5})\b"


def _unreached(line: str) -> tuple[str, str]:
    """Return what a line says can't be reached: (a host, ""), ("", a port or socket of the machine), or neither."""
    named = re.search(_PLACED, line)
    if named is None or re.search(_PROXY, line):
        return "", ""
    place, reason = named[named.lastindex or 0].rstrip(".:"), re.search(_REASON, line)
    if re.fullmatch(_SOCKET, place, re.ASCII) and (reason or re.search(_NO_SOCKET, line)):
        _, postgresql, port = place.partition("/.s.PGSQL.")
        return "", f"port {port}" if postgresql else re.sub("^/var/run/", "/run/", place)
    address = re.fullmatch(_ADDRESS, place.lower(), re.ASCII)
    if address is None or reason is None:
        return "", ""
    host = (address[1] or address[3]).strip("[].")
    if (local := re.fullmatch(_LOCAL, host)) is None:
        return host, ""
    later = re.search(_PORT, line[named.start() :])
    port = address[2] or local[1] or (later and later[1])
    return "", f"port {port}" if port else ""
