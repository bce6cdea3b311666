"""Each advice in a refusal about values gives the right result if it is followed to the letter."""

import json
import os
import pwd
import re
import sqlite3
from contextlib import closing
from urllib.parse import parse_qs, urlsplit

import pytest
import yaml

from dkronpy.core.model.runs.execution import ExecutionState
from dkronpy.core.values.fields import SpecError
from tests.integration.runner.test_value_table import FORM, hosted, over_ssh
from tests.support.outside.receiver import receiver
from tests.support.values import Given

VALUE = 'it\'s a/b & $HOME  "c"'
SECRET = "pa$$ w/o'rd"
HEX = "| od -An -v -tx1"


@pytest.fixture
def given():
    return Given(cluster={"REGION": VALUE}, secrets={"db": SECRET}, parameters={"KEEP": VALUE})


@pytest.fixture
def site():
    with receiver() as site:
        yield site


@pytest.fixture
def run(agent, given):
    async def run(fields):
        job = given.save(fields)
        assert not given.why_missing(job)
        dispatch = given.dispatch(job)
        await agent.runner.start([dispatch])
        ended = await agent.end(dispatch.key, within=60)
        output = agent.output(dispatch.key).decode()
        assert ended.state is ExecutionState.SUCCESS, output
        return output

    return run


def advice(given, fields, pattern):
    """Return the groups of the pattern in the job's only refusal."""
    with pytest.raises(SpecError) as refusal:
        given.save(fields)
    ((_, message),) = refusal.value.errors
    match = re.search(pattern, message)
    assert match, message
    return match.groups()


def rewrite(fields, old, new):
    text = json.dumps(fields)
    assert json.dumps(old)[1:-1] in text
    return json.loads(text.replace(json.dumps(old)[1:-1], json.dumps(new)[1:-1]))


def unhex(output):
    return bytes.fromhex(output).decode()


NEAR_MISS = r"^(.+) would be sent as it is written: write (\{\{.+?\}\}), or intended: \[(.+)\] if"


@pytest.mark.parametrize(
    "written",
    [
        *("{{ KEEP }}", "{{KEEP}}", "${{ env.KEEP }}", "{{ .KEEP }}", "{{ params.KEEP }}", "{{ KEEP | quote }}"),
        *("{{ keep }}", "{{var:KEEP}}", "{{ var KEEP }}", "{var: KEEP}", "$KEEP", "${KEEP}", "${KEEP:-a}"),
        *("{{ REGION }}", "${{ vars.REGION }}", "${{ secrets.db }}", "{secret: db}"),
    ],
)
async def test_near_miss_in_a_call(given, run, site, written):
    fields = {"url": site.url, "body": {"text": f"<{written}>"}}
    old, new, field = advice(given, fields, NEAR_MISS)
    await run(rewrite(fields, old, new))
    await run(fields | {"intended": [field]})
    meant = SECRET if "secret" in written else VALUE
    assert [request.json["text"] for request in site.requests] == [f"<{meant}>", f"<{written}>"]


async def test_near_miss_in_a_statement(given, run, tmp_path):
    with closing(sqlite3.connect(tmp_path / "db", autocommit=True)) as database:
        database.execute("CREATE TABLE releases (name)")
        database.execute("INSERT INTO releases VALUES ('old'), (?)", [VALUE])
        statement = "DELETE FROM releases WHERE name <> '{{ KEEP }}'"
        fields = hosted("sql", url=f"sqlite:{tmp_path}/db", statement=statement)
        await run(rewrite(fields, *advice(given, fields, NEAR_MISS)[:2]))
        assert database.execute("SELECT name FROM releases").fetchall() == [(VALUE,)]


async def test_near_miss_in_env(given, run):
    fields = {"command": f'printf %s "$A" {HEX}', "env": {"A": "${{ env.KEEP }}"}}
    assert unhex(await run(rewrite(fields, *advice(given, fields, NEAR_MISS)[:2]))) == VALUE


