"""What a job's options may say about values, and what is written into them when the job is saved."""

import json

import msgspec
import pytest

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.api.jobs.dialects import Dialect
from dkronpy.api.jobs.validation import validate_job
from dkronpy.core.model.job import FENCE_TAG, Job
from dkronpy.core.model.nodes.member import PROTOCOL_LEVEL, PROTOCOL_TAG, Member
from dkronpy.core.model.parameter import Parameter, build_trigger_env
from dkronpy.core.model.trigger_requests import TriggerSpec, validate_trigger_env
from dkronpy.core.options.executors import find_executor
from dkronpy.core.options.option_places import fill_option
from dkronpy.core.planner.placement.targeting import CandidateNodes
from dkronpy.core.values import layouts
from dkronpy.core.values.fields import SpecError
from dkronpy.core.values.filling import Values, fill_url
from dkronpy.executors import found
from dkronpy.storage.catalog.keys import encode
from tests.support.mentions import Mentions

found.installed()
KNOWN = ANY_NAMES._replace(variables={"API"})


def save(dialect=Dialect.OWN, old=None, **fields):
    data = {"name": "a", "schedule": "@manually", "parameters": [{"name": "ID"}], **fields}
    return validate_job(data, dialect, KNOWN, now=0, old=old)


def fill_body(text, values, content_type=""):
    return values.fill(text, layouts.of_body(text, content_type))


def hosted(executor, **options):
    return {"executor": executor, "executor_config": options}


@pytest.mark.parametrize(
    "fields",
    [
        {"url": "{{var: API}}/a/{{ var:  ID }}?d={{var: SCHEDULE_DATE}}", "headers": {"X-Id": {"var": "ID"}}},
        {"url": "http://a/{{var: PARENT_DATA_ID}}", "depends_on": "b", "schedule": "", "parameters": []},
        {"url": "http://a/?$top=1", "body": {"query": "query($other: ID) {a}"}},
        {"url": "http://a/$ID", "intended": ["url"]},
        {"url": "http://a/", "body": "Hi {{var:firstname}}", "intended": ["body"]},
        {"command": "a", "env": {"A": {"var": "ID"}, "B": "{{var: A}}", "C": {"file": "~/a b"}}, "cwd": "$HOME/a"},
        hosted("sql", url="{{var: API}}", statement="SELECT {{var: ID}}, '{{var: ID}}' -- it's {{var: ID}}"),
        hosted("docker", image="app:{{var: ID}}", command="report --for {{var: ID}}"),
        hosted("ssh", host="{{var: API}}", command='report "$ID"'),
    ],
)
def test_accepts(fields):
    assert save(**fields)


@pytest.mark.parametrize(
    ("fields", "field", "fix"),
    [
        ({"url": "http://a/{{var: NO}}"}, "url", "{{var: NO}} … parameters"),
        ({"url": "http://a/{{var: PARENT_DATA_ID}}"}, "url", "no variable"),
        ({"url": "http://a/$ID"}, "url", "write {{var: ID}}"),
        ({"url": "http://a/{{var:ID}}"}, "url", "write {{var: ID}}"),
        ({"command": "a", "env": {"A": "{{file:/a}}"}}, "env", "write {{file: /a}}"),
        ({"url": "http://a/", "body": "${API}"}, "body", "write {{var: API}}"),
        ({"url": "{{var: ID}}/a"}, "url", "host"),
        ({"url": "http://{{var: ID}}.a/"}, "url", "host"),
        ({"url": "{{var: API}}{{var: ID}}"}, "url", "host"),
        ({"url": "http://a/", "headers": {"Host": "{{var: ID}}"}}, "headers", "host"),
        ({"url": "http://a/{{var: ID}}", "parameters": [{"name": "ID", "default": {"secret": "s"}}]}, "url", "secret"),
        ({"url": "http://a/", "headers": {"A": "{{file: /a}}"}}, "headers", "env of the executor shell"),
        ({"command": "echo {{var: ID}}"}, "command", '"$ID"'),
        ({"command": "a", "env": {"A": "{{var: B}}", "B": "1"}}, "env", "no variable"),
        ({"command": "a", "env": {"A": {"file": "key"}}}, "env", "whole path"),
        ({"command": "a", "cwd": "/srv/$ID"}, "cwd", "cd in the command"),
        ({"command": "a", "cwd": "~ann"}, "cwd", "write the path"),
        (hosted("sql", url="sqlite:a", statement="SELECT '$ID'"), "statement", "write {{var: ID}}"),
        (hosted("sql", url="sqlite:a", statement="DELETE FROM {{var: ID}}"), "statement", "name itself"),
        (hosted("sql", url="mysql://{{var: ID}}/a", statement="SELECT 1"), "url", "host"),
        (hosted("ssh", host="{{var: ID}}", command="a"), "host", "host"),
        (hosted("ssh", host="a", command="rm {{var: ID}}"), "command", '"$ID"'),
        (hosted("docker", image="a", command=["sh", "-c", "rm {{var: ID}}"]), "command", '"$ID"'),
        (hosted("docker", image="a", env={"A": {"file": "/a"}}), "env", "secret"),
    ],
)
def test_refuses_with_the_fix(fields, field, fix):
    with pytest.raises(SpecError) as refusal:
        save(**fields)
    assert refusal.value.errors == [(f"executor_config.{field}", Mentions(fix))]


