"""A chain from a file, through the command line and real processes."""

import json
import re

import pytest
import yaml

from tests.cluster.node.test_dialling import dkron
from tests.support import forked
from tests.support.processes import HOST, Agent
from tests.support.waiting import until


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    server = Agent(tmp_path_factory.mktemp("stored-chains") / "server", []).start()
    try:
        yield server
    finally:
        server.clean_up()


@pytest.fixture
def apply(server, tmp_path):
    def apply(text, *options, code=0):
        (tmp_path / "jobs.yml").write_text(text.replace("HERE", str(tmp_path)))
        return dkron(server, "apply", str(tmp_path / "jobs.yml"), *options, code=code)

    return apply


def run_chain(server, name, *options, code=0, command="run"):
    printed = dkron(server, "job", command, name, *options, "--wait", "--format", "json", code=code)
    steps = json.JSONDecoder().raw_decode(printed[printed.index("[") :])[0]
    return {step["job_name"].removeprefix(f"{name}-"): step["state"] for step in steps}


NIGHT = """
name: night
cwd: HERE
parameters: [{name: ROWS, default: "2"}, {name: DRY_RUN, type: boolean, default: false}]
steps:
  - name: export
    nothing_to_do: 3
    script: |
      [ "$ROWS" != 0 ] || exit 3
      seq "$ROWS" > "$RETURN_FILES_DIR/rows"
      echo "rows=$ROWS" > "$RETURN_DATA_FILE"
  - {name: check, command: 'test ! -e broken && test -s "$PARENT_FILES_DIR/rows"'}
  - {name: undo, on: failure, command: 'echo "undo after $CHAIN_FAILED_STEP" >> log'}
  - name: load
    command: echo "$DRY_RUN $PARENT_EXPORT_DATA_ROWS $PARENT_PARAM_ROWS" $(cat "$PARENT_FILES_DIR/rows") >> log
  - {name: clean, on: always, command: 'echo "clean $DRY_RUN" >> log'}
"""


def test_every_step_gets_the_context_and_a_record(server, apply, tmp_path):
    def take_log():
        lines = (tmp_path / "log").read_text().splitlines()
        (tmp_path / "log").unlink()
        return lines

    apply(NIGHT, "--strict")
    worked = {"export": "success", "check": "success", "undo": "not_needed", "load": "success", "clean": "success"}
    assert run_chain(server, "night", "--param", "DRY_RUN=true") == worked
    assert take_log() == ["true 2 2 1 2", "clean true"]
    idle = dict.fromkeys(("check", "undo", "load"), "not_needed")
    assert run_chain(server, "night", "--param", "ROWS=0") == worked | idle
    assert take_log() == ["clean false"]
    (tmp_path / "broken").touch()
    failed = {"check": "failed", "undo": "success", "load": "blocked"}
    assert run_chain(server, "night", "--param", "ROWS=3", code=5) == worked | failed
    assert take_log() == ["undo after night-check", "clean false"]
    [blocked] = [each for each in server.executions("night-load", "&skipped=true") if each["reason"] == "blocked"]
    planned = dkron(server, "job", "rerun", "night-load", blocked["run_id"], "--dry-run")
    assert "Repeats: night-check, night-undo, night-load, night-clean" in planned
    (tmp_path / "broken").unlink()
    assert run_chain(server, "night", command="rerun") == worked
    assert take_log() == ["false 3 3 1 2 3", "clean false"]
    assert "Newest run" in dkron(server, "job", "show", "night", "--format", "pretty")
    assert "night-clean" in dkron(server, "job", "explain", "night", "--format", "pretty")
    assert "first step" in dkron(server, "job", "run", "night", "--env", "DRY_RUN=true", code=2)


