"""Importing systemd timers and services as jobs."""

import pwd
import subprocess
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.importer.imported_job import ImportedJob
from dkronpy.features.migration.sources.systemd import importer
from dkronpy.features.migration.sources.systemd.importer import read_timers
from dkronpy.features.migration.sources.systemd.unit_commands import SpecifierExpander, parse_commands
from dkronpy.features.migration.sources.systemd.unit_files import (
    SystemdUnit,
    UnitError,
    parse_time_span,
    parse_unit,
    split_commands,
    split_words,
)
from dkronpy.features.migration.sources.systemd.unit_service import parse_environment_file
from tests.support.mentions import Mentions
from tests.support.migration.readings import command_of, fires_here, kinds

NOW = parse_rfc3339("2026-11-26T16:35:12Z")
SERVICE = "[Service]\nType=oneshot\nExecStart=/bin/true\n"


def one(folder: Path, timer: str, service: str = SERVICE, name: str = "backup") -> ImportedJob:
    (folder / f"{name}.timer").write_text(timer)
    (folder / f"{name}.service").write_text(service)
    (job,) = read_timers([folder / f"{name}.timer"], "", NOW)
    return job


def ran(tmp_path: Path, service: str, name: str = "backup") -> ImportedJob:
    job = one(tmp_path, "[Timer]\nOnCalendar=daily\n", f"[Service]\n{service}", name)
    assert not job.problem
    return job


def test_a_timer_and_its_service(tmp_path: Path) -> None:
    job = one(
        tmp_path,
        """\
[Unit]
Description=Back up the database

[Timer]
OnCalendar=Mon..Fri 02:30 Europe/Berlin
# twice on Saturdays
OnCalendar=Sat *-*-* 02,14:30:00 Europe/Berlin
RandomizedDelaySec=15min
Persistent=true
AccuracySec=1us

[Install]
WantedBy=timers.target
""",
        """\
[Unit]
After=network-online.target

[Service]
Type=oneshot
User=postgres
Environment="PGHOST=db 1" LEVEL=9
WorkingDirectory=/var/lib/postgresql
ExecStart=/usr/bin/pg_dump \\
    --file "/backup/shop 1.sql" shop
MemoryMax=512M
TimeoutStartSec=1h 30min
ProtectSystem=strict
""",
    )
    document = job.document
    assert document["schedules"] == [
        {"schedule": "30 2 * * 1-5", "timezone": "Europe/Berlin"},
        {"schedule": "30 2,14 * * 6", "timezone": "Europe/Berlin"},
    ]
    assert document["displayname"] == "Back up the database"
    assert document["spread"] == "15m"
    assert document["catchup"] == {"window": "3650d", "policy": "latest"}
    assert document["concurrency"] == "forbid"
    config = command_of(job)
    assert config.argv[2] == (
        "cd /var/lib/postgresql || exit 200\nexec /usr/bin/pg_dump --file '/backup/shop 1.sql' shop"
    )
    assert config.env == {"PGHOST": "db 1", "LEVEL": "9"}
    assert config.clean_env
    assert (config.user, config.memory, config.timeout, config.grace) == (
        "postgres",
        512 << 20,
        5400 * SECOND,
        90 * SECOND,
    )
    told = [change.text for change in job.changes]
    assert "[Service] ProtectSystem=strict is not imported" in told
    assert "[Unit] After=network-online.target is not imported" in told
    assert kinds(job) == ["chance", "meaning", "left_out", "left_out"]
    assert job.source_fires is None  # the delay is random


def test_the_schedule_matches_systemd(tmp_path: Path) -> None:
    job = one(tmp_path, "[Timer]\nOnCalendar=Fri *-*-13 12:00 UTC\nOnCalendar=*-*~1 18:00 UTC\n")
    assert job.source_fires is not None
    assert job.source_fires(NOW, 8) == fires_here(job, NOW, 8)


def write(root: Path, files: dict[str, str]) -> None:
    """Write files below /etc/systemd/system and the like of a copied system. `->` makes a link."""
    for name, text in files.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if text.startswith("->"):
            path.symlink_to(text[2:])
        else:
            path.write_text(text)


ETC, RUN, LIB = "etc/systemd/system", "run/systemd/system", "usr/lib/systemd/system"
NIGHT, DAWN = "[Timer]\nOnCalendar=02:00 UTC\n", "[Timer]\nOnCalendar=05:00 UTC\n"


