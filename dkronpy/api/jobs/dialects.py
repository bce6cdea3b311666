"""The ways in which a job's JSON object can be meant. Each door through which jobs come in names one of them."""

from enum import Enum, auto
from typing import Any

from dkronpy.client.short_form import OPTIONS
from dkronpy.core.dkron_compat import amend_dkron_job, lowercase_keys
from dkronpy.core.options.dkron_compat import Notes, amend_command
from dkronpy.core.options.script_fields import to_long_form
from dkronpy.core.values.scalars import object_or_empty


class Dialect(Enum):
    """Every dialect takes the short form of a job. They differ in what they forgive."""

    OWN = auto()
    """Files, the dashboard, the command line, trials, and the short form on Dkron's route. Mistakes are errors."""
    POSTED = auto()
    """`POST /v1/jobs` with a condition. Like `OWN`, but a job without tags runs on every node, as in Dkron."""
    OFFLINE = auto()
    """Like `OWN`, but without a server. So the options that have a hidden value's marker may have any text."""
    LENIENT = auto()
    """PUT and PATCH without a condition, which Dkron has, too. Like `OWN`, but invalid values that work in Dkron are
    amended, and only the processors of packages must be valid."""
    DKRON = auto()
    """Dkron's `POST /v1/jobs`. Like `LENIENT` and `FOREIGN` together, but an executor without options passes."""
    FOREIGN = auto()
    """Imports and job directories. The job was written for another scheduler, so its texts mean what they did there."""
    BACKUP = auto()
    """Whatever Dkron or any release could store is accepted, even if its runs will fail, but no unknown executor."""

    def of_document(self, data: object) -> Dialect:
        """Dkron has no short form, and neither has a backup, so a person has written such a job for dkronpy."""
        is_dkrons = self in (Dialect.POSTED, Dialect.DKRON, Dialect.BACKUP)
        return Dialect.OWN if is_dkrons and isinstance(data, dict) and _is_short(data) else self

    @property
    def chooses_nodes(self) -> bool:
        """Whether a job without tags gets default nodes. Offline, the tags of its parents are unknown."""
        return self in (Dialect.OWN, Dialect.LENIENT)

    @property
    def is_foreign(self) -> bool:
        return self in (Dialect.DKRON, Dialect.FOREIGN, Dialect.BACKUP)

    @property
    def amends(self) -> bool:
        return self in (Dialect.LENIENT, Dialect.DKRON, Dialect.BACKUP)


def _is_short(data: dict[str, Any]) -> bool:
    """Whether the top level says what to run. Programs for Dkron 0 may send a `command` beside `executor_config`."""
    given = data.keys() & {"command", "url", "script"}
    return any(data[option] and option not in object_or_empty(data.get("executor_config")) for option in given)


def translate(data: dict[str, Any], dialect: Dialect) -> tuple[dict[str, Any], Notes]:
    """Return a job's JSON object in the long form, and what is ignored for Dkron's sake. Raises SpecError."""
    ignored = [option for option in OPTIONS if option in data] if dialect in (Dialect.DKRON, Dialect.BACKUP) else ()
    if not ignored or _is_short(data):
        return to_long_form(data), []
    notes = [(option, f"is ignored, as in Dkron: write executor_config.{option}") for option in ignored]
    return to_long_form({field: value for field, value in data.items() if field not in ignored}), notes


def amend(data: dict[str, Any], dialect: Dialect, notes: Notes) -> dict[str, Any]:
    """Return a job that Dkron accepts as a valid one with the same effect, and add what has changed to `notes`."""
    data, changes = amend_dkron_job(lowercase_keys(data), stored=dialect is Dialect.BACKUP)
    notes += changes
    return amend_command(data, notes, stored=False) if dialect is Dialect.DKRON else data
