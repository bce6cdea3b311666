"""The settings that `dkron service install` stores, and the token that it leaves for the command line."""

import json
from argparse import Namespace

import pytest

from dkronpy.cli.service.configuration import ServiceConfiguration
from dkronpy.cli.service.plan import AGENT_UNIT, SERVER_UNIT, MachineState, ServiceLayout
from dkronpy.cluster.config import SettingsError
from dkronpy.cluster.rpc.join_token import JoinGrant, JoinToken
from dkronpy.console.context import CommandContext, UsageError
from tests.support.certificates import Authority

KEY = "AAECAwQFBgcICQoLDA0ODw=="
TOKEN = JoinToken("join-server-1", b"secret", ["127.0.0.1:1"])


@pytest.fixture
def configure(tmp_path):
    def configure(options="", stored="", unit="", token=None, dry_run=False, in_unit=None, **environment):
        file = tmp_path / "dkron.yml"
        file.write_text(stored)
        machine = MachineState(ServiceLayout(settings=tmp_path), {file: stored}, unit=unit, environment=in_unit or {})
        configuration = ServiceConfiguration(machine, options.split(), environment)
        if token:
            configuration.redeem(token, dry_run=dry_run)
        return configuration.complete(), {file.path.name: file.text for file in configuration.files}

    return configure


def test_a_first_server_gets_a_key_and_a_token(configure):
    settings, files = configure("--server --http-addr :81")
    assert (len(settings.encrypt), len(settings.tokens)) == (32, 1)
    token = files["tokens"].split()[1]
    assert json.loads(files["client.json"]) == {"url": "http://127.0.0.1:81", "token": token, "ca_file": ""}


def test_only_the_given_keys_of_a_running_node_change(configure, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    stored = "# mine\ntags:\n  a: b\n\n  c: d\n# why\nlog_level: info\nregion: eu # here"
    _, files = configure("--tag e=f --job-dir jobs", stored, SERVER_UNIT, DKRON_LOG_LEVEL="debug")
    expected = f'# mine\ntags: ["e=f"]\n# why\nlog-level: "debug"\nregion: eu # here\njob-dir: "{tmp_path}/jobs"\n'
    assert files["dkron.yml"] == expected


@pytest.mark.parametrize(
    ("options", "stored", "message"),
    [
        ("", "", "add --server"),
        ("--server=maybe", "", "true or false"),
        ("--server --tga a=b", "", "did you mean --tag"),
        ("--server --rpc-port x", "", "^rpc-port"),
        ("--server --data-dir /srv", "", "always uses /var/lib/dkron"),
        ("--retry-join a --advertise-addr 10.0.0.1", "", "add --encrypt"),
        (f"--server --encrypt B{KEY[1:]}", f"encrypt: {KEY}", "another key"),
        ("--server", "{region: eu}", "yourself"),
    ],
)
def test_mistakes_are_refused(configure, options, stored, message):
    with pytest.raises((UsageError, SettingsError), match=message):
        configure(options, stored)


def test_a_join_token_fills_the_gaps_of_a_node_that_is_new_in_its_role(configure, monkeypatch):
    arguments = ["--server", f"--encrypt={KEY}", "--retry-join=a", "--rpc-port=1", "--profile=wan"]
    grants = [JoinGrant(arguments, {"http-token-file": b"read one\nwrite two\n"}, [])]
    monkeypatch.setattr("dkronpy.cli.service.configuration.redeem_join_token", lambda *_: grants.pop())
    configure("--server", token=TOKEN, dry_run=True)
    configure("--server", "retry-join: 127.0.0.1:1", SERVER_UNIT, TOKEN)
    settings, files = configure("--server --rpc-port 2", f"encrypt: {KEY}", AGENT_UNIT, TOKEN)
    assert (settings.rpc_port, settings.profile, json.loads(files["client.json"])["token"]) == (2, "wan", "two")


@pytest.mark.parametrize(("options", "name"), [("--server", "join-agent-1"), ("", "join-server-1")])
def test_a_join_token_must_fit_the_role(configure, options, name):
    with pytest.raises(UsageError, match="this token is for"):
        configure(options, token=JoinToken(name, b"", []))


def test_a_first_server_does_not_pretend_to_have_joined(configure):
    with pytest.raises(UsageError, match="first server"):
        configure("--server", f"encrypt: {KEY}", SERVER_UNIT, TOKEN)


def test_an_option_that_the_unit_overrides_is_refused(configure):
    with pytest.raises(UsageError, match="sets DKRON_REGION"):
        configure("--region us", unit=SERVER_UNIT, in_unit={"DKRON_REGION": "eu"})


@pytest.mark.parametrize(("certified", "host"), [("192.0.2.1", "192.0.2.1"), ("192.0.2.2", "127.0.0.1")])
def test_the_local_url_fits_the_certificate_but_stays_on_this_machine(configure, tmp_path, certified, host):
    Authority().issue(tmp_path, "api", host=certified)
    tls = f"--http-cert-file {tmp_path}/api.pem --http-key-file {tmp_path}/api.key"
    _, files = configure(f"--server --http-addr :81 --advertise-addr 192.0.2.1 {tls}")
    client = json.loads(files["client.json"])
    assert (client["url"], client["ca_file"]) == (f"https://{host}:81", f"{tmp_path}/api.pem")


@pytest.mark.parametrize(("given", "local", "other"), [(None, "local", ""), ("", "", ""), ("own", "own", "own")])
def test_the_local_token_is_not_used_for_another_address(tmp_path, monkeypatch, given, local, other):
    monkeypatch.setattr("os.environ", {"HOME": str(tmp_path)} | ({} if given is None else {"DKRON_API_TOKEN": given}))
    monkeypatch.setattr("dkronpy.console.context.Client", lambda url, token, ca_file, **_: (url, token, ca_file))
    (tmp_path / ".dkron").mkdir()
    (tmp_path / ".dkron/client.json").write_text('{"url": "https://here", "token": "local", "ca_file": "/ca"}')
    context = CommandContext(Namespace())
    assert context.client == ("https://here", local, "/ca")
    assert context.create_client("https://other") == ("https://other", other, "")
    assert CommandContext(Namespace(api="https://other")).client == ("https://other", other, "")


@pytest.mark.parametrize(
    ("stored", "unit"), [("", ""), (f"encrypt: {KEY}\nretry-join:\n- a\n- b\nbind-addr: 0.0.0.0\n", AGENT_UNIT)]
)
def test_an_agent_that_dials_out_has_its_token_and_no_key(configure, stored, unit):
    token = JoinToken("join-outbound-1", b"secret", ["https://cron.example.com"], bytes(32), "shop")
    settings, files = configure("", stored, unit, token)
    assert settings.dials_out
    assert files["dkron.yml"] == f'join-token: "{token.to_text()}"\nnode-name: "shop"\n'