@pytest.mark.parametrize("written", ["{{ KEEP }}", "${{ env.REGION }}", "{{var: KEEP}}"])
@pytest.mark.parametrize("option", ["command", "script"])
async def test_variable_in_a_command(given, run, option, written):
    fields = {option: f"printf %s {written} {HEX}"}
    (new,) = advice(given, fields, r'("\$\w+")')
    assert unhex(await run(rewrite(fields, written, new))) == VALUE


@pytest.mark.parametrize("written", ["$KEEP", "${REGION}", "$OWN"])
async def test_variable_in_a_list_of_words(given, run, written):
    fields = {"command": ["printf", "%s", written], "env": {"OWN": "{{var: KEEP}}"}}
    (new,) = advice(given, fields, r'as one text with shell: true, and ("\$\w+")')
    assert await run(hosted("shell", command=f"printf %s {new}", shell=True, env=fields["env"])) == VALUE
    assert await run(fields | {"command": ["sh", "-c", f'printf %s "{written}"']}) == VALUE
    assert await run(fields | {"intended": ["command"]}) == written


async def test_env_sees_the_env_file(given, run, tmp_path):
    (file := tmp_path / "app.env").write_text("REGION=file\nPATH=/first:$PATH\nONLY=a\nCOPY=$URL_BASE\n")
    env = {"PATH": "$PATH:/last", "URL": "db.$REGION", "URL_BASE": "$KEEP"}
    options = {"command": 'printf "%s\\n" "$URL" "$COPY" "${MORE-}" "$PATH"', "shell": True, "env_file": str(file)}
    advice(
        given, hosted("shell", **options, env=env | {"MORE": "$ONLY/b"}), "move this variable to the end of that file"
    )
    file.write_text(f"{file.read_text()}MORE=$ONLY/b\n")
    *values, path = (await run(hosted("shell", **options, env=env))).splitlines()
    assert values == ["db.file", VALUE, "a/b"]
    assert path.startswith("/first:")
    assert path.endswith(":/last")
    assert path.count("/last") == 1


async def test_env_knows_the_user_without_inheriting_it(run):
    name = await run(hosted("shell", command="printenv A", env={"A": "$USER"}, clean_env=True))
    assert name.strip() in (os.environ.get("USER"), pwd.getpwuid(os.geteuid()).pw_name)


async def test_a_trace_hides_a_secret_with_a_quote(run):
    assert await run({"command": 'set -x\n: "$A"', "env": {"A": {"secret": "db"}}}) == "+ : '***'\n"


async def test_object_as_a_form(given, run, site):
    fields = {"url": site.url, "headers": {"Content-Type": FORM}, "body": {"a": 1, "b": {"var": "KEEP"}}}
    (new,) = advice(given, fields, "such as (.+), or remove the Content-Type")
    await run(fields | {"body": new.replace("NAME", "KEEP")})
    await run({"url": site.url, "body": fields["body"]})
    assert parse_qs(site.requests[0].text) == {"a": ["1"], "b": [VALUE]}
    assert site.requests[1].json == {"a": 1, "b": VALUE}


async def test_json_in_a_field_is_escaped_twice(run, site):
    inner, meant = '{"a":"{{var: KEEP}}","b":{{var: REGION}}}', {"a": VALUE, "b": VALUE}
    await run(
        {"url": f"{site.url}/?q={inner}", "headers": {"Content-Type": FORM}, "body": f"p={inner}&x={{{{var: KEEP}}}}"}
    )
    texts = {"prose": '[{{var: KEEP}}] "{{var: KEEP}}"', "query": '{ user(name: "{{var: KEEP}}") { id } }'}
    await run({"url": site.url, "body": {"inner": inner} | texts})
    form, document = site.requests
    assert json.loads(parse_qs(urlsplit(form.path).query)["q"][0]) == meant
    assert json.loads(parse_qs(form.text)["p"][0]) == json.loads(document.json["inner"]) == meant
    assert parse_qs(form.text)["x"] == [VALUE]
    assert document.json["prose"] == f'[{VALUE}] "{VALUE}"'
    assert document.json["query"] == f"{{ user(name: {json.dumps(VALUE)}) {{ id }} }}"


