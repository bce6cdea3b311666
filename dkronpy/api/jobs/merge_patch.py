"""Merges a patch into a job, as RFC 7396 says."""

from typing import Any, cast

from dkronpy.api.jobs.kept_fields import KEPT_FIELDS, MEMBERSHIP_FIELDS
from dkronpy.core.model.job import Job
from dkronpy.core.options.script_fields import to_long_patch
from dkronpy.core.values import environment


def apply_job_patch(job: Job, patch: dict[str, Any]) -> dict[str, Any]:
    """Return the job as a JSON object, with the patch merged into it. An object for the job's `env` changes
    single variables, although the job shows them as text. Raises SpecError."""
    shown = job.to_document()
    patch = to_long_patch(patch, job.executor)
    config = patch.get("executor_config")
    if job.executor == "shell" and isinstance(config, dict) and isinstance(config.get("env"), dict):
        env = environment.parse_environment(job.executor_config.get("env") or "{}")
        shown["executor_config"] = {**job.executor_config, "env": env}
    if patch.get("chain", True) in ("", None):
        patch = dict.fromkeys(MEMBERSHIP_FIELDS) | patch
    return dict.fromkeys(KEPT_FIELDS) | merge_patch(shown, patch)  # What the patch has removed must not be kept.


def merge_patch(target: Any, patch: Any) -> Any:
    """Apply an RFC 7396 merge patch: merge objects, remove keys set to null, replace anything else. The recursion is
    safe, because decoding JSON limits the depth."""
    if not isinstance(patch, dict):
        return patch
    result = {**target} if isinstance(target, dict) else dict[str, Any]()
    for key, value in cast("dict[str, Any]", patch).items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = merge_patch(result.get(key), value)
    return result