def test_the_priority_and_limits_of_a_service(tmp_path: Path) -> None:
    limits = "LimitNOFILE=1024:4096\nLimitAS=2G\nLimitCORE=infinity\nLimitCPU=2min\nLimitNICE=-5\nLimitRTTIME=1s\n"
    job = ran(tmp_path, f"ExecStart=/bin/a\nUser=a\nNice=10\nCPUQuota=150%\nTasksMax=64\n{limits}")
    config = job.document["executor_config"]
    assert (config["nice"], config["cpu_limit"], config["max_processes"]) == ("10", "1.5", "64")
    assert config["ulimits"].split(",") == [
        *("as=2147483648:2147483648", "core=unlimited:unlimited", "cpu=120:120"),
        *("nice=25:25", "nofile=1024:4096", "rttime=1000000:1000000"),
    ]
    assert "left_out" not in kinds(job)


@pytest.mark.parametrize("setting", ["Nice=40", "TasksMax=10%", "CPUQuota=half", "LimitAS=much", "LimitSPEED=1"])
def test_a_limit_without_an_equivalent_is_named(tmp_path: Path, setting: str) -> None:
    job = ran(tmp_path, f"ExecStart=/bin/a\n{setting}\n")
    assert job.document["executor_config"].keys() == {"command", "clean_env", "kill_grace", "cwd"}
    assert [change.text for change in job.changes if change.kind == "left_out"] == [Mentions(setting)]


def test_a_timer_has_the_zone_and_language_of_its_machine(tmp_path: Path) -> None:
    files = {
        "etc/timezone": "Asia/Tokyo",
        "etc/default/locale": 'LANG="ja_JP.UTF-8"\nA=1\n',
        f"{ETC}/a.service": SERVICE,
    }
    write(tmp_path, files | {f"{ETC}/a.timer": "[Timer]\nOnCalendar=02:00\nOnCalendar=2027-01-01 09:00\n"})
    (job,) = read_timers([tmp_path / ETC / "a.timer"], "", NOW)
    assert (job.document["timezone"], command_of(job).env) == ("Asia/Tokyo", {"LANG": "ja_JP.UTF-8"})
    assert job.document["schedules"][1]["schedule"] == "@at 2027-01-01T00:00:00Z"
    assert "zone" in kinds(one(tmp_path, "[Timer]\nOnCalendar=02:00\n"))


def test_an_empty_time_resets_all_times(tmp_path: Path) -> None:
    (tmp_path / "backup.timer.d").mkdir()
    (tmp_path / "backup.timer.d" / "override.conf").write_text("[Timer]\nOnBootSec=\nOnCalendar=*-*-* 05:00:00 UTC\n")
    job = one(tmp_path, "[Timer]\nOnCalendar=daily\nOnUnitActiveSec=1h\n")
    assert (job.document["schedule"], job.document["timezone"]) == ("0 5 * * *", "UTC")


def test_drop_ins_of_all_directories_count(tmp_path: Path) -> None:
    write(
        tmp_path,
        {
            f"{LIB}/a-b@.timer": "[Timer]\nOnCalendar=01:00 UTC\n",
            f"{LIB}/a-b@.service": SERVICE,
            f"{ETC}/a-b@x.timer.d/30.conf": "[Timer]\nOnCalendar=02:00 UTC\n",
            f"{ETC}/a-b@.timer.d/20.conf": "[Timer]\nOnCalendar=03:00 UTC\n",
            f"{LIB}/a-b@x.timer.d/20.conf": "[Timer]\nOnCalendar=04:00 UTC\n",
            f"{ETC}/a-.timer.d/10.conf": "[Timer]\nOnCalendar=05:00 UTC\n",
            f"{LIB}/a-b@.timer.d/10.conf": "[Timer]\nOnCalendar=06:00 UTC\n",
            f"{ETC}/timer.d/05.conf": "[Timer]\nOnCalendar=07:00 UTC\n",
            f"{RUN}/a-b@x.timer.d/05.conf": "[Timer]\nOnCalendar=08:00 UTC\n",
            f"{LIB}/a-b@x.timer.d/40.conf": "[Timer]\nOnCalendar=09:00 UTC\n",
            f"{ETC}/a-b@x.timer.d/40.conf": "->/dev/null",
        },
    )
    (job,) = read_timers([tmp_path / LIB / "a-b@x.timer"], "", NOW)
    hours = [entry["schedule"] for entry in job.document["schedules"]]
    assert hours == ["0 1 * * *", "0 8 * * *", "0 5 * * *", "0 3 * * *", "0 2 * * *"]  # as systemd 252 loads them