def test_a_parameter_that_an_option_uses_can_not_be_removed():
    old = save(url="http://a/{{var: ID}}")
    with pytest.raises(SpecError, match="no variable"):
        save(url="http://a/{{var: ID}}", parameters=[], old=old)


def test_a_stored_job_keeps_the_name_that_it_sends_as_text():
    old = save(Dialect.DKRON, **hosted("http", method="GET", url="http://a/$ID"))
    assert save(url="http://a/$ID", owner="me", old=old).owner == "me"


def test_env_refers_to_other_variables_unless_it_is_stored_or_foreign():
    fields = hosted("shell", command="a", env={"PATH": "$PATH:/a", "A": "${HOME}/$ID/$NO", "B": "$A$B"})
    assert json.loads(save(**fields).executor_config["env"]) == {
        "PATH": "{{var: PATH}}:/a",
        "A": "{{var: HOME}}/{{var: ID}}/$NO",
        "B": "{{var: A}}{{var: B}}",
    }
    old = save(Dialect.DKRON, **fields)
    assert "$PATH" in old.executor_config["env"]
    assert save(**fields, old=old).executor_config == old.executor_config


@pytest.mark.parametrize(("fields", "is_new"), [({"url": "http://a/{{var: ID}}"}, False)])
def test_the_last_release_runs_no_job_that_it_would_misread(fields, is_new):
    job = save(**fields)
    assert (FENCE_TAG in msgspec.json.decode(encode(job)).get("tags", {})) == is_new
    levels = {"new": PROTOCOL_LEVEL, "old": PROTOCOL_LEVEL - 1}
    nodes = CandidateNodes([Member(name, "", 0, {PROTOCOL_TAG: str(level)}) for name, level in levels.items()])
    assert nodes.for_job(save(command="a")).alive == ["new", "old"]
    assert nodes.for_job(job).alive == (["new"] if is_new else ["new", "old"])


@pytest.mark.parametrize(
    ("limits", "accepted", "refused"),
    [
        ({"pattern": "[A-Z]-[0-9]+|x"}, {"A-12": "A-12", "x": "x"}, ["A-12\n", "xA-1", ""]),
        ({"type": "integer", "min": 0, "max": 10}, {"0": "0", 9: "9", "10": "10"}, [-1, "11"]),
        ({"type": "number", "max": 0.5}, {"5e-1": "5e-1"}, ["0.51"]),
        ({"type": "date", "min": "2027-01-02"}, {"31.01.2027": "2027-01-31"}, ["2027-01-01", "2027-02-30", 5, "soon"]),
    ],
)
def test_limits_of_parameters(limits, accepted, refused):
    stored = encode(save(command="a", parameters=[{"name": "ID", **limits}]))
    job = msgspec.json.decode(stored, type=Job)
    assert job.to_document()["parameters"][0]["type"] == limits.get("type", "string")
    assert save(**job.to_document()).parameters == job.parameters
    assert {value: build_trigger_env(job.parameters, {"ID": value}, {})["ID"] for value in accepted} == accepted
    for value in refused:
        with pytest.raises(SpecError, match="must"):
            build_trigger_env(job.parameters, {"ID": value}, {})


