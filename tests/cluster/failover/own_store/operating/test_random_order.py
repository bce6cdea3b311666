"""An operator does to real servers what operators do, in random order, and then follows what the servers advise.

The rule: two leaders never start runs once they can see each other, no command or message leads to a loss of data, and
every server tells the truth about the others. `shops.py` has the rule for the agents that dial out. A failed test
prints the steps that it has taken."""

import random
import shutil
import time
from collections.abc import Iterator
from functools import partial
from itertools import count

import pytest

from tests.cluster.failover.own_store.operating.advice import Remedy
from tests.cluster.failover.own_store.operating.fleet import Fleet
from tests.cluster.failover.own_store.operating.machines import ORIGIN, Machine, copy_disk
from tests.cluster.failover.own_store.operating.shops import Shops
from tests.conftest import seeds

pytestmark = pytest.mark.needs("etcd")

STEPS = 12
MOST_MACHINES = 4
MOST_REMEDIES = 15


class Operator:
    def __init__(self, fleet: Fleet, shops: Shops, seed: int) -> None:
        self.fleet = fleet
        self.shops = shops
        self.random = random.Random(seed)
        self._names = (f"s{number}" for number in count(4))
        self._begun = time.monotonic()

    def do(self, words: str, deed) -> None:
        print(f"{time.monotonic() - self._begun:5.0f} s  {words}", flush=True)  # noqa: T201
        deed()
        self.fleet.settle()
        self.shops.check_ledger()

    def step(self) -> None:
        self._do_one_of(self._choices())
        self._do_one_of(self.shops.choices())

    def _do_one_of(self, choices: Iterator[tuple]) -> None:
        """Each kind of step is as likely as any other, however many machines it applies to."""
        kinds: dict[str, list[Remedy]] = {}
        for kind, words, deed in choices:
            kinds.setdefault(kind, []).append((words, deed))
        self.do(*self.random.choice(kinds[self.random.choice(sorted(kinds))]))

    def _choices(self) -> Iterator[tuple]:
        fleet, serving = self.fleet, self.fleet.serving()
        for machine in fleet.machines:
            name = machine.name
            if machine.alive:
                yield "stop", f"stop {name}", machine.shut_down
                yield "kill", f"kill {name}", machine.power_off
                yield "recover", f"try to recover on {name}", partial(fleet.recover, machine)
            else:
                yield "old flags", f"start {name} with its old flags", machine.boot
                yield "new flags", f"start {name} with new flags", partial(fleet.restart_with_new_flags, machine)
                if serving:
                    yield "remove", f"remove {name}", partial(fleet.remove, name, serving[0])
            if any(ORIGIN in other.marks() for other in fleet.machines if other is not machine):
                yield "empty", f"start {name} with an empty directory", partial(self._empty, machine)
            if machine in serving:
                yield "save", f"copy the disk of {name}", machine.save_copy
                yield "twin", f"start a copy of {name} beside it", partial(self._start_twin, machine)
                yield "rotate", f"rotate the key through {name}", partial(fleet.rotate_key, machine)
            if machine.copy is not None:
                yield "copy back", f"copy the old disk of {name} back", partial(self.copy_back, [machine])
            yield "move", f"move {name} to another address", partial(self._move, machine)
            yield "rename", f"rename {name}", partial(self._rename, machine)
        copied = [machine for machine in fleet.machines if machine.copy is not None]
        yield "copy back", "copy all old disks back", partial(self.copy_back, copied)
        if len(running := [machine for machine in fleet.machines if machine.alive]) > 1:
            lost = self.random.sample(running, len(running) - 1)
            yield "outage", f"kill {' and '.join(m.name for m in lost)}", lambda: [m.power_off() for m in lost]
        if len(stopped := [machine for machine in fleet.machines if not machine.wanted]) > 1:
            yield "power", "start all that are down", lambda: [machine.boot() for machine in stopped]
        if len(fleet.machines) < MOST_MACHINES:
            yield "add", "add a server", self._add
        yield from (("advice", f"as advised, {words}", deed) for words, deed in fleet.remedies())

    def _empty(self, machine: Machine) -> None:
        machine.empty()
        self.fleet.forget_destroyed_marks()
        machine.boot()

    def copy_back(self, machines: list[Machine]) -> None:
        fleet = self.fleet
        for machine in machines:
            machine.power_off()
        fleet.settle()
        fleet.witnessed = bool(fleet.serving()) and not any(machine.disk.rewound for machine in fleet.machines)
        for machine in machines:
            machine.copy_back()
        fleet.forget_destroyed_marks()
        for machine in machines:
            machine.boot()
        fleet.settle()
        fleet.witnessed = False

    def _start_twin(self, machine: Machine) -> None:
        twin = Machine(machine.folder / "twin", machine.name, machine.key)
        twin.joins = [node.gossip_addr for node in self.fleet.cluster.nodes]
        copy_disk(machine, twin.data)
        twin.boot()
        try:
            assert twin.wait(60) == 1
        finally:
            twin.power_off()
        assert "is a copy of its" in twin.last_words()
        shutil.rmtree(machine.folder / "twin")

    def _move(self, machine: Machine) -> None:
        machine.power_off()
        machine.move()
        self.fleet.restart_with_new_flags(machine)

    def _rename(self, machine: Machine) -> None:
        machine.shut_down()
        machine.name = next(self._names)
        machine.boot()

    def _add(self) -> None:
        machine = Machine(self.fleet.cluster.folder, next(self._names), self.fleet.key)
        self.fleet.machines.append(machine)
        self.fleet.restart_with_new_flags(machine)

    def follow_advice(self) -> None:
        """The manual adds one thing to the messages: a server that knows no other node needs the join command."""
        fleet = self.fleet
        for _ in range(MOST_REMEDIES):
            if fleet.is_whole():
                return
            advised = [(f"as advised, {words}", deed) for words, deed in fleet.remedies()]
            stopped = [(f"start {machine.name}", machine.boot) for machine in fleet.machines if not machine.wanted]
            apart = [
                (f"let {sight.name} join", partial(fleet.restart_with_new_flags, sight.machine))
                for sight in fleet.sights
                if sight.healthy and fleet.agent.name not in sight.sees
            ]
            if possible := advised or stopped or apart:
                self.do(*self.random.choice(possible))
            else:
                fleet.wait_for_news()
        pytest.fail("the advice does not make the cluster whole")


