"""A cluster in an operator's hands, with the ledger of its runs and of the records that must not be lost."""

import re
import time
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from subprocess import CompletedProcess

from tests.cluster.failover.own_store.operating.advice import Remedy, remedies
from tests.cluster.failover.own_store.operating.machines import ORIGIN, Machine, new_key
from tests.cluster.failover.own_store.operating.sights import Sight, look_at, untruths
from tests.support import forked
from tests.support.agents.cluster import Cluster
from tests.support.waiting import WaitTimeout, until

SETTLING_SECONDS = 90
_SCHEDULED_AHEAD = 2
"""Seconds by which a leader decides on a fire before its time."""


class Fleet:
    """Three servers at first, and one agent that always runs. The first server has a job directory."""

    def __init__(self, cluster: Cluster) -> None:
        """`cluster` has only the agent."""
        self.cluster = cluster
        self.key = new_key()
        self.machines = cluster.servers = [Machine(cluster.folder, f"s{i}", self.key) for i in (1, 2, 3)]
        (self.agent,) = cluster.agents
        self.sights: list[Sight] = []
        self.kept: set[str] = set()
        """The marks that the cluster has confirmed, and that no act of the operator has destroyed."""
        self.witnessed = False
        """Whether a healthy majority has kept running since the old disks were copied back."""
        self._marks = 0
        self.excused = 0.0
        """The fires before this time may have run twice."""
        self._recovered = False

    def start(self, *, grown: bool) -> None:
        """A `grown` cluster began with a single server, which has no `retry-join`, and the others only name that."""
        first = self.machines[0]
        first.flags = [f"--job-dir={self._write_job_directory()}"]
        for machine in self.machines:
            if grown:
                machine.joins = [] if machine is first else [first.gossip_addr]
            else:
                self.update_flags(machine)
                machine.flags = [*machine.flags, "--bootstrap-expect=3"]
            machine.boot()
            if grown:
                until(first.leads, 60, "the first server leads")
        self.agent.options = [f"--encrypt={self.key}"]
        self.cluster.start()
        self.cluster.add_jobs(2, tags=({"server": "true:1"}, {"dc": "dc1:1"}))
        first.call("PUT", f"/v1/roles/{ORIGIN}", {"level": "viewer"})
        self.kept.add(ORIGIN)
        self.settle()
        for machine in self.machines:
            machine.save_copy()

    def _write_job_directory(self) -> Path:
        (folder := self.cluster.folder / "jobs").mkdir()
        job = f"{{schedule: '* * * * * *', command: [sh, -c, '{self.cluster.note}']}}"
        (folder / "dsari.yaml").write_text(f"jobs: {{from-directory: {job}}}")
        return folder

    def named(self, name: str) -> Machine | None:
        return next((machine for machine in self.machines if machine.name == name), None)

    def serving(self) -> list[Machine]:
        """Return the healthy servers of the cluster that have the current key."""
        return [sight.machine for sight in self.sights if sight.serves and sight.machine.has_key(self.key)]

    # ---- what operators do

    def update_flags(self, machine: Machine) -> None:
        machine.key = self.key
        machine.joins = [node.gossip_addr for node in self.cluster.nodes if node is not machine]

    def restart_with_new_flags(self, machine: Machine) -> None:
        machine.shut_down()
        self.update_flags(machine)
        machine.boot()

    def rotate_key(self, through: Machine) -> None:
        """The servers that are down miss the change. Nobody edits the flags of those that run."""
        old, new = self.key, new_key()
        for operation, key in (("install", new), ("use", new), ("remove", old)):
            until(lambda words=("keyring", operation, key): _dkron(through, *words).returncode == 0, 120, operation)
        for machine in self.machines:
            if machine.alive and machine.has_key(old):
                machine.disk = replace(machine.disk, key=new)
        self.key = new

    def remove(self, name: str, through: Machine) -> None:
        done = _dkron(through, "cluster", "remove", name)
        assert done.returncode == 0 or "there is no node" in done.stderr, done.stderr

    def recover(self, survivor: Machine, *, advised: bool = False) -> None:
        """The command has to refuse if a running server has a mark that the survivor lacks."""
        within_reach = {mark for machine in self.machines if machine.alive for mark in machine.marks()}
        done = _dkron(survivor, "cluster", "recover", f"--data-dir={survivor.data}", "--yes")
        assert "Traceback" not in done.stderr
        if done.returncode:
            print(f"         refused: {done.stderr.strip()}")  # noqa: T201
            if advised:  # a message can be a moment behind, but must not stay
                self._wait_for_calm(lambda: f"recover on {survivor.name}" not in dict(self.remedies()))
            return
        if survivor.is_stranger():
            return
        assert not self.serving(), f"{survivor.name} has recovered a cluster that works"
        until(lambda: not survivor.alive or look_at(survivor).marks, SETTLING_SECONDS, f"{survivor.name} has a store")
        marks = look_at(survivor).marks or survivor.marks()
        assert not (self.kept & within_reach) - marks, f"the recovery on {survivor.name} has lost marks within reach"
        self.kept &= marks
        self._recovered = True
        self.excuse()

    # ---- the checks

    def settle(self) -> None:
        """Wait until each server works or says what to do, and all tell the truth. Then check the ledgers, and write
        the next mark."""
        self._wait_for_calm()
        serving = self.serving()
        if self.is_whole() or self._old_disks_follow(serving):
            for machine in serving:
                machine.disk = replace(machine.disk, rewound=False)
        rewound = [machine for machine in self.machines if machine.disk.rewound]
        for machine in rewound:
            self.kept &= machine.disk.marks
        for sight in self.sights:
            if sight.marks is not None:
                sight.machine.disk = replace(sight.machine.disk, marks=sight.marks)
        self._check_ledgers()
        if serving and not rewound:
            self._mark(serving)

    def wait_for_news(self) -> None:
        """Wait until the cluster is whole, or a server gives advice."""
        self._wait_for_calm(lambda: self.is_whole() or any(self.remedies()))
        self.settle()

    def make_sure_it_is_whole(self) -> None:
        self._wait_for_calm(self.is_whole)
        self.settle()

    def _wait_for_calm(self, also: Callable[[], bool] = lambda: True) -> None:
        found: list[str] = []

        def calm() -> bool:
            self.sights = [look_at(machine) for machine in self.machines if machine.wanted]
            if self._is_split():
                self.excuse()
            found[:] = [*untruths(self.sights), *self._unexplained()]
            return not found and also()

        try:
            until(calm, SETTLING_SECONDS, "the servers settle")
        except WaitTimeout:
            said = "".join(f"\n{sight.name} says: {sight.says}" for sight in self.sights)
            raise WaitTimeout(SETTLING_SECONDS, ("; ".join(found) or "the cluster is whole") + said) from None

    def _unexplained(self) -> Iterator[str]:
        for sight in self.sights:
            if not sight.healthy and not any(remedies(self, sight)) and not self._waits_for_advised(sight):
                yield f"{sight.name} does not work, and gives no advice that can be followed"

    def _waits_for_advised(self, sight: Sight) -> bool:
        """Whether a running server has no store that works, and another message says what to do about that."""
        return sight.running and not self.serving() and bool(sight.says) and any(self.remedies())

    def _is_split(self) -> bool:
        """Whether the operator has made a leader possible that can't know what another one has started."""
        strangers = any(sight.leads and ORIGIN not in (sight.marks or ()) for sight in self.sights)
        locked_out = self._recovered and any(m.alive and not m.has_key(self.key) for m in self.machines)
        return strangers or locked_out or any(m.disk.rewound and not self.witnessed for m in self.machines)

    def _old_disks_follow(self, serving: list[Machine]) -> bool:
        return self.witnessed and all(machine in serving for machine in self.machines if machine.disk.rewound)

    def forget_destroyed_marks(self) -> None:
        """Stop expecting the marks that are on no disk any more."""
        self.kept &= {mark for machine in self.machines for mark in machine.marks()}

    def excuse(self) -> None:
        """Allow the fires up to now to have run twice."""
        self.excused = time.time() + _SCHEDULED_AHEAD

    def _check_ledgers(self) -> None:
        runs = Counter((job, fire) for job, fire, _, _ in self.cluster.lines(self.excused, float("inf")))
        assert [fire for fire, count in runs.items() if count > 1] == [], "fires have run twice"
        for sight in self.sights:
            if sight.machine in self.serving():
                assert self.kept - (sight.marks or set()) == set(), f"{sight.name} has lost marks"
            assert sight.running or sight.machine.wait(0) == 1
        for node in self.cluster.nodes:
            assert not re.search(r"^Traceback", node.logged(), re.MULTILINE), f"{node.name} has logged a traceback"

    @property
    def next_mark(self) -> str:
        return f"mark{self._marks + 1}"

    def _mark(self, serving: list[Machine]) -> None:
        mark = self.next_mark
        self._marks += 1
        serving[self._marks % len(serving)].call("PUT", f"/v1/roles/{mark}", {"level": "viewer"})
        self.kept.add(mark)
        for machine in serving:
            until(lambda m=machine: mark in (look_at(m).marks or ()), 60, f"{machine.name} has {mark}")
            machine.disk = replace(machine.disk, marks=frozenset(self.kept))

    def remedies(self) -> Iterator[Remedy]:
        for sight in self.sights:
            yield from remedies(self, sight)

    def is_whole(self) -> bool:
        names = {machine.name for machine in self.machines}
        whole = [s for s in self.sights if s.serves and s.working == names == s.members.keys() and not s.says]
        return len(whole) == len(names)


def _dkron(machine: Machine, *words: str) -> CompletedProcess[str]:
    return forked.run(["dkronpy", *words, f"--api=http://{machine.http_addr}"], {})