@pytest.mark.parametrize("start", ["{{var: API}}/a?", "$API?", "{{var: API}}?a=1&"])
async def test_url_in_env_that_begins_with_a_variable(given, run, start):
    given.cluster["API"] = "http://shop/v1"
    url = unhex(await run({"command": f'printf %s "$A" {HEX}', "env": {"A": start + "b=$KEEP&c={{secret: db}}"}}))
    assert url.startswith("http://shop/v1")
    assert parse_qs(urlsplit(url).query).items() >= {"b": [VALUE], "c": [SECRET]}.items()


async def test_secret_in_a_command(given, run):
    fields = {"command": f"printf %s {{{{secret: db}}}} {HEX}"}
    env, new = advice(given, fields, r'put it into env, as in (.+), and use ("\$\w+")')
    assert unhex(await run(rewrite(fields, "{{secret: db}}", new) | {"env": env.replace("NAME", "db")})) == SECRET


@pytest.mark.needs("sshd")
@pytest.mark.parametrize("written", ["{{var: KEEP}}", "{{var: REGION}}", "{{secret: db}}", "{{ KEEP }}"])
async def test_value_in_a_remote_shells_code(given, run, written):
    fields = over_ssh(command=f"printf %s {written} {HEX}")
    name, variable, new = advice(given, fields, r'(?:add (\w+): (\{.+?\}) to env.*)?("\$\w+")')
    fields = rewrite(fields, written, new)
    if name:
        fields["executor_config"]["env"] = yaml.safe_load(f"{name}: {variable}")
    assert unhex(await run(fields)) == (SECRET if name else VALUE)


@pytest.mark.needs("sshd")
@pytest.mark.parametrize("command", ["bash", "cd / && /bin/bash -euo pipefail", "sh -s -- a"])
async def test_value_in_the_input_of_a_remote_shell(given, run, command):
    fields = over_ssh(command=command, input=f"printf %s {{{{var: KEEP}}}} {HEX}")
    (new,) = advice(given, fields, r'("\$\w+")')
    assert unhex(await run(rewrite(fields, "{{var: KEEP}}", new))) == VALUE
    assert await run(over_ssh(command="sh -c cat", input="{{var: KEEP}}")) == VALUE
    given.save(over_ssh(command="bash load.sh", input="{{var: KEEP}}"))


@pytest.mark.skipif(os.geteuid() != 0, reason="su would ask for a password")
@pytest.mark.parametrize("value", ["{{var: KEEP}}", '"$KEEP"'])
async def test_variable_behind_a_login_shell(given, run, value):
    words = ["su", "-", "root", "-c", f"printf %s {value} {HEX}"]
    (flag,) = advice(given, hosted("docker", image="a", command=words), r"remove the word ([-\w]+)")
    words = [word.replace(value, '"$KEEP"') for word in words if word != flag]
    given.save(hosted("docker", image="a", command=words))
    assert unhex(await run({"command": words})) == VALUE  # The image of the tests has no users.


@pytest.mark.needs("sshd")
async def test_variable_behind_the_program_ssh(given, run):
    fields = hosted("docker", image="a", command=["ssh", "other", "printf %s {{var: KEEP}}"])
    (new,) = advice(given, fields, r'write ("\$\w+").*run it with the executor ssh')
    assert unhex(await run(over_ssh(command=f"printf %s {new} {HEX}"))) == VALUE


@pytest.mark.parametrize("instead", ["secret", "var"])
async def test_input_as_a_host(given, run, site, instead):
    advice(given, {"url": "{{var: KEEP}}/a"}, "use a secret, or a cluster's variable that no run sets")
    given.cluster["API"] = given.secrets["API"] = site.url
    await run({"url": f"{{{{{instead}: API}}}}/a"})
    assert [request.path for request in site.requests] == ["/a"]


@pytest.mark.parametrize("where", ["parameters", "cluster"])
async def test_unknown_variable(given, run, site, where):
    fields = {"url": site.url, "body": {"a": "{{var: NEW}}"}}
    advice(given, fields, "declare it in parameters, or add it to the cluster's env")
    getattr(given, where)["NEW"] = VALUE
    await run(fields)
    assert site.requests[0].json == {"a": VALUE}


