"""Real Redis servers and Sentinels on loopback."""

import socket
import ssl
from collections.abc import Generator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import ClassVar

from dkronpy.storage.store.contract import StoreAccess
from dkronpy.storage.store.redis.endpoints import parse_info
from dkronpy.storage.store.redis.store import RedisStore
from tests.support.processes import HOST, free_port
from tests.support.servers import CALM, StoreServer
from tests.support.waiting import until


class Redis(StoreServer):
    """A Redis server that syncs each write."""

    backend = "redis"
    program: ClassVar = "redis-server"

    def __init__(self, folder: Path, *options: str, tls: ssl.SSLContext | None = None, host: str = HOST) -> None:
        super().__init__(folder, *options, host=host)
        self.tls = tls

    def command(self) -> Sequence[str]:
        host, _, port = self.address.rpartition(":")
        ports = ["--port", "0", "--tls-port", port] if self.tls else ["--port", port]
        command = [self.program, "--bind", host, *ports, "--dir", str(self.folder), "--save", ""]
        return [*command, "--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", "0"]

    def healthy(self) -> bool:
        try:
            return self.call("PING").startswith(("+PONG", "-NOAUTH"))
        except OSError:
            return False

    def store(self, address: str | None = None, *, timeout: float = CALM, patience: float = 60.0) -> RedisStore:
        return RedisStore(StoreAccess([address or self.address], timeout=timeout, resume_timeout=patience))

    def call(self, *command: str, login: Sequence[str] = ()) -> str:
        """Return its answer to a command: a line, or the text after it. `login` has the arguments of AUTH."""
        host, _, port = self.address.rpartition(":")
        with ExitStack() as stack:
            connection = stack.enter_context(socket.create_connection((host, int(port)), timeout=30))
            if self.tls:
                connection = stack.enter_context(self.tls.wrap_socket(connection, server_hostname=host))
            answer = stack.enter_context(connection.makefile("rb"))
            if login:
                connection.sendall(_pack("AUTH", *login))
                assert answer.readline() == b"+OK\r\n"
            connection.sendall(_pack(*command))
            line = answer.readline().decode().rstrip()
            return answer.read(int(line[1:])).decode() if line.startswith("$") else line

    def clear(self) -> None:
        """Delete every key."""
        self.call("FLUSHALL")

    def follow(self, master: Redis | None) -> None:
        """Make this server a replica of `master`, or of none."""
        self.call("REPLICAOF", *(master.address.split(":") if master else ("NO", "ONE")))

    def catch_up(self, master: Redis) -> None:
        """Wait until this replica has everything that `master` has."""

        def in_step() -> bool:
            mine, its = (parse_info(server.call("INFO", "replication")) for server in (self, master))
            return mine["master_link_status"] == "up" and mine["slave_repl_offset"] == its["master_repl_offset"]

        until(in_step, 90, "the replica has everything")

    def count(self, command: str, key: str) -> int:
        """Return the number that a command answers about a key."""
        return int(self.call(command, key).removeprefix(":"))


def _pack(*command: str) -> bytes:
    words = [f"${len(word.encode())}\r\n{word}\r\n" for word in command]
    return f"*{len(words)}\r\n{''.join(words)}".encode()


class LowestRedis(Redis):
    """A server of the lowest version that works."""

    program = "redis-lowest"


class Sentinel(Redis):
    """A single Sentinel that watches `master` and replaces it after a minute without answers. `settings` are more lines
    of its file."""

    backend = "sentinel"

    def __init__(self, folder: Path, master: Redis, *settings: str) -> None:
        super().__init__(folder)
        host, _, port = self.address.rpartition(":")
        self._configuration = folder / "sentinel.conf"
        self._configuration.write_text(
            f"bind {host}\nport {port}\ndir {folder}\n"
            f"sentinel monitor mymaster {master.address.replace(':', ' ')} 1\n"
            "sentinel down-after-milliseconds mymaster 60000\n"
            "sentinel failover-timeout mymaster 3000\n" + "".join(f"{line}\n" for line in settings)
        )

    def command(self) -> Sequence[str]:
        return [self.program, str(self._configuration), "--sentinel"]

    def hurry(self) -> None:
        """From now on, replace the master after half a second."""
        assert self.call("SENTINEL", "SET", "mymaster", "down-after-milliseconds", "500") == "+OK"


@contextmanager
def running_replica(master: Redis, *options: str, login: Sequence[str] = ()) -> Generator[Redis]:
    """Start a replica, and wait until it has copied the master's data and the master counts it. That can be a second
    later. `login` is the user and password for the master."""
    if login:
        options += ("--masteruser", login[0], "--masterauth", login[1])
    folder = master.folder / f"replica-{free_port()}"
    folder.mkdir()
    with Redis(folder, "--replicaof", *master.address.split(":"), *options) as replica:
        until(lambda: "master_link_status:up" in replica.call("INFO", "replication"), 90, "the replica has the data")
        online = f"port={replica.address.rpartition(':')[2]},state=online"
        until(lambda: online in master.call("INFO", "replication", login=login), 90, "the master counts the replica")
        yield replica


@contextmanager
def running_pair(folder: Path) -> Generator[tuple[Redis, Redis]]:
    """Start a master and a replica that is in sync."""
    (folder / "master").mkdir()
    with Redis(folder / "master", "--repl-ping-replica-period", "1") as master, running_replica(master) as replica:
        replica.catch_up(master)
        yield master, replica


@contextmanager
def running_cluster(folder: Path, slot: int) -> Generator[tuple[Redis, Redis]]:
    """Start a cluster of two nodes. The second one has the keys from `slot` on."""
    with ExitStack() as stack:
        nodes: list[Redis] = []
        ports = [str(free_port()) for _ in range(2)]
        for port in ports:
            (folder / port).mkdir()
            options = ["--cluster-enabled", "yes", "--cluster-port", port]
            nodes.append(stack.enter_context(Redis(folder / port, *options)))
        one, two = nodes
        one.call("CLUSTER", "ADDSLOTSRANGE", "0", str(slot - 1))
        two.call("CLUSTER", "ADDSLOTSRANGE", str(slot), "16383")
        one.call("CLUSTER", "MEET", *two.address.split(":"), ports[1])
        until(
            lambda: all("cluster_state:ok" in node.call("CLUSTER", "INFO") for node in nodes), 90, "the nodes are one"
        )
        yield one, two
