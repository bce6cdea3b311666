"""Manages the Redis store's connections: it finds the master, pipelines commands and classifies errors."""

import asyncio
import hashlib
import logging
import re
import ssl
from collections import deque
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from redis.asyncio.connection import Connection, SSLConnection
from redis.exceptions import AuthenticationError, BusyLoadingError, RedisError, ResponseError

from dkronpy.storage.store import connections
from dkronpy.storage.store.connections import CallFailureKind, Failover
from dkronpy.storage.store.contract import OutcomeUnknownError, StoreAccess, StoreError, StoreUnavailableError
from dkronpy.storage.store.redis.data import COMMIT_SCRIPT, PAGES_SCRIPT, STATE_KEY, Command
from dkronpy.util.net.hosts import join_host_port, split_host_port
from dkronpy.util.tls.outgoing import client_context

log = logging.getLogger(__name__)

# ---- A connection to a Redis server or a Sentinel, and the errors that it answers.

_REPLY_ERRORS: Final = (ResponseError, AuthenticationError, BusyLoadingError)
"""The errors that Redis itself replies, after which the connection still works. Other errors mean that it broke."""
_SCRIPT_ERROR_PATTERN: Final = re.compile(r"@user_script: ?\d+: -([A-Z]+) ")
"""Finds the error code in Redis 6.2's messages about scripts."""
_RETRYABLE_CODES: Final = frozenset(
    {"ASK", "BUSY", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "MOVED", "NOAUTH", "NOSCRIPT", "READONLY", "TRYAGAIN"}
)


class CommandRejectedError(Exception):
    """Redis answered a call with an error. A script that fails has not written anything."""

    def __init__(self, text: str) -> None:
        super().__init__(text)
        script_error = _SCRIPT_ERROR_PATTERN.search(text)
        code = script_error[1] if script_error else text.partition(" ")[0]
        if code == "OOM" or (code == "MISCONF" and "No space left" in text):
            self.failure = CallFailureKind.FULL
        else:
            self.failure = CallFailureKind.RETRY if code in _RETRYABLE_CODES else CallFailureKind.REJECTED


@dataclass(frozen=True, slots=True)
class RedisEndpoint:
    """A Redis server, or a Sentinel that knows the address of `master`."""

    host: str
    port: int
    tls: bool = False
    master: str = ""

    def __str__(self) -> str:
        return join_host_port(self.host, self.port)


@dataclass(frozen=True, slots=True)
class CommitConfirmation:
    """What a commit must wait for after Redis has answered it."""

    fsync: bool = False
    replicas: int = 0


