"""dsari's configuration: merging files, converting jobs, and reporting errors."""

import contextlib
import json
import os
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from dkronpy.api.base.known_names import ANY_NAMES
from dkronpy.core.model.job import Concurrency, HashMethod, Job
from dkronpy.core.options.executors import parse_executor_config
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.schedule.hashing import weekday_change_note
from dkronpy.features.dsari.config import parse_config
from dkronpy.features.dsari.config_files import default_directory, directory_signature, read_config_files
from dkronpy.features.dsari.jobs import load_job_directory
from dkronpy.features.dsari.values import DsariConfigError
from tests.support.mentions import Mentions, each_mentions

Files = dict[str, str | dict[str, Any]]


def write(directory: Path, files: Files) -> Path:
    for name, content in files.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content))
    return directory


def jobs_of(directory: Path) -> dict[str, Job]:
    return load_job_directory(directory, ANY_NAMES, source="/dir", now=0).jobs


def jobs(tmp_path: Path, config: str | dict[str, Any]) -> dict[str, Job]:
    return jobs_of(write(tmp_path, {"dsari.yaml": config}))


def shell(job: Job) -> ShellConfig:
    config = parse_executor_config(job.executor, job.executor_config)
    assert isinstance(config, ShellConfig)
    return config


def problems_of(tmp_path: Path, files: Files) -> list[str]:
    with pytest.raises(DsariConfigError) as caught:
        jobs_of(write(tmp_path, files))
    return [str(problem) for problem in caught.value.problems]


def warnings(tmp_path: Path, config: str) -> list[str]:
    return [
        str(warning)
        for warning in load_job_directory(write(tmp_path, {"dsari.yaml": config}), ANY_NAMES, source="", now=0).warnings
    ]


def test_a_shadow_stays_one_until_the_directory_says_otherwise(tmp_path: Path) -> None:
    stored: list[Job] = []
    for extra, shadow in (("{shadow: true}", True), ("{}", True), ("{shadow: false}", False)):
        write(tmp_path, {"dsari.yaml": f"jobs: {{a: {{command: [date], dkron: {extra}}}}}"})
        stored = [*load_job_directory(tmp_path, ANY_NAMES, source="/dir", now=0, stored=stored).jobs.values()]
        assert [job.shadow for job in stored] == [shadow]


# ---- files


def test_files_are_merged_as_dsari_does(tmp_path: Path):
    write(
        tmp_path,
        {
            "dsari.yaml": "jobs: {a: {command: [one], environment: {X: 1, Y: 1}, schedule: H * * * *}}\n"
            "environment: {Z: 1}",
            "dsari.json": {"jobs": {"a": {"environment": {"X": 2}}, "b": {"command": "two words"}}},
            "config.d/20.yaml": "jobs: {a: {command: [three, 3]}}",
            "config.d/10.yaml": "jobs: {a: {command: [never]}}",
            "config.d/00.json": {"jobs": {"a": {"max_execution": 5}}},
            "config.d/30.yml": "jobs: {b: {concurrent_runs: yes}}",
            "config.d/40.yaml": "jobs:\n  # a: {command: old}\n",
            "config.d/empty.yaml": "# nothing yet",
        },
    )
    merged = read_config_files(tmp_path)
    assert merged.files == (
        *(
            "dsari.yaml",
            "dsari.json",
            "config.d/10.yaml",
            "config.d/20.yaml",
            "config.d/30.yml",
            "config.d/40.yaml",
            "config.d/empty.yaml",
            "config.d/00.json",
        ),
    )
    assert merged.values == {
        "environment": {"Z": 1},
        "jobs": {
            "a": {
                "command": ["three", 3],
                "environment": {"X": 2, "Y": 1},
                "schedule": "H * * * *",
                "max_execution": 5,
            },
            "b": {"command": "two words", "concurrent_runs": "yes"},
        },
    }
    assert merged.defining_files["jobs", "a"] == "config.d/00.json"
    assert merged.defining_files["jobs", "b"] == "config.d/30.yml"
    found = jobs_of(tmp_path)
    assert shell(found["a"]).argv == ("three", "3")
    assert shell(found["a"]).env == {"Z": "1", "X": "2", "Y": "1"}