def test_export_gives_the_steps_back(server, apply):
    own = "undoes: export, on: failure, metadata: {a: null, c: 3}, owner: null, retries: 0,"
    shared = "metadata: {a: 1, b: 2}\nowner: ops\nexpected: 1h\nretries: 1\nconcurrency: forbid\nsteps:"
    apply(NIGHT.replace("night", "again").replace("on: failure,", own).replace("steps:", shared))
    exported = dkron(server, "job", "export", "again")
    steps = yaml.safe_load(exported)["steps"]
    assert [step["name"] for step in steps] == ["export", "check", "undo", "load", "clean"]
    assert steps[2]["undoes"] == ["export"]
    assert {row["action"] for row in json.loads(apply(exported, "--format", "json"))} == {"unchanged"}


BRANCHES = """
name: branches
cwd: HERE
steps:
  - {name: start, command: 'echo same > "$RETURN_FILES_DIR/a"'}
  - {name: left, command: 'echo LEFT > "$RETURN_FILES_DIR/a"'}
  - {name: right, depends_on: start, command: "true"}
  - {name: join, depends_on: [left, right], command: 'JOIN'}
"""


@pytest.mark.parametrize(
    ("left", "join", "state"),
    [
        ("same", 'grep same "$PARENT_FILES_DIR/a"', "success"),
        ("other", 'ls "$PARENT_FILES_DIR"', "failed"),
        ("other", 'files=$(printenv PARENT_FILES_DIR); test -n "$files" -a ! -e "$files"', "success"),
    ],
)
def test_only_different_files_conflict_and_only_for_a_step_that_needs_them(server, apply, left, join, state):
    apply(BRANCHES.replace("LEFT", left).replace("JOIN", join))
    assert run_chain(server, "branches", code=5 * (state == "failed"))["join"] == state


def test_a_step_that_filters_out_all_files_passes_none_on(server, apply):
    apply(
        """
    name: filtered
    steps:
      - {name: build, command: 'touch "$RETURN_FILES_DIR/private"'}
      - {name: filter, command: 'find "$PARENT_FILES_DIR" -name "*.html" -exec cp {} "$RETURN_FILES_DIR" +'}
      - {name: publish, command: 'test ! -e "$PARENT_FILES_DIR/private"'}
    """.replace('{} "$RETURN_FILES_DIR" +', '-t "$RETURN_FILES_DIR" {} +')
    )
    assert set(run_chain(server, "filtered").values()) == {"success"}


def test_commands_take_the_name_of_a_chain(server, apply):
    apply("{name: short, steps: [{name: a, command: echo one}, {name: b, command: echo two}]}")
    run_chain(server, "short")
    assert [line.split()[-1] for line in dkron(server, "job", "logs", "short").splitlines()] == ["one", "two"]
    dkron(server, "job", "disable", "short")
    assert server.get("/v1/jobs/short")["disabled"]
    dkron(server, "job", "delete", "short")
    assert not server.get("/v1/jobs?chain=short")
    until(lambda: not server.get("/v1/busy"), 60, "nothing runs")
    dkron(server, "job", "undelete", "short")
    dkron(server, "job", "enable", "short")
    assert run_chain(server, "short") == {"a": "success", "b": "success"}


def test_a_trial_of_a_step_gets_what_earlier_steps_passed_on(server, apply, tmp_path):
    apply(NIGHT.replace("night", "tried"))
    run_chain(server, "tried")
    dkron(server, "job", "try", str(tmp_path / "jobs.yml"), "tried-load")
    assert (tmp_path / "log").read_text().splitlines() == ["false 2 2 1 2", "clean false", "false 2 2 1 2"]


