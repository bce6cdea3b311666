"""Images, and the logins for their registries."""

from __future__ import annotations

import asyncio
import base64
import os
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import aiohttp
import msgspec

from dkronpy.core.values.units import format_size
from dkronpy.executors.contract import Failed
from dkronpy.executors.docker.engine import AwayError, Engine, EngineError
from dkronpy.executors.docker.options import DockerOptions

# ---- Logins for registries: a job's own, or those that `docker login` has kept for the agent's user.

_HUB: Final = "docker.io"
_HUB_KEY: Final = "https://index.docker.io/v1/"
"""Under this name, logins for Docker Hub are kept."""
_HUB_ALIASES: Final = ("index.docker.io", "registry-1.docker.io")


def registry(image: str) -> str:
    """Return the host of an image's registry."""
    host, slash, _ = image.partition("/")
    return _host(host) if slash and (host == "localhost" or "." in host or ":" in host) else _HUB


def _host(key: str) -> str:
    """Return the registry that a login is kept for. Some programs keep it under a URL, such as https://HOST/v1/."""
    host = key.split("://")[-1].partition("/")[0]
    return _HUB if host in _HUB_ALIASES else host


async def login(image: str, user: str, password: str, environment: Mapping[str, str]) -> str:
    """Return the login for an image's registry as the API wants it, "" if there is none. Raises Failed."""
    host = registry(image)
    login = {"username": user, "password": password} if user else await _kept(host, environment)
    if not login:
        return ""
    return base64.urlsafe_b64encode(msgspec.json.encode({**login, "serveraddress": host})).decode()


async def _kept(host: str, environment: Mapping[str, str]) -> dict[str, str]:
    """Return what `docker login` has kept for this registry."""
    path = Path(environment.get("DOCKER_CONFIG") or Path.home() / ".docker") / "config.json"
    try:
        config = msgspec.json.decode(path.read_bytes(), type=dict[str, Any])
    except FileNotFoundError:
        return {}
    except (OSError, msgspec.DecodeError) as error:
        raise Failed(f"can't read the logins in {path}: {error}") from error
    entries: dict[str, Any] = config.get("auths") or {}
    helpers: dict[str, Any] = config.get("credHelpers") or {}
    usual = _HUB_KEY if host == _HUB else host
    keys = [key for key in dict.fromkeys((usual, *helpers, *entries)) if _host(key) == host]
    helper = next(filter(None, map(helpers.get, keys)), config.get("credsStore"))
    for key in keys:
        if login := await _from_helper(str(helper), key) if helper else _from_entry(entries.get(key) or {}):
            return login
    return {}


def _from_entry(entry: Mapping[str, Any]) -> dict[str, str]:
    if token := entry.get("identitytoken"):
        return {"identitytoken": str(token)}
    user, _, password = base64.b64decode(entry.get("auth") or "").decode().partition(":")
    return {"username": user, "password": password} if user else {}


async def _from_helper(name: str, key: str) -> dict[str, str]:
    """Ask a credential helper, which fails if it has no login."""
    command = f"docker-credential-{name}"
    try:
        process = await asyncio.create_subprocess_exec(
            command, "get", stdin=asyncio.subprocess.PIPE, stdout=asyncio.subprocess.PIPE
        )
    except OSError as error:
        raise Failed(f"can't run {command}, which keeps the logins for registries: {error.strerror}") from error
    answer, _ = await process.communicate(key.encode())
    if process.returncode:
        return {}
    login = msgspec.json.decode(answer, type=dict[str, str])
    if login.get("Username") == "<token>":
        return {"identitytoken": login["Secret"]}
    return {"username": login["Username"], "password": login["Secret"]}


# ---- Brings the image of a run.

_REPORT_EVERY: Final = 10.0
"""Seconds between two lines about the progress of a pull."""
_ATTEMPTS: Final = 3
"""How often a pull may begin: it may be what makes the engine stop."""


async def provide(engine: Engine, options: DockerOptions) -> None:
    """Pull the image if the job's `pull_policy` asks for it. Raises EngineError, Failed."""
    image = options.image
    present = options.pull_policy != "always" and await _has(engine, image)
    if present:
        return
    if options.pull_policy == "never":
        raise Failed(f"this node has no image {image}, and pull_policy is never: bring it here, or write missing")
    name = tagged(image)
    auth = await login(name, options.registry_user, options.registry_password, os.environ)
    try:
        for _ in range(_ATTEMPTS - 1):
            with suppress(AwayError):
                return await _pull(engine, name, auth, options.registry_user)
            print(f"dkron: the engine has stopped while it pulled {name}: waiting for it")
            await engine.get_when_back("/version")
        await _pull(engine, name, auth, options.registry_user)
    except AwayError as error:
        raise Failed(f"can't pull {name}: {error}: see its log, and start it again") from error


async def _pull(engine: Engine, image: str, auth: str, user: str) -> None:
    """`user` is the job's own, if it has one. Raises AwayError, Failed."""
    headers = {"X-Registry-Auth": auth} if auth else {}
    try:
        async with await engine.open("POST", "/images/create", headers=headers, fromImage=image) as response:
            with engine.reading():
                problem = await _follow(response.content, image)
    except AwayError:
        raise
    except EngineError as error:
        problem = str(error)
    if problem.endswith("context canceled"):  # what an engine says that shuts down
        raise AwayError("the engine has cancelled the pull")
    if problem:
        raise Failed(f"can't pull {image}: {problem}: {_fix(problem, auth, user)}")


def tagged(image: str) -> str:
    """Return the image with its tag: without one, some engines pull all."""
    return image if "@" in image or ":" in image.rpartition("/")[2] else f"{image}:latest"


async def _has(engine: Engine, image: str) -> bool:
    try:
        await engine.call("GET", f"/images/{image}/json")
    except EngineError as error:
        if error.status != 404:
            raise
        return False
    return True


async def _follow(events: aiohttp.StreamReader, image: str) -> str:
    """Read the events of a pull, and print a few lines about it if it takes long. Returns why it failed, if it did."""
    layers: dict[str, tuple[int, int]] = {}
    reported = time.monotonic()
    async for line in events:
        event = msgspec.json.decode(line, type=dict[str, Any]) if line.strip() else {}
        if error := event.get("error"):
            return str(error)
        detail = event.get("progressDetail") or {}
        if event.get("status") == "Downloading" and detail.get("total"):
            layers[str(event.get("id"))] = (int(detail["current"]), int(detail["total"]))
        if time.monotonic() - reported >= _REPORT_EVERY:
            reported = time.monotonic()
            done, total = (sum(column) for column in zip(*layers.values(), strict=True)) if layers else (0, 0)
            progress = f": {format_size(done >> 20 << 20)} of {format_size((total >> 20) + 1 << 20)}" if total else ""
            print(f"dkron: pulling {image}{progress}")
    return ""


def _fix(problem: str, auth: str, user: str) -> str:
    text = problem.lower()
    if any(word in text for word in ("unauthorized", "denied", "no basic auth", "authentication required")):
        verb = "check" if user else "renew the node's login with `docker login` or write" if auth else "write"
        return f"{verb} registry_user and registry_password, and check the image's name"
    if "not found" in text or "manifest unknown" in text:
        return "check the image's name and tag"
    return "check that this node reaches the registry"