def test_a_unit_in_etc_replaces_the_one_in_usr_lib(tmp_path: Path) -> None:
    write(tmp_path, {f"{LIB}/a.timer": NIGHT, f"{LIB}/a.service": SERVICE, f"{ETC}/a.timer": DAWN})
    (job,) = read_timers([tmp_path / ETC / "a.timer", tmp_path / LIB / "a.timer"], "", NOW)
    assert (job.location, job.document["schedule"]) == (str(tmp_path / ETC / "a.timer"), "0 5 * * *")


def test_timers_can_be_given_by_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write(tmp_path, {f"{LIB}/a.timer": NIGHT, f"{LIB}/a.service": SERVICE})
    monkeypatch.setattr(importer, "SYSTEM_UNIT_DIRS", (tmp_path / ETC, tmp_path / LIB))
    (job,) = read_timers([Path("a.timer")], "", NOW)
    assert (job.location, job.document["schedule"]) == (str(tmp_path / LIB / "a.timer"), "0 2 * * *")


def test_enabled_timers_can_be_named(tmp_path: Path) -> None:
    wants = f"{ETC}/timers.target.wants"
    write(tmp_path, {f"{LIB}/a@.timer": "[Timer]\nOnCalendar=%i UTC\n", f"{LIB}/a@.service": SERVICE})
    write(tmp_path, {f"{wants}/a@weekly.timer": f"->{tmp_path}/{LIB}/a@.timer"})
    (job,) = read_timers([tmp_path / wants / "a@weekly.timer"], "", NOW)
    assert (job.name, job.document["schedule"]) == ("a-weekly", "0 0 * * 1")


@pytest.mark.parametrize(
    ("files", "message"),
    [
        ({f"{LIB}/a.timer": NIGHT, f"{ETC}/a.timer": "->/dev/null"}, "etc/systemd/system/a.timer is masked"),
        ({f"{LIB}/a.timer": ""}, "a.timer is masked"),
        ({f"{LIB}/a.timer": NIGHT, f"{LIB}/a.service": "->/dev/null"}, "a.service is masked"),
        ({f"{LIB}/a.timer": f"{NIGHT}Unit=b.target\n"}, "starts b.target, which is no service"),
    ],
)
def test_timers_that_systemd_does_not_run(tmp_path: Path, files: dict[str, str], message: str) -> None:
    write(tmp_path, files)
    assert message in read_timers([tmp_path / LIB / "a.timer"], "", NOW)[0].problem


def test_specifiers_of_system_units(tmp_path: Path) -> None:
    write(tmp_path, {f"{LIB}/a-b.timer": NIGHT, f"{LIB}/a-b.service": "[Service]\nExecStart=%h/x %E %S %u %j %Y\n"})
    (job,) = read_timers([tmp_path / LIB / "a-b.timer"], "", NOW)
    assert command_of(job).argv == ("/root/x", "/etc", "/var/lib", "root", "b", f"/{LIB}")


def test_templates_are_no_jobs(tmp_path: Path) -> None:
    write(tmp_path, {f"{LIB}/a@.timer": NIGHT, f"{LIB}/a@.service": SERVICE})
    (job,) = read_timers([tmp_path / LIB / "a@.timer"], "", NOW)
    assert job.problem == Mentions("template … a@NAME.timer")


def test_a_users_timer_runs_as_that_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    entry = pwd.struct_passwd(("ann", "x", 1000, 1000, "", str(tmp_path), "/bin/sh"))
    monkeypatch.setattr(pwd, "getpwuid", lambda _: entry)
    folder = tmp_path / ".config/systemd/user"
    folder.mkdir(parents=True)
    job = one(folder, NIGHT, "[Service]\nExecStart=%h/bin/sync\n")
    config = command_of(job)
    assert (config.argv, config.user) == ((f"{tmp_path}/bin/sync",), "ann")
    copy = tmp_path / "dotfiles/.config/systemd/user"
    copy.mkdir(parents=True)
    assert "%h depends on the machine" in one(copy, NIGHT, "[Service]\nExecStart=%h/bin/sync\n").problem


