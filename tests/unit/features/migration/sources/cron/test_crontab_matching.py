"""Crontabs that are imported again after they have changed."""

from typing import Any

import pytest

from dkronpy.api.jobs.dialects import Dialect
from dkronpy.features.migration.importer.imported_job import with_target_tags
from dkronpy.features.migration.model.migration import CronKind
from dkronpy.features.migration.sources.cron.importer import Crontab, read_crontabs
from dkronpy.features.migration.sources.cron.matching import CrontabImportScope, match_jobs
from tests.support.valid_job import valid_job

Jobs = dict[str, Any]
TAGS = {"node": "db1"}


def load(
    jobs: Jobs, text: str, *, name: str = "tab", user: str = "", prefix: str = "", tags: dict[str, str] = TAGS
) -> tuple[dict[str, str], list[str]]:
    """Import a crontab into `jobs`. Return each line's command and the name of its job, and the names of the jobs that
    the crontab no longer has."""
    found = [with_target_tags(job, tags) for job in read_crontabs([Crontab(name, text, user=user)], prefix)]
    named, gone = match_jobs(found, jobs.values(), CrontabImportScope([name], tags, prefix))
    for job in named:
        if not job.problem:
            jobs.setdefault(job.name, valid_job(job.document, Dialect.FOREIGN).to_document())
    commands = (job.document["metadata"]["imported_command"] if job.document else job.problem for job in named)
    return dict(zip(commands, (job.name for job in named), strict=True)), [job.name for job in gone]


def tab(*commands: str, hour: int = 2) -> str:
    return "".join(f"0 {hour} * * * {command}\n" for command in commands)


def test_lines_keep_their_jobs() -> None:
    jobs: Jobs = {}
    assert load(jobs, tab("x a")) == ({"x a": "x"}, [])
    assert load(jobs, tab("x a", "x b", "x c")) == ({"x a": "x", "x b": "x-b", "x c": "x-c"}, [])
    assert load(jobs, tab("x b")) == ({"x b": "x-b"}, ["x", "x-c"])
    assert load(jobs, tab("x c", "x b", "x a", hour=3)) == ({"x c": "x-c", "x b": "x-b", "x a": "x"}, [])


def as_before(jobs: Jobs, *names: str) -> Jobs:
    """Return the jobs under the names that release 0.2 gave them."""
    return {name: {**job, "name": name} for name, job in zip(names, jobs.values(), strict=True)}


@pytest.mark.parametrize("prefix", ["", "db1-"])
def test_jobs_keep_the_names_of_release_0_2(prefix: str) -> None:
    jobs: Jobs = {}
    commands = ["cd /srv && php a.php", "cd /srv && php b.php", "sudo c"]
    load(jobs, tab(*commands), prefix=prefix)
    names = [f"{prefix}{name}" for name in ("cd", "cd-2", "sudo")]
    jobs = as_before(jobs, *names)
    same = (dict(zip(commands, names, strict=True)), [])
    assert load(jobs, tab(*reversed(commands), hour=5), prefix=prefix) == same
    assert load(jobs, tab(*commands), prefix=prefix, tags={"node": "db2"}) == same
    assert load(jobs, tab(f"{commands[0]} -v", *commands[1:]), prefix=prefix)[0][f"{commands[0]} -v"] == names[0]
    assert load(jobs, f"0 25 * * * {commands[0]}\n", prefix=prefix)[1] == names[2:]
    assert [*jobs] == names


def test_a_chosen_name_renames_no_job() -> None:
    jobs: Jobs = {}
    load(jobs, "0~59 2 * * * x\n")
    text = "# dkronpy name: nightly\n0~59 2 * * * x\n"
    (job,), _ = match_jobs(read_crontabs([Crontab("tab", text)]), jobs.values(), CrontabImportScope(["tab"], {}))
    assert job.name == job.document["name"] == "x"  # which decides the minute
    assert "it is not called nightly" in job.changes[-1].text


def test_a_line_with_a_chosen_name_keeps_its_job_whatever_changes() -> None:
    jobs: Jobs = {}
    load(jobs, "# dkronpy name: nightly\n" + tab("x"))
    assert load(jobs, "\n\n# dkronpy name: nightly\n" + tab("y", hour=3)) == ({"y": "nightly"}, [])


