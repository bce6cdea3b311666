"""Turns the exported jobs of a chain back into one document with `steps`. `client/short_form.py` does the opposite."""

from collections.abc import Sequence

from dkronpy.client.short_form import HEAD_FIELDS as FIRST_STEP_FIELDS
from dkronpy.client.short_form import Fields, default_parents, rename_parents

_OWN_FIELDS = ("name", "on", "depends_on", "parent_job", "executor", "executor_config")


def collapse_steps(chain: str, jobs: Sequence[Fields]) -> Fields:
    """The jobs come after their parents, and all their names begin with that of the chain."""
    first = jobs[0]
    short_names = {job["name"]: job["name"].removeprefix(f"{chain}-") for job in jobs}
    common = {
        field: value
        for field, value in first.items()
        if field in FIRST_STEP_FIELDS or (field not in _OWN_FIELDS and all(job.get(field) == value for job in jobs))
    }
    steps: list[Fields] = []
    for index, job in enumerate(jobs):
        inherited = common.keys() - FIRST_STEP_FIELDS if index else common.keys()
        step = {field: value for field, value in job.items() if field not in (*inherited, "first_step")}
        step["name"] = short_names[job["name"]]
        if index:
            default = default_parents(job, jobs[:index])
            if step.get("depends_on") in (default, [default]):
                del step["depends_on"]
            step["parameters"] = [each for each in job.get("parameters", ()) if each not in first.get("parameters", ())]
            step |= {key: rename_parents(step[key], short_names) for key in ("depends_on", "parent_job") if key in step}
        steps.append({field: value for field, value in step.items() if value != []})
    shared = {field: value for field, value in common.items() if field not in ("chain", "first_step")}
    return {"name": chain, **shared, "steps": steps}
