"""Where settings come from, which source wins, and which values are invalid."""

import argparse
import base64
import json
import re
from dataclasses import FrozenInstanceError
from pathlib import Path

import pytest

from dkronpy.cluster.config import (
    Backend,
    HostPort,
    LogFormat,
    LogLevel,
    NetworkProfile,
    Settings,
    SettingsError,
    add_agent_arguments,
    apply_reloadable,
    diff_settings,
    load,
)
from dkronpy.cluster.config.keys import IGNORED_SETTINGS, IGNORED_SWITCHES, ValueKind
from dkronpy.cluster.config.loading import CONFIG_FILE_KEY
from dkronpy.cluster.config.settings import SETTING_KEYS
from dkronpy.core.values.units import UNLIMITED_AGE_OR_SIZE, UNLIMITED_RUNS, parse_duration
from tests.support.mentions import Mentions

KEY = base64.b64encode(bytes(range(16))).decode()
DOCS = Path(__file__).parents[4] / "docs"


def settings(*argv, environ=None, search=()):
    return load(argv, environ or {}, search=search).settings


def error_of(*argv, environ=None, search=()):
    with pytest.raises(SettingsError) as caught:
        load(argv, environ or {}, search=search)
    return str(caught.value)


def write(directory, content, name="dkron.yml"):
    path = directory / name
    path.write_text(content)
    return path


def test_the_flags_after_one_without_its_value_are_still_checked():
    assert error_of("--region", "--server", "--rpc-port=x", "--tag").splitlines() == [
        "--region: the value is missing: write --region=NAME",
        "--tag: the value is missing: write --tag=NAME=VALUE",
        '--rpc-port: "x" must be a whole number from 0 to 65535',
    ]


def test_defaults():
    loaded = load([], {}, search=[])
    found = loaded.settings
    assert (found.http_host, found.http_port) == ("127.0.0.1", 8080)
    assert (found.bind_host, found.bind_port) == ("127.0.0.1", 8946)
    assert (found.advertise_host, found.advertise_port) == ("127.0.0.1", 8946)
    assert (found.rpc_port, found.advertise_rpc_port) == (6868, 6868)
    assert not found.server
    assert found.node_name
    assert found.tags == {}
    assert found.data_dir == Path("dkron.data")
    assert found.history == "sqlite:dkron.data/history.db"
    assert found.history_file == Path("dkron.data/history.db")
    assert found.backend is Backend.EMBEDDED
    assert found.profile is NetworkProfile.LAN
    assert found.log_level is LogLevel.INFO
    assert found.log_format is LogFormat.TEXT
    assert found.lost_after == parse_duration("2m")
    assert (found.retention_count, found.retention_age, found.retention_output) == (1000, None, 256_000)
    assert (found.region, found.datacenter, found.keyspace) == ("global", "dc1", "dkron")
    assert found.encrypt is None
    assert found.tokens == ()
    assert loaded.warnings == ()
    assert set(loaded.source) == set(SETTING_KEYS)
    assert set(loaded.source.values()) == {"default"}


WITH_PLAIN_DEFAULT = [key for key in SETTING_KEYS.values() if not key.info.default and key.default != "none"]


@pytest.mark.parametrize("key", WITH_PLAIN_DEFAULT, ids=lambda key: key.name)
def test_shown_defaults_are_the_defaults(key):
    """Passing the documented default explicitly changes nothing."""
    assert settings(f"--{key.flag}={key.default}") == settings()


def test_precedence(tmp_path):
    write(tmp_path, "region: file\ndatacenter: file\nkeyspace: file\n")
    environ = {"DKRON_REGION": "environment", "DKRON_DATACENTER": "environment"}
    loaded = load(["--region", "flag"], environ, search=[tmp_path])
    found = loaded.settings
    assert (found.region, found.datacenter, found.keyspace) == ("flag", "environment", "file")
    assert loaded.source["region"] == "--region"
    assert loaded.source["datacenter"] == "DKRON_DATACENTER"
    assert loaded.source["keyspace"] == f"{tmp_path}/dkron.yml: keyspace"


@pytest.mark.parametrize(
    "argv",
    [
        ["--server"],
        ["-server"],
        ["--server=true"],
        ["--server=T"],
        ["--server=1"],
        ["--server=false", "--server"],
    ],
)
def test_switch_on(argv):
    assert settings(*argv).server


@pytest.mark.parametrize("text", ["false", "0", "no", "F"])
def test_switch_off(text, tmp_path):
    write(tmp_path, "server: true")
    assert settings(search=[tmp_path]).server
    assert not settings(f"--server={text}", search=[tmp_path]).server
    assert not settings(environ={"DKRON_SERVER": text}, search=[tmp_path]).server


def test_switch_takes_no_separate_value():
    assert error_of("--server", "false") == 'unexpected argument "false": write --server=false'