def test_a_line_that_was_cut_keeps_its_job() -> None:
    jobs: Jobs = {}
    text = tab("x $(date +%F)", "x 'a\\%b' # c")
    load(jobs, text)
    jobs = as_before(jobs, "x", "x-2")
    again = read_crontabs([Crontab("tab", f"# moved\n\n{text}", cron=CronKind.BUSYBOX)])
    named, gone = match_jobs(
        [with_target_tags(job, TAGS) for job in again], jobs.values(), CrontabImportScope(["tab"], TAGS)
    )
    assert ([job.name for job in named], gone) == (["x", "x-2"], [])


def test_jobs_of_release_0_1_are_recognised() -> None:
    jobs: Jobs = {}
    load(jobs, "SHELL=/bin/bash\n" + tab("x a", "x 'b'", "x c%in%"), user="alice")
    jobs = as_before(jobs, "x", "x-2", "x-3")
    for job in jobs.values():
        del job["metadata"]["imported_command"]
    assert load(jobs, "SHELL=/bin/bash\n" + tab("x 'b'", "x c%in"), user="alice") == (
        {"x 'b'": "x-2", "x c": "x-3"},
        ["x"],
    )


def test_equal_commands_keep_their_jobs_when_they_get_a_time_zone() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x", hour=1) + tab("x", hour=2))
    again = read_crontabs([Crontab("tab", tab("x", hour=2) + tab("x", hour=1), timezone="Asia/Tokyo")])
    named, _ = match_jobs([with_target_tags(job, TAGS) for job in again], jobs.values(), CrontabImportScope([], TAGS))
    assert [job.name for job in named] == ["x-2", "x"]


def test_a_job_that_was_edited_here_is_recognised() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x a", "x b"))
    jobs["x-b"]["executor_config"]["command"] = "x b --verbose"
    assert load(jobs, tab("x b")) == ({"x b": "x-b"}, ["x-a"])


def test_a_changed_command_keeps_its_job() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x a", "x b"))
    assert load(jobs, tab("x a", "x c")) == ({"x a": "x-a", "x c": "x-b"}, [])


def test_equal_commands_are_told_apart_by_their_times() -> None:
    jobs: Jobs = {}
    text = tab("x", hour=1) + tab("x", hour=2)
    load(jobs, text)
    found = read_crontabs([Crontab("tab", tab("x", hour=2))])
    (job,), gone = match_jobs(
        [with_target_tags(job, TAGS) for job in found], jobs.values(), CrontabImportScope(["tab"], TAGS)
    )
    assert (job.name, [other.name for other in gone]) == ("x-2", ["x"])


def test_other_crontabs_are_left_alone() -> None:
    jobs: Jobs = {"x": valid_job({"name": "x", "schedule": "@daily", "executor": "http", "executor_config": {
        "method": "GET", "url": "http://a/"}}).to_document()}  # fmt: skip
    load(jobs, tab("y a"), name="other")
    load(jobs, tab("y b"), tags={"node": "db2"})
    assert load(jobs, tab("x", "y c")) == ({"x": "x", "y c": "y-3"}, [])


@pytest.mark.parametrize(("user", "gone"), [("alice", ["x"]), ("bob", [])])
def test_each_users_crontab_can_come_by_standard_input(user: str, gone: list[str]) -> None:
    jobs: Jobs = {}
    load(jobs, tab("x a"), name="standard input", user="alice")
    assert load(jobs, tab("y"), name="standard input", user=user)[1] == gone


def test_two_users_can_have_equal_lines() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x", "y a"), name="standard input", user="alice")
    assert load(jobs, tab("x", "y b"), name="standard input", user="bob") == ({"x": "x-2", "y b": "y-2"}, [])
    assert load(jobs, tab("x", "y a"), name="standard input", user="alice") == ({"x": "x", "y a": "y"}, [])


def test_a_line_keeps_its_job_if_its_user_changes() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x"), name="standard input")
    assert load(jobs, tab("x"), name="standard input", user="alice") == ({"x": "x"}, [])
    load(jobs, tab("y"), user="alice")
    assert load(jobs, tab("y"), user="bob") == ({"y": "y"}, [])


def test_another_prefix_gives_other_jobs() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x"))
    for _ in range(2):
        assert load(jobs, tab("x"), prefix="Web-") == ({"x": "web-x"}, [])


def test_a_line_that_can_no_longer_be_read_is_not_gone() -> None:
    jobs: Jobs = {}
    load(jobs, tab("x a", "y"))
    assert load(jobs, "0 25 * * * x a\n")[1] == ["y"]
