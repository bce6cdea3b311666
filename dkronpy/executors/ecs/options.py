"""Defines the options of `ecs` jobs. They are named as in the scheduler Dkron Pro, so that its jobs work unchanged."""

from typing import Annotated, Any, Literal, cast

from dkronpy.core.options.strict import STRICT_DESCRIPTION
from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import ExecutorOptions

Json = dict[str, Any]


class EcsOptions(ExecutorOptions, frozen=True, kw_only=True, rename="camel"):
    taskdef_name: Annotated[str, "A task definition in ECS: FAMILY, FAMILY:REVISION or its ARN."] = ""
    taskdef_body: Annotated[
        str, "A task definition in JSON or YAML, instead of taskdefName. It is registered only if it has changed."
    ] = ""
    region: Annotated[str, "The region. Default: the node's."] = ""
    cluster: Annotated[str, "The cluster's name or ARN."] = "default"
    service: Annotated[str, "The container that gets overrides and the variables. Default: the first."] = ""
    overrides: Annotated[tuple[str, ...], "Replaces the container's command: a list, or comma-separated words."] = ()
    shell: Annotated[
        bool,
        "Runs overrides with the image's /bin/sh. Needed for pipes, > and &&. ECS can't replace an entrypoint, so an "
        "entrypoint must execute its arguments.",
    ] = False
    strict: Annotated[bool, STRICT_DESCRIPTION] = False
    env: Annotated[dict[str, str], "Environment variables."] = {}  # noqa: RUF012
    fargate: Annotated[bool, "Runs the task on Fargate. Default: where the cluster puts it."] = False
    subnet: Annotated[tuple[str, ...], "The subnets, for the network mode awsvpc."] = ()
    security_group: Annotated[tuple[str, ...], "The security groups in these subnets. Default: the VPC's."] = ()
    assign_public_ip: Annotated[bool, "With fargate: whether the task gets a public address."] = True
    log_group: Annotated[str, "The log group for those containers of taskdefBody that have no logConfiguration."] = ""
    propagate_tags: Annotated[
        Literal["NONE", "TASK_DEFINITION"], "Whether the task gets the tags of its definition."
    ] = "NONE"
    enable_execute_command: Annotated[bool, "Allows ECS Exec in the task's containers."] = False
    max_attempts: Annotated[int, "A time limit for the task, in units of 6 seconds. Default: only timeout applies."] = 0

    def __post_init__(self) -> None:
        if not self.taskdef_name and not self.taskdef_body:
            raise ValueError("taskdefName: is empty: write the name of a task definition, or a taskdefBody")
        if self.taskdef_name and self.taskdef_body:
            raise ValueError("taskdefBody: can't be combined with taskdefName: remove one of them")
        if self.shell and not self.overrides:
            raise ValueError("shell: has nothing to run: write overrides, or remove shell")
        if self.security_group and not self.subnet:
            raise ValueError("subnet: is empty, but securityGroup needs it: write the id of a subnet")
        if self.max_attempts < 0:
            raise ValueError("maxAttempts: must not be negative")
        if self.taskdef_body and not has_placeholders(self.taskdef_body):
            try:
                read_definition(self.taskdef_body)
            except ValueError as error:
                raise ValueError(f"taskdefBody: {error}") from None


def read_definition(text: str) -> Json:
    """Read a task definition. Raises ValueError."""
    from dkronpy.util.files.documents import parse_single_document  # Workers start without PyYAML.

    document: object = parse_single_document(text)
    if not isinstance(document, dict):
        raise ValueError("must be an object: write a task definition with family and containerDefinitions")
    definition = cast("Json", document)
    fields = {name.lower(): value for name, value in definition.items()}
    if not fields.get("family") or not isinstance(fields["family"], str):
        raise ValueError("family: is missing: write a name for the task definition")
    containers: object = fields.get("containerdefinitions")
    if not isinstance(containers, list) or not containers:
        raise ValueError("containerDefinitions: is missing: write a list with at least one container")
    if not all(isinstance(container, dict) for container in cast("list[object]", containers)):
        raise ValueError("containerDefinitions: must be a list of objects, each with name and image")
    return definition
