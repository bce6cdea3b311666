"""Runs of dsari as executions, with their output."""

import base64
import gzip
import hashlib
import json
from pathlib import Path
from typing import Any

import pytest

from dkronpy.core.model.runs.execution_spec import MAX_OUTPUT_PART_BYTES
from dkronpy.features.migration.sources.dsari.runs import DsariRun
from dkronpy.features.migration.sources.dsari.transfer import (
    DsariOutputError,
    build_execution_uploads,
    convert_run,
    output_size,
)


def run(trigger: dict[str, Any] | None = None, data: dict[str, Any] | None = None) -> DsariRun:
    times = (10**18, 10**18, 10**18 + 1000, 10**18 + 2000)
    return DsariRun("a b", "id1", *times, 0, "file", json.dumps(trigger or {}), json.dumps(data or {}))


def test_trigger_and_returned_data() -> None:
    trigger = {"type": "release", "description": "1.2", "environment": {"A": "1"}, "files": [1], "schedule_time": 5}
    found, left_out = convert_run(run(trigger, {"return_data": {"rows": 3, "share": float("nan")}}))
    assert left_out == ()
    assert found["trigger"] == "file"
    assert (found["trigger_type"], found["trigger_description"], found["env"]) == ("release", "1.2", {"A": "1"})
    assert found["trigger_data"] == {"files": [1], "schedule_time": 5}
    assert found["return_data"] == {"rows": 3, "share": "NaN"}


def test_leaves_out_only_what_is_rejected() -> None:
    found, left_out = convert_run(run({"type": "x", "description": "y" * 2000}, {"return_data": "z" * 200_000}))
    assert "trigger_description" not in found
    assert "return_data" not in found
    assert found["trigger_type"] == "x"
    assert len(left_out) == 2
    assert all(text.startswith("id1: ") for text in left_out)


def test_long_output_comes_in_parts(tmp_path: Path) -> None:
    folder = tmp_path / "runs" / "a b" / "id1"
    folder.mkdir(parents=True)
    output = bytes(range(256)) * 10_000
    (folder / "output.txt.gz").write_bytes(gzip.compress(output))
    parts = list(build_execution_uploads(run(), tmp_path))
    assert [part["output_offset"] for part in parts] == [0, MAX_OUTPUT_PART_BYTES, 2 * MAX_OUTPUT_PART_BYTES]
    assert b"".join(base64.b64decode(part["output_base64"]) for part in parts) == output
    whole = (len(output), hashlib.sha256(output).hexdigest())
    assert {(part["output_size"], part["output_sha256"]) for part in parts} == {whole}
    assert output_size(tmp_path, run(), None) == len(output)
    assert 5 < output_size(tmp_path, run(), 5) < len(output)


def test_damaged_output_is_named(tmp_path: Path) -> None:
    folder = tmp_path / "runs" / "a b" / "id1"
    folder.mkdir(parents=True)
    (folder / "output.txt.gz").write_bytes(gzip.compress(b"x" * 1000)[:-9])
    with pytest.raises(DsariOutputError, match=r"id1/output\.txt\.gz can't be read"):
        list(build_execution_uploads(run(), tmp_path))
