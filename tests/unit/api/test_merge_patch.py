"""A patch changes what it names, also inside options that are stored as text."""

import json

import pytest

from dkronpy.api.jobs import kept_fields, merge_patch
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.kept_fields import KeptOption
from dkronpy.api.jobs.merge_patch import apply_job_patch
from dkronpy.core.values.fields import SpecError
from dkronpy.executors.found import installed
from tests.support.valid_job import valid_job

CALL = {"url": "http://a/", "headers": ["Accept: a", "Via: 1", "Via: 2"], "body": '{"a":{"b":1,"c":2},"d":0.10}'}
BOX = {"executor": "docker", "executor_config": {"image": "report", "env": "DRY_RUN=true,LEVEL=1"}}


def patched(fields, patch):
    installed()
    old = valid_job({"name": "a", "schedule": "@daily", **fields})
    return valid_job(apply_job_patch(old.to_document(), patch), old=old).executor_config


@pytest.mark.parametrize(
    ("fields", "option", "change", "expected"),
    [
        (CALL, "headers", {"accept": None}, ["Via: 1", "Via: 2"]),
        (CALL, "headers", {"VIA": 3, "Key": {"secret": "k"}}, ["Accept: a", "VIA: 3", "Key: {{secret: k}}"]),
        (CALL, "headers", ["Only: this"], ["Only: this"]),
        (CALL, "body", {"a": {"b": None}}, {"a": {"c": 2}, "d": 0.1}),
        (CALL, "body", '{"e": null}', {"e": None}),
        (CALL | {"body": "a=1"}, "body", {"b": 2}, {"b": 2}),
        (BOX, "env", {"LEVEL": 2}, {"DRY_RUN": "true", "LEVEL": "2"}),
        (BOX, "env", {"LEVEL": None, "secret": "x"}, {"DRY_RUN": "true", "secret": "x"}),
    ],
)
def test_an_object_is_merged_and_anything_else_replaces(fields, option, change, expected):
    assert json.loads(patched(fields, {option: change})[option]) == expected


def test_numbers_in_a_body_keep_their_digits():
    assert patched(CALL, {"body": {"a": None}})["body"] == '{"d":0.10}'


def test_a_body_that_cannot_be_read_is_not_replaced_by_a_part():
    with pytest.raises(SpecError, match="write all of it"):
        patched(CALL | {"body": '{"a": {{var: RUN_ID}}, "b": 1}'}, {"body": {"b": 2}})


def test_a_new_default_is_written_into_new_jobs_and_survives_edits(monkeypatch):
    options = (KeptOption("timeout", "1h", lambda executor, _config: executor == "shell"),)
    job = {"name": "a", "schedule": "@daily", "executor": "shell", "executor_config": {"command": "date"}}
    stored = valid_job(job)
    for module in (kept_fields, merge_patch):
        monkeypatch.setattr(module, "KEPT_OPTIONS", options)
    new = valid_job(job)
    assert new.executor_config["timeout"] == "1h"
    assert valid_job(job, old=new) == new
    assert valid_job(job, old=stored) == stored == valid_job(job, dialect=Dialect.FOREIGN)
    assert valid_job(apply_job_patch(new.to_document(), {"timeout": None}), old=new) == stored
