"""The cluster's variables, and what deleted jobs use, against the real API with its store in memory."""

import pytest

from dkronpy.client import Refused
from tests.unit.cli.conftest import mentions
from tests.unit.cli.jobs import test_apply

client = test_apply.client
apply = test_apply.apply


def test_a_file_only_changes_the_variables_that_it_names(client, apply):
    client.put_settings({"CACHE": "cache", "API": "old"})
    text = "- {kind: settings, env: {API: new}}\n- {kind: settings, env: [B=1]}\n- {kind: settings, timezone: UTC}"
    assert apply(text).code == 0
    assert client.settings()["env"] == {"CACHE": "cache", "API": "new", "B": "1"}
    assert "changed" not in apply(text).out.split()


@pytest.mark.parametrize(
    ("fields", "is_used"),
    [
        ({"command": 'rm -rf "./$CACHE"/*'}, True),
        ({"script": "rm -rf ${CACHE}-old/*"}, True),
        ({"url": "http://shop.test/{{var: CACHE}}"}, True),
        ({"command": "x", "env": {"CACHE": "$CACHE/mine"}}, True),
        ({"command": "echo CACHE $CACHE_DIR ${CACHE:-tmp}"}, False),
        ({"command": "echo $CACHE", "env": {"CACHE": "mine"}}, False),
        ({"command": "echo $CACHE", "parameters": [{"name": "CACHE"}]}, False),
    ],
)
def test_a_variable_that_a_job_uses_stays(client, fields, is_used):
    client.put_settings({"CACHE": "cache"}, timezone="UTC")
    client.put_job({"name": "tidy", **fields})
    if is_used:
        with pytest.raises(Refused, match="CACHE: tidy"):
            client.put_settings({}, timezone="Asia/Tokyo")
        assert (client.settings()["env"], client.settings()["timezone"]) == ({"CACHE": "cache"}, "UTC")
    else:
        assert client.put_settings({})["env"] == {}


def test_deleting_what_a_deleted_job_uses_names_that_job(client, apply, dkron):
    text = """\
- {kind: settings, env: {CACHE: cache}}
- {kind: group, name: disk, max: 1}
- {name: tidy, command: echo $CACHE, concurrency_groups: [disk]}
"""
    assert apply(text).code == 0
    client.delete_job("tidy")
    assert mentions(dkron("settings", "set", "--unset", "CACHE").err, "variable CACHE…tidy")
    assert mentions(dkron("job", "undelete", "tidy").err, "--env CACHE=")
    assert mentions(dkron("group", "delete", "disk").err, "group disk…tidy")
