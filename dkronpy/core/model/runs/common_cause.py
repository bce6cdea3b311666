"""Finds the line of a run's output that explains its failure, and a cause that other jobs may share: an unreachable
host or a full disk.

The alerts group failures with the same cause into one message, so a wrong cause would delay a real alert. Therefore
only a program's last message counts, and only in unambiguous wordings.

The patterns are not precompiled, because the runner imports this module and must start quickly. Each repetition in them
is bounded or can't overlap another, so matching takes linear time."""

import re
from collections.abc import Iterator
from itertools import chain, islice
from typing import Final

EXAMINED_TAIL_BYTES: Final = 8 << 10
SEARCHED_TAIL_BYTES: Final = 256_000
"""How far back a line that plainly reports an error still explains a failure. That much is kept by default."""


def find_common_cause(output: bytes, node: str, *, remote: bool = False) -> str:
    """Return the cause that the end of a failure's output or its error names, such as `db9 can't be reached`, or "".
    The words are the same for every client, and contain nothing of the output but a host, a port or a socket.

    `node` is where the job ran; "" if that is unknown. With `remote`, an executor may have passed on the output of
    another machine, whose disks and ports are not the node's."""
    line = next(_significant_lines(output), "")
    if re.search(_NON_FATAL_PATTERN, line):
        return ""
    if "no space left on device" in line.lower():
        is_local = node and not remote and not re.search(_NOT_LOCAL_DISK_PATTERN, line)
        return f"a disk on {node} is full" if is_local else ""
    host, local = _find_unreachable(line)
    if local and node and (not remote or line.startswith("dkron: ")):
        return f"{local} on {node} can't be reached"
    return host and f"{host} can't be reached"


# ---- The line that says why a program has ended.

