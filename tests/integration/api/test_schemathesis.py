"""A fuzzer sends requests based on openapi.yaml. The node must never answer with a 5xx or anything undocumented."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from dkronpy.api.openapi import find_openapi_file
from tests.conftest import FULL, sample
from tests.support.agents.api_node import GROUP, NODE
from tests.support.operations import specification

ROOT = Path(__file__).parents[3]
JOBS = 20
SECONDS = 300 if FULL else 16
CHECKS = (
    "not_a_server_error",
    "status_code_conformance",
    "content_type_conformance",
    "response_headers_conformance",
    "response_schema_conformance",
    "unsupported_method",
    "allow_header_conformance",
)
WITHOUT_COUNTING = """
[[operations]]
include-operation-id = "addExecutions"
parameters = { "query.count" = "false" }
"""
"""Only a leader counts imported executions. This node has none, so it would rightly answer with 503."""


@pytest.fixture
def port(tmp_path: Path) -> Iterator[int]:
    command = [sys.executable, "-m", "tests.support.agents.api_node", str(tmp_path), "0", str(JOBS)]
    with subprocess.Popen(command, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        try:
            yield int(process.stdout.readline())
            assert process.poll() is None, "the node has crashed"
        finally:
            process.terminate()


@pytest.mark.timeout(SECONDS + 300)  # Beside clusters, it gets a small share of a core for its 12 s of work.
@pytest.mark.parametrize("known", sample([True, False], True))
def test_all_answers_are_documented(tmp_path: Path, port: int, known: bool) -> None:
    """Use names of existing jobs and executions, or any others."""
    config = tmp_path / "schemathesis.toml"
    names = ", ".join(f'"job{number}"' for number in range(JOBS))
    parameters = f'[parameters]\n"path.job" = [{names}]\n"path.execution" = "{GROUP}-1-{NODE}"\n' if known else ""
    config.write_text(parameters + WITHOUT_COUNTING)
    command = [
        str(Path(sys.executable).with_name("schemathesis")),
        f"--config-file={config}",
        "run",
        str(find_openapi_file()),
        f"--url=http://127.0.0.1:{port}",
        f"--max-time={SECONDS // 2}",
        f"--checks={','.join(CHECKS)}",
        "--phases=examples,coverage,fuzzing",
        "--exclude-operation-id=events",  # endless stream
        *(f"--include-path={path}" for path in specification()["paths"]),
        "--request-timeout=60",
        "--warnings=off",
        "--generation-database=none" if FULL else "--generation-deterministic",
    ]
    done = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, check=False, env={**os.environ, "COLUMNS": "120"}
    )
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-2000:]
