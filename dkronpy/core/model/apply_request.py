"""The body of a request that creates or changes many jobs."""

from typing import Annotated, Any

from pydantic import Field

from dkronpy.core.values.document import Document
from dkronpy.core.values.fields import (
    MAX_MAP_ENTRIES,
    List,
    Name,
    Text,
)


class ApplyRequest(Document, frozen=True, gc=False, omit_defaults=True):
    """Jobs to create or change. Each job and calendar is validated separately later, so they are untyped here.

    A dry run assumes that `calendars`, `channels`, `groups`, `roles` and `secrets` will exist."""

    jobs: List[Any]
    dry_run: bool = False
    calendars: Annotated[dict[Name, Any], Field(max_length=MAX_MAP_ENTRIES)] = {}
    channels: List[Name] = ()
    groups: List[Text] = ()
    roles: List[Name] = ()
    secrets: List[Name] = ()
    strict: bool = False
    applied_set: Name | None = None
    prune: bool = False
    delete: bool = False
    force: bool = False

    def check(self) -> None:
        if self.prune and not self.applied_set:
            raise ValueError("prune needs applied_set, because it only removes the jobs of that set")
        if (self.delete or self.force) and not self.prune:
            raise ValueError("delete and force are only for prune")
        if (self.calendars or self.channels or self.groups or self.roles or self.secrets) and not self.dry_run:
            raise ValueError("calendars, channels, groups, roles and secrets are only for dry_run: write them first")