def test_which_files_are_read(tmp_path: Path):
    copies = ("b.yaml~", ".b.yaml.swp", "b.yaml.bak", "b.yaml.dpkg-old", "#b.yaml#", "._b.yaml", "README.txt")
    write(
        tmp_path,
        {
            "dsari.yml": "jobs: {a: {command: a}}",
            "config.d/b.yml": "jobs: {b: {command: old}}",
            "config.d/b.yaml": "jobs: {b: {command: b}}",
            "config.d/c.YAML": "jobs: {c: {command: c}}",
            "config.d/d.json.txt": "{}",
            **{f"config.d/{name}": "\x01 no configuration" for name in copies},
        },
    )
    (tmp_path / "config.d/.#b.yaml").symlink_to("me@host.123")
    merged = read_config_files(tmp_path)
    assert merged.files == ("dsari.yml", "config.d/b.yaml")
    assert each_mentions(
        parse_config(merged).warnings,
        "config.d/b.yml: … b.yaml",
        "config.d/c.YAML: … rename … c.yaml",
        "config.d/d.json.txt: … rename … d.json",
    )


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("suffix", [".yaml", ".json"])
def test_files_from_windows(tmp_path: Path, encoding: str, suffix: str):
    text = '{"jobs":\r\n {"a": {"command": ["say", "Grüße"]}}}\r\n'
    (tmp_path / f"dsari{suffix}").write_bytes(text.encode(encoding))
    assert shell(jobs_of(tmp_path)["a"]).argv == ("say", "Grüße")


def test_config_d_can_be_elsewhere(tmp_path: Path):
    write(tmp_path, {"etc/dsari.json": {"config_d": "../more"}, "more/a.yaml": "jobs: {a: {command: a}}"})
    merged = read_config_files(tmp_path / "etc")
    assert list(merged.values["jobs"]) == ["a"]
    assert "more/a.yaml" in merged.files[1]


def test_equal_directories_have_the_same_digest_on_every_server(tmp_path: Path):
    files: Files = {"dsari.yaml": "jobs: {a: {command: a}}", "config.d/b.yaml": "jobs: {b: {command: b}}"}
    one, other = write(tmp_path / "one", files), write(tmp_path / "other", files)
    assert read_config_files(one).digest == read_config_files(other).digest
    before = directory_signature(one)
    assert directory_signature(one) == before
    (one / "daemon.log").write_text("a file that keeps changing must not hold up the others")
    assert directory_signature(one) == before
    os.rename(one / "config.d/b.yaml", one / "config.d/c.yaml")
    assert read_config_files(one).digest != read_config_files(other).digest
    os.utime(one / "config.d", ns=(0, 2**62))
    assert read_config_files(one).modified_at == 2**62
    assert directory_signature(one) != before


def test_a_file_is_not_a_directory(tmp_path: Path):
    path = tmp_path / "dsari.yaml"
    path.write_text("jobs: {}")
    with pytest.raises(DsariConfigError, match=r"dsari.yaml is a file.*directory"):
        read_config_files(path)


def test_the_default_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    assert default_directory() in (tmp_path / ".dsari", Path("/etc/dsari"), Path("/usr/local/etc/dsari"))
    write(tmp_path, {".dsari/etc/dsari.yaml": ""})
    assert default_directory() == tmp_path / ".dsari/etc"
    monkeypatch.setenv("DSARI_HOME", "/opt/dsari")
    assert default_directory() == Path("/opt/dsari/etc")


# ---- jobs


