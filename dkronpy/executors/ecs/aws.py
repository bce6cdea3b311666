"""Sends requests to AWS with the node's credentials, and repeats them after passing errors."""

from __future__ import annotations

import asyncio
import os
import random
import time
from contextlib import AsyncExitStack
from typing import Any, Final, Self

import aiohttp
from aiobotocore.config import AioConfig
from aiobotocore.session import AioSession
from botocore import exceptions

from dkronpy.executors.contract import Failed
from dkronpy.executors.ecs.options import Json

FIRST_PAUSE: Final = 0.25
_LONGEST_PAUSE: Final = 10.0
"""Seconds between two attempts."""
_ERRORS: Final = (exceptions.BotoCoreError, exceptions.ClientError, aiohttp.ClientError, TimeoutError)
_UNANSWERED: Final = (
    *(exceptions.ConnectionError, exceptions.HTTPClientError, exceptions.CredentialRetrievalError),
    *(aiohttp.ClientError, TimeoutError),
)
_WRONG_CREDENTIALS: Final = ("UnrecognizedClientException", "InvalidSignatureException", "ExpiredTokenException")


class AwsError(Exception):
    """A request has failed. `code` is AWS's name for the error; "" if there is no answer."""

    def __init__(self, right: str, error: Exception) -> None:
        response = error.response if isinstance(error, exceptions.ClientError) else {}
        status: int = response.get("ResponseMetadata", {}).get("HTTPStatusCode", 0)
        self.code: str = response.get("Error", {}).get("Code", "")
        self.unclear = status >= 500 or isinstance(error, _UNANSWERED)
        """Whether AWS may have carried out this request, or an earlier attempt."""
        self.passing = self.unclear or status == 429 or self.code.startswith("Throttling")
        """Whether the same request may work later."""
        said = response.get("Error", {}).get("Message") or " ".join(str(error).split()) or type(error).__name__
        if isinstance(error, exceptions.NoCredentialsError):
            said = "this node has no credentials for AWS: give its machine a role, or its agent an access key"
        elif self.code in _WRONG_CREDENTIALS:
            said = f"{said.rstrip('.')}: correct or renew the node's credentials for AWS"
        elif self.code == "AccessDeniedException":
            said = f"{said.rstrip('.')}: give the node's credentials the rights in docs/executors.md"
        super().__init__(f"{right}: {said}")


class Aws:
    """The clients of a run: `async with Aws(region) as aws`. Raises Failed if there is no region."""

    def __init__(self, region: str) -> None:
        self._session = AioSession()
        self._clients: dict[tuple[str, str], Any] = {}
        self._resources = AsyncExitStack()
        try:
            self.region = region or os.environ.get("AWS_REGION") or self._session.get_config_variable("region") or ""
        except exceptions.BotoCoreError as error:
            raise Failed(f"the node's settings for AWS can't be used: {error}") from error
        if not self.region:
            raise Failed("this node has no region: write the option region, or set AWS_REGION for its agent")

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._resources.aclose()

    async def call(self, right: str, request: Json, *, patience: float, region: str = "") -> Json:
        """Send a request such as `ecs:RunTask`, and again for `patience` seconds while it may work later. Raises
        AwsError."""
        deadline, pause, unclear = time.monotonic() + patience, FIRST_PAUSE, False
        while True:
            try:
                return await self._send(right, request, region or self.region)
            except AwsError as error:
                unclear = error.unclear = unclear or error.unclear
                if not error.passing or time.monotonic() >= deadline:
                    raise
            await asyncio.sleep(random.uniform(pause / 2, pause))  # the jobs of one fire don't all come back at once
            pause = min(2 * pause, _LONGEST_PAUSE)

    async def shape(self, right: str) -> Any:
        """Return botocore's description of a request's fields. Raises AwsError."""
        service, _, operation = right.partition(":")
        client = await self._client(service, self.region)
        return client.meta.service_model.operation_model(operation).input_shape

    async def _send(self, right: str, request: Json, region: str) -> Json:
        service, _, operation = right.partition(":")
        client = await self._client(service, region)
        method = next(name for name, known in client.meta.method_to_api_mapping.items() if known == operation)
        try:
            return await getattr(client, method)(**request)
        except _ERRORS as error:
            raise AwsError(right, error) from error

    async def _client(self, service: str, region: str) -> Any:
        if (service, region) not in self._clients:
            config = AioConfig(connect_timeout=5, read_timeout=30, retries={"total_max_attempts": 1})
            try:
                opening = self._session.create_client(service, region_name=region, config=config)
                self._clients[service, region] = await self._resources.enter_async_context(opening)
            except (*_ERRORS, ValueError) as error:
                raise AwsError(service, error) from error
        return self._clients[service, region]
