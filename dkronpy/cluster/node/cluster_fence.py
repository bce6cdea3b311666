"""Keeps an agent from accepting dispatches from the leaders of two different stores.

An agent normally obeys the leader with the highest epoch, but each store counts its own epochs. The leaders of two
stores would outbid each other forever."""

import logging
from collections.abc import Callable, Sequence
from pathlib import Path

from dkronpy.core.model.nodes.member import Member
from dkronpy.core.model.nodes.store_id import StoreId, leader_refusal_reason
from dkronpy.util.files.durable import replace_file

log = logging.getLogger(__name__)


class ClusterFence:
    """Remembers in `file` the store whose leader the agent obeys."""

    def __init__(self, file: Path, members: Callable[[], Sequence[Member]], on_change: Callable[[], None]) -> None:
        self._file = file
        self._members = members
        self._on_change = on_change
        self.store_id: StoreId | None = None

    def load(self) -> None:
        if self._file.exists():
            self.store_id = StoreId.parse(self._file.read_text(errors="replace"))

    def admit(self, leader_store: StoreId) -> str | None:
        """Obey the leader of this store from now on, or return why the agent does not."""
        if reason := leader_refusal_reason(self.store_id, leader_store, self._members()):
            return reason
        if leader_store != self.store_id:
            self.store_id = leader_store
            self._on_change()
            try:
                replace_file(self._file, f"{leader_store}\n")
            except OSError as error:  # a full disk is no reason to refuse the right leader
                log.warning("can't record this node's cluster in %s: %s", self._file, error.strerror)
        return None
