"""Connections to Redis."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import re
from collections import deque
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from redis.asyncio.connection import Connection, SSLConnection
from redis.exceptions import AuthenticationError, BusyLoadingError, RedisError, ResponseError

from dkronpy.storage.store.connections import Failover, Failure, connect_timeout, failing, split_machine, tls_context
from dkronpy.storage.store.contract import OutcomeUnknown, StoreError, Unavailable
from dkronpy.storage.store.redis.data import COMMIT, PAGE, STATE
from dkronpy.util.net.hosts import join_host_port, split_host_port

if TYPE_CHECKING:
    import ssl
    from collections.abc import Mapping, Sequence

    from dkronpy.storage.store.contract import StoreAccess
    from dkronpy.storage.store.redis.data import Command

log = logging.getLogger(__name__)

# ---- A connection to a Redis server or a Sentinel, and the errors that it answers.

_REPLIES: Final = (ResponseError, AuthenticationError, BusyLoadingError)
"""Errors that Redis answered; the connection still works. All other errors of redis-py mean that it broke."""
_IN_SCRIPT: Final = re.compile(r"@user_script: ?\d+: -([A-Z]+) ")
"""Finds the error code in Redis 6.2's messages about scripts."""
_RETRY: Final = frozenset(
    {"ASK", "BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MOVED", "NOAUTH", "NOSCRIPT", "READONLY", "TRYAGAIN"}
)


class CommandRejected(Exception):
    """Redis answered a call with an error. A script that fails has not written anything."""

    def __init__(self, words: str) -> None:
        super().__init__(words)
        within = _IN_SCRIPT.search(words)
        code = within[1] if within else words.partition(" ")[0]
        if code == "OOM" or (code == "MISCONF" and "No space left" in words):
            self.failure = Failure.FULL
        else:
            self.failure = Failure.RETRY if code in _RETRY else Failure.REJECTED


@dataclass(frozen=True, slots=True)
class Machine:
    """A Redis server, or a Sentinel that knows the address of `master`."""

    host: str
    port: int
    tls: bool = False
    master: str = ""

    def __str__(self) -> str:
        return join_host_port(self.host, self.port)


class Wire:
    """A connection to one machine. It sends calls without waiting for earlier ones; answers arrive in the same
    order."""

    def __init__(self, machine: Machine, connection: Connection) -> None:
        """`connection` is connected to `machine`, and nothing else uses it."""
        self.machine = machine
        self.broken: str | None = None
        """Why it accepts no more calls."""
        self._connection = connection
        self._waiting: deque[asyncio.Future[Any]] = deque()
        self._reading = asyncio.create_task(self._read())

    @property
    def usable(self) -> bool:
        return self.broken is None

    @property
    def closed(self) -> bool:
        return self._reading.done()

    async def call(self, *command: str | bytes | int, seconds: float) -> Any:
        """Send a command and return the answer.

        Raises CommandRejected; Unavailable if the command was not sent; OutcomeUnknown if no answer arrived within
        `seconds`, which also closes the connection.
        """
        packed = self._connection.pack_command(*command)
        if self.broken is not None:
            raise Unavailable(f"no connection to redis at {self.machine}: {self.broken}")
        answer: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting.append(answer)
        try:
            async with asyncio.timeout(seconds):
                await self._connection.send_packed_command(packed, check_health=False)
                return await answer
        except (TimeoutError, RedisError, OSError) as error:
            why = f"no answer within {seconds:g} s" if isinstance(error, TimeoutError) else str(error)
            answer.cancel()
            self.give_up(why)
            raise OutcomeUnknown(_lost(self.machine, why)) from error
        finally:
            answer.cancel()

    def retire(self, why: str) -> None:
        """Accept no more calls. Calls under way may still be answered."""
        self.broken = self.broken or why
        if not self._waiting:
            self._reading.cancel()

    def give_up(self, why: str) -> None:
        """Close the connection. Calls under way fail with OutcomeUnknown."""
        self._fail(why)
        self._reading.cancel()

    async def close(self) -> None:
        """Close the connection and wait until it is closed."""
        self.give_up("the store is closed")
        await asyncio.gather(self._reading, return_exceptions=True)

    def _fail(self, why: str) -> None:
        self.broken = self.broken or why
        for answer in self._waiting:
            if not answer.done():
                answer.set_exception(OutcomeUnknown(_lost(self.machine, why)))
        self._waiting.clear()

    async def _read(self) -> None:
        try:
            while self.broken is None or self._waiting:
                reply = await self._reply()
                answer = self._waiting.popleft()
                if answer.done():  # the caller was cancelled or timed out
                    continue
                if isinstance(reply, CommandRejected):
                    answer.set_exception(reply)
                else:
                    answer.set_result(reply)
        except (RedisError, OSError, EOFError, IndexError) as error:
            self._fail(str(error))
        finally:
            await self._connection.disconnect(nowait=True)

    async def _reply(self) -> Any:
        try:
            return await self._connection.read_response(disconnect_on_error=False)
        except _REPLIES as error:
            return CommandRejected(message(error))


