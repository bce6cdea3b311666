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

    A dry run assumes that `calendars`, `channels`, `groups`, `roles`, `secrets` and `variables` will exist."""

    jobs: List[Any]
    dry_run: bool = False
    calendars: Annotated[dict[Name, Any], Field(max_length=MAX_MAP_ENTRIES)] = {}
    channels: List[Name] = ()
    groups: List[Text] = ()
    roles: List[Name] = ()
    secrets: List[Name] = ()
    variables: List[Text] = ()
    chains: List[Name] = ()
    strict: bool = False
    applied_set: Name | None = None
    prune: bool = False
    delete: bool = False
    force: bool = False
    end_runs: bool = False

    def check(self) -> None:
        if self.prune and not self.applied_set:
            raise ValueError("prune needs applied_set, because it only removes the jobs of that set")
        if (self.delete or self.force) and not self.prune:
            raise ValueError("delete and force are only for prune")
        assumed = ("calendars", "channels", "groups", "roles", "secrets", "variables")
        if not self.dry_run and (given := [field for field in assumed if getattr(self, field)]):
            raise ValueError(f"{given[0]} are only for dry_run: write them first")