class RedisPipeline:
    """A connection to one endpoint that sends calls without waiting. The replies arrive in the same order."""

    def __init__(self, endpoint: RedisEndpoint, connection: Connection) -> None:
        """Take over `connection`, which must be connected to `endpoint` and not be used elsewhere."""
        self.endpoint = endpoint
        self.close_reason: str | None = None
        """The reason why the connection accepts no more calls, or None while it does."""
        self.confirmation = CommitConfirmation()
        self._connection = connection
        self._waiting: deque[asyncio.Future[Any]] = deque()
        self._reading = asyncio.create_task(self._read_replies())

    @property
    def is_usable(self) -> bool:
        return self.close_reason is None

    @property
    def is_closed(self) -> bool:
        return self._reading.done()

    async def call(self, *command: str | bytes | int, seconds: float) -> Any:
        """Send a command and return the answer.

        Raises CommandRejectedError; StoreUnavailableError if the command was not sent; OutcomeUnknownError if no answer
        arrived within `seconds`, which also closes the connection."""
        packed = self._connection.pack_command(*command)
        if self.close_reason is not None:
            raise StoreUnavailableError(f"no connection to redis at {self.endpoint}: {self.close_reason}")
        future: asyncio.Future[Any] = asyncio.get_running_loop().create_future()
        self._waiting.append(future)
        try:
            async with asyncio.timeout(seconds):
                await self._connection.send_packed_command(packed, check_health=False)
                return await future
        except (TimeoutError, RedisError, OSError) as error:
            reason = f"no answer within {seconds:g} s" if isinstance(error, TimeoutError) else str(error)
            # The future is cancelled first, or `abort` would give it an exception that nobody retrieves.
            future.cancel()
            self.abort(reason)
            raise self._lost_error(reason) from error
        finally:
            future.cancel()

    async def confirm_commits(self, seconds: float) -> None:
        """Wait until no crash or failover can undo this connection's commits. Raises OutcomeUnknownError."""
        wanted = self.confirmation
        wait_ms = max(1, int(seconds * 500))  # Redis gives up before the call does, so that the reason is known.
        try:
            if wanted.fsync and not (await self.call("WAITAOF", 1, 0, wait_ms, seconds=seconds))[0]:
                raise OutcomeUnknownError(f"redis at {self.endpoint} has not saved a commit: set appendfsync to always")
            if wanted.replicas and await self.call("WAIT", wanted.replicas, wait_ms, seconds=seconds) < wanted.replicas:
                raise OutcomeUnknownError(f"the replicas of redis at {self.endpoint} have not confirmed a commit")
        except (CommandRejectedError, StoreUnavailableError) as error:
            raise OutcomeUnknownError(f"redis at {self.endpoint} can't confirm a commit: {error}") from error

    def retire(self, reason: str) -> None:
        """Accept no more calls. Calls under way may still be answered."""
        self.close_reason = self.close_reason or reason
        if not self._waiting:
            self._reading.cancel()

    def abort(self, reason: str) -> None:
        """Close the connection. Calls under way fail with OutcomeUnknownError."""
        self._fail_waiting_calls(reason)
        self._reading.cancel()

    async def close(self) -> None:
        """Close the connection and wait until it is closed."""
        self.abort("the store is closed")
        await asyncio.gather(self._reading, return_exceptions=True)

    def _fail_waiting_calls(self, reason: str) -> None:
        self.close_reason = self.close_reason or reason
        for future in self._waiting:
            if not future.done():
                future.set_exception(self._lost_error(reason))
        self._waiting.clear()

    def _lost_error(self, reason: str) -> OutcomeUnknownError:
        return OutcomeUnknownError(f"the connection to redis at {self.endpoint} was lost: {reason}")

    async def _read_replies(self) -> None:
        try:
            while self.close_reason is None or self._waiting:
                reply = await self._read_reply()
                future = self._waiting.popleft()
                if future.done():  # the caller was cancelled or timed out
                    continue
                if isinstance(reply, CommandRejectedError):
                    future.set_exception(reply)
                else:
                    future.set_result(reply)
        except (RedisError, OSError, EOFError, IndexError) as error:
            self._fail_waiting_calls(str(error))
        finally:
            await self._connection.disconnect(nowait=True)

    async def _read_reply(self) -> Any:
        try:
            return await self._connection.read_response(disconnect_on_error=False)
        except _REPLY_ERRORS as error:
            return CommandRejectedError(describe_error(error))


def describe_error(error: Exception) -> str:
    """Return the error as Redis worded it: redis-py cuts off the code."""
    code = getattr(error, "status_code", None)
    return f"{code} {error}" if code else str(error)


# ---- Connections to the Redis server that is the master, directly or through Sentinels.

DEFAULT_PORT: Final = 6379
SENTINEL_PORT: Final = 26379
MIN_VERSION: Final = (6, 2)
_WAITAOF_VERSION: Final = (7, 2)

_CONNECT_ERRORS: Final = (RedisError, OSError, StoreError, CommandRejectedError)
_NO_TIMEOUTS: Final[Mapping[str, Any]] = {"socket_timeout": None, "socket_connect_timeout": None}


class _TlsConnection(SSLConnection):
    """Closes at once. An orderly end of TLS keeps the socket open until the server answers, for up to 30 s."""

    async def disconnect(self, *arguments: Any, **options: Any) -> None:
        if self._writer is not None:
            self._writer.transport.abort()
        await super().disconnect(*arguments, **options)


