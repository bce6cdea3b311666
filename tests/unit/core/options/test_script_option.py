"""The options `script` and `env_file`, and the nodes that get them."""

from pathlib import Path

import pytest

from dkronpy.console.context import UsageError
from dkronpy.console.scripts import read_script
from dkronpy.core.model.nodes.limits import NodeLimits
from dkronpy.core.options.executors import check_executor_config
from dkronpy.core.options.script import parse_script
from dkronpy.core.options.shell import parse_shell


@pytest.mark.parametrize(
    ("text", "interpreter", "is_python"),
    [
        ("date\n#!/bin/bash", ("/bin/sh",), False),
        ("\n#! /bin/bash -eo pipefail\r\n", ("/bin/bash", "-eo", "pipefail"), False),
        ("#!/usr/bin/env uv run", ("uv", "run"), True),
        ("#!/usr/bin/env -S uv run --with 'a >1'", ("uv", "run", "--with", "a >1"), True),
        ("#!/usr/bin/env -S A=1 python3", ("/usr/bin/env", "-S A=1 python3"), True),
        ("#!/usr/bin/env -S uv run --project ${HOME}", ("/usr/bin/env", "-S uv run --project ${HOME}"), True),
    ],
)
def test_interpreters(text: str, interpreter: tuple[str, ...], is_python: bool) -> None:
    script = parse_script(text)
    assert (script.interpreter, script.file_name.endswith(".py")) == (interpreter, is_python)


def test_wrong_options_are_named() -> None:
    wrong = {"script": [" \n", "#!\ndate", "#!/bin/sh '", "a\0", "ä" * 32_001], "env_file": [".env", "~ann/.env"]}
    for option, texts in wrong.items():
        for text in texts:
            problems = check_executor_config("shell", {"script": "date", option: text})
            assert [field for field, _ in problems] == [f"executor_config.{option}"]


def test_a_stored_command_wins_over_a_script() -> None:
    assert parse_shell({"command": "date", "script": "#!"}).argv == ("date",)


@pytest.mark.parametrize("shell", ["true", "false"])
def test_a_command_with_an_interpreter_is_a_script(shell: str) -> None:
    config = {"command": "#!/bin/bash -e\nfalse; date", "shell": shell}
    parsed = parse_shell(config)
    assert (parsed.argv, parsed.script.content) == (("/bin/bash", "-e"), config["command"].encode())
    assert NodeLimits(commands=("/bin/bash *",)).refusal("shell", config)


def test_only_windows_line_ends_change(tmp_path: Path) -> None:
    (file := tmp_path / "a.sh").write_bytes(b"tr -d '\r'\r\ndate")
    assert parse_script(read_script(str(file))).content == b"tr -d '\r'\ndate"


@pytest.mark.parametrize(("name", "interpreter"), [("a.py", "python3"), ("a.bash", "bash")])
def test_a_file_of_another_language_needs_its_interpreter(tmp_path: Path, name: str, interpreter: str) -> None:
    (file := tmp_path / name).write_text("x = 1\n")
    with pytest.raises(UsageError, match=f"#!/usr/bin/env {interpreter}"):
        read_script(str(file))
    file.write_text("#!/bin/x\n")
    assert read_script(str(file)) == "#!/bin/x\n"
