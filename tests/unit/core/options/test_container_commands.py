"""Commands of containers that need a shell."""

import pytest

from dkronpy.api.jobs.validation import find_warnings
from dkronpy.core.values.fields import SpecError
from dkronpy.executors import Context, found
from dkronpy.executors.docker.options import build_container_config
from dkronpy.executors.ecs.task import build_run_request
from dkronpy.executors.kubernetes.monitor import build_image_template
from tests.support.mentions import Mentions
from tests.support.valid_job import valid_job

found.installed()
LEAST = {"docker": {"image": "alpine"}, "kubernetes": {"image": "alpine"}, "ecs": {"taskdefName": "report"}}
COMMAND = {"docker": "command", "kubernetes": "command", "ecs": "overrides"}


def job(executor, command, **options):
    config = {**LEAST[executor], COMMAND[executor]: command, **options}
    config |= {"strict": False} if options.get("shell") else {}  # A strict text gets more code around it.
    data = {"name": "a", "schedule": "@daily", "executor": executor, "executor_config": config}
    return valid_job(data)


def argv(executor, command, entrypoint=(), **options):
    """Return the words that the executor asks for."""
    read, _ = found.read(executor, found.find(executor), job(executor, command, **options).executor_config)
    if executor == "docker":
        asked = build_container_config(read, {}, {})
        return [*asked["Entrypoint"], *asked["Cmd"]]
    if executor == "kubernetes":
        return [word.replace("$$", "$") for word in build_image_template(read).pod["containers"][0]["command"]]
    definition = {"taskDefinitionArn": "arn", "containerDefinitions": [{"name": "main", "entryPoint": [*entrypoint]}]}
    return build_run_request(read, Context("a", "1", "n", {}), definition)["overrides"]["containerOverrides"][0][
        "command"
    ]


@pytest.mark.parametrize("executor", LEAST)
@pytest.mark.parametrize(
    ("command", "syntax"),
    [
        ("echo a > /out/a && cat /out/a | wc", "'>', '&&' and '|'"),
        ("echo $HOME", "'$'"),
        ("echo, a > /out/a", "'>'"),
        (["echo", "a", "&&", "date", ">/out/a"], "'&&' and '>'"),
        (["report && mail"], "'&&'"),
        ("sh -c 'report && mail'", ""),
        ("sh, -c, report && mail", ""),
        (["sh", "-c", "report && mail"], ""),
        (["grep", "a|b", "$HOME", "*", ">=1"], ""),
        (["find", "-exec", "rm", "{}", ";"], ""),
    ],
)
def test_refuses_what_needs_a_shell(executor, command, syntax):
    if not syntax:
        assert find_warnings(job(executor, command)) == []
        return
    with pytest.raises(SpecError) as refusal:
        job(executor, command)
    message = Mentions(f"contains {syntax}, which … executor_config.shell")
    assert refusal.value.errors == [(f"executor_config.{COMMAND[executor]}", message)]


@pytest.mark.parametrize("executor", LEAST)
def test_a_stored_command_fails_for_an_operator_but_not_for_an_expansion(executor):
    def problems(command):
        return found.read(executor, found.find(executor), {**LEAST[executor], COMMAND[executor]: command})[1]

    assert problems("rm, a, &&, cp, b, c") == [(f"executor_config.{COMMAND[executor]}", Mentions("'&&'"))]
    assert not problems("echo $HOME")


@pytest.mark.parametrize("executor", LEAST)
@pytest.mark.parametrize("script", ["echo a, b > /out/a && echo $(date)", "[ -f a ] || exit 1", "set -e # it's\nid"])
def test_a_shell_gets_the_text_as_it_is(executor, script):
    assert argv(executor, script, shell=True) == argv(executor, [script], shell=True) == ["/bin/sh", "-c", script]
    assert find_warnings(job(executor, script, shell=True)) == []


@pytest.mark.parametrize("executor", LEAST)
def test_a_list_has_the_words_themselves_for_a_shell_too(executor):
    assert argv(executor, ["echo", "a b"], shell=True)[2] == "echo 'a b'"
    with pytest.raises(SpecError, match="one text"):
        job(executor, ["echo", "&&", "date"], shell=True)


def test_a_task_whose_entrypoint_is_a_shell_gets_no_second_one():
    assert argv("ecs", "a && b", ["bash", "-lc"], shell=True) == ["a && b"]
    assert argv("ecs", "a && b", ["tini", "--"], shell=True) == ["/bin/sh", "-c", "a && b"]


def test_an_entrypoint_has_no_shell():
    with pytest.raises(SpecError, match=r"entrypoint: .*sh -c"):
        job("docker", "", entrypoint="prepare && report")
    assert job("docker", ["a && b"], entrypoint="sh -c")
    with pytest.raises(SpecError, match=r"entrypoint: .*shell"):
        job("docker", "a && b", entrypoint="sh -c", shell=True)


@pytest.mark.parametrize("executor", LEAST)
def test_a_shell_needs_a_command(executor):
    with pytest.raises(SpecError, match=f"shell: .* {COMMAND[executor]}"):
        job(executor, "", shell=True)
