"""What `dkron apply` says about the meaning of a file, and that `job try` and `job edit` keep to it."""

import re

import pytest

from tests.unit.cli.jobs import test_apply

client, apply = test_apply.client, test_apply.apply
CHAIN = """\
name: dump
steps:
  - {name: fetch, command: date, tags: {role: web}}
  - {name: write, command: date, tags: {role: db}}
  - {name: tidy, command: date}
  - {name: tell, command: date}
"""


def test_steps_that_move_with_their_parent_share_a_line(client, apply):
    assert "dump-tidy, dump-tell: it has no tags, so it runs on a node with role=db" in apply(CHAIN).err
    assert "no tags" not in apply(CHAIN).err
    without_parent = "\n".join(line for line in CHAIN.split("\n") if "write" not in line)
    said = apply(without_parent, "--dry-run").err
    assert "dump-tidy, dump-tell: it moves from a node with role=db to a node with role=web" in said


def test_a_text_that_is_stored_differently_is_named_once(client, apply):
    job = "{name: a, command: date, env: {PATH: '$PATH:/opt/bin'}}"
    assert "a: each run fills in PATH in its env" in apply(job).err
    assert "fills in" not in apply(job).err


@pytest.mark.parametrize("flag", ["--check", "--dry-run"])
def test_a_mistake_in_a_field_of_a_chain_is_reported_once_at_its_line(client, apply, flag):
    text = CHAIN.replace("steps:", "retries: many\nparameters: [{name: A, type: nope}]\nsteps:")
    text = text.replace("tidy,", "tidy, parameters: [{name: B, default: 1}], priority: x,").replace(
        "tell,", "tell, priority: x,"
    )
    found = re.findall(r"line (\d+): \S+ (\w+)", apply(text, flag).err)
    assert sorted(found) == [("2", "retries"), ("3", "parameters"), ("7", "priority"), ("8", "priority")]


def test_a_step_is_tried_where_its_file_puts_it(client, dkron, tmp_path):
    (file := tmp_path / "dump.yml").write_text(CHAIN)
    assert "no node has the tag role=db" in dkron("job", "try", str(file), "tell").err
    file.write_text(CHAIN.replace("{role: db}", "[1]"))
    assert "line 4: dump-write: tags" in dkron("job", "try", str(file), "tell").err


def test_a_setting_changes_one_header(client, apply, dkron):
    apply("{name: a, url: 'http://a/', headers: {Accept: a, X-Debug: 1}, rollout: {at_once: 2}}")
    settings = ("headers.X-Debug=null", "headers.X-New=2", "rollout=null", "timeout=5m")
    assert dkron("job", "edit", "a", *(f"--set={each}" for each in settings)).code == 0
    job = client.job("a")
    config = job["executor_config"]
    assert (config["headers"], config["timeout"], job["rollout"]) == ('["Accept: a","X-New: 2"]', "5m", None)
