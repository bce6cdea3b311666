"""Keeps an agent from taking orders from the leaders of two stores.

Epochs only order the leaders of one store. The leaders of two stores would outbid each other forever."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from pathlib import Path

from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.store_id import StoreId, why_refuse
from dkronpy.runner.spool import replace_file

log = logging.getLogger(__name__)


class ClusterFence:
    """Remembers in `file` whose orders the agent takes, and calls `changed` when that changes."""

    def __init__(self, file: Path, members: Callable[[], Sequence[Member]], changed: Callable[[], None]) -> None:
        self._file = file
        self._members = members
        self._changed = changed
        self.obeyed: StoreId | None = None

    def load(self) -> None:
        """Raises OSError."""
        if self._file.exists():
            self.obeyed = StoreId.parse(self._file.read_text(errors="replace"))

    def admit(self, offered: StoreId) -> str | None:
        """Obey the leader of this store from now on, or return why the agent does not."""
        if reason := why_refuse(self.obeyed, offered, self._members()):
            return reason
        if offered != self.obeyed:
            self.obeyed = offered
            self._changed()
            try:
                replace_file(self._file, f"{offered}\n")
            except OSError as error:  # a full disk is no reason to refuse the right leader
                log.warning("can't note this node's cluster in %s: %s", self._file, error.strerror)
        return None