def test_flag_forms():
    assert settings("-region=eu").region == settings("--region", "eu").region == "eu"
    assert settings("--region", "eu", "--region", "us").region == "us"


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        (["--region"], "--region: … missing … --region=NAME"),
        (["--region", "--server"], "--region: … missing … --region=NAME"),
        (["--node-id"], "--node-id: … missing … --node-id=VALUE"),
        (["--htp-addr=:1"], "--htp-addr: unknown flag (did you mean --http-addr?)"),
        (["--tags=a=b"], "--tags: unknown flag (did you mean --tag?)"),
        (["--zzz", "1"], '--zzz: unknown flag\nunexpected argument "1"'),
        (["extra"], 'unexpected argument "extra"'),
        (["---server"], 'unexpected argument "---server"'),
        (["--server=maybe"], '--server: "maybe" … true or false'),
        (["--rpc-port", "x"], '--rpc-port: "x" … 0 to 65535'),
        (["--rpc-port", "65536"], '--rpc-port: "65536" … 0 to 65535'),
        (["--retention-count", "1.000"], '--retention-count: "1.000" … whole number'),  # not 1
        (["--retention-count", "x"], '--retention-count: "x" … 1 to 1000000000 … none'),
        (["--profile", "lann"], '--profile: "lann" … lan, wan, local … lan?'),
        (["--log-format", "xml"], '--log-format: "xml" … text, json'),
        (
            ["--backend", "mysql"],
            '--backend: "mysql" … embedded … dynamodb',
        ),
        (
            ["--history", "oracle://dkron:secret@x/y"],
            '--history: "oracle" … sqlite:PATH',
        ),
        (["--history", "sqlite:"], '--history: "sqlite:" … missing … sqlite:PATH'),
        (
            ["--node-name", "a/b"],
            '--node-name: "a/b" … 1 to 128',
        ),
        (["--lost-after", "1s"], '--lost-after: "1s" … 10s'),
        (["--retry-interval", "0"], '--retry-interval: "0" … 1ns'),
        (["--data-dir", ""], "--data-dir: the path is empty"),
        (["--data-dir", "~no-such-user/x"], "--data-dir: … home directory"),
        (["--cors-origin", "example.com"], '--cors-origin: "example.com" is not an origin'),
        (["--public-url", "cron.example.com"], '"cron.example.com" … https://cron.example'),
        (["--public-url", "https://me:secret@a.example"], "--public-url: … https://cron.example"),
        (["--public-url", "https://a.example/ui/#/jobs"], "--public-url: … https://cron.example"),
        (["--keyspace", "/dkron"], '--keyspace: "/dkron" … slashes'),
        (["--join", ":8946"], '--join: ":8946" … HOST:PORT'),
        (["--retry-join", "provider=aws tag_key=a"], "--retry-join: provider=aws: tag_value is missing"),
        (["--tag", "web"], '--tag: "web" … NAME=VALUE'),
        (["--tag", "a=1", "--tag", "a=2"], '--tag: … "a" … twice'),
        (["--region", "a\x1bb"], "--region: contains an unprintable character"),
        (["--config", "/no/such/file.yml"], "--config: no such file: /no/such/file.yml"),
        (["--config", ""], "--config: '' … path"),
    ],
)
def test_invalid_flags(argv, message):
    assert error_of(*argv) == Mentions(message)


def test_all_problems_are_reported_at_once(tmp_path):
    write(tmp_path, "regoin: eu\nprofile: x")
    text = error_of("--rpc-port=x", "--wrong", environ={"DKRON_LOG_LEVLE": "info"}, search=[tmp_path])
    assert text.split("\n") == [
        "--wrong: unknown flag",
        Mentions("DKRON_LOG_LEVLE: unknown … DKRON_LOG_LEVEL"),
        Mentions(f"{tmp_path}/dkron.yml: regoin: unknown … region"),
        Mentions('--rpc-port: "x" … 65535'),
        Mentions(f'{tmp_path}/dkron.yml: profile: "x" … lan'),
    ]


@pytest.mark.parametrize(
    ("written", "meant"),
    [("warn", "warning"), ("WARNING", "warning"), ("fatal", "critical"), ("panic", "critical"), ("Debug", "debug")],
)
def test_log_levels(written, meant):
    assert settings("--log-level", written).log_level == meant


def test_backends_have_aliases_and_several_machines():
    argv = ["--backend", "zk", "--backend-machine", "a:1,b:2", "--backend-machine", "c:3"]
    loaded = load(argv, {}, search=[])
    assert loaded.settings.backend is Backend.ZOOKEEPER
    assert loaded.settings.backend_machine == ("a:1", "b:2", "c:3")
    assert loaded.warnings == ()


def test_boltdb_is_the_embedded_store():
    loaded = load(["--backend", "boltdb", "--backend-machine", "./dkron.db"], {}, search=[])
    assert loaded.settings.backend is Backend.EMBEDDED
    assert loaded.warnings == (Mentions("--backend-machine: … no effect … dkron.data"),)


def test_servers_run_an_etcd_only_for_the_embedded_store():
    own = ["--server", "--bootstrap-expect=3", "--etcd-quota=1GB"]
    assert load(own, {}, search=[]).warnings == ()
    assert load([*own, "--backend=etcd", "--backend-machine=a:1"], {}, search=[]).warnings == (
        Mentions("--etcd-quota: … no effect … embedded"),
    )


@pytest.mark.parametrize(
    ("options", "port"),
    [([], 7868), (["--rpc-port=6869"], 7869), (["--rpc-port=65000"], 64000), (["--etcd-port=2380"], 2380)],
)
def test_the_port_of_etcd_follows_that_of_rpc(options, port):
    assert load(options, {}, search=[]).settings.etcd_port == port


def test_only_servers_read_a_directory_of_jobs():
    assert load(["--server", "--job-dir", "/etc/dsari"], {}, search=[]).warnings == ()
    assert load(["--job-dir", "/etc/dsari"], {}, search=[]).warnings == (Mentions("--job-dir: … no effect … servers"),)


def test_access_to_a_store():
    etcd = ["--backend", "etcd", "--backend-machine", "https://a:1"]
    loaded = load([*etcd, "--backend-username", "dkron"], {"DKRON_BACKEND_PASSWORD": "s3cret"}, search=[])
    assert (loaded.settings.backend_username, loaded.settings.backend_password) == ("dkron", "s3cret")
    files = [f"--backend-{name}-file=/etc/{name}.pem" for name in ("ca", "cert", "key")]
    found = settings(*etcd, *files)
    assert (found.backend_ca_file, found.backend_cert_file, found.backend_key_file) == tuple(
        Path(f"/etc/{name}.pem") for name in ("ca", "cert", "key")
    )
    for some in (files[1:2], files[2:]):
        assert "set both or neither" in error_of(*etcd, *some)
    assert "backend-username dkron: add backend-password" in error_of(*etcd, "--backend-username=dkron")
    assert "add backend-sentinel-password" in error_of(*etcd, "--backend-sentinel-username=dkron")
    assert settings(*etcd, files[0]).backend_ca_file is not None
    (warning,) = load(["--backend-password=s3cret"], {}, search=[]).warnings
    assert warning == Mentions("--backend-password: … no effect … embedded")


