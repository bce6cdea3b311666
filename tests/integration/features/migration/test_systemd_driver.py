"""Watching and switching the timers of a real systemd."""

import os
import time
from collections.abc import Generator
from pathlib import Path

import pytest
from msgspec.structs import replace

from dkronpy.core.model.job import parse_job
from dkronpy.core.values.units import SECOND
from dkronpy.features.migration.model.migration import Counterpart, CutoverResult, MigratingJob, OldRun, OldScheduler
from dkronpy.features.migration.sources.systemd.driver import DRIVER
from dkronpy.features.migration.sources.systemd.importer import read_timers
from dkronpy.features.migration.sources.systemd.systemctl import ServiceManager
from tests.conftest import sample
from tests.support.systemd import Systemd, needs_systemd
from tests.support.waiting import until

pytestmark = needs_systemd

PERIOD = 3 * SECOND
OFTEN = "OnCalendar=*:*:0/3\nAccuracySec=1ms\nPersistent=true"
NEVER_TRIGGERS = "OnCalendar=*:*:*\nRandomizedDelaySec=300d\nFixedRandomDelay=true"
INSTALL = "[Install]\nWantedBy=timers.target\n"


class Timers:
    """Each service notes in a ledger when it has started."""

    def __init__(self, systemd: Systemd) -> None:
        self.systemd = systemd

    def add(self, name: str, timer: str = OFTEN, script: str = "", service: str = "Type=oneshot") -> MigratingJob:
        """Start a timer, and return it as it is imported."""
        self.systemd.write(f"var/{name}.sh", f"date +%s >>/var/{name}.ledger\n{script}")
        self.systemd.write(f"var/{name}.ledger", "")
        self.systemd.write(f"etc/systemd/system/{name}.service", f"[Service]\n{service}\nExecStart=sh /var/{name}.sh\n")
        path = self.systemd.write(f"etc/systemd/system/{name}.timer", f"[Timer]\n{timer}\n{INSTALL}")
        (mapped,) = read_timers([path], "", time.time_ns())
        assert mapped.counterpart, mapped.problem
        subject = MigratingJob(parse_job(mapped.document), mapped.counterpart, time.time_ns())
        self.systemd.run("systemctl", "enable", "--now", path.name)
        return subject

    def fires(self, name: str) -> list[int]:
        starts = (self.systemd.folder / f"var/{name}.ledger").read_text().split()
        return [int(start) * SECOND // PERIOD * PERIOD for start in starts]

    def state(self, name: str) -> tuple[str, ...]:
        return tuple(self.systemd.run("systemctl", verb, name, check=False) for verb in ("is-enabled", "is-active"))

    def reboot(self) -> None:
        self.systemd.run("journalctl", "--sync")
        self.systemd.kill()
        self.systemd.start()


@pytest.fixture
def timers(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Generator[Timers]:
    with Systemd(tmp_path) as systemd:
        monkeypatch.setenv("PATH", f"{systemd.bin}:{os.environ['PATH']}")
        yield Timers(systemd)


def from_now(subject: MigratingJob) -> MigratingJob:
    return replace(subject, since=time.time_ns())


def switched(subject: MigratingJob, *, active: bool) -> int:
    return until(lambda: DRIVER.cut_over([subject], active=active)[0].cut, 60, "the switch is done")


def ended_runs(subject: MigratingJob) -> list[OldRun]:
    def look() -> list[OldRun]:
        (observation,) = DRIVER.observe([subject])
        assert not observation.problem
        return [run for run in observation.runs if run.finished and run.output]

    return until(look, 60, "a run has ended")


def let_a_fire_pass() -> None:
    fire = (time.time_ns() // PERIOD + 1) * PERIOD
    until(lambda: time.time_ns() > fire + SECOND // 2, 60, "a fire has passed")


def test_observes_runs_and_reads_them_from_a_copy(timers: Timers) -> None:
    # The journal finds out whose a line is from its process, which has to live for that.
    good = timers.add("good", script="echo one; echo zwö >&2; journalctl --sync")
    bad = timers.add("bad", script="echo no; journalctl --sync; exit 3", service="Type=simple")
    idle = timers.add("idle", "OnCalendar=2190-01-01 UTC")
    timers.systemd.run("systemctl", "start", "idle.service")
    gone = replace(good, counterpart=Counterpart(OldScheduler.SYSTEMD, "gone.timer"))

    first, failed = ended_runs(good)[0], ended_runs(bad)[0]
    assert (first.fire, first.exit_code, first.success) == (first.started // PERIOD * PERIOD, 0, True)
    # The script reads the clock at some time during its run, which may be after the next fire.
    assert first.started // PERIOD * PERIOD <= timers.fires("good")[0] <= first.finished
    assert first.output == "one\nzwö\n"
    assert (failed.exit_code, failed.success, failed.output) == (3, False, "no\n")
    by_hand, missing = DRIVER.observe([idle, gone])
    assert (by_hand.runs, by_hand.absent, by_hand.timezone, missing.absent) == ((), False, "UTC", True)
    timers.systemd.run("systemctl", "stop", "idle.timer")
    assert (by_hand.stopped, DRIVER.observe([idle])[0].stopped) == (False, True)
    assert DRIVER.observe([replace(good, since=1)])[0].since > good.since - 600 * SECOND, "as old as the journal"

    copy = timers.systemd.run("journalctl", "-o", "json").encode()
    copies = DRIVER.read_log(copy, [good, bad, idle, gone], "UTC")
    assert [observation.runs[:1] for observation in copies] == [(first,), (failed,), ()]
    assert {observation.node for observation in copies} == {os.uname().nodename}


class Death(BaseException):
    """The process that switches is killed."""


def die_after(monkeypatch: pytest.MonkeyPatch, last: str, subject: MigratingJob, *, active: bool) -> None:
    tell = ServiceManager.control

    def dying(manager: ServiceManager, verb: str, timer: str) -> None:
        tell(manager, verb, timer)
        if verb == last:
            raise Death

    with monkeypatch.context() as patch:
        patch.setattr(ServiceManager, "control", dying)
        with pytest.raises(Death):
            switched(subject, active=active)


@pytest.mark.parametrize(("stopping", "resuming"), [("disable", "enable"), ("stop", "start")])
@pytest.mark.parametrize("reboot", sample([False, True], False))
def test_the_cuts_divide_the_fires_whenever_the_process_dies(
    timers: Timers, monkeypatch: pytest.MonkeyPatch, stopping: str, resuming: str, reboot: bool
) -> None:
    subject = from_now(timers.add("job"))
    until(lambda: DRIVER.check_cutover([subject], active=False) == [CutoverResult("job")], 60, "the check passes")
    until(lambda: timers.fires("job"), 60, "a fire after `since` has run there")
    die_after(monkeypatch, stopping, subject, active=False)
    let_a_fire_pass()
    if reboot:
        until(lambda: timers.state("job.service")[1] == "inactive", 60, "the run has ended")
        timers.reboot()
    stop = switched(subject, active=False)
    before = timers.fires("job")
    assert timers.state("job.timer") == ("disabled", "inactive")
    assert before[-1] <= stop < before[-1] + PERIOD

    let_a_fire_pass()
    timers.systemd.run("systemctl", "start", "job.service")
    assert switched(subject, active=False) // PERIOD == stop // PERIOD, "a start by hand is no fire"
    before = timers.fires("job")

    subject = from_now(subject)
    assert DRIVER.check_cutover([subject], active=True) == [CutoverResult("job")]
    die_after(monkeypatch, resuming, subject, active=True)
    let_a_fire_pass()
    if reboot:
        timers.reboot()
    resumed = switched(subject, active=True)
    after = until(lambda: timers.fires("job")[len(before) :], 60, "it runs there again")
    assert timers.state("job.timer") == ("enabled", "active")
    assert after[0] - PERIOD <= resumed < after[0], "nothing is caught up, and nothing left out"
    timers.systemd.run("systemctl", "restart", "job.timer")
    assert switched(subject, active=True) // PERIOD == resumed // PERIOD


def test_a_run_in_flight_goes_on_and_delays_the_cut(timers: Timers) -> None:
    once = "OnActiveSec=1ms\nAccuracySec=1ms"
    subject = timers.add("job", once, "until [ -e /var/go ]; do sleep 0.1; done; touch /var/done")
    until(lambda: any(run.running for run in DRIVER.observe([subject])[0].runs), 60, "a run is seen in flight")
    waiting = [CutoverResult("job", waiting="job.service is still running")]
    assert DRIVER.check_cutover([subject], active=False) == waiting
    assert DRIVER.cut_over([subject], active=False) == waiting
    assert timers.state("job.timer") == ("disabled", "inactive")
    timers.systemd.write("var/go", "")
    assert switched(subject, active=False) >= subject.since
    assert (timers.systemd.folder / "var/done").exists()


def test_a_fire_that_is_due_but_not_triggered_is_not_lost(timers: Timers) -> None:
    spread = timers.add("job", NEVER_TRIGGERS)
    let_a_fire_pass()
    spread = from_now(spread)
    punctual = replace(spread, job=replace(spread.job, spread=0))
    for ask in (DRIVER.check_cutover, DRIVER.cut_over):
        assert "yet to trigger" in ask([punctual], active=False)[0].waiting
    assert timers.state("job.timer") == ("enabled", "active")
    assert switched(spread, active=False) == spread.since, "with `spread`, that fire is still to come here"


def test_a_timer_of_a_user(timers: Timers, monkeypatch: pytest.MonkeyPatch) -> None:
    own = "home/.config/systemd/user/mine"
    timers.systemd.write(f"{own}.timer", f"[Timer]\n{OFTEN}\n{INSTALL}")
    timers.systemd.write(f"{own}.service", "[Service]\nType=oneshot\nExecStart=sh -c 'echo hi; journalctl --sync'\n")
    counterpart = Counterpart(OldScheduler.SYSTEMD, "mine.timer", user="root")
    job = parse_job({"name": "mine", "schedule": "*/3 * * * * *", "executor_config": {"command": "true"}})
    subject = MigratingJob(job, counterpart, time.time_ns())
    assert "loginctl enable-linger root" in DRIVER.observe([subject])[0].problem

    timers.systemd.run("systemctl", "start", "user@0.service")
    switched(subject, active=True)
    run = ended_runs(subject)[0]
    assert (run.success, run.exit_code, run.output) == (True, 0, "hi\n")
    assert run.fire
    assert switched(subject, active=False) >= run.fire
    assert not (timers.systemd.folder / "home/.config/systemd/user/timers.target.wants/mine.timer").is_symlink()

    stamp = timers.systemd.folder / "home/.local/share/systemd/timers/stamp-mine.timer"
    os.utime(stamp, (1, 1))
    monkeypatch.setattr(ServiceManager, "control", lambda *_: None)
    assert "doesn't start" in DRIVER.cut_over([subject], active=True)[0].waiting
    assert not stamp.exists()


def test_a_timer_that_was_linked_by_hand_is_linked_again(timers: Timers) -> None:
    subject = timers.add("job", "OnCalendar=2190-01-01")
    timers.systemd.write("etc/systemd/system/job.timer", "[Timer]\nOnCalendar=2190-01-01\n")
    switched(subject, active=False)
    assert timers.state("job.timer") == ("static", "inactive")
    switched(subject, active=True)
    assert timers.state("job.timer") == ("enabled", "active")


def test_refuses_what_it_could_not_finish_or_undo(timers: Timers, monkeypatch: pytest.MonkeyPatch) -> None:
    subject = timers.add("job", "OnUnitActiveSec=1h")
    timers.systemd.write("etc/systemd/system/timers.target.d/static.conf", "[Unit]\nWants=pulled.timer\n")
    timers.systemd.write("etc/systemd/system/pulled.timer", "[Timer]\nOnCalendar=daily\nUnit=job.service\n")
    timers.systemd.run("systemctl", "daemon-reload")
    timers.systemd.run("systemctl", "start", "pulled.timer")

    def check(name: str, *, active: bool, user: str = "") -> CutoverResult:
        counterpart = Counterpart(OldScheduler.SYSTEMD, name, user=user)
        return DRIVER.check_cutover([replace(subject, counterpart=counterpart)], active=active)[0]

    assert "because it is static" in check("pulled.timer", active=False).refused
    assert "OnActiveSec=" in check("job.timer", active=True).refused
    assert check("gone.timer", active=False).absent
    assert check("job.timer", active=False, user="no-such-user").refused == "this machine has no user no-such-user"
    monkeypatch.setattr(os, "geteuid", lambda: 1234)
    assert "run the agent as root" in check("job.timer", active=False).refused
    assert timers.state("job.timer") == ("enabled", "active")