def test_a_job_with_everything(tmp_path: Path):
    job = jobs(
        tmp_path,
        """
        environment: {MAILTO: ops, LEVEL: 1}
        shutdown_kill_runs: true
        jobs:
          Nightly Report:
            command: [report, "two words", "it's", "", "--n", 3, 1.5]
            command_append_run: true
            schedule: H H(0-2) * * * 30
            schedule_timezone: Europe/Berlin
            environment: {LEVEL: 2.5, LIST: "a,B=c"}
            max_execution: 90.5
            max_execution_grace: 5
            concurrency_groups: [db, "my disks", db]
            job_group: reports
            jenkins_environment: true
            render_reports: false
        concurrency_groups: {db: {max: 3}, unused: {}}
        """,
    )["nightly-report"]
    assert (job.displayname, job.hash_id, job.hash, job.source) == (
        "Nightly Report",
        "Nightly Report",
        HashMethod.DSARI,
        "/dir",
    )
    assert (job.schedule, job.timezone) == ("H H(0-2) * * * 30", "Europe/Berlin")
    assert (job.concurrency, job.concurrency_groups) == (Concurrency.QUEUE_NEWEST, ("db", "my disks"))
    assert (job.metadata, job.tags) == (
        {"job_group": "reports", "render_reports": "false"},
        {"dkron_server": "true:1"},
    )
    config = shell(job)
    assert config.argv == ("report", "two words", "it's", "", "--n", "3", "1.5")
    assert config.env == {"MAILTO": "ops", "LEVEL": "2.5", "LIST": "a,B=c"}
    assert (config.timeout, config.grace) == (90_500_000_000, 5_000_000_000)
    assert config.clean_env
    assert config.run_dir
    assert config.append_run
    assert config.jenkins_env
    assert job.executor_config["kill_on_shutdown"] == "true"
    assert parse_config(read_config_files(tmp_path)).groups == {"db": 3, "unused": 1}


def test_mailto_names_those_who_are_told(tmp_path: Path):
    found = jobs(
        tmp_path,
        """
        environment: {MAILTO: "a@example.com, b@example.com"}
        jobs:
          all: {command: a}
          own: {command: a, dkron: {notify: [chat]}}
          none: {command: a, environment: {MAILTO: ""}}
          local: {command: a, environment: {MAILTO: root}}
        """,
    )
    told = {name: (job.owner_email, job.notify.to) for name, job in found.items()}
    both = "a@example.com, b@example.com"
    assert told == {"all": (both, ("owner",)), "own": (both, ("chat",)), "none": ("", ()), "local": ("", None)}


def test_a_job_with_nothing(tmp_path: Path):
    job = jobs(tmp_path, "jobs: {a: {command: 'sleep \"1 2\"', concurrent_runs: true}}")["a"]
    assert (job.schedule, job.hash_id, job.displayname) == ("@manually", "", "")
    assert (job.concurrency, job.queue_limit) == (Concurrency.ALLOW, 1)
    assert job.executor_config == {
        "command": "sleep '1 2'",
        "kill_grace": "1m",
        "clean_env": "true",
        "run_dir": "true",
        "output_file": "true",
    }


@pytest.mark.parametrize(
    ("written", "text"),
    [
        *((value, value) for value in ("1.10", "01067", "12:30", "2026-12-24", "1_000", "NO", "on", "0x1F", "1e3")),
        *((value, value) for value in ("1.5", "-3", "+49301234", "2026-12-24T18:00:00Z", "true")),
        ('"True"', "True"),
        ("''", ""),
    ],
)
def test_texts_stay_as_written(tmp_path: Path, written: str, text: str):
    config = f"jobs: {{a: {{command: [x, {written}], environment: {{A: {written}}}, job_group: {written}}}}}"
    job = jobs(tmp_path, config)["a"]
    assert (shell(job).env, shell(job).argv) == ({"A": text}, ("x", text))
    assert job.metadata.get("job_group", "") == text


