"""Finds or registers the task definition of a run."""

from __future__ import annotations

import hashlib
from typing import Any, Final, cast

import msgspec

from dkronpy.executors.ecs.aws import Aws, AwsError
from dkronpy.executors.ecs.options import EcsOptions, Json, read_definition

_REGISTER: Final = "ecs:RegisterTaskDefinition"
_DIGEST: Final = "dkronpy.definition"
"""A label of the first container, which tells what a revision was registered from."""


async def task_definition(aws: Aws, options: EcsOptions, patience: float) -> Json:
    """Return the definition as ECS has it. A `taskdefBody` is only registered if it differs from the newest revision of
    its family. Raises AwsError."""
    if options.taskdef_name:
        return await _described(aws, options.taskdef_name, patience)
    body: Json = _fitted(read_definition(options.taskdef_body), await aws.shape(_REGISTER), "taskdefBody")
    containers: list[Json] = body["containerDefinitions"]
    unlogged = [container for container in containers if options.log_group and "logConfiguration" not in container]
    for container in unlogged:
        where = {"awslogs-group": options.log_group, "awslogs-region": aws.region, "awslogs-stream-prefix": "dkron"}
        container["logConfiguration"] = {"logDriver": "awslogs", "options": where}
    digest = hashlib.sha256(msgspec.json.encode(body, enc_hook=str, order="sorted")).hexdigest()
    containers[0]["dockerLabels"] = {**containers[0].get("dockerLabels", {}), _DIGEST: digest}
    try:
        newest = await _described(aws, body["family"], patience)
    except AwsError as error:
        if error.code != "ClientException":  # which says that the family is new
            raise
    else:
        if newest["containerDefinitions"][0].get("dockerLabels", {}).get(_DIGEST) == digest:
            return newest
    if unlogged:
        await _create_log_group(aws, options.log_group, patience)
    return (await aws.call(_REGISTER, body, patience=patience))["taskDefinition"]


async def _described(aws: Aws, name: str, patience: float) -> Json:
    return (await aws.call("ecs:DescribeTaskDefinition", {"taskDefinition": name}, patience=patience))["taskDefinition"]


async def _create_log_group(aws: Aws, name: str, patience: float) -> None:
    try:
        await aws.call("logs:CreateLogGroup", {"logGroupName": name}, patience=patience)
    except AwsError as error:
        if error.code != "ResourceAlreadyExistsException":
            print(f"dkron: the task only starts if the log group {name} exists: {error}")


def _fitted(value: Any, shape: Any, path: str) -> Any:
    """Return a value as botocore takes it. Definitions that Go programs read, or that come from AWS's console, have
    names in any case, nulls, and fields that only answers have."""
    if shape.type_name == "list" and isinstance(value, list):
        return [_fitted(item, shape.member, f"{path}[{index}]") for index, item in enumerate(cast("list[Any]", value))]
    if shape.type_name == "map" and isinstance(value, dict):
        return {key: _fitted(item, shape.value, f"{path}.{key}") for key, item in cast("Json", value).items()}
    if shape.type_name == "structure" and isinstance(value, dict):
        names: dict[str, str] = {name.lower(): name for name in shape.members}
        given = {key: item for key, item in cast("Json", value).items() if item is not None}
        if unknown := [key for key in given if key.lower() not in names]:
            print(f"dkron: {path}: ignored, because a task definition can't set it: {', '.join(unknown)}")
        known = {names[key.lower()]: item for key, item in given.items() if key not in unknown}
        return {name: _fitted(item, shape.members[name], f"{path}.{name}") for name, item in known.items()}
    if shape.type_name == "string" and isinstance(value, int | float):  # as YAML reads `cpu: 256`
        return str(value).lower() if isinstance(value, bool) else str(value)
    return value