def test_the_password_for_the_history():
    database = ["--history", "postgresql://dkron@db/dkron"]
    assert settings(*database, environ={"DKRON_HISTORY_PASSWORD": "s3 cret"}).history_password == "s3 cret"
    assert settings(*database, "--history-password-file=/run/secrets/db").history_password_file == Path(
        "/run/secrets/db"
    )
    assert "set only one of them" in error_of(*database, "--history-password=x", "--history-password-file=/x")
    twice = error_of("--history=mysql://dkron:geheim@db/dkron", "--history-password=s3cret")
    assert twice == Mentions("history: … URL … history-password")
    assert not {"geheim", "s3cret"} & set(re.findall(r"\w+", twice))
    assert "s3cret" not in repr(settings(*database, "--history-password=s3cret"))
    assert load(["--history-password=s3cret"], {}, search=[]).warnings == (
        Mentions("--history-password: … no effect … database"),
    )


def test_lists(tmp_path):
    expected = (HostPort("10.0.0.2", 8946), HostPort("10.0.0.3", 9000))
    assert settings("--join", "10.0.0.2", "--join=10.0.0.3:9000").join == expected
    assert settings("--join", "10.0.0.2, 10.0.0.3:9000").join == expected
    assert settings(environ={"DKRON_JOIN": "10.0.0.2,10.0.0.3:9000"}).join == expected
    for text in (
        "join: [10.0.0.2, '10.0.0.3:9000']",
        "join: 10.0.0.2,10.0.0.3:9000",
        "join:\n- 10.0.0.2\n- 10.0.0.3:9000",
    ):
        write(tmp_path, text)
        assert settings(search=[tmp_path]).join == expected
    assert settings("--join=", search=[tmp_path]).join == ()


def test_tags(tmp_path):
    expected = {"role": "web", "dc": "eu"}
    assert settings("--tag", "role=web", "--tag", "dc=eu").tags == expected
    assert settings("--tag", "role=web,dc=eu").tags == expected
    assert settings(environ={"DKRON_TAG": "role=web,dc=eu"}).tags == expected
    assert settings(environ={"DKRON_TAG": "role=web \t dc=eu\n"}).tags == expected
    for text in (
        "tags: {role: web, dc: eu}",
        "tags: [{role: web}, {dc: eu}]",
        "tags: [role=web, dc=eu]",
        "tags: role=web,dc=eu",
    ):
        write(tmp_path, text)
        assert settings(search=[tmp_path]).tags == expected
    assert settings("--tag", "a=b=c", search=[tmp_path]).tags == {"a": "b=c"}
    assert settings(environ={"DKRON_TAG": "x=y"}, search=[tmp_path]).tags == {"x": "y"}
    write(tmp_path, '[tags]\nversion = 2\nready = true\nfree = "two words, a comma"', "dkron.toml")
    (tmp_path / "dkron.yml").unlink()
    assert settings(search=[tmp_path]).tags == {"version": "2", "ready": "true", "free": "two words, a comma"}


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("tags: [[a]]", "tags: … list of maps"),
        ("tags: {a: {b: c}}", "tags: … not a map"),
        ("tags: {a=b: c}", 'tags: tag "a=b" must not contain "="'),
        ("tags: [{a: b}, {a: c}]", 'tags: tag "a" is given twice'),
        ("tag: {a: b}", "tag: unknown key (did you mean tags?)"),
        ("config: x.yml", "config: unknown key"),
        ("region: [a]", "region: … not a list"),
        ("join: {a: b}", "join: … not a map"),
        ("region: a\nregion: b", "line 2, column 1: … 'region' … twice"),
        ("region: [", "line 2, column 1: "),
        ("region: a\n\tdatacenter: b", "line 2, column 1: "),
        ("- region", "must contain keys and values"),
        ("just text", "must contain keys and values"),
        ("? [a]\n: b", "line 1, column 3: … key … text"),
        ("&a [*a]", "put the value in quotes"),
        ("[" * 5000, "nested deeper than 100"),
        ("a: \x01", "line 1 … '\\x01'"),
        ("a: 1\n---\nb: 2", "one document"),
        ("expect: 3", "expect: unknown key (did you mean bootstrap-expect?)"),
        ("node-name: a\nnode_name: b", "node_name: … same … node-name"),
        ("retention-age: 90", 'retention-age: "90" … 90d'),
        ("retention-size: 500", "retention-size: '500' … 500MB … 500B"),
        ("retention-count: -1", 'retention-count: "-1" … none'),
    ],
)
def test_invalid_yaml(text, message, tmp_path):
    path = write(tmp_path, text)
    answer = error_of(search=[tmp_path])
    assert answer == Mentions(message)
    assert str(path) in answer
    assert "\n" not in answer


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        ("dkron.json", "{", "the file ends early"),
        ("dkron.json", '{"region": "a", "region": "b"}', "given twice"),
        ("dkron.json", "[" * 100_000, "nested deeper than 100"),
        ("dkron.json", "3", "must contain keys and values"),
        ("dkron.toml", "region = ", "Invalid value"),
        ("dkron.toml", "region = 'a'\nregion = 'b'", "Cannot overwrite a value"),
        ("dkron.toml", "rpc-port = 9" + "9" * 5000, "dkron.toml"),
    ],
)
def test_invalid_json_and_toml(name, text, message, tmp_path):
    path = write(tmp_path, text, name)
    assert message in error_of("--config", str(path))


def test_formats_agree(tmp_path):
    content = {"server": True, "rpc-port": 7000, "join": ["h1", "h2:1"], "tags": {"a": "b"}, "region": None}
    write(tmp_path, json.dumps(content), "dkron.json")
    write(tmp_path, "server: true\nrpc-port: 7000\njoin: [h1, h2:1]\ntags: {a: b}\nregion: ~", "dkron.yaml")
    write(tmp_path, 'server = true\nrpc-port = 7000\njoin = ["h1", "h2:1"]\n[[tags]]\na = "b"', "dkron.toml")
    found = [settings("--config", str(tmp_path / f"dkron.{suffix}")) for suffix in ("json", "yaml", "toml")]
    assert found[0] == found[1] == found[2]
    assert found[0].server
    assert found[0].rpc_port == 7000
    assert found[0].region == "global"


