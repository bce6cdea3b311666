"""A strict job's text stops at its first failure, and the run's error says where."""

import os
import subprocess
from pathlib import Path

import pytest

from dkronpy.core.model.runs.stops import explain_stop
from dkronpy.core.options.shell import parse_shell
from dkronpy.core.options.strict import for_last_release
from dkronpy.core.options.strict_code import build_remote_code
from tests.integration.runner.conftest import Agent, fifo, release
from tests.integration.runner.test_scripts import as_root
from tests.support.waiting import eventually

PIPE_ADVICE = (
    "A later command had stopped reading, as head does. To allow that, write each one before it as "
    "{ COMMAND || test $? = 141; }"
)
STOPS = {
    ": a\nsh -c 'exit 3' | gzip >/dev/null\necho on": (
        "line 2 failed with exit code 3 in `sh -c 'exit 3'`: sh -c 'exit 3' | gzip >/dev/null"
    ),
    "cd /missing; echo on": "line 1 failed with exit code 1 in `cd /missing`: cd /missing; echo on",
    "# $? isn't read\nn=$(expr $HOME = 1)\necho on": ("line 2 failed with exit code 1: n=$(expr $HOME = 1)"),
    "echo a | grep b | cat\necho on": (
        "line 1 failed with exit code 1 (grep found no line) in `grep b`: echo a | grep b | cat"
    ),
    "true |\n  false \\\n  -x |\n  cat\necho on": "line 2 failed with exit code 1 in `false -x`: true | false -x | cat",
    "f() {\n  false\n}\nf\necho on": "line 2 failed with exit code 1: false",
    "cat <<E >/dev/null\nit's\nE\nnosuch\necho on": (
        "line 4 failed with exit code 127 (the command was not found): nosuch"
    ),
    "set -ux; IFS=:\ntrue | true\n[[ a = b ]]\necho on": "line 3 failed with exit code 1: [[ a = b ]]",
    'v=hunter2\neval "false $v"\necho on': 'line 2 failed with exit code 1: eval "false $v"',
    "yes | head -n0\necho on": f"line 1 failed with exit code 141 in `yes`: yes | head -n0. {PIPE_ADVICE}",
    **{
        f":\n{line}\necho on": f"line 2 failed with exit code 141 in `yes`: {line}. {PIPE_ADVICE}"
        for line in (
            "if yes | head -n0; then :; else echo on; fi",
            "if ! yes | head -n0; then :; fi",
            "yes | head -n0 && echo a",
            "yes | head -n0 || echo on",
        )
    },
    "false | yes | head -n0 || test $? = 141\necho on": (
        "line 1 failed with exit code 1 in `false`: false | yes | head -n0 || test $? = 141"
    ),
    "false | { yes || test $? = 141; } | head -n0\necho on": (
        "line 1 failed with exit code 1 in part 1 of the pipe: false | { yes || test $? = 141; } | head -n0"
    ),
    "yes | grep -q y\nfalse | cat\necho on": "line 2 failed with exit code 1 in `false`: false | cat",
    "yes | false\necho on": "line 1 failed with exit code 1 in `false`: yes | false",
}
STOPS_ON_NODE = {
    "n=$(grep -c a /dev/null)": "line 1 failed with exit code 1 (grep found no line): n=$(grep -c a /dev/null)",
    ":\nn=$(false | wc -l)\necho on": "line 2 failed with exit code 1 in `false`: n=$(false | wc -l)",
    "echo a | while read x; do\n  :\n  false\ndone\necho on": "line 3 failed with exit code 1: false",
    "(\n  cd /missing\n  echo on\n)": "line 2 failed with exit code 1: cd /missing",
    ": $(false)\ntest $(echo 1) = 2\necho on": "line 2 failed with exit code 1: test $(echo 1) = 2",
    "exec >/dev/null 2>&1\nfalse\necho on": "line 2 failed with exit code 1: false",
    "trap 'echo bye' EXIT\n. <(printf '\\n\\n\\n\\nf() { false; }')\nf\necho on": "line 3 failed with exit code 1: f",
}
SUCCESSES = {
    "set -euo pipefail\nif [[ a = a ]]; then echo $LINENO; fi": "2",
    "yes | head -n1 || test $? = 141\nv=$(yes | head -n1) || test $? = 141\necho $v": "y\ny",
    "{ yes || test $? = 141; } | { cat || test $? = 141; } | head -n1": "y",
    "if ! { yes || test $? = 141; } | head -n1; then echo no; fi": "y",
    "yes | head -n1 || true\nv=$(yes | head -n1 || :)\nyes | head -n0 || c=$?\necho $v $c": "y\ny 141",
    "set +o pipefail\nyes | grep -q y\nyes | head -n1 && false | cat": "y",
    "if yes | grep -qx y; then echo a | cat; fi\nif ! yes | grep -Fiq y; then echo b; fi": "a",
    "has() { yes | cat | grep --quiet $1; }\nhas y && echo $(has y && echo a) || true": "a",
    "if (trap '' PIPE; yes 2>&-) | LC_ALL=C grep -E -q y; then echo a; fi": "a",
    "set -u; IFS=\n: a b && echo $_\nf() { echo c; }\nf 2>&-": "b\nc",
    "g() { :; }\nf() { trap 'echo b' RETURN; g; echo a; }\nf": "a\nb",
    "false || true\nset +e\nfalse\necho $?": "1",
    "echo a$(false)\nenv | grep -c -e DKRON_STRICT= -e DKRON_TEXT= || :": "a\n0",
}