class RedisEndpoints(Failover[RedisEndpoint, RedisPipeline]):
    """Connects to the master among `endpoints`. An endpoint must accept a connection within the timeout, or half of it
    if there are several endpoints. Each further step has its own timeout, or a slow Redis could never be reached."""

    def __init__(self, endpoints: Sequence[RedisEndpoint], access: StoreAccess, *, tls: bool) -> None:
        super().__init__("redis", endpoints)
        self._access = access
        self._can_fail_over = len(endpoints) > 1 or bool(endpoints[0].master)
        self._login = _login_arguments(access.user, access.password)
        self._sentinel_login = self._login
        if access.sentinel_password:
            self._sentinel_login = _login_arguments(access.sentinel_user, access.sentinel_password)
        self._uses_tls = tls
        self._tls: ssl.SSLContext | None = None
        """The TLS context for new connections."""
        self._timeout = access.timeout
        self._connect_timeout = connections.connect_timeout(access.timeout, len(endpoints))
        self._pipelines: set[RedisPipeline] = set()
        """Connections that may still be open."""

    async def open_dedicated_connection(self) -> RedisPipeline:
        """Return an unshared connection to the current endpoint, for blocking commands. It closes when another endpoint
        takes over. Raises StoreUnavailableError."""
        shared = await self.connection()
        await self._reload_tls()
        try:
            dedicated = await self._connect_to(shared.endpoint)
        except StoreUnavailableError as error:
            reason = f"it accepts no second connection: {error}"
            self.fail_over(shared, reason)
            raise StoreUnavailableError(f"redis at {shared.endpoint}: {reason}") from error
        if not shared.is_usable:  # A failover in the meantime has only closed the connections that were open then.
            await dedicated.close()
            raise StoreUnavailableError(f"redis at {shared.endpoint}: {shared.close_reason}")
        return dedicated

    async def close(self) -> None:
        """Close every connection at once."""
        await super().close()
        for pipeline in tuple(self._pipelines):
            await pipeline.close()

    async def _connect(self, endpoint: RedisEndpoint) -> RedisPipeline:
        await self._reload_tls()
        current = await self._connect_to(endpoint)
        for pipeline in self._pipelines:
            if pipeline.is_usable and pipeline.endpoint != current.endpoint:
                pipeline.abort(f"{current.endpoint} is used now")
        return current

    async def _reload_tls(self) -> None:
        """Read the TLS files again. Raises StoreUnavailableError for a file that can't be used."""
        if self._uses_tls:
            self._tls = await asyncio.to_thread(connections.create_tls_context, "redis", self._access, client_context)

    async def _connect_to(self, endpoint: RedisEndpoint) -> RedisPipeline:
        """Call `_connect_and_check`, and translate its errors into StoreUnavailableError."""
        try:
            return await self._connect_and_check(endpoint)
        except TimeoutError as error:
            raise StoreUnavailableError(f"no answer within {self._connect_timeout:g} s") from error
        except _CONNECT_ERRORS as error:
            reason = describe_error(error)
            if reason.startswith(("NOAUTH", "WRONGPASS")):
                reason += ": check backend-username and backend-password"
            raise StoreUnavailableError(reason) from error

    async def _connect_and_check(self, endpoint: RedisEndpoint) -> RedisPipeline:
        """Connect, check the server and load the scripts. Raises one of `_CONNECT_ERRORS`."""
        if endpoint.master:
            endpoint = await self._resolve_master(endpoint)
        pipeline = await self._open(endpoint, self._login)
        try:
            info = parse_info((await pipeline.call("INFO", seconds=self._timeout)).decode(errors="replace"))
            reason = find_server_problem(info)
            if reason is not None:
                raise StoreUnavailableError(reason)
            for script in (COMMIT_SCRIPT, PAGES_SCRIPT):
                await pipeline.call("SCRIPT LOAD", script, seconds=self._timeout)
            await pipeline.call("HGET", STATE_KEY, "revision", seconds=self._timeout)
            policy = await self._read_fsync_policy(pipeline)
            pipeline.confirmation = choose_confirmation(info, policy, can_fail_over=self._can_fail_over)
        except BaseException:
            await pipeline.close()
            raise
        return pipeline

    async def _read_fsync_policy(self, pipeline: RedisPipeline) -> str:
        """Return the server's `appendfsync`, or "" if this user may not read it."""
        try:
            setting = await pipeline.call("CONFIG GET", "appendfsync", seconds=self._timeout)
        except CommandRejectedError:
            return ""
        return setting[1].decode() if setting else ""

    async def _resolve_master(self, sentinel: RedisEndpoint) -> RedisEndpoint:
        master = await self._query_sentinel(sentinel, "GET-MASTER-ADDR-BY-NAME")
        if master is None:
            raise StoreUnavailableError(f"Sentinel knows no master named {sentinel.master}")
        return RedisEndpoint(master[0].decode(), int(master[1]), sentinel.tls)

    async def _query_sentinel(self, sentinel: RedisEndpoint, subcommand: str) -> Any:
        """Send a SENTINEL subcommand about the master and return the reply. Log in only if the Sentinel demands that.
        Raises one of `_CONNECT_ERRORS`."""
        command = (f"SENTINEL {subcommand}", sentinel.master)
        try:
            return await self._call_once(sentinel, {}, command)
        except (RedisError, CommandRejectedError) as error:
            if not describe_error(error).startswith(("NOAUTH", "NOPERM")):
                raise
        try:
            return await self._call_once(sentinel, self._sentinel_login, command)
        except (RedisError, CommandRejectedError) as refusal:
            raise StoreUnavailableError(
                f"the Sentinel rejects the login, {describe_error(refusal)}: set backend-sentinel-password, and "
                "backend-sentinel-username if it has users"
            ) from refusal

    async def _call_once(self, endpoint: RedisEndpoint, login: Mapping[str, Any], command: Sequence[str]) -> Any:
        pipeline = await self._open(endpoint, login)
        try:
            return await pipeline.call(*command, seconds=self._connect_timeout)
        finally:
            await pipeline.close()

    async def failing_members(self) -> dict[str, str]:
        """Implement `Store.failing_members` for the endpoints in the settings and the machines that Sentinels know."""
        await self._reload_tls()
        faults = await connections.find_failing_endpoints(self._endpoints, self._diagnose)
        sentinel = next((each for each in self._endpoints if each.master and str(each) not in faults), None)
        if sentinel is None:
            return faults
        for subcommand in ("REPLICAS", "SENTINELS"):
            try:
                faults = _parse_failing_members(await self._query_sentinel(sentinel, subcommand)) | faults
            except _CONNECT_ERRORS as error:
                reason = describe_error(error)
                log.debug("the Sentinel at %s does not name its %s: %s", sentinel, subcommand.lower(), reason)
        return faults

    async def _diagnose(self, endpoint: RedisEndpoint) -> str:
        """Return why a server or a Sentinel is not ready for a failover, or an empty string if it is."""
        try:
            if endpoint.master:
                await self._resolve_master(endpoint)
                return ""
            info = parse_info((await self._call_once(endpoint, self._login, ("INFO", "replication"))).decode())
        except _CONNECT_ERRORS as error:
            return describe_error(error) or f"no answer within {self._connect_timeout:g} s"
        return "it has lost its master" if info.get("master_link_status") == "down" else ""

    async def _open(self, endpoint: RedisEndpoint, login: Mapping[str, Any]) -> RedisPipeline:
        connection_class = _TlsConnection if self._tls is not None else Connection
        # This module sets its own time limits. redis-py must not retry: it would repeat a commit that Redis may have
        # carried out.
        connection = connection_class(host=endpoint.host, port=endpoint.port, protocol=2, **_NO_TIMEOUTS, **login)
        if isinstance(connection, SSLConnection):
            connection.ssl_context.context = self._tls
        try:
            async with asyncio.timeout(self._connect_timeout):
                await connection.connect()
        except BaseException:
            await connection.disconnect(nowait=True)
            raise
        pipeline = RedisPipeline(endpoint, connection)
        self._pipelines = {pipeline for pipeline in self._pipelines if not pipeline.is_closed} | {pipeline}
        return pipeline


