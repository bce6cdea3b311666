"""The dashboard has a text for every value the API may return, and its form uses every field it names."""

import re
from pathlib import Path

import pytest

from dkronpy.api.runs.explain_words import FireVerdict
from dkronpy.client.short_form import HEAD_FIELDS, SHARED_FIELDS
from dkronpy.core.model.dependency import StepCondition
from dkronpy.core.model.job import CatchupPolicy, Concurrency, Job, RetryTarget
from dkronpy.core.model.runs.execution import ExecutionState, Reason, Trigger
from dkronpy.core.options.executors import BUILT_IN_EXECUTORS, EXTERNAL_EXECUTOR
from dkronpy.core.values.document import writable_fields
from dkronpy.features import dashboard

STATIC = Path(dashboard.__file__).with_name("static")


def keys(file: str, name: str) -> set[str]:
    """Return the top-level keys of an object literal in a module."""
    text = (STATIC / file).read_text()
    begin = re.search(rf"\bconst {name} = \{{", text)
    assert begin is not None, f"{file} has no {name}"
    depth, outer = 1, ""
    for character in text[begin.end() :]:
        depth += (character == "{") - (character == "}")
        if depth == 0:
            break
        outer += character if depth == 1 else ""
    return set(re.findall(r"(\w+):", re.sub(r"'[^']*'", "", outer)))


@pytest.mark.parametrize(
    ("file", "name", "values"),
    [
        ("parts/state.js", "STATES", set(ExecutionState)),
        ("parts/state.js", "REASONS", set(Reason)),
        ("parts/state.js", "TRIGGERS", set(Trigger)),
        ("views/job/explain.js", "VERDICTS", set(FireVerdict)),
        ("views/job/summary.js", "OVERLAPS", set(Concurrency)),
    ],
)
def test_every_value_has_a_text(file: str, name: str, values: set[str]) -> None:
    assert keys(file, name) >= {str(value) for value in values}


def test_choices_of_the_form_match_the_model() -> None:
    text = (STATIC / "views/editor/fields.js").read_text()
    choices = {
        found[1]: set(re.findall(r"(\w+): '", found[2]))
        for found in re.finditer(r"path: '([\w.]+)'[^{}]*choices: \{([^}]*)\}", text)
    }
    assert choices == {
        "concurrency": {str(value) for value in Concurrency},
        "retry.on": {str(value) for value in RetryTarget},
        "on": {str(value) for value in StepCondition},
        "catchup.policy": {str(value) for value in CatchupPolicy},
    }


def test_the_form_has_fields_for_what_every_node_can_run() -> None:
    assert keys("views/editor/fields.js", "EXECUTORS") == {*BUILT_IN_EXECUTORS, EXTERNAL_EXECUTOR}


def test_fields_of_the_form_match_jobs() -> None:
    text = (STATIC / "views/editor/fields.js").read_text()
    paths = {path.split(".")[0] for path in re.findall(r"path: '([\w.]+)'", text)}
    assert paths <= {field.name for field in writable_fields(Job)}


def test_modules_are_small_and_have_licences() -> None:
    for file in STATIC.rglob("*"):
        if file.suffix in (".js", ".css") and "vendor" not in file.parts:
            lines = file.read_text().splitlines()
            assert len(lines) <= 400, file
            assert lines[0].startswith(("//", "/*")), f"{file} has no comment that describes it"
    for name in ("preact", "signals", "htm", "uplot", "diff", "diff3", "codemirror"):
        assert "copyright" in (STATIC / "vendor" / f"{name}.LICENSE").read_text().lower()


@pytest.mark.parametrize(("name", "fields"), [("HEAD_FIELDS", HEAD_FIELDS), ("SHARED_FIELDS", SHARED_FIELDS)])
def test_the_form_knows_the_fields_of_a_chain(name: str, fields: tuple[str, ...]) -> None:
    listed = (STATIC / "views/editor/chain-fields.js").read_text().partition(f"const {name} = [")[2].partition("]")[0]
    assert re.findall(r"'(\w+)'", listed) == list(fields)
