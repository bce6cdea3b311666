"""The agents that dial out, as an operator handles them. Each has a job of its own that is due every second.

The rule: in the end, each machine that should work runs its job without being touched, or an alarm names it. No
execution starts twice, and no revoked machine gets a run."""

import shutil
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import count
from pathlib import Path

from dkronpy.cluster.dialling.identity import load_identity
from dkronpy.core.values.times import parse_rfc3339
from dkronpy.core.values.units import SECOND
from tests.cluster.failover.own_store.operating.fleet import Fleet
from tests.cluster.failover.own_store.operating.machines import Machine
from tests.support.agents.dialling import Branch
from tests.support.waiting import WaitTimeout, until

MOST_MACHINES = 5
_IN_FLIGHT_SECONDS = 4
"""A run that was sent just before a revocation may start for as long as its start lease lasts."""


@dataclass
class Shop:
    """A node, and the machines that have its key."""

    name: str
    machines: list[Branch]
    enrolled_by: str = ""
    revoked_at: float = 0
    revoked_by: str = ""
    """The marks that were written after its enrolment and its revocation. A store that has one knows of that."""

    @property
    def running(self) -> list[Branch]:
        return [machine for machine in self.machines if machine.alive]


class Shops:
    def __init__(self, fleet: Fleet) -> None:
        self.fleet = fleet
        self.shops: list[Shop] = []
        self._folders = (fleet.cluster.folder / f"machine{number}" for number in count())
        self._ledger = fleet.cluster.folder / "shops-witness"
        self._ledger.touch()

    def start(self) -> None:
        """The copies of the disks have the first shop, only the token of the second, and nothing of the third."""
        server = self.fleet.serving()[0]
        spec = {"agent": True, "service": False, "ttl": "1d", "tags": {"role": "shop"}}
        token = server.call("POST", "/v1/join-command", spec)["command"]["arguments"][2]
        self._add(server)
        self.fleet.settle()
        for machine in self.fleet.machines:
            machine.save_copy()
        self._add(server, token)
        self._add(server)
        self.fleet.settle()

    def clean_up(self) -> None:
        for shop in self.shops:
            for machine in shop.machines:
                machine.clean_up()

    # ---- what operators do

    def choices(self) -> Iterator[tuple]:
        server = next(iter(self.fleet.serving()), None)
        has_room = sum(len(shop.machines) for shop in self.shops) < MOST_MACHINES
        if server and has_room:
            yield "add shop", "add a shop", partial(self._add, server)
        for shop in self.shops:
            name = shop.name
            for machine in shop.machines:
                if machine.alive:
                    yield "shop off", f"switch {name} off", machine.clean_up
                else:
                    yield "shop on", f"switch {name} on", machine.launch
            if has_room and not shop.revoked_at:
                yield "clone", f"start a clone of {name}", partial(self._clone, shop)
            if server and not shop.revoked_at and shop.enrolled_by in self.fleet.kept:
                if sum(not other.revoked_at for other in self.shops) > 2:  # Two are left for the last check.
                    yield "revoke", f"revoke {name}", partial(self._revoke, shop, server)
                if len(shop.running) == 1:
                    yield "retire", f"retire {name}", partial(self._retire, shop, server)

    def _new_machine(self, *options: str) -> Branch:
        folder = next(self._folders)
        return Branch(folder, options, {"MACHINE": folder.name})

    def _add(self, server: Machine, token: str = "") -> None:
        name = f"till{len(self.shops)}"
        spec = {"agent": True, "service": False, "node": name}
        token = token or server.call("POST", "/v1/join-command", spec)["command"]["arguments"][2]
        machine = self._new_machine(f"--node-name={name}", f"--join-token={token}")
        self.shops.append(shop := Shop(name, [machine], self.fleet.next_mark))
        machine.launch()
        until(lambda: "connected to the leader" in machine.logged(), 90, f"{name} has connected")
        self._write_job(shop, server)

    def _write_job(self, shop: Shop, server: Machine) -> None:
        command = f"echo {shop.name} $DKRON_FIRE_TIME $(date +%s.%N) $MACHINE >> {self._ledger}"
        job = {"schedule": "* * * * * *", "tags": {"node": shop.name}, "catchup": {"policy": "latest"}}
        server.call("PUT", f"/v1/jobs/{shop.name}", job | {"script": command})

    def _clone(self, shop: Shop) -> None:
        original = shop.machines[0]
        clone = self._new_machine(*original.options)
        _copy_disk(original.data, clone.data)
        shop.machines.append(clone)
        clone.launch()

    def _retire(self, shop: Shop, server: Machine) -> None:
        """The agent stops, unless it is cut off from the servers. Then the operator switches its machine off."""
        (machine,) = shop.running
        server.dkron("leave", f"--node={shop.name}")
        with suppress(WaitTimeout):
            assert machine.wait(20) == 0
        machine.clean_up()

    def _revoke(self, shop: Shop, server: Machine) -> None:
        server.dkron("node", "revoke", shop.name)
        shop.revoked_at, shop.revoked_by = time.time(), self.fleet.next_mark

    # ---- the checks

    def _read_ledger(self) -> Iterator[tuple[str, int, float]]:
        for line in self._ledger.read_text().splitlines():
            name, fire, at, _ = line.split()
            yield name, parse_rfc3339(fire) // SECOND, float(at)

    def check_ledger(self) -> None:
        fleet = self.fleet
        runs = Counter((name, fire) for name, fire, _ in self._read_ledger() if fire >= fleet.excused)
        assert [run for run, times in runs.items() if times > 1] == [], "executions have started twice"
        for shop in self.shops:
            if shop.revoked_at and shop.revoked_by in fleet.kept:
                since = max(shop.revoked_at + _IN_FLIGHT_SECONDS, fleet.excused)
                assert not self._has_run(shop, since), f"{shop.name} has got a run after its revocation"
            for machine in shop.machines:
                assert "\nTraceback" not in machine.logged(), f"{shop.name} has logged a traceback"

    def _has_run(self, shop: Shop, since: float) -> bool:
        return any(name == shop.name and at > since for name, _, at in self._read_ledger())

    def check_that_each_works_or_is_named(self) -> None:
        server = self.fleet.machines[0]  # The cluster is whole, though perhaps with a former key.
        since = time.time()
        for shop in self.shops:
            self._write_job(shop, server)  # The job may have been lost with a disk.
            if not shop.running:
                shop.machines[0].launch()
        for shop in self.shops:
            if not shop.revoked_at:
                outcome = until(partial(self._find_outcome, shop, server, since), 120, f"{shop.name} works or is named")
                print(f"         {shop.name}: {outcome}")  # noqa: T201
        self.check_ledger()

    def _find_outcome(self, shop: Shop, server: Machine, since: float) -> str:
        assert shop.running, f"the agent of {shop.name} has stopped by itself"
        alarms = [alarm["name"] for alarm in server.call("GET", "/v1/overview")["alarms"] if shop.name in alarm["text"]]
        if self._has_run(shop, since) and (len(shop.running) == 1 or "copy" in alarms):
            return "works"
        if "locked-out" in alarms:
            return "is in the alarm locked-out"
        if not all(map(self._knows_a_server, shop.running)):
            # The alarm `node` follows for a failed member, but only after five minutes.
            status = {one["Name"]: one["statusText"] for one in server.call("GET", "/v1/members")}.get(shop.name)
            if status != "alive" or self._has_run(shop, since):
                return f"has missed the move of all servers, and is {status or 'in no store that is left'}"
        return ""

    def _knows_a_server(self, machine: Branch) -> bool:

        me = load_identity(machine.data)
        return any(url.endswith(f":{one.rpc_port}") for url in me.urls + me.learned_urls for one in self.fleet.machines)


def _copy_disk(source: Path, target: Path) -> None:
    """Leave out the spool's other files, which keep changing, and its sockets."""
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("spool", "*.tmp"))
    (target / "spool").mkdir(mode=0o700)
    for name in ("id", "epoch"):
        if (source / "spool" / name).exists():
            shutil.copy(source / "spool" / name, target / "spool")