def message(error: Exception) -> str:
    """Return the error as Redis worded it: redis-py cuts off the code."""
    code = getattr(error, "status_code", None)
    return f"{code} {error}" if code else str(error)


def _lost(machine: Machine, why: str) -> str:
    return f"the connection to redis at {machine} was lost: {why}"


# ---- Connections to the Redis server that is the master, directly or through Sentinels.

PORT: Final = 6379
SENTINEL_PORT: Final = 26379
OLDEST: Final = (6, 2)

_FAILURES: Final = (RedisError, OSError, StoreError, CommandRejected)
_UNBOUNDED: Final[Mapping[str, Any]] = {"socket_timeout": None, "socket_connect_timeout": None}


class _TlsConnection(SSLConnection):
    """Closes at once. An orderly end of TLS keeps the socket open until the server answers, for up to 30 s."""

    async def disconnect(self, *arguments: Any, **options: Any) -> None:
        if self._writer is not None:
            self._writer.transport.abort()
        await super().disconnect(*arguments, **options)


class Machines(Failover[Machine, Wire]):
    """Connects to the master among `machines`, with or without TLS. A machine must accept a connection within the
    timeout, or half of that if there are several. Each further step has its own limit, or a slow Redis could never be
    reached."""

    def __init__(self, machines: Sequence[Machine], access: StoreAccess, *, tls: bool) -> None:
        super().__init__("redis", machines)
        self._access = access
        self._login = _login(access.user, access.password)
        self._sentinel_login = (
            _login(access.sentinel_user, access.sentinel_password) if access.sentinel_password else self._login
        )
        self._uses_tls = tls
        self._tls: ssl.SSLContext | None = None
        """For new connections."""
        self._seconds = access.timeout
        self._connect_timeout = connect_timeout(access.timeout, len(machines))
        self._wires: set[Wire] = set()
        """Connections that may still be open."""

    async def second_connection(self) -> Wire:
        """Return a connection for the caller alone, to the machine in use. It closes when another machine takes over.
        Raises Unavailable."""
        shared = await self.connection()
        await self._renew_tls()
        try:
            return await self._wire_to(shared.machine)
        except Unavailable as error:
            why = f"it accepts no second connection: {error}"
            self.leave(shared, why)
            raise Unavailable(f"redis at {shared.machine}: {why}") from error

    async def close(self) -> None:
        """Close every connection at once."""
        await super().close()
        for wire in tuple(self._wires):
            await wire.close()

    async def _connect(self, machine: Machine) -> Wire:
        await self._renew_tls()
        current = await self._wire_to(machine)
        for wire in self._wires:
            if wire.usable and wire.machine != current.machine:
                wire.give_up(f"{current.machine} is used now")
        return current

    async def _renew_tls(self) -> None:
        """Use the files for TLS as they are now. Raises Unavailable for a file that can't be used."""
        if self._uses_tls:
            self._tls = await asyncio.to_thread(tls_context, "redis", self._access)

    async def _wire_to(self, machine: Machine) -> Wire:
        """Raises Unavailable."""
        try:
            return await self._reach(machine)
        except TimeoutError as error:
            raise Unavailable(f"no answer within {self._connect_timeout:g} s") from error
        except _FAILURES as error:
            why = message(error)
            if why.startswith(("NOAUTH", "WRONGPASS")):
                why += ": check backend-username and backend-password"
            raise Unavailable(why) from error

    async def _reach(self, machine: Machine) -> Wire:
        """Connect, check the server and load the scripts. Raises RedisError, OSError, Unavailable, CommandRejected."""
        if machine.master:
            machine = await self._named(machine)
        wire = await self._open(machine, self._login)
        try:
            why = unusable(await information(wire, self._seconds))
            if why is not None:
                raise Unavailable(why)
            for script in (COMMIT, PAGE):
                await wire.call("SCRIPT LOAD", script, seconds=self._seconds)
            await wire.call("HGET", STATE, "revision", seconds=self._seconds)
        except BaseException as error:
            await wire.close()
            if isinstance(error, OutcomeUnknown):
                raise Unavailable(str(error)) from error
            raise
        return wire

    async def _named(self, sentinel: Machine) -> Machine:
        """Return the master that a Sentinel names."""
        master = await self._ask(sentinel, "GET-MASTER-ADDR-BY-NAME")
        if master is None:
            raise Unavailable(f"Sentinel knows no master named {sentinel.master}")
        return Machine(master[0].decode(), int(master[1]), sentinel.tls)

    async def _ask(self, sentinel: Machine, question: str) -> Any:
        """Return a Sentinel's answer about its master. Log in only if it demands that. Raises RedisError, OSError,
        StoreError, CommandRejected."""
        command = (f"SENTINEL {question}", sentinel.master)
        try:
            return await self._call_once(sentinel, {}, command)
        except (RedisError, CommandRejected) as error:
            if not message(error).startswith(("NOAUTH", "NOPERM")):
                raise
        try:
            return await self._call_once(sentinel, self._sentinel_login, command)
        except (RedisError, CommandRejected) as refusal:
            raise Unavailable(
                f"the Sentinel rejects the login, {message(refusal)}: set backend-sentinel-password, and "
                "backend-sentinel-username if it has users"
            ) from refusal

    async def _call_once(self, machine: Machine, login: Mapping[str, Any], command: Sequence[str]) -> Any:
        wire = await self._open(machine, login)
        try:
            return await wire.call(*command, seconds=self._connect_timeout)
        finally:
            await wire.close()

    async def failing_members(self) -> dict[str, str]:
        """Do what `Store.failing_members` does, for the machines in the settings and those that Sentinels know."""
        await self._renew_tls()
        faults = await failing(self._machines, self._trouble) if len(self._machines) > 1 else {}
        sentinel = next((one for one in self._machines if one.master and str(one) not in faults), None)
        if sentinel is None:
            return faults
        for question in ("REPLICAS", "SENTINELS"):
            try:
                faults = _down(await self._ask(sentinel, question)) | faults
            except _FAILURES as error:
                log.debug("the Sentinel at %s does not name its %s: %s", sentinel, question.lower(), message(error))
        return faults

    async def _trouble(self, machine: Machine) -> str:
        """Return why a server or a Sentinel could not stand in for another one, or nothing."""
        try:
            if machine.master:
                await self._named(machine)
                return ""
            info = parsed((await self._call_once(machine, self._login, ("INFO", "replication"))).decode())
        except _FAILURES as error:
            return message(error) or f"no answer within {self._connect_timeout:g} s"
        return "it has lost its master" if info.get("master_link_status") == "down" else ""

    async def _open(self, machine: Machine, login: Mapping[str, Any]) -> Wire:
        kind = _TlsConnection if self._tls is not None else Connection
        # This module sets its own time limits. redis-py must not retry: it would repeat a commit that Redis may have
        # carried out.
        connection = kind(host=machine.host, port=machine.port, protocol=2, **_UNBOUNDED, **login)
        if isinstance(connection, SSLConnection):
            connection.ssl_context.context = self._tls
        try:
            async with asyncio.timeout(self._connect_timeout):
                await connection.connect()
        except BaseException:
            await connection.disconnect(nowait=True)
            raise
        wire = Wire(machine, connection)
        self._wires = {wire for wire in self._wires if not wire.closed} | {wire}
        return wire