def test_yaml_text_stays_text(tmp_path):
    write(tmp_path, "node-name: 0012\nregion: no\nhttp-addr: 127.0.0.1:8:30\n")
    assert '"127.0.0.1:8:30" is not an address' in error_of(search=[tmp_path])
    write(tmp_path, "node-name: 0012\nregion: no\n")
    assert (settings(search=[tmp_path]).node_name, settings(search=[tmp_path]).region) == ("0012", "no")


def test_values_stay_as_written(tmp_path):
    """Only null is more than text."""
    write(
        tmp_path, "region: TRUE\nmail-password: 0x1F\ntags: {a: True, b: 1.10, c: 0815, d: yes, e: 12:30, f: -0, g: ~}"
    )
    found = settings(search=[tmp_path])
    assert (found.region, found.mail_password) == ("TRUE", "0x1F")
    assert found.tags == {"a": "True", "b": "1.10", "c": "0815", "d": "yes", "e": "12:30", "f": "-0", "g": ""}
    write(tmp_path, '{"region": true,\t"tags": {"a": 1.10}}')
    assert (settings(search=[tmp_path]).region, settings(search=[tmp_path]).tags) == ("true", {"a": "1.10"})


@pytest.mark.parametrize(
    "text",
    [
        "node-name: n1\nlog-level: DEBUG\nrpc-port: 7000.0\nretention-count: 1000.0",
        "node_name: n1\nLogLevel: debug\nRPC-Port: '7000'",
        "node: {name: n1}\nlog: {level: debug}\nrpc: {port: 7000.0}",
        "node-name: ' n1 '\nlog-level: '\"debug\"'\nrpc-port: \"'7000'\"",
        "node-name: n1\r\nlog-level: debug\r\nrpc-port: 7000\r\n",
        "<<: &base {log-level: debug}\nnode-name: n1\nrpc-port: 7000",
    ],
)
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_keys_and_values_as_people_write_them(text, encoding, tmp_path):
    (tmp_path / "dkron.yml").write_bytes(text.encode(encoding))
    loaded = load([], {}, search=[tmp_path])
    assert loaded.warnings == ()
    assert (loaded.settings.node_name, loaded.settings.log_level, loaded.settings.rpc_port) == ("n1", "debug", 7000)


@pytest.mark.parametrize("text", ["h1 h2:1", "h1;h2:1", " h1 ,  h2:1 ", '"h1", "h2:1"', "'h1 h2:1'", "h1\n  h2:1"])
def test_separators_of_lists(text, tmp_path):
    expected = (HostPort("h1", 8946), HostPort("h2", 1))
    assert settings("--join", text).join == settings(environ={"DKRON_JOIN": text}).join == expected
    write(tmp_path, json.dumps({"join": text}), "dkron.json")
    assert settings(search=[tmp_path]).join == expected
    lo = '{{ GetInterfaceIP "lo" }}'
    assert settings("--join", f"{lo}:1 h2").join == (HostPort("127.0.0.1", 1), HostPort("h2", 8946))


def test_tags_in_one_text(tmp_path):
    assert settings(environ={"DKRON_TAG": "role=web; disk=fast"}).tags == {"role": "web", "disk": "fast"}
    for text in ("role=web disk=fast", "role=web; disk=fast", 'role="web" disk=fast', "role = web, disk = fast"):
        write(tmp_path, f"tags: {text}")
        assert settings(search=[tmp_path]).tags == settings("--tag", text).tags == {"role": "web", "disk": "fast"}
    write(tmp_path, "tags: about=two words")
    assert settings(search=[tmp_path]).tags == {"about": "two words"}


def test_headers_in_a_map(tmp_path):
    write(tmp_path, "webhook-headers:\n- Content-Type: application/json;charset=utf-8\n- X-Channel: '#ops, #dev'")
    assert settings(search=[tmp_path]).webhook_headers == (
        ("Content-Type", "application/json;charset=utf-8"),
        ("X-Channel", "#ops, #dev"),
    )


def test_quotes_that_docker_keeps():
    environ = {
        "DKRON_NODE_NAME": '"n1"',
        "DKRON_TAG": "'role=web disk=fast'",
        "DKRON_JOIN": '"h1,h2"',
        "DKRON_REGION": '""',
        "DKRON_DATA_DIR": '"/srv/dkron"',
    }
    loaded = load(['--log-level="debug"'], environ, search=[])
    found = loaded.settings
    assert (found.node_name, found.region, found.data_dir) == ("n1", "global", Path("/srv/dkron"))
    assert (found.tags, len(found.join), found.log_level) == ({"role": "web", "disk": "fast"}, 2, "debug")
    assert loaded.warnings == ()
    loaded = load(
        [], {"DKRON_MAIL_PASSWORD": '"s3cret"', "DKRON_DATA_DIR": "/srv # data", "dkron_join": "h"}, search=[]
    )
    assert loaded.settings.mail_password == '"s3cret"'
    assert loaded.warnings == (
        Mentions("DKRON_MAIL_PASSWORD: … quotes"),
        Mentions("DKRON_DATA_DIR: … #"),
        Mentions("dkron_join: … DKRON_JOIN"),
    )


def test_a_switch_without_a_value(tmp_path):
    path = write(tmp_path, "server:")
    assert load([], {}, search=[tmp_path]).warnings == (Mentions(f"{path}: server: … no value"),)