@pytest.mark.parametrize(
    ("written", "seconds"),
    [
        *(("90", 90), ("1_000", 1000), ("'60'", 60), ("1.50", 1.5), (".5", 0.5), ("1e3", 1000), ("0600", 600)),
        *(("1:30:00", 5400), ("1h30m", 5400), ("250ms", 0.25)),
    ],
)
def test_seconds_and_durations(tmp_path: Path, written: str, seconds: float):
    config = f"jobs: {{a: {{command: a, max_execution: {written}, max_execution_grace: {written}}}}}"
    found = shell(jobs(tmp_path, config)["a"])
    assert (found.timeout, found.grace) == (seconds * 10**9, seconds * 10**9)
    assert warnings(tmp_path, config) == []


def test_minutes_and_seconds_that_could_be_hours_give_a_warning(tmp_path: Path):
    config = "jobs: {a: {command: a, max_execution: 1:30}}"
    assert shell(jobs(tmp_path, config)["a"]).timeout == 90 * 10**9
    assert each_mentions(warnings(tmp_path, config), "dsari.yaml: jobs.a.max_execution: … 1:30 … 1m30s … 1h30m")


@pytest.mark.parametrize("command", ["dump | gzip", "[dump, '>', x]"])
def test_a_command_with_an_operator_is_refused(tmp_path: Path, command: str):
    with pytest.raises(DsariConfigError, match=r"jobs\.a\.command: .*only a shell"):
        jobs(tmp_path, f"jobs:\n  a:\n    command: {command}")


def test_commands_with_expansions_give_a_warning(tmp_path: Path):
    config = """
    jobs:
      a: {command: dump $HOME}
      b: {command: "sh -c 'dump | gzip'"}
      d: {command: "echo '|'", dkron: {disabled: yes, retries: "3", executor_config: {mem_limit: 512M}}}
    job_groups: {g: {job_names: [e, f], command: dump *}}
    """
    assert [text.partition(", which")[0] for text in warnings(tmp_path, config)] == [
        "dsari.yaml: jobs.a.command: contains '$'",
        "dsari.yaml: job_groups.g.command: contains '*'",
    ]
    job = jobs_of(tmp_path)["d"]
    assert (job.disabled, job.retries, shell(job).memory) == (True, 3, 512 << 20)


@pytest.mark.parametrize(
    ("written", "on"),
    [
        *((value, True) for value in ("true", "yes", "On", "1")),
        *((value, False) for value in ("False", "NO", "off", "0")),
    ],
)
def test_switches(tmp_path: Path, written: str, on: bool):
    job = jobs(tmp_path, f"jobs: {{a: {{command: a, concurrent_runs: {written}}}}}")["a"]
    assert (job.concurrency is Concurrency.ALLOW) == on


@pytest.mark.parametrize("written", ["[A=1.10, B=on]", "[{name: A, value: 1.10}, {B: on}]", '"A=1.10\\nB=on\\n"'])
def test_variables_as_a_list_or_lines(tmp_path: Path, written: str):
    assert shell(jobs(tmp_path, f"environment: {written}\njobs: {{a: {{command: a}}}}")["a"]).env == {
        "A": "1.10",
        "B": "on",
    }


def test_names_are_text(tmp_path: Path):
    config = """
    jobs:
      2026: {command: a, concurrency_groups: 7}
      on: {command: true}
    concurrency_groups: {7: {max: "3"}, 8: {max: 1_000}}
    """
    found = jobs(tmp_path, config)
    assert set(found) == {"2026", "on"}
    assert (found["2026"].concurrency_groups, shell(found["on"]).argv) == (("7",), ("true",))
    assert parse_config(read_config_files(tmp_path)).groups == {"7": 3, "8": 1000}


def test_job_groups(tmp_path: Path):
    config = """
    jobs: {a: {command: mine}, c: {command: c}}
    job_groups:
      g: {job_names: [a, b], command: theirs, environment: {X: 1}}
    """
    found = jobs(tmp_path, config)
    assert {name: (shell(job).argv, job.metadata) for name, job in found.items()} == {
        "a": (("theirs",), {"job_group": "g"}),
        "b": (("theirs",), {"job_group": "g"}),
        "c": (("c",), {}),
    }
    told = ["dsari.yaml: job_groups.g.job_names: replaces the job 'a' of dsari.yaml"]
    assert warnings(tmp_path, config) == told


