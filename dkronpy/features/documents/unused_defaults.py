"""Leaves out the options that a job or step inherits in a file, and that are meant for jobs with another executor."""

from collections.abc import Callable, Collection

from dkronpy.client.short_form import ALL_OPTIONS, WORK_OPTIONS, Fields, FileJob
from dkronpy.core.options import executors
from dkronpy.core.options.options import PluginDescription, option_types
from dkronpy.core.values.scalars import object_or_empty

type AskServer = Callable[[str], PluginDescription | None]


def without_unused_defaults(job: FileJob, ask_server: AskServer) -> Fields:
    """An option that not even the executor of its own place has is a mistake, and stays for the validation."""
    own, *outer = (part.fields for part in job.parts)
    config = object_or_empty(job.fields.get("executor_config"))
    inherited = config.keys() - {*own, *object_or_empty(own.get("executor_config")), *WORK_OPTIONS}
    known = _find_options(job.fields.get("executor") or "shell", ask_server) if outer and inherited else None
    if known is None or not (unused := inherited.difference(known)):
        return job.fields
    meant_for = [part["executor"] for part in outer if part.get("executor")] or executors.BUILT_IN_EXECUTORS
    unused &= {*ALL_OPTIONS, *(option for name in meant_for for option in _find_options(name, ask_server) or ())}
    return job.fields | {"executor_config": {name: value for name, value in config.items() if name not in unused}}


def _find_options(executor: object, ask_server: AskServer) -> Collection[str] | None:
    """Return the options of an executor, or None if it is not known."""
    if (name := str(executor).lower()) == executors.EXTERNAL_EXECUTOR:
        return ()
    if executors.find_executor(name) is None:
        from dkronpy.executors.found import installed  # Loading the executors takes longer than applying most files.

        installed()
    description = executors.find_executor(name) or ask_server(name)
    return None if description is None else option_types(description)
