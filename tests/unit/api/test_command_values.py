"""An input never becomes a part of the code in a container's command."""

import pytest

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.option_places import fill_option
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.filling import Values
from tests.unit.api.test_job_values import hosted, save

ID = "{{var: ID}}"


def containers(words):
    yield hosted("docker", image="a", command=words)
    yield hosted("docker", image="a", entrypoint=words[:-1], command=words[-1:])
    yield hosted("kubernetes", image="a", command=words)
    yield hosted("ecs", taskdefName="a", overrides=words)


@pytest.mark.parametrize(
    "start",
    [
        *("bash -euo pipefail -c", "/bin/sh -e -c", "bash --norc -lc", "bash -c -e", "sh -ce", "busybox ash -xc"),
        *("tini -- env A=1 zsh -o errexit -c", "su app -c", "flock /lock -c", "watch"),
    ],
)
def test_a_shell_gets_the_variable(start):
    for refused, advised in zip(*(containers([*start.split(), f"a {each}"]) for each in (ID, '"$ID"')), strict=True):
        with pytest.raises(SpecError, match=r'write "\$ID"'):
            save(**refused, intended=["executor_config.command", "executor_config.overrides"])
        save(**advised)


def test_a_stored_job_fails_instead_of_running_an_input():
    job = save(Dialect.BACKUP, **hosted("docker", image="a", command=["bash", "-euo", "pipefail", "-c", f"a {ID}"]))
    with pytest.raises(ValueError, match="shell's code"):
        fill_option(find_executor("docker"), job.executor_config, "command", f"a {ID}", Values({}, {"ID": "; b"}))


@pytest.mark.parametrize(
    "words",
    [
        ["report", "--who", ID],
        ["a", f"--who={ID}"],
        ["bash", "a.sh", "-c", ID],
        ["ping", "-c", ID],
        ["a", f'{{"a": "{ID}"}}'],
    ],
)
def test_an_argument_takes_an_input(words):
    for fields in containers(words):
        save(**fields)


@pytest.mark.parametrize("value", [ID, "$ID"])
@pytest.mark.parametrize("words", [["python", "-c", "print('X')"], ["run", "report X"], ["ssh", "db1", "report", "X"]])
def test_a_word_that_may_be_code_takes_no_text(words, value):
    fields = hosted("docker", image="a", command=[word.replace("X", value) for word in words])
    with pytest.raises(SpecError, match="may run as code"):
        save(**fields)
    if value == ID:
        save(**fields, parameters=[{"name": "ID", "type": "date"}])
        save(**fields, parameters=[{"name": "ID", "choices": ["a"]}])


@pytest.mark.parametrize(
    ("refused", "advice", "advised"),
    [
        ("sudo sh -c", "add -E after sudo", "sudo -E sh -c"),
        ("su - app -c", "remove the word -", "su app -c"),
    ],
)
def test_a_program_that_drops_the_variables_is_named(refused, advice, advised):
    for value in (ID, '"$ID"'):
        with pytest.raises(SpecError, match=advice):
            save(**hosted("docker", image="a", command=[*refused.split(), f"a {value}"]))
    save(**hosted("docker", image="a", command=[*advised.split(), 'a "$ID"']))


def test_ssh_without_a_shell_may_use_variables_of_the_host_or_those_that_it_accepts():
    save(**hosted("ssh", host="a", shell=False, command="ls $HOME"))
    fields = hosted("ssh", host="a", shell=False, command="ls $DIR", env={"DIR": "a"})
    with pytest.raises(SpecError, match="would be empty"):
        save(**fields)
    save(**fields, intended=["executor_config.command"])