def test_monotonic_timers(tmp_path: Path) -> None:
    job = one(tmp_path, "[Timer]\nOnBootSec=5min\nOnUnitActiveSec=1h\n")
    assert job.document["schedule"] == "@every 1h"
    assert kinds(job) == ["every", "left_out", "meaning"]
    only_boot = one(tmp_path, "[Timer]\nOnBootSec=5min\n")
    assert only_boot.document["schedule"] == "@manually"
    assert kinds(only_boot) == ["no_times", "meaning"]


def test_a_timer_in_the_past(tmp_path: Path) -> None:
    for text in ("2020-01-01 00:00:00 UTC", "Fri 2020-*-1 UTC"):
        job = one(tmp_path, f"[Timer]\nOnCalendar={text}\n")
        assert not job.problem
        assert "past" in kinds(job)
        assert fires_here(job, NOW, 1) == []


def test_an_instance_of_a_template(tmp_path: Path) -> None:
    (tmp_path / "dump@.service").write_text("[Service]\nExecStart=/bin/dump %i --unit %n --path %I 100%%\n")
    (tmp_path / "dump@srv-www.timer").write_text("[Unit]\nDescription=Dump %I at 80 %%\n[Timer]\nOnCalendar=daily\n")
    (job,) = read_timers([tmp_path / "dump@srv-www.timer"], "", NOW)
    assert (job.name, job.document["displayname"]) == ("dump-srv-www", "Dump srv/www at 80 %")
    assert command_of(job).argv == (
        *("/bin/dump", "srv-www", "--unit", "dump@srv-www.service", "--path", "srv/www", "100%"),
    )


@pytest.mark.parametrize(
    ("service", "line"),
    [
        ("ExecStart=/bin/a\nExecStart=/bin/b", "/bin/a || exit\n/bin/b"),
        ("ExecStartPre=-/bin/a\nExecStart=/bin/b", "/bin/a || true\n/bin/b"),
        ("ExecStart=/bin/echo $A ${B}-$C 'd e' $$HOME", """/bin/echo $A "${B}"'-$C' 'd e' '$HOME'"""),
        ("ExecStart=:/bin/echo $A", "/bin/echo '$A'"),
        ("ExecStart=@/bin/sh sh-name -c x", "/bin/sh -c x"),
        ("Type=oneshot\nExecStartPost=/bin/b\nExecStart=-/bin/a", "/bin/a || true\n/bin/b"),
        (
            "EnvironmentFile=-/no/a\nExecStartPre=/bin/a\nExecStart=/bin/b",
            "set -a\n{0}\n/bin/a || exit\n{0}\n/bin/b".format("[ ! -r /no/a ] || . /no/a"),
        ),
        ("ExecStart=/bin/a ; /bin/b", "/bin/a || exit\n/bin/b"),
        (r"ExecStart=/bin/a ';' \; b;", "/bin/a ';' ';' 'b;'"),
        ("ExecStart=/bin/a \\\n# comment\n b", "/bin/a b"),
        ("ExecStart=/bin/a %% 5% %H", """/bin/a % 5% "$(uname -n)\""""),
        ("ExecStart=/bin/a $ENV/x b", "/bin/a b"),
        ("Environment=\"O=-x 'a b' *\"\nExecStart=/bin/a $O ${O}", """/bin/a -x 'a b' '*' "${O}\""""),
        ('Environment="O=-x -y"\nExecStart=/bin/a $O', "/bin/a $O"),
        ("WorkingDirectory=-/srv\nExecStart=/bin/a", "cd /srv || true\nexec /bin/a"),
        ("WorkingDirectory=~\nUser=bob\nExecStart=/bin/a", 'cd "$HOME" || exit 200\nexec /bin/a'),
    ],
)
def test_commands(tmp_path: Path, service: str, line: str) -> None:
    job = ran(tmp_path, service)
    assert job.document["executor_config"]["command"] == line
    command_of(job)