def test_fields_that_only_dkronpy_has(tmp_path: Path):
    found = jobs(
        tmp_path,
        """
        dkron: {owner: ops, retries: 1, name: never}
        jobs:
          a: {command: a, dkron: {tags: {role: "web:2"}, retries: 3, executor_config: {mem_limit: 1GB}}}
          b: {command: b}
        """,
    )
    a, b = found["a"], found["b"]
    assert (a.owner, a.retries, a.tags, shell(a).memory, shell(a).argv) == (
        "ops",
        3,
        {"role": "web:2"},
        1 << 30,
        ("a",),
    )
    assert (b.owner, b.retries, b.tags) == ("ops", 1, {"dkron_server": "true:1"})


def test_variables_within_another_value_give_a_warning(tmp_path: Path):
    assert each_mentions(
        warnings(tmp_path, "jobs: {a: {command: x, environment: A=1 B=2}}"),
        "dsari.yaml: jobs.a.environment: … 'B=2' … of A",
    )


def test_unknown_keys_give_a_warning(tmp_path: Path):
    messages = warnings(
        tmp_path,
        """
        data_dir: /var
        report_run_output_end: 500
        job: {}
        concurrency_groups: {db: {maximum: 3}, database: {max: 2.0}}
        jobs: {a: {command: a, max_executoin: 5, 7: x, concurrency_groups: [databse, disk]}}
        """,
    )
    assert each_mentions(
        messages,
        "dsari.yaml: job: … unknown … jobs?",
        "dsari.yaml: data_dir: … no effect … --data-dir",
        "dsari.yaml: report_run_output_end: … no effect … dkron report --output BYTES",
        "dsari.yaml: jobs.a.max_executoin: … unknown … max_execution?",
        "dsari.yaml: jobs.a.7: … unknown",
        "dsari.yaml: concurrency_groups.db.maximum: … unknown … max?",
        "dsari.yaml: jobs.a.concurrency_groups: 'databse' … 1 … 'database'?",
    )


def test_another_weekday_than_with_some_croniters_gives_a_warning(tmp_path: Path):
    config = """
    jobs:
      Hello: {command: a, schedule: "@weekly"}
      own: {command: a, schedule: "@H-weekly", dkron: {hash: independent}}
    """
    assert warnings(tmp_path, config) == [f"dsari.yaml: jobs.Hello.schedule: {weekday_change_note('@weekly', 'Hello')}"]


def test_unknown_fields_of_dkronpy_give_a_warning(tmp_path: Path):
    messages = warnings(
        tmp_path,
        """
        dkron: {disable: false, executor_config: {mem_limits: 1GB}}
        jobs:
          a: {command: a, env: {A: 1}, retries: 1, dkron: {tag: {role: web}, notify: {too: ops}}}
        """,
    )
    assert each_mentions(
        messages,
        "dsari.yaml: dkron.disable: … unknown … disabled?",
        "dsari.yaml: dkron.executor_config.mem_limits: … unknown … mem_limit?",
        "dsari.yaml: jobs.a.env: … unknown … environment?",
        "dsari.yaml: jobs.a.retries: … unknown … dkron: {retries: …}",
        "dsari.yaml: jobs.a.dkron.tag: … unknown … tags?",
        "dsari.yaml: jobs.a.dkron.notify.too: … unknown … to?",
    )


# ---- errors