def _parse_failing_members(reply: Sequence[Sequence[bytes]]) -> dict[str, str]:
    """Return a message for each failing replica or Sentinel in a Sentinel's reply, by address."""
    faults: dict[str, str] = {}
    for fields in reply:
        info = {name.decode(): value.decode() for name, value in zip(fields[::2], fields[1::2], strict=True)}
        endpoint = RedisEndpoint(info["ip"], int(info["port"]))
        if "s_down" in info["flags"] or info.get("master-link-status") == "err":
            faults[str(endpoint)] = f"the store's member at {endpoint} does not work, as a Sentinel reports"
    return faults


def script_call(script: str, arguments: Command) -> Command:
    """Return the command that runs a loaded script."""
    return ["EVALSHA", hashlib.sha1(script.encode(), usedforsecurity=False).hexdigest(), *arguments]


def parse_info(info: str) -> dict[str, str]:
    """Split the answer to INFO into names and values."""
    return dict(line.split(":", 1) for line in info.splitlines() if ":" in line)


def find_server_problem(info: dict[str, str]) -> str | None:
    """Return why this server can't be used, or None if it can."""
    if _parse_version(info) < MIN_VERSION:
        return f"its version is {info.get('redis_version')}, at least {'.'.join(map(str, MIN_VERSION))} is needed"
    if info.get("loading", "0") != "0":
        return "it is still loading its data"
    if info.get("role") != "master":
        return f"it is a {info.get('role')}, not the master"
    policy = info.get("maxmemory_policy", "")
    if policy.startswith("allkeys"):
        return f"its maxmemory-policy is {policy}, which deletes keys when memory is short: set it to noeviction"
    return None


