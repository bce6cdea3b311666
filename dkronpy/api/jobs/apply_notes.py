"""Says in a line each where a job will do something that its file doesn't say. Jobs with the same note share a line."""

from collections.abc import Container, Iterator

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.member import strip_tag_count
from dkronpy.core.values.placeholders import find_variable_names


def describe_additions(job: Job, as_written: Job, named: Container[str], old: Job | None) -> Iterator[str]:
    """`named` are the fields in the file."""
    if job.approval is not None and "approval" not in named:
        yield "it keeps its approval, which the file leaves out. To remove it, write approval: null"
    for option, text in () if job is as_written else job.executor_config.items():
        written = as_written.executor_config.get(option)
        if text == written or (old is not None and text == old.executor_config.get(option)):
            continue
        if written is None:
            opposite = "false" if text == "true" else "null"
            yield f"it gets the default {option}: {text}. To do without, write {option}: {opposite}"
        elif names := sorted({*find_variable_names(text)} - {*find_variable_names(written)}):
            yield f"each run fills in {', '.join(names)} in its {option}. To keep the text, write intended: [{option}]"


def describe_default_nodes(job: Job, old: Job | None) -> Iterator[str]:
    """The `job` has no tags in its file."""
    if old is not None and _nodes_of(old) != _nodes_of(job) and job.parents:
        yield f"it moves from {_nodes_of(old)} to {_nodes_of(job)}, because it has no tags and follows its parents"
    elif old is not None and old.tags and old.parents and not job.parents:
        yield f"it moves from {_nodes_of(old)} to {_nodes_of(job)}, because it has neither tags nor parents now"
    elif old is None and job.tags:
        yield f"it has no tags, so it runs on {_nodes_of(job)}, like its parents"


def _nodes_of(job: Job) -> str:
    tags = " and ".join(f"{key}={strip_tag_count(value)}" for key, value in job.tags.items())
    return f"a node with {tags}" if tags else "every node" if job.runs_on_every_node else "any node"
