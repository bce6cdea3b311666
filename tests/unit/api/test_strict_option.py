"""Which jobs are saved as strict, and that a stored job keeps its way."""

import msgspec
import pytest

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.core.model.job import FENCE_TAG
from dkronpy.core.options.pipelines import has_pipe
from dkronpy.core.options.strict import with_explicit_way
from dkronpy.storage.catalog.keys import encode
from tests.unit.api.test_job_values import hosted, save

FOREIGN = [Dialect.DKRON, Dialect.FOREIGN, Dialect.BACKUP]


def forms(text):
    yield hosted("shell", command=text, shell=True)
    yield hosted("shell", script=text)
    yield hosted("ssh", host="a", command=text)
    yield hosted("docker", image="a", command=text, shell=True)
    yield hosted("kubernetes", image="a", command=text, shell=True)
    yield hosted("ecs", taskdefName="a", overrides=text, shell=True)


@pytest.mark.parametrize("text", ["a", "a; b", "a\nb # $?", "set +e\na"])
def test_a_new_text_is_strict_and_stays_as_it_is(text):
    for fields in forms(text):
        job = save(**fields)
        assert job.executor_config["strict"] == "true"
        assert text in job.executor_config.values()
        assert save(**fields, old=job) == save(**job.to_document(), old=job) == job
        assert save(Dialect.DKRON, **fields, old=job).executor_config == job.executor_config


@pytest.mark.parametrize(
    "fields",
    [
        {"command": ["a"]},
        {"script": "#!/bin/sh\na"},
        {"url": "http://a"},
        hosted("ssh", host="a", command="a", shell=False),
    ],
)
def test_other_jobs_do_not_get_the_option(fields):
    assert "strict" not in save(**fields).executor_config


def test_the_option_survives_edits():
    old = save(command="a | b", strict=False)
    assert save(command="a | c", old=old).executor_config["strict"] == "false"
    assert save(command="a | c", strict=True, old=old).executor_config["strict"] == "true"


@pytest.mark.parametrize("dialect", FOREIGN)
def test_a_stored_job_keeps_its_way_through_edits_and_exports(dialect):
    for before, after in zip(forms("a\nb"), forms("a\nc"), strict=True):
        old = save(dialect, **before)
        assert "strict" not in old.executor_config
        assert save(**after, old=old).executor_config == save(dialect, **after).executor_config
        exported = hosted(old.executor, **with_explicit_way(old.executor, old.executor_config))
        assert save(**exported, old=old).executor_config == old.executor_config
        assert save(**exported).executor_config["strict"] == "false"


def test_a_file_does_not_take_away_the_line_that_the_last_release_added():
    old = save(Dialect.BACKUP, **hosted("shell", command="set -e\na\nb", shell=True))
    assert save(command="a\nb", old=old).executor_config == old.executor_config
    assert save(command="a\nc", old=old).executor_config["command"] == "set -e\na\nc"
    for strict in (True, False):
        assert save(command="a\nb", strict=strict, old=old).executor_config["command"] == "a\nb"


@pytest.mark.parametrize(("text", "is_fenced"), [("a\nb", True), ("a | b\n", False)])
def test_a_leader_of_the_last_release_does_not_run_several_lines_without_stopping(text, is_fenced):
    assert (FENCE_TAG in msgspec.json.decode(encode(save(command=text))).get("tags", {})) == is_fenced


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        *((text, True) for text in ("a|b", "a |\n b", 'x="$(a | b)"', "# it's\na |& b", "cat <<E\nit's\nE\na | b")),
        *((text, False) for text in ("a || b", "a '|' \"|\" \\|", "a # b | c", "case a in b|c) d;; esac", "a >| b")),
    ],
)
def test_pipes_are_found(text, expected):
    assert has_pipe(text) == expected