def choose_confirmation(info: dict[str, str], fsync_policy: str, *, can_fail_over: bool) -> CommitConfirmation:
    """Return what makes a commit on this master durable. Raises StoreUnavailableError if nothing does."""
    # WAITAOF would also make `everysec` safe, but each commit would take up to a second.
    if info.get("aof_enabled") != "1" or fsync_policy not in ("always", ""):
        raise StoreUnavailableError("it can lose commits in a crash: set appendonly to yes and appendfsync to always")
    if not fsync_policy and _parse_version(info) < _WAITAOF_VERSION:
        raise StoreUnavailableError("its appendfsync can't be checked: add +config|get to the ACL, or use Redis 7.2")
    replicas = sum(name.startswith("slave") and "state=online" in value for name, value in info.items())
    # A master without replicas may be cut off from them, and about to be replaced.
    if can_fail_over and not replicas:
        fix = "start a replica, or name only this server in backend-machine"
        raise StoreUnavailableError(f"it has no replica, so a failover would lose commits: {fix}")
    # Together with the master, half of the replicas are a majority. A failover promotes the one that has most.
    return CommitConfirmation(fsync=not fsync_policy, replicas=(replicas + 1) // 2)


def _parse_version(info: dict[str, str]) -> tuple[int, ...]:
    return tuple(int(number) for number in info.get("redis_version", "0.0").split(".")[:2])


def parse_redis_endpoint(text: str) -> RedisEndpoint:
    """Parse `host:port`, `redis://host:port`, `rediss://…` for TLS, or `sentinel://…/master`. Raises ValueError."""
    scheme, separator, rest = text.rpartition("://")
    address, _, master = rest.partition("/")
    sentinel = scheme == "sentinel"
    invalid = f"{text!r} is not an address of redis"
    if (separator and scheme not in ("redis", "rediss", "sentinel")) or not address or (master and not sentinel):
        raise ValueError(f"{invalid}: write host:port, rediss://host:port for TLS, or sentinel://host:port/master")
    if sentinel and not master:
        raise ValueError(f"{invalid}: add the master's name, as in {text.rstrip('/')}/mymaster")
    endpoint, _ = connections.parse_endpoint(address, "redis", SENTINEL_PORT if sentinel else DEFAULT_PORT)
    return RedisEndpoint(*split_host_port(endpoint), scheme == "rediss", master)


def _login_arguments(user: str, password: str) -> Mapping[str, Any]:
    """Return redis-py's arguments for a login. With an empty user and password, redis-py doesn't log in."""
    return {"username": user or None, "password": password or None}
