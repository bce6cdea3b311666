"""Describes the providers of `retry-join`, from their options and the docstrings of their `find` functions."""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from importlib import import_module

from dkronpy.cluster.discovery.providers import PROVIDERS, ProviderOptions


def render() -> str:
    return "\n\n".join(_section(name, options) for name, options in PROVIDERS.items())


def _section(name: str, options: ProviderOptions) -> str:
    description = inspect.getdoc(import_module(f"dkronpy.cluster.discovery.{name}").find)
    if not description:
        raise ValueError(f"the function `find` of the provider {name} needs a docstring")
    facts = {
        "Required options": _as_code(options.required),
        "Options": _as_code(options.optional),
        "Defaults": _as_code(f"{option}={value}" for option, value in options.defaults.items()),
    }
    for option, (default, *others) in options.choices.items():
        facts[f"`{option}`"] = f"`{default}` (default), {_as_code(others)}"
    if options.extra:
        facts["[Extra to install](../start/install.md)"] = f"`{options.extra}`"
    items = "\n".join(f"- {label}: {text}" for label, text in facts.items() if text)
    return f"### {name}\n\n{description}\n\n{items}"


def _as_code(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)