async def test_parameter_whose_default_is_a_secret(given, run, site):
    parameters = [{"name": "KEY", "default": {"secret": "db"}}]
    fields = {"url": site.url, "body": {"a": {"var": "KEY"}}, "parameters": parameters}
    advice(given, fields, "write that secret's placeholder here")
    await run(fields | {"body": {"a": "{{secret: db}}"}})
    assert site.requests[0].json == {"a": SECRET}


async def test_variable_in_a_default(given, run, site):
    fields = {"url": site.url, "parameters": [{"name": "A", "default": "{{var: REGION}}"}]}
    advice(given, fields, "use them in the options")
    await run({"url": site.url, "body": "{{var: REGION}}"})
    assert site.requests[0].text == VALUE


@pytest.mark.parametrize("written", [{"file": "/run/secrets/db"}, "{{file: /run/secrets/db}}", {"secret": "other"}])
async def test_file_or_unknown_secret_in_a_body(given, run, site, written):
    fields = {"url": site.url, "body": {"a": written}}
    (new,) = advice(given, fields, r'write ("\{\{secret: NAME\}\}")')
    await run(fields | {"body": {"a": yaml.safe_load(new.replace("NAME", "db"))}})
    await run(fields | {"intended": ["body"]})
    assert [request.json["a"] for request in site.requests] == [SECRET, written]


async def test_file_without_its_whole_path(given, run, tmp_path):
    (tmp_path / "db").write_text(SECRET)
    fields = {"command": f'printf %s "$A" {HEX}', "env": {"A": {"file": "db"}}}
    advice(given, fields, "without its whole path")
    assert unhex(await run(fields | {"env": {"A": {"file": f"{tmp_path}/db"}}})) == SECRET


async def test_secret_in_an_option_that_takes_none(given, run, site):
    fields = hosted("http", method="POST", url=site.url, expectBody="{{secret: db}}")
    (options,) = advice(given, fields, "use it in (.+)")
    assert "body" in options.split(" or ")
    await run(hosted("http", method="POST", url=site.url, body="{{secret: db}}"))
    assert site.requests[0].text == SECRET


async def test_variable_as_a_signing_key(given, run, site):
    given.secrets["key"] = f"whsec_{'A' * 32}"
    fields = hosted("http", method="POST", url=site.url, signingSecret={"var": "REGION"})
    (new,) = advice(given, fields, r"write (\{\{secret: NAME\}\})")
    await run(hosted("http", method="POST", url=site.url, signingSecret=new.replace("NAME", "key")))
    assert "webhook-signature" in site.requests[0].headers


@pytest.mark.parametrize("returned", [None, ""])
async def test_optional_value_of_a_parent_in_a_call(given, run, site, returned):
    given.returned = {"other": 1}
    fields = {"url": site.url, "body": {"a": {"var": "PARENT_DATA_BATCH"}}}
    assert given.why_missing(given.save(fields)).endswith("let the parent return null or an empty text")
    given.returned["batch"] = returned
    await run(fields)
    assert site.requests[0].json == {"a": returned}


async def test_optional_value_of_a_parent_in_a_command(given, run):
    given.returned = {"other": 1}
    fields = {"command": 'set -u; echo "<$PARENT_DATA_BATCH>"'}
    old, new = re.fullmatch(r"(\S+) has no value.* write (\S+)", given.why_missing(given.save(fields))).groups()
    assert await run(rewrite(fields, old, new)) == "<>\n"


async def test_value_that_two_parents_return_in_a_call(given, run, site):
    given.returned, given.other_parents = {"batch": 1}, {"second": {"batch": 2}}
    fields = {"url": site.url, "body": "{{var: PARENT_DATA_BATCH}}"}
    old, new = re.match(r"(.+) has no value.*: write (.+?)\. If", given.why_missing(given.save(fields))).groups()
    await run(rewrite(fields, old, new))
    assert (
        site.requests[0].text
        == {"{{var: PARENT_PARENT_DATA_BATCH}}": "1", "{{var: PARENT_SECOND_DATA_BATCH}}": "2"}[new]
    )