@pytest.mark.parametrize(
    ("job", "told"),
    [
        ({}, "command: is missing"),
        ({"command": []}, "command: is empty"),
        ({"command": ""}, "command: is empty"),
        ({"command": "echo 'a"}, "command: … No closing quotation"),
        ({"command": ["a", None]}, "command: … string … list"),
        ({"command": ["a", 10**400]}, "command: … string … list"),
        ({"command": {"a": "b"}}, "command: … string … list"),
        ({"command": ["a\0"]}, "command: … NUL"),
        ({"command": "a", "schedule": "61 * * * *"}, "schedule: minute '61'"),
        ({"command": "a", "schedule": 5}, "schedule: "),
        ({"command": "a", "schedule": []}, "schedule: must be a string"),
        ({"command": "a", "schedule_timezone": "Mars/Base"}, "jobs.a.schedule_timezone: "),
        ({"command": "a", "concurrent_runs": "maybe"}, "concurrent_runs: must be true or false"),
        ({"command": "a", "max_execution": -1}, "max_execution: … 0 to 315360000"),
        ({"command": "a", "max_execution": True}, "max_execution: must be seconds"),
        ({"command": "a", "max_execution_grace": "soon"}, "max_execution_grace: 'soon' is not a duration"),
        ({"command": "a", "concurrency_groups": [None]}, "concurrency_groups: … list"),
        ({"command": "a", "concurrency_groups": ["a/b"]}, "concurrency_groups.0: 'a/b' can't name a group"),
        ({"command": "a", "environment": 5}, "environment: must be an object"),
        ({"command": "a", "environment": {"A=": 1}}, "environment: 'A=' … name"),
        ({"command": "a", "environment": {"A": None}}, 'environment.A: has no value: write ""'),
        ({"command": "a", "environment": {"A": "\0"}}, "environment.A: … string"),
        ({"command": "a", "dkron": {"tags": {"role": "web:x"}}}, "jobs.a.dkron.tags.role: "),
        ({"command": "a", "dkron": {"retries": -1}}, "retries: "),
        ({"command": "a", "dkron": []}, "dkron: must be an object"),
        ("text", "jobs.a: must be an object"),
    ],
)
def test_invalid_jobs_are_reported_with_their_place(tmp_path: Path, job: object, told: str):
    found = problems_of(tmp_path, {"config.d/bad.json": {"jobs": {"a": job, "good": {"command": "true"}}}})
    assert len(found) == 1
    assert found[0].startswith("config.d/bad.json: jobs.a")
    assert found[0] == Mentions(told)


@pytest.mark.parametrize(
    ("files", "told"),
    [
        ({}, ["no dsari.yaml"]),
        ({"dsari.yaml": "a: [1"}, ["dsari.yaml: line 2, column 1: "]),
        ({"dsari.yaml": "a: 1\na: 2"}, ["dsari.yaml: line 2, column 1: … 'a' … twice"]),
        ({"dsari.yaml": "- 1"}, ["dsari.yaml: must contain an object"]),
        ({"dsari.json": '{"a": 1,\n}'}, ["dsari.json: line 1, column 8: … comma"]),
        ({"dsari.json": '{"jobs": {"a": {"command": "\\ud800"}}}'}, ["dsari.json: \\ud800 is half of a character"]),
        ({"dsari.json": '{"\\udfff": 1}'}, ["dsari.json: \\udfff is half of a character"]),
        ({"dsari.json": '{"a": NaN}'}, ["dsari.json: NaN"]),
        ({"dsari.json": '{"a": 1, "a": 2}'}, ["dsari.json: … 'a' … twice"]),
        ({"dsari.json": "[" * 100_000}, ["dsari.json: … nested … 100"]),
        ({"dsari.json": '{"a":' * 200 + "1" + "}" * 200}, ["dsari.json: … nested … 100"]),
        (
            {"dsari.yaml": "\ufeff \n", "config.d/a.yaml": "jobs: {a: {command: a}}"},
            ["dsari.yaml: is empty: write {}"],
        ),
        (
            {"config.d/a.yaml": "\x01", "config.d/b.json": "", "dsari.yaml": "jobs: {}"},
            ["config.d/a.yaml: line 1 contains the character '\\x01'", "config.d/b.json: is empty: write {}"],
        ),
        (
            {"dsari.yaml": "jobs: [{name: a, command: a}]", "config.d/b.yaml": "jobs: {b: {command: b}}"},
            ["config.d/b.yaml: jobs … merged"],
        ),
        ({"dsari.yaml": "jobs: []\njob_groups: 1"}, ["jobs: must be an object", "job_groups: must be an object"]),
        ({"dsari.yaml": "jobs: {a/b: {command: a}}"}, ["dsari.yaml: jobs: 'a/b' … valid name"]),
        ({"dsari.yaml": "jobs: {..: {command: a}}"}, ["dsari.yaml: jobs: '..' … valid name"]),
        ({"dsari.yaml": "jobs:\nenvironment: {A: 1}"}, ["jobs: … no value"]),
        (
            {"dsari.yaml": "jobs: {a: {command: [rm, -r, /srv/tmp]}}\nenvironment:\n  A: half".rjust(4096, "\n")},
            ["dsari.yaml: … cut off"],
        ),
        (
            {"dsari.yaml": "job_groups: {g: {command: a, job_names: [a/b]}}"},
            ["g.job_names: 'a/b' … valid job name"],
        ),
        ({"dsari.yaml": "concurrency_groups: {g: {max: 0}}"}, ["concurrency_groups.g.max: must be a whole number"]),
    ],
)
def test_invalid_files_are_reported_with_their_place(tmp_path: Path, files: Files, told: list[str]):
    found = problems_of(tmp_path, files)
    assert len(found) == len(told), found
    for problem, words in zip(found, told, strict=True):
        assert problem == Mentions(words)


