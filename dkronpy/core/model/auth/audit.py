"""The audit log: who did or tried what, when and from where."""

from enum import StrEnum
from typing import Final

import msgspec

from dkronpy.core.values.differences import Difference
from dkronpy.core.values.units import TimeNs

MAX_DETAIL_CHARS: Final = 200
JOB_OBJECT_KINDS: Final = frozenset({"job", "run", "backfill", "link", "ping", "silence"})
"""The values of `ObjectKind` for which an event's `name` is the name of a job."""
_SERVER_SET_FIELDS: Final = frozenset(
    {
        "since",
        "same_work_since",
        "created",
        "by",
        "removed_from",
        "holiday_days",
        "sealed",
        "empty_concurrency",
        "private_parents",
        "handover",
    }
)
"""These fields say nothing about what a user has changed."""


class AuditAction(StrEnum):
    CREATED = "created"
    CHANGED = "changed"
    ENABLED = "enabled"
    DISABLED = "disabled"
    DELETED = "deleted"
    RENAMED = "renamed"
    """A rename of the job was requested. There is an event under each name."""
    RESTORED = "restored"
    """The object was restored from a backup."""
    RAN = "ran"
    ENDED = "ended"
    """A run was killed or cancelled, or a backfill was cancelled."""
    APPROVED = "approved"
    REJECTED = "rejected"
    """A run that waited for approval was turned down."""
    CLEARED = "cleared"
    """The job's history was deleted."""
    PAUSED = "paused"
    RESUMED = "resumed"
    DRAINED = "drained"
    UNDRAINED = "undrained"
    USED = "used"
    """A signed link was used to start a run."""
    TESTED = "tested"
    """A message was sent to try out a channel."""
    ACKNOWLEDGED = "acknowledged"
    """A user has acknowledged a failure."""
    READ = "read"
    """A secret was handed out."""
    REPORTED = "reported"
    """A host has reported a run that another scheduler started."""
    IMPORTED = "imported"
    """Finished runs of another system were added."""
    SWITCHED = "switched"
    """A job was cut over from another scheduler or rolled back, or that was requested or cancelled."""
    LEFT = "left"
    """A node was told to leave the cluster."""
    DRILLED = "drilled"
    """A failover drill asked for the leader to be killed or frozen."""
    SIGNED_IN = "signed-in"
    SIGNED_OUT = "signed-out"
    REFUSED = "refused"
    """The caller lacked a permission. The event's detail says what was tried."""


class ObjectKind(StrEnum):
    """The kind of object that an audit event is about."""

    JOB = "job"
    RUN = "run"
    BACKFILL = "backfill"
    LINK = "link"
    PING = "ping"
    """The URL at which hosts report a job's external runs."""
    CALENDAR = "calendar"
    GROUP = "group"
    CHANNEL = "channel"
    SILENCE = "silence"
    """The event has a job's name if the silence covers exactly one job, and otherwise no name."""
    NODE = "node"
    SCHEDULING = "scheduling"
    """The cluster-wide pause. Events of this kind and the next two have no name."""
    SETTINGS = "settings"
    KEYRING = "keyring"
    """The cluster's encryption keys."""
    ROLE = "role"
    TOKEN = "token"
    SESSION = "session"
    SECRET = "secret"
    VIEW = "view"
    """A view of the dashboard that is saved for everybody."""


class AuditEvent(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Something that a user, a program or a node did.

    `action` and `kind` are plain text, so that servers can read what later versions record."""

    at: TimeNs
    by: str
    action: str
    kind: str
    name: str = ""
    run: str = ""
    """The id of the run that was started, or the id of the execution that was ended."""
    detail: str = ""
    """A few words: the fields that changed, the reason of a pause, the description of a trigger."""
    origin: str = msgspec.field(default="", name="from")
    """The address that the request came from. Empty if a node did it by itself."""
    count: int = 1
    """The number of times that the action was repeated in a row."""
    changes: tuple[Difference, ...] = ()
    """The old and new values. For a job, they are stored in the `Edit` that `version` names instead."""
    cut: bool = False
    """Whether values were shortened or left out."""
    version: TimeNs = 0
    """The `since` of the job's edit."""

    @property
    def was_allowed(self) -> bool:
        return self.action != AuditAction.REFUSED


def changed_fields(old: msgspec.Struct | None, new: msgspec.Struct | None) -> tuple[str, ...]:
    """Return the names of the fields that users have changed; none for a new or a deleted object."""
    if old is None or new is None:
        return ()
    names = (name for name in new.__struct_fields__ if name not in _SERVER_SET_FIELDS)
    return tuple(name for name in names if getattr(old, name) != getattr(new, name))
