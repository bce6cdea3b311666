"""Builds the request that starts a job's task in Amazon ECS, and derives the job's result from the stopped task."""

import re
from typing import Final

from dkronpy.core.options.shell import SHELL_ARGV
from dkronpy.core.options.strict_code import build_shell_words
from dkronpy.executors.contract import Context, Failed
from dkronpy.executors.ecs.options import EcsOptions, Json

_SHELL_ENTRYPOINT_PATTERN: Final = re.compile(r".*sh(?: \S+)* -[a-z]*c")


def build_run_request(options: EcsOptions, context: Context, definition: Json) -> Json:
    """Return the fields of RunTask that follow from the job. Raises Failed."""
    container = _find_main_container(options, definition)
    override: Json = {"name": container["name"], "environment": _build_environment(options, context, container)}
    if options.overrides:
        prefix = _shell_prefix(container) if options.shell else ()
        override["command"] = [*prefix, *build_shell_words(options.overrides, strict=options.shell and options.strict)]
    request: Json = {
        "cluster": options.cluster,
        "taskDefinition": definition["taskDefinitionArn"],
        "overrides": {"containerOverrides": [override]},
    }
    if options.fargate:
        request["launchType"] = "FARGATE"
    if options.subnet:
        public = "ENABLED" if options.fargate and options.assign_public_ip else "DISABLED"
        network: Json = {"subnets": list(options.subnet), "assignPublicIp": public}
        if options.security_group:
            network["securityGroups"] = list(options.security_group)
        request["networkConfiguration"] = {"awsvpcConfiguration": network}
    if options.propagate_tags != "NONE":
        request["propagateTags"] = options.propagate_tags
    if options.enable_execute_command:
        request["enableExecuteCommand"] = True
    return request


def _shell_prefix(container: Json) -> tuple[str, ...]:
    """Return the arguments that precede a script. ECS can't replace an entrypoint, which may already be `sh -c`."""
    entrypoint: list[str] = container.get("entryPoint") or []
    return () if _SHELL_ENTRYPOINT_PATTERN.fullmatch(" ".join(entrypoint)) else SHELL_ARGV


def _find_main_container(options: EcsOptions, definition: Json) -> Json:
    containers: dict[str, Json] = {container["name"]: container for container in definition["containerDefinitions"]}
    fix = f"write {' or '.join(containers)}"
    if not options.service:
        if options.overrides and len(containers) > 1:
            raise Failed(f"service: is empty, but overrides is for one of several containers: {fix}")
        return next(iter(containers.values()))
    if options.service not in containers:
        raise Failed(f"service: the task definition has no container {options.service}: {fix}")
    return containers[options.service]


def _build_environment(options: EcsOptions, context: Context, container: Json) -> list[Json]:
    """Return the variables to add to a container. The job's and the trigger's variables override the container's own,
    but dkronpy's cluster-wide variables don't."""
    defined = {variable["name"] for key in ("environment", "secrets") for variable in container.get(key, ())}
    kept = defined - options.env.keys() - context.overrides.keys()
    return [{"name": name, "value": text} for name, text in context.env.items() if name not in kept]


# ---- The result.

_NORMAL_STOP_CODE: Final = "EssentialContainerExited"
_SIGNAL_EXIT_CODES: Final = (137, 143)
"""The exit codes after KILL and TERM, with which ECS ends the other containers once an essential one has ended."""


def get_task_result(task: Json, definition: Json, service: str) -> tuple[int, str]:
    """Return a stopped task's exit code, and an explanation if the code alone is not enough. The job's container
    must end with 0. Another essential container must not fail by itself, because ECS then interrupts the job's."""
    essential: list[Json] = [each for each in definition["containerDefinitions"] if each.get("essential", True)]
    # AWS's examples list the log router first.
    name = service or min(essential, key=lambda each: "firelensConfiguration" in each)["name"]
    containers: dict[str, Json] = {each["name"]: each for each in task.get("containers", ())}
    own = containers.pop(name, {"name": name})
    sidecars = [containers[each["name"]] for each in essential if each["name"] in containers]
    counted = [own, *(each for each in sidecars if not _was_stopped_by_ecs(each))]
    failed = sorted((each for each in counted if each.get("exitCode") != 0), key=_was_stopped_by_ecs)
    exited_normally = task.get("stopCode", _NORMAL_STOP_CODE) == _NORMAL_STOP_CODE
    if exited_normally and not failed:
        return 0, ""
    exit_code: int | None = next((each["exitCode"] for each in failed if "exitCode" in each), None)
    reasons = [f"container {each['name']}: {each['reason']}" for each in failed if each.get("reason")]
    if not exited_normally or exit_code is None:
        reasons.insert(0, f"ECS has stopped the task: {task.get('stoppedReason') or 'it gives no reason'}")
    elif sidecars and not service and _was_stopped_by_ecs(failed[0]):
        reasons.append(f"container {name} was killed; if it is only a sidecar, set service to the job's container")
    return exit_code or 1, "; ".join(reasons)


def _was_stopped_by_ecs(container: Json) -> bool:
    return container.get("exitCode") in _SIGNAL_EXIT_CODES and not container.get("reason")
