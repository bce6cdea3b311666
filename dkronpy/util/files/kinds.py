"""Recognises files by their content, and names the command that reads them, for errors about the wrong kind of file."""

import re
import zlib
from codecs import BOM_UTF8
from contextlib import suppress
from typing import Any, Final, cast

GZIP_MAGIC: Final = b"\x1f\x8b"
ZSTD_MAGIC: Final = b"\x28\xb5\x2f\xfd"
BACKUP_PREFIX: Final = b'{"type":"backup"'
_ARCHIVE_MAGICS: Final = (GZIP_MAGIC, b"PK\x03\x04", b"7z\xbc\xaf", b"BZh", b"\xfd7zXZ", ZSTD_MAGIC)
_BOLTDB_MAGIC: Final = 0xED0CDAED.to_bytes(4, "little")
_DKRON_SNAPSHOT_PREFIX: Final = b"*3\r\n$3\r\nset\r\n"
RAFT_FILE_HINT: Final = "a part of the data of a Dkron 2 to 4: use dkron import dkron with its data directory"
_CRON_NAME_PATTERN: Final = r"@(reboot|yearly|annually|monthly|weekly|daily|midnight|hourly)"
_HINTS_BY_FIRST_LINE: Final = (
    (_CRON_NAME_PATTERN + r"\s+\S|[*\d][\d*/,~-]*(\s+[\w*/,~#-]+){4}\s", "a crontab: use dkron import crontab {}"),
    (r"\[(Unit|Timer|Service|Install)\]", "a unit of systemd: use dkron import systemd {}"),
    (r"command\[[^\]]+\]\s*=", "a configuration of NRPE: use dkron import nrpe {}"),
    (r"(?i)BEGIN:VCALENDAR", "a calendar: use dkron calendar set NAME --icalendar {}"),
)
_HINTS_BY_KEY: Final = {
    "apiVersion": "a Kubernetes manifest: use dkron import kubernetes {}",
    "services": "a Docker Compose file, which has no jobs: use docker compose -f {} up",
    **dict.fromkeys(("data-dir", "data_dir", "server"), "a configuration of an agent: use dkron agent --config {}"),
    "job_groups": "a configuration of dsari: use dkron import dsari with its directory",
}
"""Top-level keys that jobs don't have, and that therefore identify another kind of file."""
_INTERPRETER_PATTERN: Final = re.compile(r"#!.*\b(\w*sh|python[\d.]*|perl|ruby|node|uv)\b")
_YAML_KEY_PATTERN: Final = re.compile(r"^(- )?[\w-]+:(\s|$)", re.MULTILINE)


def kind_of_bytes(head: bytes, name: str) -> str:
    """Return what the file `name` is and which command reads it, from its first bytes; "" for an unknown kind."""
    if not head:
        return "empty"
    if is_backup_start(head):
        return f"a backup: use dkron restore {name}"
    if head.startswith(_DKRON_SNAPSHOT_PREFIX) or (head[16:20] == _BOLTDB_MAGIC and name.endswith("raft.db")):
        return RAFT_FILE_HINT
    if head[16:20] == _BOLTDB_MAGIC:
        return f"the database of a Dkron 1: use dkron import boltdb {name}"
    if head.startswith(b"SQLite format 3\0"):
        return "a database of an agent, which belongs into its data directory"
    if head.startswith(_ARCHIVE_MAGICS) or head[257:262] == b"ustar":
        return "compressed or an archive: unpack it first"
    text = head.removeprefix(BOM_UTF8).decode(errors="replace").lstrip()
    if text.startswith(("[", "{")):
        return "JSON: use dkron import dkron for jobs of Dkron, or dkron apply for other jobs"
    return kind_of_text(text, name) or (f"YAML: use dkron apply {name}" if _YAML_KEY_PATTERN.search(text) else "")


def kind_of_text(text: str, name: str) -> str:
    """Return what a text file is and which command reads it, or "" if it may be YAML or JSON."""
    if not name.endswith((".yml", ".yaml")) and _INTERPRETER_PATTERN.match(text):
        return f"a script: use dkron job create NAME --script {name}"
    lines = text[:10_000].splitlines()
    # Comments and a crontab's variables can come first.
    first = next((line.strip() for line in lines if line.strip() and not re.match(r"\s*(#|;|\w+\s*=)", line)), "")
    return next((hint.format(name) for pattern, hint in _HINTS_BY_FIRST_LINE if re.match(pattern, first)), "")


def kind_of_document(value: object, name: str) -> str:
    """Return what the file with this YAML or JSON document is and which command reads it; "" if it may be a job."""
    keys = cast("dict[Any, Any]", value).keys() if isinstance(value, dict) else set[Any]()
    if "schedule" in keys or "executor" in keys:  # This is a job, even if it has one of the other keys by mistake.
        return ""
    return next((hint.format(name) for key, hint in _HINTS_BY_KEY.items() if key in keys), "")


def is_backup_start(head: bytes) -> bool:
    """Return whether a file is a backup, compressed or not, from its first bytes."""
    try:
        if head.startswith(GZIP_MAGIC):
            head = zlib.decompressobj(wbits=31).decompress(head, len(BACKUP_PREFIX))
        elif head.startswith(ZSTD_MAGIC):
            from compression import zstd  # Only backups need a Python that has it.

            with suppress(zstd.ZstdError):
                head = zstd.ZstdDecompressor().decompress(head, len(BACKUP_PREFIX))
    except zlib.error:
        return False
    return head.removeprefix(BOM_UTF8).startswith(BACKUP_PREFIX)