@pytest.mark.parametrize(
    ("timer", "service", "message"),
    [
        ("[Timer]\nOnCalendar=noon\n", SERVICE, "OnCalendar=noon: 'noon' is no"),
        ("[Timer]\nOnUnitActiveSec=soon\n", SERVICE, "'soon' … time span"),
        ("[Service]\nA=1\n", SERVICE, "no settings … [Timer]"),
        ("OnCalendar=daily\n", SERVICE, "write that line above them"),
        ("[Timer\nOnCalendar=daily\n", SERVICE, "line 1: '[Timer' has no closing bracket"),
        ("[Timer]\nUnit=a.service\n", SERVICE, "has no time"),
        ('[Timer]\nOnCalendar="daily"\n', SERVICE, 'line 2: OnCalendar="daily": systemd takes the quotes'),
        ("[Timer]\nOnCalendar=daily\nUnit=other.service\n", SERVICE, "can't find other.service"),
        ("[Timer]\nOnCalendar=daily\n", "[Service]\nType=oneshot\n", "has no ExecStart"),
        (
            "[Timer]\nOnCalendar=daily\n",
            "[Service]\nExecStart=/bin/a %m\n",
            "backup.service, line 2: ExecStart=/bin/a %m: %m depends",
        ),
        (
            "[Timer]\nOnCalendar=daily\n",
            "[Service]\nExecStart=/bin/a 'x\n",
            "line 2: ExecStart=/bin/a 'x: an opening ' has no",
        ),
        ("[Timer]\nOnCalendar=daily\n", "[Service]\nExecStart=$A b\n", "write its path"),
        ("[Timer]\nOnCalendar=daily\n", "[Service]\nExecStart=;\n", "has no ExecStart"),
        ("[Timer]\nOnCalendar=daily\n", "[Service]\nExecStart=-\n", "is not a command"),
        (
            "[Timer]\nOnCalendar=daily\n",
            "[Service]\nEnvironment=A=\\q\nExecStart=/bin/a\n",
            "line 2: Environment=A=\\q: unknown",
        ),
    ],
)
def test_rejects_unsupported_units(tmp_path: Path, timer: str, service: str, message: str) -> None:
    assert one(tmp_path, timer, service).problem == Mentions(message)


def test_rejects_files_that_are_no_timers(tmp_path: Path) -> None:
    (tmp_path / "a.service").write_text(SERVICE)
    assert "is not a timer" in read_timers([tmp_path / "a.service"], "", NOW)[0].problem
    (tmp_path / "b.timer").write_bytes(b"[Timer]\nOnCalendar=\xff\n")
    assert "is not UTF-8" in read_timers([tmp_path / "b.timer"], "", NOW)[0].problem
    with pytest.raises(FileNotFoundError):
        read_timers([tmp_path / "c.timer"], "", NOW)


def test_an_optional_command_does_not_stop_the_next(tmp_path: Path) -> None:
    job = ran(tmp_path, "Type=oneshot\nExecStart=-/bin/a\nExecStart=/bin/b")
    assert job.document["executor_config"]["command"] == "/bin/a || true\n/bin/b"


def test_privileges_before_commands_are_reported(tmp_path: Path) -> None:
    assert "left_out" in kinds(ran(tmp_path, "ExecStart=+/bin/a"))
    job = ran(tmp_path, "User=alice\nExecStart=+/bin/a")
    assert any(change.text == Mentions("alice … root") for change in job.changes)


@pytest.mark.parametrize(
    ("text", "seconds"),
    [("90", 90), ("1h 30min", 5400), ("1.5s", 1.5), ("2w", 14 * 86400), ("100ms", 0.1), ("1hour30m", 5400)],
)
def test_spans_of_time(text: str, seconds: float) -> None:
    assert parse_time_span(text) == seconds * SECOND


@pytest.mark.parametrize("text", ["", "h", "1 fortnight", "-5s", "99999d", "1h,2h"])
def test_rejects_invalid_spans_of_time(text: str) -> None:
    with pytest.raises(UnitError):
        parse_time_span(text)


def test_lines_that_systemd_ignores_are_reported(tmp_path: Path) -> None:
    job = one(
        tmp_path, f"{NIGHT}persistent\n", "[Service]\nEnvironment=A=1 B 2C=3\nEnvironment=D=4 # x\nExecStart=/bin/a\n"
    )
    told = "\n".join(change.text for change in job.changes)
    assert "backup.timer, line 3: systemd ignores 'persistent'" in told
    assert told == Mentions("backup.service, line 2: … 'B 2C=3' … NAME=value")
    assert told == Mentions("backup.service, line 3: … '# x' … comment")
    assert command_of(job).env == {"A": "1", "D": "4"}


