"""The copy of a server's disk looks for its original."""

from __future__ import annotations

import socket
from pathlib import Path
from types import SimpleNamespace

import pytest

from dkronpy.cluster.replication.files import Membership, ReplicationError, Stage
from dkronpy.cluster.replication.meeting import check_original
from tests.unit.cluster.replication.standings import member


async def test_a_copy_waits_for_a_busy_original_whose_port_is_open():
    async def answer_after_three_seconds(servers, seconds):
        return [member(name) for name, _ in servers if seconds > 3]

    with socket.socket() as original:
        original.bind(("127.0.0.1", 0))
        here = SimpleNamespace(
            membership=Membership(Stage.MEMBER, "c", address=f"127.0.0.1:{original.getsockname()[1]}"),
            settings=SimpleNamespace(advertise_rpc_addr="127.0.0.2:6868"),
            survey=SimpleNamespace(call=answer_after_three_seconds),
            directory=SimpleNamespace(path=Path("data")),
        )
        await check_original(here, "s1")
        original.listen()
        with pytest.raises(ReplicationError, match=r"copy.*--node-name"):
            await check_original(here, "s1")