_COLOR_PATTERN: Final = r"\x1b\[[0-9;]{0,20}[mK]"
_CONTINUATION_PATTERN: Final = r"\r?\n\t(?=Is the server running |TCP/IP connections |connections on Unix )"
"""libpq spreads a message over several lines."""
_TRAILER_PATTERN: Final = (
    r"$|exit status \d+$|make(?:\[\d+\])?: \*\*\* "
    # A strict job's shell
    r"|dkron: (?:line \d+|a command) stopped the script |dkron: this shell has no "
    # Java. A cause without a host is skipped, because the exception that wraps it may name the host.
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
"""Lines that follow an error message without adding a reason, such as stack traces."""
_NON_FATAL_PATTERN: Final = (
    r"(?i)\b(?:warn(?:ing)?|retrying|will retry|ignor(?:ed|ing)|skipp(?:ed|ing)|fall(?:ing)? ?back)[\s:,.\]]"
)
"""Words which suggest that the program continued after the error."""
_ERROR_PATTERN: Final = (
    r"(?i)(?:error|exception)[\s:\]\"]|\b(?:fatal|critical|panic|denied|refused|cannot|can't|could not|unable to"
    r"|no such|no space|not found|timed out|failed to)\b|\bfailed: "
)
"""Signs of a line that gives a reason, unlike a script's closing `backup failed`."""
_LOG_PREFIX_PATTERN: Final = (
    r"^\s*(?:dkron: |\[?\d{4}[-/]\d\d[-/]\d\d[T ][\d:.,]{5,20}(?:Z| UTC| ?[+-]\d\d:?\d\d)?\]?[\s:-]+)"
)
"""Timestamps and our own prefix, which would waste room in the subject of a message."""
_MAX_CANDIDATE_LINES: Final = 100
"""A script often cleans up after its error, and says so."""
_MAX_LINE_BYTES: Final = 1000
_PLAIN_ERROR_PATTERN: Final = rb"(?:ERROR|FATAL|CRITICAL|PANIC)\b|(?:[Ee]rror|Exception|[Ff]atal|panic):"
"""Signs that count anywhere in the output. The weaker ones also occur in the ordinary lines of a long log."""


def find_error_line(output: bytes) -> str:
    """Return the line that best explains a failure: the one that reports an error, or else the very last line. The
    result is empty if the output has no words."""
    return find_reported_error(output) or next(_worded_lines(output), "").strip()


def find_reported_error(output: bytes) -> str:
    """Return the last of the final lines that looks like an error, or else the last line that plainly is one, or ""."""
    final = islice(_worded_lines(output), _MAX_CANDIDATE_LINES)
    errors = chain((line for line in final if re.search(_ERROR_PATTERN, line)), _plain_error_lines(output))
    return next((line for line in errors if not re.search(_NON_FATAL_PATTERN, line)), "").strip()


def _plain_error_lines(output: bytes) -> Iterator[str]:
    """Yield the lines with a plain sign of an error, the last one first."""
    is_plain = re.compile(_PLAIN_ERROR_PATTERN).search
    lines = output[-SEARCHED_TAIL_BYTES:].split(b"\n")
    for line in islice(filter(is_plain, reversed(lines)), _MAX_CANDIDATE_LINES):
        yield from (shown for shown in _worded_lines(line[:_MAX_LINE_BYTES]) if is_plain(shown.encode()))


def _worded_lines(output: bytes) -> Iterator[str]:
    unprefixed = (re.sub(_LOG_PREFIX_PATTERN, "", line) for line in _significant_lines(output))
    return (line for line in unprefixed if any(map(str.isalpha, line)))


def _significant_lines(output: bytes) -> Iterator[str]:
    """Return the lines of the output without colors and trailers, the last one first, each with a line break."""
    text = output[-EXAMINED_TAIL_BYTES:].decode(errors="replace")
    lines = re.sub(_CONTINUATION_PATTERN, " ", re.sub(_COLOR_PATTERN, "", text)).splitlines()
    if len(output) >= EXAMINED_TAIL_BYTES:
        del lines[:1]  # The first line may be truncated.
    return (f"{line}\n" for line in map(str.rstrip, reversed(lines)) if not re.match(_TRAILER_PATTERN, line))


# ---- A full disk.

_NOT_LOCAL_DISK_PATTERN: Final = (
    r"(?:ERROR|FATAL|PANIC):  |ERROR \d+ \(|Got error|SQL|psycopg|asyncpg|mysql\.|\{\"|HTTP"
    r"|remote|rsync|scp: |sftp|daemon|watch|inotify|semget|shmget|shared memory"
)
"""Signs that "no space left" comes from a remote server, or means a kernel limit instead of a disk."""


# ---- Something that can't be reached.

_CONNECT_FAILURE_PATTERN: Final = (
    r"(?i)connection refused|\d refused\. Check|no route to host|(?:network|host) is unreachable|connect call failed"
    r"|(?:connect|connection|operation|\d:|\(tcp\)) timed out|connect timeout=|timeout expired|i/o timeout"
    r"|no answer within|curl: \(7\)|(?:couldn't|could not) connect to server\n|\d ms: timeout was reached"
    r"|' \((?:101|110|111|113|115|timed out)\)|connect E(?:CONNREFUSED|TIMEDOUT|HOSTUNREACH|NETUNREACH)"
    r"|name or service not known|failure in name resolution|no address associated|no such host|errors resolving"
    r"|(?:not|unable to) resolve host|unknown (?:MySQL )?server host|UnknownHostException|ENOTFOUND|EAI_AGAIN"
)
_NO_SOCKET_PATTERN: Final = r"(?i)no such file or directory|' \(2\)|connect ENOENT|Is the docker daemon running"
_PROXY_PATTERN: Final = r"ProxyError|proxyconnect| via | over proxy "
"""It may be the proxy that can't be reached."""
_ENDPOINT_WORDINGS: Final = (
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
"""PLACE captures a host or socket. The first match in a line counts, because clients name a host before its IP."""
_ENDPOINT_PATTERN: Final = "|".join(_ENDPOINT_WORDINGS).replace("PLACE", r"""([^\s'"’,;()]{1,120}+)(?=[\s'"’,;()])""")
_SOCKET_PATTERN: Final = r"/[\w./-]+"
_ADDRESS_PATTERN: Final = r"([a-z0-9][\w.-]*|\[[\da-f:]+\])(?::(\d{1,5}))?|([\da-f]*:[\da-f]*:[\da-f:]+)"
_LOCALHOST_PATTERN: Final = r"localhost(?:\.localdomain)?|127\.[\d.]+|0\.0\.0\.0|::1(?::(\d+))?"
_PORT_PATTERN: Final = r"(?:\bport[ =]|\|:|', |/127\.0\.0\.1:)(\d{1,5})\b"


def _find_unreachable(line: str) -> tuple[str, str]:
    """Return what a line reports as unreachable, as (remote host, local port or socket). At most one is set."""
    match = re.search(_ENDPOINT_PATTERN, line)
    if match is None or re.search(_PROXY_PATTERN, line):
        return "", ""
    endpoint = match[match.lastindex or 0].rstrip(".:")
    reason = re.search(_CONNECT_FAILURE_PATTERN, line)
    if re.fullmatch(_SOCKET_PATTERN, endpoint, re.ASCII) and (reason or re.search(_NO_SOCKET_PATTERN, line)):
        _, postgresql, port = endpoint.partition("/.s.PGSQL.")
        return "", f"port {port}" if postgresql else re.sub("^/var/run/", "/run/", endpoint)
    address = re.fullmatch(_ADDRESS_PATTERN, endpoint.lower(), re.ASCII)
    if address is None or reason is None:
        return "", ""
    host = (address[1] or address[3]).strip("[].")
    if (local := re.fullmatch(_LOCALHOST_PATTERN, host)) is None:
        return host, ""
    port_match = re.search(_PORT_PATTERN, line[match.start() :])
    port = address[2] or local[1] or (port_match and port_match[1])
    return "", f"port {port}" if port else ""