def _down(listed: Sequence[Sequence[bytes]]) -> dict[str, str]:
    """Return a message for each replica or Sentinel in a Sentinel's answer that does not work, by its address."""
    faults: dict[str, str] = {}
    for words in listed:
        about = {name.decode(): value.decode() for name, value in zip(words[::2], words[1::2], strict=True)}
        machine = Machine(about["ip"], int(about["port"]))
        if "s_down" in about["flags"] or about.get("master-link-status") == "err":
            faults[str(machine)] = f"the store's member at {machine} does not work, as a Sentinel reports"
    return faults


def script_call(script: str, arguments: Command) -> Command:
    """Return the command that runs a loaded script."""
    return ["EVALSHA", hashlib.sha1(script.encode(), usedforsecurity=False).hexdigest(), *arguments]


async def information(wire: Wire, seconds: float) -> dict[str, str]:
    """Return the server's answer to INFO, by name."""
    return parsed((await wire.call("INFO", seconds=seconds)).decode(errors="replace"))


def parsed(info: str) -> dict[str, str]:
    """Split the answer to INFO into names and values."""
    return dict(line.split(":", 1) for line in info.splitlines() if ":" in line)


def unusable(info: dict[str, str]) -> str | None:
    """Return why this server can't be used, or None if it can."""
    version = info.get("redis_version", "0.0")
    if tuple(int(number) for number in version.split(".")[:2]) < OLDEST:
        return f"its version is {version}, at least {'.'.join(map(str, OLDEST))} is needed"
    if info.get("loading", "0") != "0":
        return "it is still loading its data"
    if info.get("role") != "master":
        return f"it is a {info.get('role')}, not the master"
    policy = info.get("maxmemory_policy", "")
    if policy.startswith("allkeys"):
        return f"its maxmemory-policy is {policy}, which deletes keys when memory is short: set it to noeviction"
    return None


def machine_at(text: str) -> Machine:
    """Parse `host:port`, `redis://host:port`, `rediss://host:port` for TLS, or `sentinel://host:port/master`. Raises
    ValueError."""
    scheme, separator, rest = text.rpartition("://")
    address, _, master = rest.partition("/")
    sentinel = scheme == "sentinel"
    if (separator and scheme not in ("redis", "rediss", "sentinel")) or not address or (master and not sentinel):
        raise ValueError(
            f"{text!r} is not an address of redis: write host:port, rediss://host:port for TLS, or "
            "sentinel://host:port/master"
        )
    if sentinel and not master:
        raise ValueError(
            f"{text!r} is not an address of redis: add the master's name, as in {text.rstrip('/')}/mymaster"
        )
    machine, _ = split_machine(address, "redis", SENTINEL_PORT if sentinel else PORT)
    return Machine(*split_host_port(machine), scheme == "rediss", master)


def _login(user: str, password: str) -> Mapping[str, Any]:
    """Return redis-py's arguments for a login; neither means none."""
    return {"username": user or None, "password": password or None}