@pytest.mark.parametrize(
    "limits",
    [
        *({"pattern": "("}, {"min": "a"}, {"type": "integer", "min": 2, "max": 1}),
        *({"type": "integer", "max": 1, "default": 2}, {"type": "date", "default": "last week"}),
    ],
)
def test_wrong_limits_are_refused(limits):
    with pytest.raises(SpecError, match=r"parameters\.0"):
        save(command="a", parameters=[{"name": "ID", **limits}])


def test_only_a_setting_is_a_whole_part_of_a_url():
    values = Values({}, {"API": "https://a/v1", "ID": "b/c"}, settings={"API"})
    assert fill_url("{{var: API}}/{{var: ID}}?to={{var: API}}", values) == "https://a/v1/b%2Fc?to=https:%2F%2Fa%2Fv1"
    with pytest.raises(ValueError, match="host"):
        fill_url("{{var: API}}/a", values._replace(settings=()))


@pytest.mark.parametrize(
    ("text", "content_type", "filled"),
    [
        ('{"a": {{var: A}}, "n": {{var: N}}}', "", '{"a": "<\\"&", "n": 5}'),
        ('{"a": "{{var: A}}"}\n{}\n', "", '{"a": "<\\"&"}\n{}\n'),
        ("<a>{{var: A}}</a>", "text/xml", "<a>&lt;&quot;&amp;</a>"),
        ("{{var: A}}{{var: N}}", "", '<"&5'),
    ],
)
def test_bodies(text, content_type, filled):
    assert fill_body(text, Values({}, {"A": '<"&', "N": "5"}), content_type) == filled


def test_an_input_is_one_word_where_punctuation_has_a_meaning():
    docker = find_executor("docker")
    values = Values({}, {"A": "5000/evil"})
    assert fill_option(docker, {}, "command", "--to={{var: A}}", values) == "--to=5000/evil"
    with pytest.raises(ValueError, match="one word"):
        fill_option(docker, {}, "image", "app:{{var: A}}", values)


def test_a_declared_type_decides_the_type_in_json():
    given = {"I": ("08", "integer"), "N": ("-.50", "number"), "S": ("123", "string"), "B": ("true", "boolean")}
    variables, types = ({name: pair[index] for name, pair in given.items()} for index in (0, 1))
    body = [{"var": name} for name in (*given, "other")]
    job = save(url="http://a/", body=body, parameters=[{"name": name, "type": type} for name, type in types.items()])
    filled = fill_body(job.executor_config["body"], Values({}, variables, types=types))
    assert filled == '[8,-0.50,"123",true,{"var":"other"}]'


def test_an_invalid_parameter_is_the_only_error():
    with pytest.raises(SpecError) as refusal:
        save(url="http://a/{{var: ID}}", parameters=[{"name": "ID", "type": "date", "default": "soon"}])
    assert [field for field, _ in refusal.value.errors] == ["parameters.0.default"]


def test_another_services_template_stays_text():
    job = save(Dialect.DKRON, **hosted("http", method="POST", url="http://a/", body='{"text":"Hi {{var:ID}}"}'))
    assert not job.is_fenced
    assert fill_body(job.executor_config["body"], Values({}, {"ID": "7"}, set())) == '{"text":"Hi {{var:ID}}"}'


def test_only_env_and_a_default_can_give_a_parameter_a_secret() -> None:
    parameters, note = [Parameter("NOTE", default="{{secret: db}}")], {"NOTE": "see {{secret: db}}"}
    with pytest.raises(SpecError, match="give the value as env"):
        validate_trigger_env({"db"}, parameters, TriggerSpec(parameters=note))
    assert validate_trigger_env({"db"}, parameters, TriggerSpec(env=note)) == note
    assert validate_trigger_env({"db"}, parameters, TriggerSpec(parameters={"NOTE": "{{secret: db}}"}))