def run_remotely(text: str, *, hidden: bool = False, path: str = os.defpath) -> tuple[int, str]:
    words = ["/bin/sh", "-c", build_remote_code(text, hidden=hidden)]
    env = {"PATH": path, "HOME": "/home"}
    done = subprocess.run(words, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


@pytest.mark.parametrize(
    ("option", "su"), [("command", ""), ("script", ""), pytest.param("command", "nobody", marks=as_root)]
)
async def test_a_stop_names_its_line_and_leaves_no_file(agent: Agent, option: str, su: str) -> None:
    for text, error in (STOPS | STOPS_ON_NODE).items():
        ended = await agent.run(**{option: text}, shell="true", strict="true", su=su)
        assert ended.exit_code
        assert ended.error == error
        assert b"on" not in ended.tail.split(b"\n")
    for text, output in SUCCESSES.items():
        ended = await agent.run(**{option: text}, shell="true", strict="true", su=su)
        assert (ended.exit_code, ended.error, ended.tail.decode().strip()) == (0, "", output)
    await eventually(lambda: not os.listdir(agent.spool / "files"))


@pytest.mark.parametrize("hidden", [False, True])
def test_another_machine_reports_in_its_output(hidden: bool) -> None:
    for text, error in STOPS.items():
        code, output = run_remotely(text, hidden=hidden)
        assert code
        assert explain_stop(text, output) == error
        assert "hunter2" not in output
    for text, expected in SUCCESSES.items():
        assert run_remotely(text, hidden=hidden) == (0, f"{expected}\n")
    assert run_remotely(":\nfalse && true", hidden=hidden) == (1, "")


@pytest.mark.skipif("dash" not in os.path.realpath("/bin/sh"), reason="needs a /bin/sh without pipefail")
def test_a_shell_without_pipefail_stops_and_says_what_it_lacks(tmp_path: Path) -> None:
    if subprocess.run(["/bin/sh", "-c", "set -o pipefail"], capture_output=True, check=False).returncode == 0:
        pytest.skip("this dash has pipefail")
    assert run_remotely("false; echo on", path=str(tmp_path)) == (1, "")
    code, output = run_remotely("false | true", path=str(tmp_path))
    assert code == 0
    assert "has no pipefail" in output


@pytest.mark.parametrize(
    "config",
    [
        {"script": "false\necho on"},
        {"script": "false\necho on", "strict": "false"},
        {"script": "#!/bin/sh\nfalse\necho on", "strict": "true"},
    ],
)
async def test_other_texts_go_on(agent: Agent, config: dict[str, str]) -> None:
    assert (await agent.run(**config)).tail == b"on\n"


def test_a_broken_pipe_runs_the_traps_of_the_text() -> None:
    traps = "trap 'echo a; echo b' ERR; trap 'echo c; echo d' EXIT\n"
    assert run_remotely(f"{traps}yes | head -n0\necho on") == (141, "a\nb\nc\nd\n")
    assert run_remotely(f"{traps}yes | head -n0 || echo on")[1].endswith(")\nc\nd\n")


async def test_a_stop_says_whether_its_exit_code_is_the_answer_of_the_text(agent: Agent) -> None:
    for text, is_early in {
        "false\ntest -s /missing || exit 1": True,
        "false; echo on": True,
        "sh -c 'exit 2' | grep new": True,
        "false | grep new": True,
        "true\ntest -s /missing || exit 1\necho on": False,
        "cd /\necho old | grep new | cat  # last\n": False,
        "if true; then\n  n=$(grep -c a /dev/null)\nfi": False,
    }.items():
        ended = await agent.run(script=text, strict="true")
        assert (ended.exit_code, ended.stopped_early) == (1, is_early), text


async def test_a_script_is_still_the_main_program(agent: Agent) -> None:
    script = '[[ ${BASH_SOURCE[0]} = "$0" ]]\n(return 0 2>/dev/null) || echo main'
    assert (await agent.run(script=script, strict="true")).tail == b"main\n"


async def test_a_stop_keeps_the_cause_in_the_output(agent: Agent) -> None:
    script = "echo 'ssh: connect to host db9 port 22: Connection refused'\nfalse"
    assert (await agent.run(script=script, strict="true")).cause == "db9 can't be reached"


async def test_the_next_runner_knows_the_line(agent: Agent) -> None:
    key = await agent.start(script=f"read go < {fifo(agent)}\nfalse", strict="true")
    await agent.kill_runner()
    await agent.connect()
    release(agent)
    assert (await agent.end(key)).error == "line 2 failed with exit code 1"


def test_a_node_that_ignores_the_option_gets_code_that_stops() -> None:
    config = {"command": "[[ a = a ]]\nfalse | cat\necho on", "shell": "true", "strict": "true"}
    words = parse_shell(for_last_release("shell", config, has_allowed_commands=False)).argv
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (1, "")
    assert "line 2" in done.stderr
    assert for_last_release("shell", config, has_allowed_commands=True)["command"] == f"set -e\n{config['command']}"
