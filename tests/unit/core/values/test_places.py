"""The types of values, and the cells in which a stored value may be more than one value."""

import json

import pytest

from dkronpy.core.model.job import Job
from dkronpy.core.model.parameter import Parameter, ParameterType
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.option_places import fill_option
from dkronpy.core.values import layouts
from dkronpy.core.values.filling import Values, fill_secrets
from tests.support.values import Given

HANDLER = {"chain": "c", "on": "failure"}


def sent(given, body, **fields):
    job = given.save({"url": "http://a/", "body": body, **fields})
    assert not given.why_missing(job)
    text = job.executor_config["body"]
    return json.loads(given.dispatch(job).values.fill(text, layouts.of_body(text)))


def test_return_data_keeps_its_types():
    data = {"ids": [1, 2], "version": "1.10", "rows": 7, "share": 0.5, "ok": False, "no": None, "to": {"a": "true"}}
    body = {key: {"var": f"PARENT_DATA_{key.upper()}"} for key in data}
    assert json.dumps(sent(Given(returned=data), body)) == json.dumps(data)
    assert sent(Given(returned=data), {"all": {"var": "PARENT_DATA"}}) == {"all": data}


def test_a_parents_parameter_and_a_text_of_the_run_keep_their_types():
    parent = Job("parent", parameters=(Parameter("TAG"), Parameter("N", ParameterType.INTEGER)))
    given = Given(returned={}, parent=parent, parent_parameters={"TAG": "1.10", "N": "08"}, description="true")
    body = [{"var": name} for name in ("PARENT_PARAM_TAG", "PARENT_PARAM_N", "TRIGGER_DESCRIPTION", "DKRON_ATTEMPT")]
    assert sent(given, body) == ["1.10", 8, "true", 1]


def test_an_optional_parameter_without_a_value_is_null_unless_it_is_a_string():
    parameters = [{"name": name, "type": name.lower(), "default": ""} for name in ("INTEGER", "DATE", "STRING")]
    assert sent(Given(), [{"var": each["name"]} for each in parameters], parameters=parameters) == [None, None, ""]


def test_the_clusters_variables_and_secrets_in_an_object():
    given = Given(cluster={"REGION": "eu", "LIMIT": "5", "PORTS": "80,443"}, secrets={"pin": "1234"})
    body = {name: {"var": name} for name in given.cluster} | {"list": [{"var": "PORTS"}], "pin": {"secret": "pin"}}
    assert sent(given, body) == {"REGION": "eu", "LIMIT": 5, "PORTS": "80,443", "list": [80, 443], "pin": "1234"}


def test_a_handler_gets_an_empty_value_or_null_for_what_is_missing():
    body = {"text": "Batch: {{var: PARENT_DATA_BATCH}}", "batch": {"var": "PARENT_DATA_BATCH"}}
    assert sent(Given(returned={}), body, **HANDLER) == {"text": "Batch: ", "batch": None}
    assert sent(Given(returned={"batch": 7}), body, **HANDLER) == {"text": "Batch: 7", "batch": 7}


def test_a_handlers_command_starts_without_the_variable_so_that_set_u_guards_it():
    given = Given(returned={})
    job = given.save({"command": 'set -u; ls "$PARENT_DATA_BATCH" "$PARENT_FILES_DIR"', **HANDLER})
    assert not given.why_missing(job)
    env = given.dispatch(job).chain_env
    assert ("PARENT_DATA_BATCH" in env, env.get("PARENT_FILES_DIR") == "") == (False, False)


def test_a_parents_null_is_empty_in_a_text():
    body = {"text": "<{{var: PARENT_DATA_A}}><{{var: PARENT_DATA_B}}>", "a": {"var": "PARENT_DATA_A"}}
    assert sent(Given(returned={"a": None, "b": "null"}), body) == {"text": "<><null>", "a": None}


def test_intended_for_a_text_leaves_the_fields_their_values():
    given, intended = Given(parameters={"NAME": "ann"}, secrets={"mail": "key"}), ["body"]
    fields = {"to": {"var": "NAME"}, "key": {"secret": "mail"}}
    meant = {"text": "Hi {{ NAME }}", "to": "ann", "key": "key"}
    assert sent(given, {"text": "Hi {{ NAME }}"} | fields, intended=intended) == meant
    assert sent(given, fields, intended=intended) == fields


@pytest.mark.parametrize(
    ("template", "secret", "filled"),
    [
        ("postgres://app:S@db/app", "a/b+c", "postgres://app:a%2Fb%2Bc@db/app"),
        ("postgres://app:S@db/app", "a%2Fb", "postgres://app:a%2Fb@db/app"),
        ("postgres://app:S@db/app", "a%2F/b", "postgres://app:a%252F%2Fb@db/app"),
        ("postgres://app:S@db/app", "100%", "postgres://app:100%25@db/app"),
        ("postgres://app:S@db/app", "a%e9b", "postgres://app:a%25e9b@db/app"),
        ("smtp://ann@example.com:S@mail", "a#b", "smtp://ann@example.com:a%23b@mail"),
        ("https://S@git/a", "ann:a/b", "https://ann:a%2Fb@git/a"),
        ("https://hooks/S", "a/b", "https://hooks/a/b"),
        ("https://blobs/a?S", "a=1&b=2", "https://blobs/a?a=1&b=2"),
        ("jdbc:sqlserver://db;password=S;user=a@b", "a/b", "jdbc:sqlserver://db;password=a/b;user=a@b"),
        ("app:S@tcp(db)/app", "a/b", "app:a/b@tcp(db)/app"),
    ],
)
def test_a_secret_in_a_variable_is_only_encoded_where_a_url_needs_it(template, secret, filled):
    assert fill_secrets(template.replace("S", "{{secret: s}}"), {"s": secret}) == filled


@pytest.mark.parametrize(
    ("secret", "filled"), [("a<b>&", "a&lt;b&gt;&amp;"), ("a&amp;b", "a&amp;b"), ("<p:k>a</p:k>", "<p:k>a</p:k>")]
)
def test_a_secret_may_be_xml(secret, filled):
    assert Values({"s": secret}).fill("{{secret: s}}.", layouts.of_body("{{secret: s}}.", "text/xml")) == f"{filled}."


def test_a_stored_command_keeps_its_secret():
    config = {"host": "a", "command": "login {{secret: s}}"}
    assert fill_option(find_executor("ssh"), config, "command", config["command"], Values({"s": "x"})) == "login x"


@pytest.mark.parametrize(
    ("option", "written", "stored"),
    [
        ("password", {"var": "A"}, "{{var: A}}"),
        ("key", {"file": "/etc/id"}, "/etc/id"),
        ("input", {"file": "a.csv"}, '{"file":"a.csv"}'),
        ("input", {"login": {"secret": "s"}}, '{"login":"{{secret: s}}"}'),
    ],
)
def test_objects_in_the_options_of_other_executors(option, written, stored):
    config = {"host": "a", "command": "b", option: written}
    job = Given(cluster={"A": "1"}, secrets={"s": "1"}).save({"executor": "ssh", "executor_config": config})
    assert job.executor_config[option] == stored


@pytest.mark.parametrize(
    "fields",
    [
        {"command": "docker ps --format '{{.ID}}'"},
        {"url": "http://a/", "body": {"template": "Hi {{ other }}", "query": "{ user {ID} }"}},
    ],
)
def test_the_templates_of_other_programs_stay_text(fields):
    assert Given(parameters={"ID": "1"}).save(fields)