def test_a_backfill_knows_that_a_later_step_has_failed(server, apply, tmp_path):
    apply("{name: past, schedule: '@daily', cwd: HERE, steps: [{name: a, command: date}, {name: b, command: cat ok}]}")

    def backfill(**options):
        times = {"from": "2020-01-01T00:00:00", "to": "2020-01-01T12:00:00", "policy": "failed"}
        return server.call("POST", "/v1/jobs/past/backfill", times | options).json["left_out"]

    until(lambda: not backfill(dry_run=True), 60, "the leader has adopted the chain")
    backfill()
    until(lambda: any(each["state"] == "failed" for each in server.executions("past")), 60, "the chain has failed")
    assert backfill(dry_run=True) == {}
    (tmp_path / "ok").touch()
    assert run_chain(server, "past", server.executions("past")[0]["run_id"], command="rerun")["b"] == "success"
    assert backfill(dry_run=True) == {"succeeded": 1}


def test_a_handler_with_same_node_takes_no_tags_from_a_step_that_may_not_run(server, apply):
    apply("""
    name: cleaned
    steps:
      - {name: export, command: "false"}
      - {name: load, command: date, tags: {role: db}, intended: [no_node]}
      - {name: clean, command: date, on: always, same_node: true}
    """)
    assert run_chain(server, "cleaned", code=5) == {"export": "failed", "load": "blocked", "clean": "success"}


def read(server, *arguments):
    return json.loads(dkron(server, *arguments, "--format", "json"))


def await_approval(server, name):
    [waiting] = until(lambda: server.get(f"/v1/approvals?job={name}"), 60, "a step waits for approval")
    return waiting


def await_outcome(server, name, state):
    until(lambda: server.executions(name)[-1]["state"] == state, 60, f"the chain's state is {state}")


PAYOUT = """
name: NAME
cwd: HERE
steps:
  - {name: count, command: 'echo "sum=$(cat sum)" > "$RETURN_DATA_FILE"'}
  - {name: send, approval: admin, command: 'echo "sent $PARENT_DATA_SUM" >> ledger'}
  - {name: close, on: always, command: 'echo closed >> ledger'}
"""


def begin_payout(server, apply, folder, name):
    apply(PAYOUT.replace("NAME", name))
    (folder / "sum").write_text("9999")
    dkron(server, "job", "run", name)
    return await_approval(server, name)


def test_a_rerun_withdraws_the_approval_that_a_later_step_waits_for(server, apply, tmp_path):
    old = begin_payout(server, apply, tmp_path, "payout")
    (tmp_path / "sum").write_text("100")
    printed = dkron(server, "job", "rerun", "payout-count", server.executions("payout-count")[0]["run_id"])
    assert "Repeats: payout-count, payout-send, payout-close" in printed
    until(lambda: await_approval(server, "payout")["run_id"] != old["run_id"], 60, "the new try waits")
    dkron(server, "job", "approve", "payout-send", old["run_id"], code=1)
    dkron(server, "job", "approve", "payout")
    await_outcome(server, "payout", "success")
    assert (tmp_path / "ledger").read_text().splitlines() == ["sent 100", "closed"]
    dkron(server, "job", "approve", "payout", code=3)


def test_the_advice_for_a_chain_that_owes_a_clean_up_works(server, apply, tmp_path):
    begin_payout(server, apply, tmp_path, "owing")
    assert "dkron job kill owing" in dkron(server, "job", "delete", "owing", code=1)
    dkron(server, "job", "kill", "owing")
    await_outcome(server, "owing", "killed")
    assert (tmp_path / "ledger").read_text() == "closed\n"
    dkron(server, "job", "run", "owing")
    await_approval(server, "owing")
    dkron(server, "job", "delete", "owing", "--force")
    assert not server.get("/v1/jobs?chain=owing")


def test_apply_names_the_runs_that_keep_their_version_and_can_end_them(server, apply, tmp_path):
    begin_payout(server, apply, tmp_path, "older")
    changed = PAYOUT.replace("NAME", "older").replace("name: close", "name: finish")
    assert server.executions("older")[0]["run_id"] in apply(changed)
    assert "Retired steps" in dkron(server, "job", "show", "older", "--format", "pretty")
    assert "older-close" not in dkron(server, "job", "export", "older")
    apply(changed.replace("echo closed", "echo finished"), "--end-runs")
    await_outcome(server, "older", "killed")
    assert (tmp_path / "ledger").read_text() == "closed\n"


