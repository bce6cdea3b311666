"""Defines the options of `kubernetes` jobs, and parses the template of their pod."""

import re
from typing import Annotated, Any, Final, NamedTuple, cast

from dkronpy.core.options.strict import STRICT_DESCRIPTION
from dkronpy.core.values.placeholders import has_placeholders
from dkronpy.executors.contract import ExecutorOptions
from dkronpy.plugins.options import Command, Duration, Size
from dkronpy.util.kubernetes.objects import Object, object_at

_GENERATED_LABELS: Final = frozenset(
    ("controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name")
)
"""Kubernetes sets these labels for one Job. They are dropped from templates, which may be copied from an old Job."""
_KEYS_CONTAINING_MODES: Final = frozenset(("configMap", "secret", "downwardAPI", "projected", "sources", "items"))
_NAMESPACE_PATTERN: Final = re.compile(r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?")


class PodTemplate(NamedTuple):
    """A parsed template. `metadata` has the Job's labels and annotations, and `pod` is the pod's spec."""

    metadata: Object
    pod_metadata: Object
    pod: Object
    namespace: str = ""
    deadline: int | None = None
    """How long, in seconds, the Job may take."""


def read_template(text: str) -> PodTemplate:
    """Read a Job, a pod template, or a pod's spec. Raises ValueError."""
    from dkronpy.util.files.documents import parse_single_document  # Workers start without PyYAML.

    parsed: object = parse_single_document(text)
    if not isinstance(parsed, dict):
        raise ValueError("must be an object: write a Job, a pod template or a pod's spec")
    document = cast("Object", parsed)
    kind = document.get("kind", "Job")
    if kind not in ("Job", "Pod"):
        raise ValueError(f"is a {str(kind)[:80]}: write a Job, a pod template or a pod's spec")
    if "containers" in document:
        return PodTemplate({}, {}, _parse_pod_spec(document, "containers"))
    metadata = object_at(document, "metadata")
    spec = object_at(document, "spec")
    namespace = str(metadata.get("namespace") or "")
    if "template" not in spec:
        return PodTemplate({}, _filter_metadata(metadata), _parse_pod_spec(spec, "spec.containers"), namespace)
    for field in ("completions", "parallelism"):
        if spec.get(field, 1) not in (1, None):
            raise ValueError(f"spec.{field}: must be 1, because each run has one pod: remove it")
    deadline: object = spec.get("activeDeadlineSeconds")
    if deadline is not None and (not isinstance(deadline, int) or deadline < 1):
        raise ValueError("spec.activeDeadlineSeconds: must be a whole number from 1")
    template = object_at(spec, "template")
    pod = _parse_pod_spec(object_at(template, "spec"), "spec.template.spec.containers")
    pod_metadata = object_at(template, "metadata")
    return PodTemplate(_filter_metadata(metadata), _filter_metadata(pod_metadata), pod, namespace, deadline)


def _parse_pod_spec(spec: Object, path: str) -> Object:
    containers: object = spec.get("containers")
    if not isinstance(containers, list) or not containers:
        raise ValueError(f"{path}: is missing: write at least one container")
    for key in ("initContainers", "containers"):
        for index, container in enumerate(cast("list[object]", spec.get(key) or [])):
            if not isinstance(container, dict) or not isinstance(cast("Object", container).get("name"), str):
                raise ValueError(f"{path.replace('containers', key)}[{index}].name: is missing: write one")
    return {**spec, "volumes": _convert_modes(spec.get("volumes") or [])}


def _convert_modes(value: Any) -> Any:
    """Convert file modes such as "0440" in volumes to numbers. Kubernetes reads them as octal, as YAML 1.1 does."""
    if isinstance(value, list):
        return [_convert_modes(item) for item in cast("list[Any]", value)]
    if not isinstance(value, dict):
        return value
    converted: dict[str, Any] = {}
    for key, item in cast("dict[str, Any]", value).items():
        if key in ("mode", "defaultMode") and isinstance(item, str) and item[:1] == "0" and item.isdecimal():
            converted[key] = int(item, 8)
        else:
            converted[key] = _convert_modes(item) if key in _KEYS_CONTAINING_MODES else item
    return converted


def _filter_metadata(metadata: Object) -> Object:
    """Return the labels and annotations that a new Job or pod can take over."""
    labels = {name: text for name, text in object_at(metadata, "labels").items() if name not in _GENERATED_LABELS}
    return {"labels": labels, "annotations": object_at(metadata, "annotations")}


class KubernetesOptions(ExecutorOptions, frozen=True, kw_only=True):
    image: Annotated[str, "The image, such as alpine:3.20. For more than one container, write a template instead."] = ""
    command: Annotated[Command, "The command and its arguments, which replace the image's entrypoint."] = ()
    shell: Annotated[bool, "Runs the command with the image's /bin/sh. Needed for pipes, > and &&."] = False
    strict: Annotated[bool, STRICT_DESCRIPTION] = False
    env: Annotated[dict[str, str], "Environment variables, also for the containers of a template."] = {}  # noqa: RUF012
    mem_limit: Annotated[Size, "The most memory that the container may use."] = 0
    cpus: Annotated[float, "How many CPUs the container may use, such as 0.5."] = 0
    template: Annotated[str, "A Job, a pod template or a pod's spec, in YAML or JSON, instead of an image."] = ""
    template_file: Annotated[str, "The path of a template on the node."] = ""
    namespace: Annotated[str, "Where the Job is created. Default: the template's, else the agent's."] = ""
    start_timeout: Annotated[Duration, "How long the pod may take to start: to find a node and pull its images."] = 600

    def __post_init__(self) -> None:
        sources = [name for name in ("image", "template", "template_file") if getattr(self, name)]
        if not sources:
            raise ValueError("image: is empty: write an image, or a template")
        if len(sources) > 1:
            raise ValueError(f"{sources[1]}: can't be combined with {sources[0]}: remove one of them")
        if not self.image:
            for name in ("command", "mem_limit", "cpus"):
                if getattr(self, name):
                    raise ValueError(f"{name}: write it into the template: it is for jobs with an image")
        if self.shell and not self.command:
            raise ValueError("shell: has nothing to run: write image and command, or remove shell")
        for name in ("mem_limit", "cpus"):
            if getattr(self, name) < 0:
                raise ValueError(f"{name}: must not be negative")
        if self.namespace and not (has_placeholders(self.namespace) or _NAMESPACE_PATTERN.fullmatch(self.namespace)):
            raise ValueError("namespace: must have at most 63 characters of a-z, 0-9 and '-'")
        if self.template and not has_placeholders(self.template):
            try:
                read_template(self.template)
            except ValueError as error:
                raise ValueError(f"template: {error}") from None
