"""Turns an exported chain and its steps back into one document. `client/short_form.py` does the opposite."""

from collections.abc import Sequence
from typing import Any, Final

from dkronpy.client.short_form import HEAD_FIELDS, SHARED_FIELDS, Fields, default_parents, rename_parents

_NOT_INHERITED: Final = (*HEAD_FIELDS, "name", "steps", "expected", "parameters")
_OWN_FIELDS: Final = (*_NOT_INHERITED, "on", "undoes", "executor", "executor_config", "chain", "first_step")


def collapse_steps(head: Fields, jobs: Sequence[Fields]) -> Fields:
    """The names of all `jobs` begin with that of the chain."""
    short_names = {job["name"]: job["name"].removeprefix(f"{head['name']}-") for job in jobs}
    common = {
        field: value
        for field, value in jobs[0].items()
        if field not in (*_OWN_FIELDS, *SHARED_FIELDS) and all(job.get(field) == value for job in jobs)
    }
    # A chain gets `intended` from its first step.
    chain = {field: value for field, value in head.items() if field not in ("steps", "intended")} | common
    inherited = {field: value for field, value in chain.items() if field not in _NOT_INHERITED}
    steps: list[Fields] = []
    for index, job in enumerate(jobs):
        step = _find_overrides(_with_long_notify(inherited), _with_long_notify(job))
        step = {"name": "", **step} | {"name": short_names[job["name"]]}
        if index and step.get("depends_on") in (default := default_parents(job, jobs[:index]), [default]):
            del step["depends_on"]
        step["parameters"] = [each for each in job.get("parameters", ()) if each not in head.get("parameters", ())]
        step |= {
            key: rename_parents(step[key], short_names) for key in ("depends_on", "parent_job", "undoes") if key in step
        }
        steps.append({key: value for key, value in step.items() if key not in ("chain", "first_step") and value != []})
    return {**chain, "steps": steps}


def _with_long_notify(job: Fields) -> Fields:
    return job if isinstance(job.get("notify", {}), dict) else job | {"notify": {"to": job["notify"]}}


def _find_overrides(inherited: Fields, own: Fields) -> Fields:
    """Return what a step has to write to end up with its `own` fields. Objects are merged, and null removes a field."""

    def override(outer: Any, value: Any) -> Any:
        return _find_overrides(outer, value) if isinstance(outer, dict) and isinstance(value, dict) else value

    changed = {key: override(inherited.get(key), value) for key, value in own.items() if value != inherited.get(key)}
    return changed | dict.fromkeys(key for key in inherited if key not in own)
