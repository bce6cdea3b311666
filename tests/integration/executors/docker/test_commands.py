"""A container's text is strict, and each advice about a value in its command gives the value as it is."""

import pytest

from dkronpy.core.model.runs.stops import explain_stop
from tests.support.executors import docker, saved

pytestmark = [*docker.needs_docker, pytest.mark.usefixtures("engine")]
VARIABLE = "{{var: WHO}}"


def container(command, **options):
    return {"image": docker.IMAGE, "network": "none", "command": command, **options}


async def test_a_shell_without_bash_stops_in_a_pipe(capsys):
    text = "echo a\nfalse | cat\necho on"
    assert await saved.run(saved.save("docker", container(text, shell=True))) == 1
    output = capsys.readouterr().out
    assert "on" not in output.split("\n")
    assert explain_stop(text, output).startswith("a command failed with exit code 1")
    assert await saved.run(saved.save("docker", container(text, shell=True, strict=False))) == 0


@pytest.mark.parametrize(
    ("refused", "advice", "advised", "intended"),
    [
        (["sh", "-eu", "-c", f"echo {VARIABLE}"], 'write "$WHO"', ["sh", "-eu", "-c", 'echo "$WHO"'], []),
        (["sh", "-c", 'echo "$1"', "sh", "$WHO"], f"write {VARIABLE}", ["sh", "-c", 'echo "$1"', "sh", VARIABLE], []),
        (["echo", f"to {VARIABLE}"], "as a word of its own", ["echo", "to", VARIABLE], []),
        (["env", "-i", "echo", "to $WHO"], f"write {VARIABLE}, and intended", ["echo", f"to {VARIABLE}"], ["command"]),
        (["echo", f"to {VARIABLE}"], "read the environment variable WHO", ["env"], []),
    ],
)
async def test_an_advice_gives_the_value_as_it_is(capsys, refused, advice, advised, intended):
    assert advice in saved.refusal("docker", container(refused))
    job = saved.save("docker", container(advised), intended=[f"executor_config.{each}" for each in intended])
    assert await saved.run(job) == 0
    assert f"{saved.WHO}\n" in capsys.readouterr().out
