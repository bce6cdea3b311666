"""The audit log: who did or tried what, when and from where."""

from __future__ import annotations

from enum import StrEnum
from typing import Final

import msgspec

from dkronpy.core.values.differences import Difference

MAX_DETAIL: Final = 200
"""Characters kept of an act's detail."""
OF_JOBS: Final = frozenset({"job", "run", "backfill", "link", "ping", "silence"})
"""The kinds of objects that have the name of a job."""
_OF_THE_WRITE: Final = frozenset(
    {"since", "created", "by", "removed_from", "holiday_days", "sealed", "empty_concurrency", "handover"}
)
"""Fields that only servers set, so that they say nothing about what was changed."""


class Action(StrEnum):
    CREATED = "created"
    CHANGED = "changed"
    ENABLED = "enabled"
    DISABLED = "disabled"
    DELETED = "deleted"
    RESTORED = "restored"
    """Written from a backup."""
    RAN = "ran"
    ENDED = "ended"
    """A run was killed or cancelled, or a backfill was cancelled."""
    CLEARED = "cleared"
    """The job's history was deleted."""
    PAUSED = "paused"
    RESUMED = "resumed"
    DRAINED = "drained"
    UNDRAINED = "undrained"
    USED = "used"
    """A link has started a run."""
    TESTED = "tested"
    """A message was sent to try out a channel."""
    ACKNOWLEDGED = "acknowledged"
    """Somebody has taken a failure."""
    READ = "read"
    """A secret was handed out."""
    REPORTED = "reported"
    """A host has reported a run elsewhere."""
    IMPORTED = "imported"
    """Finished runs of another system were added."""
    SWITCHED = "switched"
    """A job was taken from its old scheduler or given back, or that was requested or called off."""
    LEFT = "left"
    """A node was told to leave the cluster."""
    DRILLED = "drilled"
    """The leader was told to have itself killed or frozen."""
    SIGNED_IN = "signed-in"
    SIGNED_OUT = "signed-out"
    REFUSED = "refused"
    """Somebody lacked the right. The detail says what was tried."""


class ObjectKind(StrEnum):
    """What an act is about. Runs, links, pings and backfills have the name of their job."""

    JOB = "job"
    RUN = "run"
    BACKFILL = "backfill"
    LINK = "link"
    PING = "ping"
    """The URL at which a job's runs elsewhere are reported."""
    CALENDAR = "calendar"
    GROUP = "group"
    CHANNEL = "channel"
    SILENCE = "silence"
    """It has the name of its job if it names exactly one, and otherwise none."""
    NODE = "node"
    SCHEDULING = "scheduling"
    """Of the whole cluster. It has no name."""
    SETTINGS = "settings"
    """Those of the whole cluster. They have no name."""
    KEYRING = "keyring"
    """The keys of the cluster. They have no name."""
    ROLE = "role"
    TOKEN = "token"
    SESSION = "session"
    SECRET = "secret"
    VIEW = "view"
    """A view of the dashboard that is saved for everybody."""


class AuditEntry(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """Something that a person, a program or a node did. `at` in ns.

    `action` and `kind` are plain text, so that servers can read what later versions record."""

    at: int
    by: str
    action: str
    kind: str
    name: str = ""
    run: str = ""
    """The group of the run that was started, or the id of the execution that was ended."""
    detail: str = ""
    """A few words: the fields that changed, the reason of a pause, the description of a trigger."""
    origin: str = msgspec.field(default="", name="from")
    """The address that the request came from. Empty if a node did it by itself."""
    count: int = 1
    """How often it was done in a row."""
    changes: tuple[Difference, ...] = ()
    """The old and new values. Those of jobs are not stored here, but in the edit that `version` names."""
    cut: bool = False
    """Whether values were shortened or left out."""
    version: int = 0
    """The `since` of the job's edit."""

    @property
    def allowed(self) -> bool:
        return self.action != Action.REFUSED


def changed_fields(old: msgspec.Struct | None, new: msgspec.Struct | None) -> tuple[str, ...]:
    """Return the names of the fields that users have changed; none for a new or a deleted object."""
    if old is None or new is None:
        return ()
    names = (name for name in new.__struct_fields__ if name not in _OF_THE_WRITE)
    return tuple(name for name in names if getattr(old, name) != getattr(new, name))