def test_search(tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    first.mkdir()
    second.mkdir()
    write(second, "region: second")
    search = [tmp_path / "missing", first, second]
    assert settings(search=search).region == "second"
    write(first, "region = 'toml'", "dkron.toml")
    write(first, "region: yaml", "dkron.yaml")
    write(first, "", "dkron.hcl")
    loaded = load([], {}, search=search)
    assert loaded.settings.region == "yaml"
    assert loaded.warnings == (
        f"{first}/dkron.toml: ignored: {first}/dkron.yaml comes first",
        f"{first}/dkron.hcl: ignored: convert it to .yml, .yaml, .json or .toml",
        f"{second}/dkron.yml: ignored: {first}/dkron.yaml comes first",
    )


def test_usual_places(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "config").mkdir()
    write(tmp_path / "config", "region: here")
    home = tmp_path / "home"
    (home / ".dkron").mkdir(parents=True)
    assert load([], {"HOME": str(home)}).settings.region == "here"
    write(home / ".dkron", "region: home")
    assert load([], {"HOME": str(home)}).settings.region == "home"
    assert load([], {}).settings.region == "here"


def test_exact_file(tmp_path):
    write(tmp_path, "region: found")
    other = write(tmp_path, "region: exact", "other.yml")
    assert settings("--config", str(other), search=[tmp_path]).region == "exact"
    assert settings(environ={"DKRON_CONFIG": str(other)}, search=[tmp_path]).region == "exact"
    assert "must end in .yml, .yaml, .json or .toml" in error_of("--config", str(write(tmp_path, "", "dkron.ini")))
    assert "no such file" in error_of("--config", str(tmp_path))
    assert settings("--config", str(write(tmp_path, "", "empty.yml"))).region == "global"


def test_file_that_cannot_be_read(tmp_path):
    (tmp_path / "dkron.yml").mkdir()
    assert error_of(search=[tmp_path]) == Mentions(f"{tmp_path}/dkron.yml: … Is a directory")
    binary = tmp_path / "binary.yml"
    binary.write_bytes(b"region: \xff")
    assert error_of("--config", str(binary)) == Mentions("line 1 … UTF-8")


def test_environment():
    environ = {
        "DKRON_API_URL": "http://x",
        "DKRON_API_TOKEN": "x",
        "DKRON_API_CA_FILE": "x",
        "DKRONPY_FULL": "1",
        "DKRON_JOB_NAME": "run from a job",
        "DKRON_JOIN": "",
        "PATH": "/bin",
        "DKRON_HTTP_ADDR": "127.0.0.1:81",
        # Kubernetes, for a service "dkron" and a service "dkron-rpc"
        "DKRON_SERVICE_HOST": "10.0.0.1",
        "DKRON_SERVICE_PORT_HTTP": "8080",
        "DKRON_PORT": "tcp://10.0.0.1:8080",
        "DKRON_PORT_8080_TCP_ADDR": "10.0.0.1",
        "DKRON_RPC_PORT": "tcp://10.0.0.2:6868",
        "DKRON_RPC_SERVICE_PORT": "6868",
    }
    loaded = load([], environ, search=[])
    assert loaded.settings.http_port == 81
    assert loaded.settings.rpc_port == 6868
    assert loaded.warnings == ()
    assert error_of(environ={"DKRON_PORT": "8080"}).startswith("DKRON_PORT: unknown variable")
    assert settings(environ={"DKRON_RPC_PORT": "1"}).rpc_port == 1


@pytest.mark.parametrize("name", IGNORED_SETTINGS)
def test_keys_of_dkron_without_effect_only_warn(name, tmp_path):
    switch = name in IGNORED_SWITCHES
    loaded = load([f"--{name}", *([] if switch else ["value"]), "--region=eu"], {}, search=[])
    assert loaded.settings.region == "eu"
    assert loaded.warnings == (f"--{name}: Dkron's {name} has no effect here: {IGNORED_SETTINGS[name]}",)
    assert load([f"--{name}=false"], {}, search=[]).warnings == loaded.warnings
    variable = f"DKRON_{name.upper().replace('-', '_')}"
    assert load([], {variable: "x"}, search=[]).warnings[0].startswith(f"{variable}: Dkron's {name} ")
    path = write(tmp_path, json.dumps({name: {"a": [1]}}), "dkron.json")
    assert load([], {}, search=[tmp_path]).warnings[0].startswith(f"{path}: Dkron's {name} ")


def test_ignored_keys_are_not_settings():
    assert not set(IGNORED_SETTINGS) & set(SETTING_KEYS)
    assert set(IGNORED_SETTINGS) >= IGNORED_SWITCHES


def test_secrets_are_not_shown():
    for bad in ("c2VjcmV0", "s e c r e t", "geheim"):
        text = error_of("--encrypt", bad)
        assert bad not in text
        assert text == Mentions("16, 24 or 32 … dkron keygen")
    assert KEY not in repr(load(["--encrypt", KEY], {}, search=[]))
    for name in ("backend-password", "backend-sentinel-password"):
        assert "s3cret" not in repr(load([f"--{name}", "s3cret"], {}, search=[]))
    assert "s3cret" not in error_of("--backend-pasword=s3cret")


@pytest.mark.parametrize("size", [16, 24, 32])
def test_encrypt(size):
    key = bytes(range(size))
    assert settings("--encrypt", base64.b64encode(key).decode()).encrypt == key
    assert settings("--encrypt=", environ={"DKRON_ENCRYPT": KEY}).encrypt is None


@pytest.mark.parametrize("size", [1, 15, 17, 33])
def test_encrypt_of_another_size(size):
    assert f"the key has {size} bytes" in error_of("--encrypt", base64.b64encode(bytes(size)).decode())


def test_http_beyond_loopback_needs_tokens(tmp_path):
    text = error_of("--server", "--http-addr", ":8080")
    assert text == Mentions("http-addr 0.0.0.0:8080 … --http-token-file … --allow-unauthenticated")
    file = write(tmp_path, "write a-token-that-is-long-enough", "tokens")
    file.chmod(0o600)
    assert settings("--server", "--http-addr", ":8080", "--http-token-file", str(file)).http_host == "0.0.0.0"
    assert settings("--server", "--http-addr", ":8080", "--allow-unauthenticated").http_host == "0.0.0.0"
    assert settings("--http-addr", ":8080").http_host == "0.0.0.0", (
        "an agent needs no tokens, because only servers listen there"
    )


def test_tls_of_the_api_needs_a_certificate_and_its_key():
    assert error_of("--http-cert-file=a") == Mentions("http-cert-file … http-key-file … both")
    alone = Mentions("http-client-ca-file: … http-cert-file … http-key-file")
    assert error_of("--http-client-ca-file=ca") == alone
    pair = ("--http-cert-file=a", "--http-key-file=b")
    assert [settings(*options).http_scheme for options in ((), pair)] == ["http", "https"]
    assert settings("--server", "--http-addr=:1", *pair, "--http-client-ca-file=c").http_port == 1, "not open to all"


def test_what_a_node_allows(tmp_path):
    assert [getattr(settings(), f"allow_{what}") for what in ("su", "executors", "commands")] == [None] * 3
    found = settings("--allow-su=none", "--allow-executors=shell", "--allow-commands=a, b", "--allow-commands=c *")
    assert (found.allow_su, found.allow_executors, found.allow_commands) == ((), ("shell",), ("a, b", "c *"))
    write(tmp_path, "allow-su: [backup, 'www-*']\nallow-commands:\n  - /opt/backup *\n  - df | tail -n 1")
    found = settings(search=[tmp_path])
    assert (found.allow_su, found.allow_commands) == (("backup", "www-*"), ("/opt/backup *", "df | tail -n 1"))
    assert settings(environ={"DKRON_ALLOW_COMMANDS": "a b\nc"}).allow_commands == ("a b", "c")
    assert diff_settings(settings(), found) == ({"allow-su", "allow-commands"}, frozenset())
    assert settings("--allow-executors=docker,my-own").allow_executors == ("docker", "my-own")
    for option, message in (
        ("--allow-su=", "nothing … none"),
        ("--allow-su=none,a", "none … alone"),
        ("--allow-su=a:b", '"a:b" … group'),
        ("--allow-executors=http,shel", '"shel" … shell?'),
        ("--allow-commands=it's", '"it\'s" … quote'),
    ):
        assert error_of(option) == Mentions(f"{option.partition('=')[0]}: … {message}")


@pytest.mark.parametrize("character", ["\0", "\udcff"], ids=["NUL", "not UTF-8"])
def test_an_allowed_command_that_no_job_can_have_is_refused(character):
    error = error_of("--allow-commands=true", f"--allow-commands=cat a{character}")
    assert error == Mentions(f"--allow-commands: … unprintable … {character!a}")


@pytest.mark.parametrize("command", ["cut -d '\x01'\t-f 2", "echo '\x1b[1mdone'", "cat a\xa0b", "echo a\u200db"])
def test_an_allowed_command_may_have_other_unprintable_characters(command):
    assert settings(f"--allow-commands={command}").allow_commands == (command,)


@pytest.mark.parametrize("host", ["127.0.0.1", "127.8.8.8", "localhost", "[::1]"])
def test_loopback_needs_no_secret(host):
    assert settings("--server", "--http-addr", f"{host}:1", "--bind-addr", f"{host}:2").bind_port == 2


@pytest.mark.parametrize("host", ["10.0.0.1", "", "[::]", "node1.example.com", "[fd00::1]"])
def test_gossip_beyond_loopback_needs_a_key(host):
    bind = ("--bind-addr", f"{host}:8946", "--advertise-addr", "10.0.0.1")
    text = error_of(*bind)
    assert text == Mentions("--encrypt … dkron keygen … --allow-unencrypted")
    assert settings(*bind, "--encrypt", KEY).bind_port == 8946
    assert settings(*bind, "--allow-unencrypted").bind_port == 8946


def test_both_rules_are_reported_at_once():
    assert len(error_of("--server", "--http-addr=:1", "--bind-addr=10.0.0.1").split("\n")) == 2


def test_advertised():
    found = settings("--bind-addr", "127.0.0.5:1000", "--rpc-port", "7000")
    assert found.advertise_addr == HostPort("127.0.0.5", 1000)
    assert found.advertise_rpc_port == 7000
    assert settings("--bind-addr", "127.0.0.5:1000", "--advertise-addr", "h").advertise_addr == HostPort("h", 1000)
    assert settings("--advertise-rpc-port", "0").advertise_rpc_port == 6868
    assert settings("--advertise-rpc-port", "9").advertise_rpc_port == 9
    text = error_of("--bind-addr=:1", "--allow-unencrypted", "--advertise-addr=0.0.0.0")
    assert text == Mentions("advertise-addr 0.0.0.0:1: … --advertise-addr")


def test_settings_made_directly():
    found = Settings(server=True, http_addr=HostPort("127.0.0.1", 0), data_dir=Path("/x"), tags={"a": "b"})
    assert found.history_file == Path("/x/history.db")
    assert found.tags == {"a": "b"}
    with pytest.raises(FrozenInstanceError):
        found.server = False  # type: ignore[misc]


def test_a_database_for_the_history_shows_no_password():
    found = settings("--history", "mariadb://dkron:geheim@10.0.0.1/dkron", "--retention-size", "5 MB")
    assert (found.history_file, found.history_server, found.retention_size) == (None, "mysql", 5 << 20)
    assert "geheim" not in repr(found)
    for wrong in ("postgresql://dkron:geheim@10.0.0.1", "sqlserver://dkron:geheim@10.0.0.1/dkron"):
        said = error_of("--history", wrong)
        assert "geheim" not in said
        assert "history" in said


def test_durations_and_origins():
    found = settings("--retention-age=30d", "--lost-after=10s", "--cors-origin", "https://A.example/,http://[::1]:80")
    assert found.retention_age == parse_duration("30d")
    assert found.lost_after == parse_duration("10s")
    assert found.cors_origin == ("https://a.example", "http://[::1]:80")
    assert settings("--public-url=https://a.example/cron/").public_url == "https://a.example/cron"
    assert settings("--public-url=").public_url == ""
    assert settings("--cors-origin=*", "--retention-age=none").cors_origin == ("*",)


def test_durations_and_sizes_are_read_as_in_jobs(tmp_path):
    write(tmp_path, "lost-after: 90\nretry-interval: 1 min\nretention-age: P90D\nretention-size: 500 MiB")
    found = settings(search=[tmp_path])
    assert (found.lost_after, found.retry_interval) == (parse_duration("90s"), parse_duration("1m"))
    assert (found.retention_age, found.retention_size) == (parse_duration("90d"), 500 << 20)


RETENTION = ["count", "age", "size", "failed-count", "failed-age", "output"]


@pytest.mark.parametrize("what", RETENTION)
def test_retention_without_limits(tmp_path, what):
    name, field = f"retention-{what}", f"retention_{what.replace('-', '_')}"
    write(tmp_path, f"{name}: none")
    variable = {f"DKRON_{field.upper()}": "none"}
    for found in (settings(f"--{name}=none"), settings(environ=variable), settings(search=[tmp_path])):
        assert getattr(found, field) == {"count": UNLIMITED_RUNS, "output": UNLIMITED_AGE_OR_SIZE}.get(what)


@pytest.mark.parametrize(("what", "zero"), [*((what, "0") for what in RETENTION), ("age", "0s"), ("size", "0MB")])
def test_retention_of_zero_is_rejected(tmp_path, what, zero):
    write(tmp_path, f"retention-{what}: {zero}")
    why = f'"{zero}" … nothing … none'
    assert error_of(f"--retention-{what}", zero) == Mentions(f"--retention-{what}: {why}")
    assert error_of(search=[tmp_path]) == Mentions(f"{tmp_path}/dkron.yml: retention-{what}: {why}")


def test_changes(tmp_path):
    file = write(tmp_path, "read one-long-enough-token", "tokens")
    old = settings("--http-token-file", str(file))
    assert diff_settings(old, old) == (frozenset(), frozenset())
    file.write_text("write one-long-enough-token")
    assert diff_settings(old, settings("--http-token-file", str(file))) == ({"http-token-file"}, frozenset())
    new = settings("--tag=a=b", "--log-level=debug", "--rpc-port=1", "--bind-addr=127.0.0.2")
    assert diff_settings(old, new) == (
        {"tags", "log-level", "http-token-file"},
        {"rpc-port", "advertise-rpc-port", "etcd-port", "bind-addr", "advertise-addr"},
    )


def test_help_describes_every_flag():
    parser = argparse.ArgumentParser("dkron agent")
    add_agent_arguments(parser)
    text = parser.format_help()
    for key in (*SETTING_KEYS.values(), CONFIG_FILE_KEY):
        assert f"--{key.flag}" in text
        assert key.info.description.split()[0] in text


def test_documentation_has_every_key():
    """The tables are generated, but the page must ask for each group."""
    text = (DOCS / "reference/settings.md").read_text()
    assert [name for name in (*SETTING_KEYS, CONFIG_FILE_KEY.name, *IGNORED_SETTINGS) if f"`{name}`" not in text] == []


DKRON_1 = """
server: true
mail-host: mail.example
mail-port: 587
mail-username: dkron
mail-password: geheim
mail-from: dkron@example.com
mail-payload: |
  {{.JobName}}

  {{.Output}}
webhook-url: https://hooks.example/x
webhook-payload: 'payload={"text":"{{.Report}}"}'
webhook-headers: ["Content-Type:application/x-www-form-urlencoded", "Accept: text/html, text/plain"]
"""


def test_reports_of_dkron_1(tmp_path):
    write(tmp_path, DKRON_1)
    loaded = load([], {}, search=[tmp_path])
    found = loaded.settings
    assert loaded.warnings == ()
    assert (found.mail_host, found.mail_port, found.mail_from) == ("mail.example", 587, "dkron@example.com")
    assert found.mail_payload == "{{.JobName}}\n\n{{.Output}}\n"
    assert found.mail_subject_prefix == "[Dkron]"
    assert found.webhook_endpoint == "https://hooks.example/x"
    assert found.webhook_headers == (
        ("Content-Type", "application/x-www-form-urlencoded"),
        ("Accept", "text/html, text/plain"),
    )
    assert "geheim" not in repr(loaded)
    assert "hooks.example" not in repr(found)


@pytest.mark.parametrize("flags", [("webhook-url", "webhook-header"), ("webhook-endpoint", "webhook-headers")])
@pytest.mark.parametrize("pre", ["", "pre-"])
def test_web_hooks_under_both_names(flags, pre, tmp_path):
    endpoint, header = (f"{pre}{flag}" for flag in flags)
    payload = f"{pre}webhook-payload"
    given = {endpoint: "http://h/x", header: "A:b, c,D: e:f", payload: "token\n{{ .JobName }}"}
    by_flag = settings(*(f"--{name}={value}" for name, value in given.items()))
    by_variable = settings(environ={f"DKRON_{name.upper().replace('-', '_')}": value for name, value in given.items()})
    write(tmp_path, json.dumps(given))
    assert by_flag == by_variable == settings(search=[tmp_path])
    prefix = pre.replace("-", "_")
    assert getattr(by_flag, f"{prefix}webhook_endpoint") == "http://h/x"
    assert getattr(by_flag, f"{prefix}webhook_headers") == (("A", "b, c"), ("D", "e:f"))
    assert getattr(by_flag, f"{prefix}webhook_payload") == "token\n{{ .JobName }}"


@pytest.mark.parametrize("names", [("webhook-url", "webhook-endpoint"), ("webhook-endpoint", "webhook-url")])
def test_the_newer_name_wins(names, tmp_path):
    hooks = {name: f"http://{name}/" for name in names}
    path = write(tmp_path, json.dumps(hooks | {"webhook-payload": "x"}))
    loaded = load([], {}, search=[tmp_path])
    assert loaded.settings.webhook_endpoint == "http://webhook-endpoint/"
    assert loaded.warnings == (Mentions(f"{path}: webhook-url: … no effect … webhook-endpoint"),)
    assert settings("--webhook-url=http://flag/", search=[tmp_path]).webhook_endpoint == "http://flag/"


def test_a_web_hook_needs_a_payload():
    loaded = load(["--webhook-endpoint=http://h/"], {}, search=[])
    assert loaded.warnings == (Mentions("--webhook-endpoint: … no effect … webhook-payload"),)


def test_invalid_settings_of_reports_are_not_shown():
    for flag in ("--webhook-endpoint", "--pre-webhook-endpoint", "--cronitor-endpoint"):
        for wrong in ("geheim", "ftp://geheim/", "http://", "http://[geheim", "http://geheim:x/", "http://h/ge heim"):
            assert error_of(flag, wrong) == Mentions(f"{flag}: … URL … https://")
            assert "heim" not in error_of(flag, wrong)
    for wrong in ("geheim", ":geheim", "a b:geheim"):
        assert "--webhook-headers: each header must be NAME:VALUE" in (text := error_of("--webhook-headers", wrong))
        assert "geheim" not in text


def test_the_documented_reports(tmp_path):
    text = (DOCS / "reference/processors.md").read_text()
    (example,) = re.findall(r"^```yaml\n(mail-host.*?)^```", text, re.MULTILINE | re.DOTALL)
    write(tmp_path, example)
    assert load([], {}, search=[tmp_path]).warnings == ()


def test_django_dkron():
    """The flags with which its `run_dkron` starts the agent, in an environment that also has Django's settings."""
    flags = [
        *("--server", "--http-addr", ":8888", "--bootstrap-expect", "1", "--data-dir", "/srv/dkron/3.2.7"),
        *("--encrypt", KEY, "--node-name", "web1", "--tag", "role=web", "--tag", "label=app", "--join", "10.0.0.1"),
        *("--pre-webhook-endpoint", "http://app/pre", "--pre-webhook-payload", "token\n{{ .JobName }}"),
        *("--webhook-endpoint", "http://app/post", "--webhook-payload", "token\n{{ .JobName }}\n{{ .Success }}"),
    ]
    environ = {"DKRON_ALLOW_UNAUTHENTICATED": "true", "DKRON_TOKEN": "token", "DKRON_URL": "http://localhost:8888"}
    loaded = load(flags, environ, search=[])
    assert loaded.warnings == ()
    assert loaded.settings.webhook_payload == "token\n{{ .JobName }}\n{{ .Success }}"
    assert loaded.settings.tags == {"role": "web", "label": "app"}


def test_templates_are_checked():
    for flag in ("--mail-payload", "--webhook-payload", "--pre-webhook-payload"):
        text = error_of(flag, "geheim {{.Foo}}")
        assert text.startswith(f"{flag}: {{{{.Foo}}}} is not supported: use {{{{.Report}}}}, ")
        assert "geheim" not in text


def test_reports_change_at_run_time():
    old = settings("--rpc-port=1")
    new = settings("--rpc-port=2", "--mail-host=h", "--webhook-headers=a:b")
    assert diff_settings(old, new) == (
        {"mail-host", "webhook-headers"},
        {"rpc-port", "advertise-rpc-port", "etcd-port"},
    )
    found = apply_reloadable(old, new)
    assert (found.rpc_port, found.mail_host, found.webhook_headers) == (1, "h", (("a", "b"),))


def test_kinds():
    kinds = {name: key.kind for name, key in SETTING_KEYS.items()}
    assert {name for name, kind in kinds.items() if kind is ValueKind.LIST} == {
        "standby-of",
        "backend-machine",
        "cors-origin",
        "trusted-proxies",
        "metrics-quantiles",
        "dog-statsd-tags",
        "allow-su",
        "allow-executors",
        "oidc-scopes",
        "auth-proxy-from",
        "sign-in-admins",
    }
    assert {name for name, kind in kinds.items() if kind is ValueKind.PEERS} == {"join", "retry-join"}
    assert {name for name, kind in kinds.items() if kind is ValueKind.TAGS} == {"tags"}
    assert {name for name, kind in kinds.items() if kind is ValueKind.SWITCH} == {
        "server",
        "allow-unauthenticated",
        "allow-unencrypted",
        "rpc-tls-optional",
        "leave-on-stop",
        "metrics-addr-jobs",
        "metrics-dsari-names",
    }


def test_figures():
    assert settings().metrics_quantiles == (0.01, 0.1, 0.5, 0.9, 0.99)
    found = settings("--metrics-quantiles=0.99,.5", "--statsd-addr=10.0.0.1", "--dog-statsd-addr=127.0.0.1:99")
    assert found.metrics_quantiles == (0.5, 0.99)
    assert (str(found.statsd_addr), str(found.dog_statsd_addr)) == ("10.0.0.1:8125", "127.0.0.1:99")
    assert settings(environ={"DKRON_STATSD_ADDR": ""}).statsd_addr is None
    tags = ("--dog-statsd-addr=10.0.0.1", "--dog-statsd-tags=role:web", "--dog-statsd-tags=dc:a,prod")
    assert settings(*tags).dog_statsd_tags == ("role:web", "dc:a", "prod")
    assert error_of("--metrics-quantiles=0.5,1.5") == Mentions('"1.5" … 0 to 1')
    assert "dog-statsd-tags: add dog-statsd-addr" in error_of("--dog-statsd-tags=a:b")
    assert '"a|b" must be a name' in error_of("--dog-statsd-addr=10.0.0.1", "--dog-statsd-tags=a|b")
    assert "names no node" in error_of("--statsd-addr=0.0.0.0")


def test_the_url_of_the_heartbeat_is_a_secret():
    secret = "https://monitor.example/ping/s3cret"
    assert load(["--heartbeat-url", secret], {}, search=[]).settings.heartbeat_url == secret
    assert "s3cret" not in repr(load(["--heartbeat-url", secret], {}, search=[]))
    for wrong in ("monitor.example/s3cret", "ftp://monitor.example/s3cret", "https://[s3cret", "http://a b/s3cret"):
        message = error_of("--heartbeat-url", wrong)
        assert "--heartbeat-url" in message
        assert "begins with http:// or https://" in message
        assert "s3cret" not in message
