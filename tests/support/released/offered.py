"""Lists what dkronpy offers to its users, one item a line, and compares that with the list of a release."""

from __future__ import annotations

import ast
import inspect
import pkgutil
import re
import tomllib
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Any
from unittest import mock

import yaml

import dkronpy
from dkronpy.cli.base.context import ExitCode
from dkronpy.cli.commands import build_parser
from dkronpy.cli.completion_scripts import walk_commands
from dkronpy.cluster.config.settings import SETTING_KEYS
from dkronpy.executors import found
from dkronpy.plugins import packaged
from dkronpy.plugins.found import BrokenError
from tests.support.operations import METHODS, specification

_ROOT = Path(dkronpy.__file__).parents[1]
_LIBRARIES = ("dkronpy.client", "dkronpy.executors", "dkronpy.plugins")
"""The packages that other programs import."""


def offered() -> set[str]:
    return {
        *_api(specification()),
        *_commands(),
        *_installation(),
        *_prometheus_rules(),
        *_entry_point_groups(),
        *(line for name in _LIBRARIES for line in _library(import_module(name))),
    }


def gone(then: Iterable[str], now: Collection[str]) -> list[str]:
    """Return the items of an earlier list that today's list doesn't cover."""
    signatures = dict(line.split("(", 1) for line in now if line.endswith(")"))

    def kept(line: str) -> bool:
        name, _, old = line.partition("(")
        return line in now or (name in signatures and _takes_the_same_calls(old, signatures[name]))

    return sorted(line for line in then if not kept(line))


def _takes_the_same_calls(old: str, new: str) -> bool:
    """Whether each call that fits the old parameters also fits the new ones."""

    def read(parameters: str) -> tuple[list[str], set[str], set[str]]:
        """Return the names of the positional parameters, of all, and of those that are required."""
        words = re.findall(r"[\w*=]+", parameters)
        positional = re.findall(r"\w+", parameters.partition("*")[0])
        return positional, {word.rstrip("=") for word in words} - {"*"}, set(filter(str.isidentifier, words))

    old_positional, old_names, old_required = read(old)
    positional, names, required = read(new)
    return positional[: len(old_positional)] == old_positional and names >= old_names and required <= old_required


# ---- The API, the commands and the shipped files


def _api(document: dict[str, Any]) -> Iterator[str]:
    """Yield the routes with their parameters, and the fields of the schemas with their enumerated values."""

    def resolved(part: dict[str, Any]) -> dict[str, Any]:
        if "$ref" not in part:
            return part
        kind, name = part["$ref"].split("/")[-2:]
        return document["components"][kind][name]

    def values(schema: dict[str, Any]) -> Iterator[Any]:
        schema = resolved(schema)
        yield from filter(None, schema.get("enum", ()))
        for part in filter(None, (*schema.get("allOf", ()), schema.get("items"))):
            yield from values(part)

    for path, item in document["paths"].items():
        for method in item.keys() & METHODS:
            route = f"{method.upper()} {path}"
            yield route
            for parameter in (*item.get("parameters", ()), *item[method].get("parameters", ())):
                yield f"{route} ?{resolved(parameter)['name']}"
    for name, schema in document["components"]["schemas"].items():
        for part in (schema, *schema.get("allOf", ())):
            for field, described in part.get("properties", {}).items():
                yield f"{name}: {field}"
                yield from (f"{name}: {field} = {value}" for value in values(described))


def _commands() -> Iterator[str]:
    for node in walk_commands(build_parser()):
        command = " ".join(("dkron", *node.path))
        yield command
        yield from (f"{command} {name}" for option in node.options for name in option.names)
    for key in SETTING_KEYS.values():
        yield f"setting {key.name}"
        yield f"variable {key.variable}"
        yield f"dkron agent --{key.flag}"
    yield from (f"exit code {code.value}: {code.name}" for code in ExitCode)


def _installation() -> Iterator[str]:
    project = tomllib.loads((_ROOT / "pyproject.toml").read_text())["project"]
    yield from (f"program {name}" for name in project["scripts"])
    yield from (f"extra {name}" for name in project["optional-dependencies"])


