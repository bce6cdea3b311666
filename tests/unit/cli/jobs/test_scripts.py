"""`--script`, and the scripts that files for `dkron apply` name."""

from pathlib import Path

import pytest

from tests.support.outside.fake_api import FakeServer
from tests.unit.cli.conftest import Dkron


@pytest.fixture
def file(server: FakeServer, tmp_path: Path) -> Path:
    """A job's file, beside which there is a script."""
    server.on("POST", "/v1/apply", [{"kind": "job", "name": "a", "action": "created", "changes": []}])
    (tmp_path / "a.sh").write_bytes(b"\xef\xbb\xbf#!/bin/sh\r\ndate")
    return tmp_path / "a.yml"


@pytest.mark.parametrize("line", ["script_file: a.sh", "script: ./a.sh", "executor_config: {script: a.sh}"])
def test_a_path_is_read_beside_the_file(dkron: Dkron, server: FakeServer, file: Path, line: str) -> None:
    file.write_text(f"name: a\n{line}")
    assert dkron("apply", str(file.parent)).code == 0
    (job,) = server.seen("POST")[0].body["jobs"]
    assert (job["executor"], job["executor_config"]) == ("shell", {"script": "#!/bin/sh\ndate"})


@pytest.mark.parametrize(
    ("lines", "code", "text"),
    [
        ("script: ./missing.sh", 2, "cannot read"),
        ("script_file: [a.sh]", 2, "must be the path"),
        ("script_file: a.sh\nexecutor_config: {command: date}", 2, "remove one"),
        ("executor: shell\nexecutor_config: {command: bash a.sh}", 0, "script_file: a.sh"),
    ],
)
def test_a_wrong_guess_gets_the_fix(dkron: Dkron, file: Path, lines: str, code: int, text: str) -> None:
    file.write_text(f"name: a\n{lines}")
    result = dkron("apply", str(file))
    assert result.code == code
    assert text in result.err


@pytest.mark.parametrize(("content", "text"), [(b" \n", "empty"), (b"\x7fELF\0", "compiled"), (b"\xe4", "UTF-8")])
def test_a_file_that_is_no_script_is_refused(dkron: Dkron, file: Path, content: bytes, text: str) -> None:
    file.write_bytes(content)
    result = dkron("job", "create", "a", "--script", str(file))
    assert result.code == 2
    assert text in result.err


@pytest.mark.usefixtures("file")
@pytest.mark.parametrize(("line", "options"), [("#!/bin/bash", ["script"]), ("#!/bin/sh", ["command", "shell"])])
def test_a_pasted_script_gets_its_interpreter(dkron: Dkron, server: FakeServer, line: str, options: list[str]) -> None:
    assert dkron("job", "create", "a", "--command", f"{line}\ndate", "--dry-run").code == 0
    assert list(server.seen("POST")[0].body["jobs"][0]["executor_config"]) == options
