"""The class of the `grpc` executor. Every node loads it, so the gRPC library is only imported when a job runs."""

import os

from dkronpy.core.model.runs.variables import TRACE_VARIABLE
from dkronpy.executors.contract import Failed, missing_package
from dkronpy.executors.grpc.options import URL_PATTERN, GrpcOptions
from dkronpy.executors.publisher import Request


class Grpc(Request[GrpcOptions]):
    """Calls a method of a gRPC server, which must have the reflection service."""

    async def send(self) -> None:
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # or the library would log to the run's output
        from dkronpy.executors.grpc.call import UNCONFIRMED_TEXT, call_method, connect, describe_method

        match = URL_PATTERN.fullmatch(self.options.url)
        if match is None:
            raise Failed("url: is not HOST:PORT/PACKAGE.SERVICE/METHOD")
        server, service, name = match.groups()
        # If the call times out or is stopped, `known` tells the user how far it got.
        self.known = f"no answer from {server}"
        async with connect(server, self.options) as channel:
            method = await describe_method(channel, server, service, name, self.options)
            self.known = UNCONFIRMED_TEXT
            await call_method(channel, method, self.options, self.context.env.get(TRACE_VARIABLE, ""))

    @classmethod
    def missing(cls) -> str:
        return missing_package("grpc", "grpc") or missing_package("google.protobuf", "grpc")
