"""Calls a method for the `grpc` executor. It gets the method's message types from the server's reflection service."""

import re
from graphlib import TopologicalSorter
from typing import Any, Final

from google.protobuf import json_format
from google.protobuf.descriptor import MethodDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc import StatusCode, aio

from dkronpy.core.values.go_pattern import matches_go_pattern
from dkronpy.executors.contract import Failed
from dkronpy.executors.grpc.options import GrpcOptions, parse_metadata
from dkronpy.util.tls.grpc import channel_credentials
from dkronpy.util.tls.outgoing import UnusableTlsFileError

Metadata = tuple[tuple[str, str | bytes], ...]

_REFLECTION_SCHEMA: Final = {
    "name": "reflection.proto",
    "syntax": "proto3",
    "messageType": [
        {
            "name": "Request",
            "field": [
                {"name": "file_by_filename", "number": 3, "type": "TYPE_STRING"},
                {"name": "file_containing_symbol", "number": 4, "type": "TYPE_STRING"},
            ],
        },
        {"name": "Files", "field": [{"name": "file", "number": 1, "type": "TYPE_BYTES", "label": "LABEL_REPEATED"}]},
        {"name": "Error", "field": [{"name": "message", "number": 2, "type": "TYPE_STRING"}]},
        {
            "name": "Response",
            "field": [
                {"name": "files", "number": 4, "type": "TYPE_MESSAGE", "typeName": ".Files"},
                {"name": "error", "number": 7, "type": "TYPE_MESSAGE", "typeName": ".Error"},
            ],
        },
    ],
}
"""The needed part of reflection.proto. Declaring it here avoids a dependency on grpcio-reflection."""


class ReflectionClient:
    def __init__(self, channel: aio.Channel, version: str, metadata: Metadata) -> None:
        pool = DescriptorPool()
        pool.Add(json_format.ParseDict(_REFLECTION_SCHEMA, FileDescriptorProto()))
        self._request = GetMessageClass(pool.FindMessageTypeByName("Request"))
        self._metadata = metadata
        self._call: Any = channel.unary_unary(
            f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo",
            request_serializer=self._request.SerializeToString,
            response_deserializer=GetMessageClass(pool.FindMessageTypeByName("Response")).FromString,
        )

    async def fetch_files(self, **query: str) -> dict[str, FileDescriptorProto]:
        """Return the .proto files that match a query, by name. Raises Failed and AioRpcError."""
        response = await self._call(self._request(**query), metadata=self._metadata)
        if not response.files.file:
            raise Failed(f"the server does not know {' '.join(query.values())}: {response.error.message}")
        files = map(FileDescriptorProto.FromString, response.files.file)
        return {file.name: file for file in files}


async def find_method(channel: aio.Channel, service: str, name: str, metadata: Metadata) -> MethodDescriptor:
    """Return a method with its types. Raises Failed, or AioRpcError (UNIMPLEMENTED without a reflection service)."""
    try:
        reflection = ReflectionClient(channel, "v1", metadata)
        files = await reflection.fetch_files(file_containing_symbol=service)
    except aio.AioRpcError as error:
        if error.code() is not StatusCode.UNIMPLEMENTED:
            raise
        reflection = ReflectionClient(channel, "v1alpha", metadata)  # differs in name only
        files = await reflection.fetch_files(file_containing_symbol=service)
    while missing := {dependency for file in files.values() for dependency in file.dependency} - files.keys():
        for dependency in missing:
            files[dependency] = (await reflection.fetch_files(file_by_filename=dependency))[dependency]
    methods = _build_pool(files).FindServiceByName(service).methods_by_name
    if name not in methods:
        raise Failed(f"{service} has no method {name}: write one of {', '.join(methods)}")
    return methods[name]


def _build_pool(files: dict[str, FileDescriptorProto]) -> DescriptorPool:
    """Return a pool with the types in these files. A file can only be added after the files that it imports."""
    pool = DescriptorPool()
    for name in TopologicalSorter({name: file.dependency for name, file in files.items()}).static_order():
        pool.Add(files[name])
    return pool


# ---- Connects to the server and calls the method.

_CHANNEL_OPTIONS: Final = (
    ("grpc.enable_http_proxy", 0),
    ("grpc.enable_retries", 0),  # a call that the server may have carried out is not repeated
    ("grpc.max_receive_message_length", -1),
)
UNCONFIRMED_TEXT: Final = "the server may have carried out the call"
_AMBIGUOUS_CODES: Final = (StatusCode.CANCELLED, StatusCode.DEADLINE_EXCEEDED, StatusCode.UNAVAILABLE)
"""A broken connection also causes these codes, so they don't show whether the server has run the call."""
_CONNECT_PREFIX_PATTERN: Final = re.compile(r"failed to connect .* last error: \w+: \S+: ")
"""Matches the text that the library puts before the reason why it can't connect."""


def connect(server: str, options: GrpcOptions) -> aio.Channel:
    """Open a connection. Raises Failed."""
    if not options.tls:
        return aio.insecure_channel(server, _CHANNEL_OPTIONS)
    try:
        return aio.secure_channel(server, channel_credentials(server, options.tls_files), _CHANNEL_OPTIONS)
    except UnusableTlsFileError as error:
        raise Failed(str(error)) from None


async def describe_method(
    channel: aio.Channel, server: str, service: str, name: str, options: GrpcOptions
) -> MethodDescriptor:
    """Ask the server for the types of a method. Raises Failed."""
    try:
        return await find_method(channel, service, name, parse_metadata(options.headers))
    except aio.AioRpcError as error:
        reason = _CONNECT_PREFIX_PATTERN.sub("", error.details() or "")
        match error.code():
            case StatusCode.UNAVAILABLE:
                raise Failed(f"no connection to {server}: {reason}") from None
            case StatusCode.UNIMPLEMENTED:
                raise Failed(f"{server} has no reflection service, which describes its methods: add it there") from None
            case code:
                raise Failed(f"{server} did not describe its methods: {code.name}: {reason}") from None


async def call_method(channel: aio.Channel, method: MethodDescriptor, options: GrpcOptions, traceparent: str) -> None:
    """Call a method, and print its responses. Raises Failed if the status or the body isn't what the job expects."""
    pool = method.containing_service.file.pool
    try:
        request = json_format.Parse(options.body or "{}", GetMessageClass(method.input_type)(), descriptor_pool=pool)
    except json_format.ParseError as error:
        raise Failed(f"body: {' '.join(str(error).split())}") from None
    send: Any = channel.unary_stream(
        f"/{method.containing_service.full_name}/{method.name}",
        request_serializer=type(request).SerializeToString,
        response_deserializer=GetMessageClass(method.output_type).FromString,
    )
    metadata = parse_metadata(options.headers)
    if traceparent and "traceparent" not in dict(metadata):
        metadata = (*metadata, ("traceparent", traceparent))
    matches = not options.pattern
    code = StatusCode.OK
    reason = ""
    try:
        async for response in send(request, metadata=metadata, timeout=options.timeout or None):
            text = json_format.MessageToJson(response, indent=None, ensure_ascii=False, descriptor_pool=pool)
            print(text, flush=True)
            matches = matches or matches_go_pattern(options.pattern, text)
    except aio.AioRpcError as error:
        code = error.code()
        reason = error.details() or ""
    if code.value[0] != options.code:
        hint = f"; {UNCONFIRMED_TEXT}" if code in _AMBIGUOUS_CODES else ""
        raise Failed(f"the call ended with {code.name} ({code.value[0]}), expected {options.code}: {reason}{hint}")
    if not matches:
        raise Failed(f"the response does not match {options.pattern!r}")