def test_files_of_variables_are_read_at_each_run(tmp_path: Path) -> None:
    (tmp_path / "a.env").write_text("# options\nOPTS=\"-x -y\"\nKEY='a b$c'\nEMPTY=\n")
    job = ran(
        tmp_path, f"EnvironmentFile={tmp_path}/a.env\nEnvironmentFile=-/no/such\nExecStart=/bin/a $OPTS ${{KEY}}\n"
    )
    assert job.document["executor_config"]["command"].split("\n") == [
        "set -a",
        f". {tmp_path}/a.env",
        "[ ! -r /no/such ] || . /no/such",
        '/bin/a $OPTS "${KEY}"',
    ]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("A=1\nKEY=a b\n", "a.env, line 2: … NAME='value'"),
        ("KEY=a$b\n", "line 1"),
        ("export KEY=a\n", "line 1"),
        ("OPTS='-x \"a b\"'\n", "$OPTS … EnvironmentFile"),
    ],
)
def test_files_of_variables_that_a_shell_reads_differently(tmp_path: Path, text: str, message: str) -> None:
    (tmp_path / "a.env").write_text(text)
    job = one(tmp_path, NIGHT, f"[Service]\nEnvironmentFile={tmp_path}/a.env\nExecStart=/bin/a $OPTS\n")
    assert job.problem == Mentions(message)


def test_splits_words() -> None:
    assert split_words(r"""a "b c" 'd "e' f\sg \x41\101 pre"in"post ''""") == [
        *("a", "b c", 'd "e', "f g", "AA", "preinpost", "")
    ]
    with pytest.raises(UnitError, match="escape"):
        split_words(r"a\q")


def test_splits_commands_as_systemd_does() -> None:
    text = r"""/bin/a \xc3\xa4 \777 \0 \u00e4 \"x "\;" \x4 \ ; ; /bin/b "x\"y \$z" \;"""
    assert split_commands(text) == [
        ["/bin/a", "ä", r"\777", r"\0", "ä", '"x', r"\;", r"\x4", r"\ ;"],
        ["/bin/b", r"""x"y \$z""", ";"],
    ]


@settings(max_examples=50)
@given(st.text(alphabet="[]Timer=\n\\#; ABunit.d\"'%$@{}", max_size=80))
def test_any_text_is_read_or_rejected(text: str) -> None:
    for parse in (
        lambda: parse_unit(text, "a.timer", SystemdUnit("a.timer", Path("a.timer"))),
        lambda: split_words(text),
        lambda: parse_commands(
            text, SpecifierExpander(SystemdUnit("a@b.service", Path("/etc/a@.service"))), {"A": text}
        ),
        lambda: parse_time_span(text),
    ):
        try:
            parse()
        except UnitError:
            continue


@settings(max_examples=20)
@given(st.lists(st.text(alphabet="abx 1'\"$\\#;=%@~*`-", max_size=8), max_size=20))
def test_a_shell_reads_the_accepted_variables_alike(
    tmp_path_factory: pytest.TempPathFactory, values: list[str]
) -> None:
    path = tmp_path_factory.mktemp("env") / "a.env"
    accepted: dict[str, str] = {}
    for number, value in enumerate(values):
        path.write_text(f"V{number}={value}\n")
        try:
            accepted |= parse_environment_file(path.read_text(), path)
        except UnitError:
            continue
        with (path.parent / "all.env").open("a") as file:
            file.write(path.read_text())
    if accepted:
        script = f"set -a; . {path.parent}/all.env; env -0"
        found = subprocess.run(["/bin/sh", "-c", script], env={}, capture_output=True, text=True, check=True).stdout
        assert accepted.items() <= dict(line.split("=", 1) for line in found.split("\0")[:-1]).items()


@pytest.mark.parametrize(
    ("service", "fix"),
    [
        ("x\n" * 1_000_000, "shorten it"),
        (f"Environment=A={'*' * 60_000}\nExecStart=/bin/echo {'$A ' * 20_000}", "script"),
        ("EnvironmentFile=-/nonexistent\n" * 2000 + f"ExecStart={'a ; ' * 15_000}", "script"),
    ],
    ids=["lines", "variables", "files"],
)
def test_a_service_that_would_take_too_long_to_convert_is_refused(tmp_path: Path, service: str, fix: str) -> None:
    assert fix in one(tmp_path, "[Timer]\nOnCalendar=daily\n", SERVICE + service).problem
