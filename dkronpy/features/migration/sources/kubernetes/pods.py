"""Reads the pods of CronJobs."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, Final, cast

from dkronpy.core.values.fields import check_env_name
from dkronpy.core.values.scalars import text_of
from dkronpy.features.migration.importer.changes import ChangeKind
from dkronpy.features.migration.importer.dump import Json
from dkronpy.features.migration.importer.mapped import JobDraft, argument_list
from dkronpy.util.files.documents import with_texts

# ---- Reads the fields of Kubernetes' objects. The functions raise ValueError that names the field.

Object = Mapping[str, Any]
_DEFAULTS: Final = {"completions": 1, "parallelism": 1}
"""Values with no effect."""
_BOOLEANS: Final = {
    **dict.fromkeys(("y", "yes", "true", "on"), True),
    **dict.fromkeys(("n", "no", "false", "off"), False),
}
"""Booleans of YAML 1.1, which Kubernetes reads."""


def object_at(source: Object, key: str, path: str = "") -> Object:
    value = source.get(key)
    if value is None:
        return {}
    if not isinstance(value, dict):
        raise ValueError(f"{path}{key}: must be an object")
    return value


def objects_at(source: Object, key: str) -> list[Object]:
    value: object = source.get(key) or []
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in cast("list[object]", value)):
        raise ValueError(f"{key}: must be a list of objects")
    return value


def text_at(source: Object, key: str) -> str:
    value = source.get(key)
    if value is None:
        return ""
    if (written := text_of(value)) is None:
        raise ValueError(f"{key}: must be a string")
    return written


def boolean_at(source: Object, key: str) -> bool:
    text = text_at(source, key)
    if text.lower() not in ("", *_BOOLEANS):
        raise ValueError(f"{key}: {text[:80]!r} must be true or false")
    return _BOOLEANS.get(text.lower(), False)


def whole_at(source: Object, key: str) -> int | None:
    text = text_at(source, key)
    if text and not re.fullmatch(r"(?:0|[1-9][0-9]{0,17})(?:\.0+)?", text, re.ASCII):
        raise ValueError(f"{key}: must be a whole number from 0")
    return int(text.partition(".")[0]) if text else None


def note_left_out(draft: JobDraft, section: Object, known: frozenset[str], path: str) -> None:
    """Report the fields of an object that are not imported."""
    for key, value in section.items():
        if key not in known and value not in (None, [], {}) and _DEFAULTS.get(key) != value:
            draft.note(ChangeKind.LEFT_OUT, f"{path}{key} is not imported")


# ---- Turns the pod of a CronJob into what a job runs: a Job in the cluster, or a command on the node.

CLUSTER: Final = "kubernetes"
"""The runtime that keeps the whole pod: the executor of this name."""
_REFERENCE: Final = re.compile(r"\$\$|\$\(([A-Za-z_][A-Za-z0-9_.-]*)\)")
_POD: Final = frozenset({"containers", "restartPolicy", "terminationGracePeriodSeconds"})
_CONTAINER: Final = frozenset({"name", "image", "command", "args", "env", "workingDir"})


def add_executor(draft: JobDraft, job_template: Object, namespace: str, runtime: str) -> None:
    """Add the executor and its config to a job. Without a runtime, it is a command if the pod has just one. Raises
    ValueError."""
    job = object_at(job_template, "spec", "spec.jobTemplate.")
    pod = object_at(object_at(job, "template", "jobTemplate.spec."), "spec", "template.")
    containers = objects_at(pod, "containers")
    if not containers:
        raise ValueError("template.spec.containers: is missing: write at least one container")
    if runtime == CLUSTER:
        executor, config = CLUSTER, _in_cluster(job_template, namespace)
    elif not runtime and (len(containers) > 1 or not containers[0].get("command")):
        executor, config = CLUSTER, _in_cluster(job_template, namespace)
        why = "it has several containers" if len(containers) > 1 else "its command is inside its image"
        draft.note(ChangeKind.MEANING, f"{why}, so it still runs in the cluster: its nodes must be agents there")
    else:
        executor, config = "shell", _on_node(draft, pod, runtime)
    if (limit := whole_at(job, "activeDeadlineSeconds")) is not None:
        config["timeout"] = f"{limit}s"
        draft.note(ChangeKind.MEANING, "activeDeadlineSeconds limited all attempts together; here it limits each one")
    grace = whole_at(pod, "terminationGracePeriodSeconds")
    config["kill_grace"] = f"{30 if grace is None else grace}s"
    if text_at(pod, "restartPolicy") == "OnFailure":
        draft.note(
            ChangeKind.MEANING, "restartPolicy: OnFailure restarted the container in its pod; here it is a retry"
        )
    draft.document |= {"executor": executor, "executor_config": config}


def _in_cluster(job_template: Object, namespace: str) -> Json:
    template = _described(job_template["spec"]["template"])
    if metadata := _metadata(job_template):
        template = {"metadata": metadata, "spec": {"template": template}}
    config = {"template": json.dumps(with_texts(template), ensure_ascii=False, indent=2)}
    return {**config, "namespace": namespace} if namespace else config


def _described(pod_template: Object) -> Json:
    metadata = _metadata(pod_template)
    return {**({"metadata": metadata} if metadata else {}), "spec": pod_template["spec"]}


def _metadata(source: Object) -> Json:
    metadata = object_at(source, "metadata")
    return {key: metadata[key] for key in ("labels", "annotations") if metadata.get(key)}


def _on_node(draft: JobDraft, pod: Object, runtime: str) -> Json:
    containers = objects_at(pod, "containers")
    if len(containers) != 1:
        fix = "use --runtime kubernetes to keep them all"
        raise ValueError(
            f"template.spec.containers: it has {len(containers)} containers, but a job runs one command: {fix}"
        )
    container = containers[0]
    env = _env(draft, container)
    command = _words(container, "command", env)
    arguments = _words(container, "args", env)
    image, folder = text_at(container, "image"), text_at(container, "workingDir")
    if runtime:
        line = [*runtime.split(), "run", "--rm", *(f"--env={name}" for name in env)]
        line += [f"--workdir={folder}"] if folder else []
        line += [f"--entrypoint={command[0]}"] if command else []
        config = argument_list([*line, image, *command[1:], *arguments], env)
    else:
        config = argument_list([*command, *arguments], env)
        if folder:
            config["cwd"] = folder
        draft.note(
            ChangeKind.MEANING,
            f"it ran in the image {image}; here the command must be installed on the nodes, unless you set --runtime",
        )
    note_left_out(draft, pod, _POD, "template.spec.")
    note_left_out(draft, container, _CONTAINER, "template.spec.containers[0].")
    return config


def _env(draft: JobDraft, container: Object) -> dict[str, str]:
    env: dict[str, str] = {}
    for index, entry in enumerate(objects_at(container, "env")):
        name = text_at(entry, "name")
        try:
            check_env_name(name)
        except ValueError as error:
            raise ValueError(f"template.spec.containers[0].env[{index}].name: {error}") from error
        if "valueFrom" in entry:
            source = next(iter(object_at(entry, "valueFrom")), "nothing")
            draft.note(
                ChangeKind.LEFT_OUT, f"env {name} came from {source}, which the import can't read: set it yourself"
            )
        else:
            env[name] = _replaced(text_at(entry, "value"), env)
    return env


def _words(container: Object, key: str, env: Mapping[str, str]) -> list[str]:
    value: object = container.get(key) or []
    words = [text_of(word) for word in cast("list[object]", value)] if isinstance(value, list) else [None]
    if None in words:
        raise ValueError(f"template.spec.containers[0].{key}: must be a list of strings")
    return [_replaced(word, env) for word in words if word is not None]


def _replaced(text: str, env: Mapping[str, str]) -> str:
    """Replace `$(NAME)` with the value of an earlier variable, and `$$` with a dollar sign."""
    return _REFERENCE.sub(lambda match: env.get(match[1], match[0]) if match[1] else "$", text)
