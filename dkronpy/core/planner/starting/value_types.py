"""Tells a node the types of a run's variables, which decide how JSON and SQL get them, and which ones it may lack."""

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final

import msgspec
from msgspec.structs import replace

from dkronpy.core.model.job import Job
from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.parameter import Parameter, ParameterType
from dkronpy.core.model.runs.execution import Execution, ParentRun
from dkronpy.core.planner.starting.chain_variables import name_parent_values
from dkronpy.core.values.placeholders import find_variable_names
from dkronpy.core.values.places import NULL_TYPE

_JSON_TYPES: Final = {"[": "json", "{": "json", '"': "string", "t": "boolean", "f": "boolean", "n": NULL_TYPE}
"""By the first character of a value that is no number."""


def with_types(dispatch: Dispatch, execution: Execution, job: Job, find_job: Callable[[str], Job | None]) -> Dispatch:
    """A handler runs because something went wrong, so the values that it lacks are empty, and null in JSON and SQL."""
    if not (job.parameters or job.parents):
        return dispatch
    named = {name for text in dispatch.config.values() for name in find_variable_names(text)}
    own = dispatch.env.keys() | dispatch.overrides.keys()
    types: dict[str, str] = {}
    if inherited := (named & dispatch.chain_env.keys()) - own:
        found, _ = name_parent_values(execution, partial(_list_parent_types, find_job), _list_data_types)
        types = {name: found[name] for name in inherited if name in found}
    types |= {each.name: _type_of(each, dispatch.overrides.get(each.name, "")) for each in job.parameters}
    chain_env = dispatch.chain_env
    if job.is_handler:
        missing = named - own - chain_env.keys()
        types |= dict.fromkeys(missing, NULL_TYPE)
        # The last release reads no types. Variables that only a script names stay unset, so that `set -u` guards it.
        chain_env = {name: "" for name in sorted(missing) if name.startswith("PARENT_")} | chain_env
    return replace(dispatch, types=types, chain_env=chain_env)


def _type_of(parameter: Parameter, value: str) -> str:
    """Only a string can be empty. Any other parameter is then optional, and has no value."""
    return parameter.value_type.value if value or parameter.value_type is ParameterType.STRING else NULL_TYPE


def _list_parent_types(find_job: Callable[[str], Job | None], run: ParentRun) -> Iterator[tuple[str, str]]:
    yield "JOB", ParameterType.STRING.value
    parent = find_job(run.job)
    for parameter in parent.parameters if parent else ():
        if parameter.name in run.parameters:
            yield f"PARAM_{parameter.name}", _type_of(parameter, run.parameters[parameter.name])
    yield from _list_data_types(run.return_data)


def _list_data_types(by_node: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    for data in set(by_node.values()):
        yield "DATA", "json"
        try:
            fields = msgspec.json.decode(data, type=dict[str, msgspec.Raw])
        except msgspec.DecodeError, RecursionError:
            continue  # Only an object has keys.
        for key, raw in fields.items():
            text = bytes(raw).decode()
            yield f"DATA_{key}", _JSON_TYPES.get(text[0], "integer" if text.lstrip("-").isdigit() else "number")