@pytest.mark.full
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("seed", seeds(1, full=200))
def test_the_cluster_stays_one_and_its_advice_makes_it_whole(make_cluster, request, seed):
    fleet = Fleet(make_cluster(store=None, servers=0, agents=1))
    fleet.start(grown=seed % 2 == 0)
    shops = Shops(fleet)
    request.addfinalizer(shops.clean_up)
    shops.start()
    operator = Operator(fleet, shops, seed)
    for _ in range(STEPS):
        operator.step()
    operator.follow_advice()

    since = int(time.time()) + 1
    verdict = fleet.cluster.judge(since, since + 2, jobs=2)
    assert verdict.missed == []
    fleet.settle()
    shops.check_that_each_works_or_is_named()


@pytest.mark.full
def test_shops_after_a_rotation_and_the_return_of_all_old_disks(make_cluster, request):
    """Few random sequences get this far."""
    fleet = Fleet(make_cluster(store=None, servers=0, agents=1))
    fleet.start(grown=False)
    shops = Shops(fleet)
    request.addfinalizer(shops.clean_up)
    shops.start()
    operator = Operator(fleet, shops, 0)
    operator.do("switch till0 off", shops.shops[0].machines[0].clean_up)
    operator.do("rotate the key", partial(fleet.rotate_key, fleet.serving()[0]))
    operator.do("copy all old disks back", partial(operator.copy_back, fleet.machines))
    operator.follow_advice()
    shops.check_that_each_works_or_is_named()