def test_a_chain_is_one_row_that_is_disabled_and_enabled_as_a_whole(server, apply):
    def list_rows(*options):
        rows = (line.split("\t") for line in dkron(server, "job", "list", "-q", "whole", *options).splitlines())
        return [row[0] for row in rows if row[0].startswith("whole")]

    apply("{name: whole, schedule: '@daily', steps: [{name: a, command: date}, {name: b, command: date}]}")
    assert list_rows() == ["whole"]
    assert list_rows("--steps") == ["whole", "whole-a", "whole-b"]
    dkron(server, "job", "disable", "whole")
    assert (list_rows("--disabled", "true"), list_rows("--disabled", "false")) == (["whole"], [])
    dkron(server, "job", "enable", "whole")
    assert not any(job["disabled"] for job in read(server, "job", "list", "-q", "whole"))
    assert run_chain(server, "whole") == {"a": "success", "b": "success"}


def test_a_dry_run_does_not_hide_the_failed_night(server, apply, tmp_path):
    apply(NIGHT.replace("night", "dry"))
    (tmp_path / "broken").touch()
    run_chain(server, "dry", code=5)
    assert dkron(server, "check", "dry", code=2).startswith("CRITICAL - dry: failed")
    explained = read(server, "job", "explain", "dry", "--at", server.executions("dry")[0]["fire_time"])
    assert "it failed (dry-check did not succeed)" in explained["explanation"]
    (tmp_path / "broken").unlink()
    run_chain(server, "dry", "--param", "DRY_RUN=true")
    rehearsal, night = dkron(server, "execution", "list", "--job", "dry").splitlines()[1:]
    assert ('"DRY_RUN": "true"' in rehearsal, "dry-check did not succeed" in night) == (True, True)
    printed = dkron(server, "job", "rerun", "dry", "--follow")
    assert "Keeps: dry-export\n" in printed
    assert "Handlers that had run: dry-undo, dry-clean\n" in printed
    assert (tmp_path / "log").read_text().splitlines()[-2:] == ["false 2 2 1 2", "clean false"]


def test_the_jobs_after_a_chain_only_count_on_request(server, apply):
    apply("[{name: first, steps: [{name: a, command: date}]}, {name: second, depends_on: first, command: 'false'}]")
    assert run_chain(server, "first") == {"a": "success"}
    assert run_chain(server, "first", "--chain", code=5) == {"a": "success", "second": "failed"}


def test_a_chain_is_edited_with_its_steps(server, apply):
    apply("{name: edited, steps: [{name: a, command: date}, {name: b, command: date, approval: admin}]}")
    dkron(server, "job", "edit", "edited", "--schedule", "@daily", "--set", "retries=2", "--set", "owner=ops")
    jobs = [server.get(f"/v1/jobs/{name}") for name in ("edited", "edited-a", "edited-b")]
    assert [(job["retries"], job["owner"]) for job in jobs] == [(0, "ops"), (2, "ops"), (2, "ops")]
    assert "it will run its 2 steps" in read(server, "job", "explain", "edited")["explanation"]
    assert "edited-a" in dkron(server, "job", "edit", "edited", "--command", "id", code=2)
    editor = {"VISUAL": "sed -i -e 's/name: a$/name: c/' -e '/approval/d'"}
    forked.dkron("job", "edit", "edited", f"--api=http://{HOST}:{server.port}", env=editor)
    dkron(server, "job", "rename", "edited", "moved")
    assert run_chain(server, "moved") == {"c": "success", "b": "success"}
    tree = dkron(server, "job", "graph", "moved", "--format", "pretty")
    assert re.findall(r"(?m)^\W*([\w-]+)", tree) == ["moved", "moved-c", "moved-b"]