def _prometheus_rules() -> Iterator[str]:
    for path in (_ROOT / "deploy" / "prometheus").glob("*alerts.yml"):
        for group in yaml.load(path.read_bytes(), yaml.CSafeLoader)["groups"]:
            for rule in group["rules"]:
                yield f"alert {rule['alert']}" if "alert" in rule else f"recording rule {rule['record']}"


# ---- The client and the plug-in interfaces


def _entry_point_groups() -> Iterator[str]:
    """Yield the groups in which dkronpy really looks for plug-ins."""
    with mock.patch("importlib.metadata.entry_points", return_value=()) as entry_points:
        with suppress(BrokenError):
            found.find("unknown")
        for kind in packaged.KINDS:
            with suppress(BrokenError):
                packaged.find(kind, "unknown")
    yield from (f"entry point group {call.kwargs['group']}" for call in entry_points.call_args_list)


def _library(package: ModuleType) -> Iterator[str]:
    """Yield what a package exports with all its members, and the names in each of its modules. The executors that come
    with dkronpy are used through jobs, so their modules don't count."""
    for name in package.__all__:
        path, thing = f"{package.__name__}.{name}", getattr(package, name)
        yield path
        if inspect.isclass(thing):
            yield from _members(path, thing)
    for _, name, _ in pkgutil.iter_modules(package.__path__):
        if not name.startswith("_") and not (
            package.__name__ == "dkronpy.executors" and name in found._BUILT_IN_CLASSES
        ):
            module = import_module(f"{package.__name__}.{name}")
            yield from (f"from {module.__name__} import {name}" for name in _public_names(module))


def _public_names(module: ModuleType) -> list[str]:
    """Return the names that a module defines or exports again."""
    names = list(getattr(module, "__all__", ()))
    for statement in ast.parse(inspect.getsource(module)).body:
        match statement:
            case ast.ClassDef(name=name) | ast.FunctionDef(name=name) | ast.AsyncFunctionDef(name=name):
                names.append(name)
            case ast.Assign(targets=[ast.Name(id=name)]) | ast.AnnAssign(target=ast.Name(id=name)):
                names.append(name)
            case ast.ImportFrom(names=aliases):
                names += [alias.name for alias in aliases if alias.asname == alias.name]
    return [name for name in names if not name.startswith("_") and name != "log" and hasattr(module, name)]


def _members(path: str, cls: type) -> Iterator[str]:
    """Yield the bases, attributes and methods of a class."""
    own = [base for base in cls.__mro__ if base.__module__.startswith("dkronpy.")]
    yield from (f"{path} is a {base.__name__}" for base in own[1:] if not base.__name__.startswith("_"))
    names = {name for base in own for name in (*vars(base), *inspect.get_annotations(base))}
    if inspect.isfunction(cls.__init__) and cls.__init__.__code__.co_filename.endswith(".py"):  # not a generated one
        yield f"{path}.__init__({_parameters(cls.__init__)})"
        names.update(re.findall(r"self\.(\w+)(?::.*)? = ", inspect.getsource(cls.__init__)))
    if extended := inspect.isabstract(cls):
        yield f"{path} leaves to subclasses: {', '.join(sorted(cls.__abstractmethods__))}"
    for name in names:
        member = getattr(cls, name, None)
        if name.startswith("_") and name not in ("__enter__", "__aenter__"):
            continue
        if not (inspect.isfunction(member) or inspect.ismethod(member)):
            yield f"{path}.{name}"
            continue
        prefix = "async " if inspect.iscoroutinefunction(member) else ""
        if extended:  # a package's own version of the method wouldn't take a new parameter, even an optional one
            yield f"{prefix}{path}.{name} gets exactly [{_parameters(member)}]"
        else:
            yield f"{prefix}{path}.{name}({_parameters(member)})"


def _parameters(function: Any) -> str:
    """Return the parameters as Python writes them, but without types and without the values of defaults."""
    plain = [
        parameter.replace(
            annotation=parameter.empty, default=parameter.empty if parameter.default is parameter.empty else ...
        )
        for parameter in inspect.signature(function).parameters.values()
    ]
    return str(inspect.Signature(plain))[1:-1].replace("Ellipsis", "")
