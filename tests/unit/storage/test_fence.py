"""The tag that keeps a leader of the last release from running a job with a field that it doesn't know."""

import msgspec
import pytest

from dkronpy.core.model.job import FENCE_TAG, Edit, Job
from dkronpy.core.model.records import TriggerRecord
from dkronpy.storage.catalog.keys import encode


def test_only_the_stored_job_has_the_tag(monkeypatch):
    monkeypatch.setattr(Job, "is_fenced", True)
    job = Job("load", tags={"role": "db"})
    assert msgspec.json.decode(encode(job))["tags"].keys() == {"role", FENCE_TAG}
    assert FENCE_TAG in msgspec.json.decode(encode(Edit(1, job=job)))["job"]["tags"]
    assert msgspec.json.decode(encode(job), type=Job) == job


@pytest.mark.parametrize(("same_node", "tags"), [(True, {}), (False, {"dkron_needs_release": "0.5.0"})])
def test_the_tag_of_0_5_is_dropped_unless_the_job_has_lost_its_field(same_node, tags):
    stored = {"name": "load", "same_node": same_node, "tags": {"dkron_needs_release": "0.5.0"}}
    job = msgspec.json.decode(msgspec.json.encode(stored), type=Job)
    assert job.tags == tags
    assert msgspec.json.decode(encode(job)).get("tags", {}) == tags


def test_what_0_6_stored_to_keep_0_5_from_running_is_dropped():
    job = msgspec.json.decode(b'{"name": "load", "tags": {"dkron_needs_release_0_6": "true", "a": "b"}}', type=Job)
    assert job.tags == {"a": "b"}
    stored = b'{"at": 1, "nodes": ["dkron_needs_release_0_6"], "only": {"nodes": ["web1"]}}'
    assert msgspec.json.decode(stored, type=TriggerRecord).origin.nodes == ()