def test_files_that_are_not_regular(tmp_path: Path):
    os.mkfifo(tmp_path / "dsari.yaml")
    (tmp_path / "config.d").write_text("")
    found = problems_of(tmp_path, {})
    assert each_mentions(found, "dsari.yaml: … regular file", "config.d: … Not a directory")


values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(max_size=8) | st.sampled_from(["a", "H * * * *"]),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(
            st.sampled_from(
                [
                    *(
                        "jobs",
                        "job_groups",
                        "concurrency_groups",
                        "command",
                        "environment",
                        "schedule",
                        "max",
                        "job_names",
                    ),
                    *(
                        "concurrent_runs",
                        "max_execution",
                        "schedule_timezone",
                        "dkron",
                        "tags",
                        "executor_config",
                        "a",
                        "db",
                    ),
                ]
            )
            | st.text(max_size=4)
            | st.integers(),
            inner,
            max_size=4,
        )
    ),
    max_leaves=12,
)
configs = st.dictionaries(
    st.sampled_from(["jobs", "job_groups", "concurrency_groups", "environment", "dkron", "config_d"]), values
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(configs)
def test_any_value_is_valid_or_rejected(tmp_path: Path, config: dict[Any, Any]):
    import yaml

    write(tmp_path, {"dsari.yaml": yaml.safe_dump(config)})
    with contextlib.suppress(DsariConfigError):
        jobs_of(tmp_path)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(st.binary(max_size=80), st.sampled_from(["dsari.yaml", "dsari.json"]))
def test_any_file_is_valid_or_rejected(tmp_path: Path, content: bytes, name: str):
    (tmp_path / name).write_bytes(content)
    with contextlib.suppress(DsariConfigError):
        jobs_of(tmp_path)


def test_a_one_time_job_that_has_deleted_itself_does_not_make_its_directory_invalid(tmp_path):
    def load(**fields):
        once = {"command": ["true"], "dkron": {"schedule": "@at 1970-01-01T00:00:01Z", **fields}}
        config = json.dumps({"jobs": {"other": {"command": ["true"]}, "once": once}})
        return load_job_directory(write(tmp_path, {"dsari.json": config}), ANY_NAMES, source="/dir", now=10**10)

    content = load(ephemeral=True)
    assert content.jobs.keys() == {"other"}
    assert ["jobs.once.schedule" in str(warning) for warning in content.warnings] == [True]
    with pytest.raises(DsariConfigError, match="is in the past"):
        load()
    with pytest.raises(DsariConfigError, match="retries"):
        load(ephemeral=True, retries=-1)
