"""The units and drop-ins, as they are shipped and as `dkron service` installs them, in a booted systemd."""

import json
import os
import re
import sys
from collections.abc import Generator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from dkronpy.runner.directories import MAX_DIRECTORIES_PER_JOB
from tests.support.mentions import Mentions
from tests.support.programs import SYSTEM
from tests.support.systemd import Systemd, needs_systemd
from tests.support.waiting import until

pytestmark = [*needs_systemd, pytest.mark.skipif(os.geteuid() != 0, reason="only root can create other users")]

ROOT = Path(__file__).resolve().parents[3]
SHIPPED = ROOT / "deploy" / "systemd"
PASSWD = """\
root:x:0:0::/root:/bin/sh
dkron:x:900:900::/var/lib/dkron:/usr/sbin/nologin
team-a:x:1001:1001::/var/team-a:/bin/sh
team-b:x:1002:1002::/var/team-b:/bin/sh
outsider:x:1003:1003::/:/bin/sh
"""
GROUP = "root:x:0:\ndkron:x:900:\nteam-a:x:1001:\nteam-b:x:1002:\nreports:x:1100:team-a\n"
SETTINGS = """\
allow-su: [team-*, dkron, root]
retention-activity: 3y
activity-log: /var/log/dkron/acts.log
"""
PLACES = f"""
install -d -m 700 -o team-a -g team-a /var/team-a
install -d -m 700 -o team-b -g team-b /var/team-b
install -d -m 750 -g reports /var/reports
install -m 700 -o team-a /bin/pwd /var/team-a/where
install -d /opt/dkron/bin /var/drive
mount -t proc proc /var/drive  # the runner takes it for a network drive
printf '#!/bin/sh\\nPYTHONPATH={ROOT} exec {sys.executable} -P -m dkronpy "$@"\\n' >/opt/dkron/bin/dkron
chmod 755 /opt/dkron/bin/dkron
install -m 4755 /usr/bin/setpriv /opt/like-sudo
"""
NO_CAPABILITIES = {"Inh": 0, "Prm": 0, "Eff": 0, "Amb": 0}


class Machine:
    """A machine on which one of the units runs."""

    def __init__(self, systemd: Systemd, unit: str) -> None:
        self.systemd = systemd
        self.unit = unit

    def sh(self, line: str) -> str:
        return self.systemd.run("sh", "-ec", line)

    def restart(self, *drop_ins: str) -> None:
        """Start the unit again with exactly these drop-ins."""
        folder = f"etc/systemd/system/{self.unit}.service.d"
        self.sh(f"rm -rf /{folder}")
        for name in drop_ins:
            self.systemd.write(f"{folder}/{name}", (SHIPPED / name).read_text())
        self.sh(f"systemctl daemon-reload; systemctl restart {self.unit} || {{ journalctl -n 30 >&2; false; }}")

    def call(self, method: str, path: str, body: object = None) -> Any:
        data = [] if body is None else ["--data-binary", json.dumps(body)]
        url = f"http://127.0.0.1:8080{path}"
        return json.loads(self.systemd.run("curl", "-sS", "--fail-with-body", "-X", method, url, *data))

    def start(self, name: str, command: str, **config: str) -> None:
        config = {"command": command, "shell": "true", **config}
        job = {"name": name, "schedule": "@manually", "executor": "shell", "executor_config": config}
        self.call("POST", "/v1/jobs", job)
        self.call("POST", f"/v1/jobs/{name}/run")

    def ended(self, name: str) -> dict[str, Any]:
        def last() -> dict[str, Any] | None:
            return next((run for run in self.call("GET", f"/v1/jobs/{name}/executions") if run["finished_at"]), None)

        return until(last, 60, f"{name} has ended")

    def run(self, name: str, command: str, **config: str) -> dict[str, Any]:
        self.start(name, command, **config)
        return self.ended(name)

    def output(self, name: str, command: str, **config: str) -> str:
        run = self.run(name, command, **config)
        assert run["success"], run
        return run["output"]

    def wait_for(self, condition: str) -> None:
        until(lambda: self.sh(f"if {condition}; then echo yes; fi"), 60, condition)

    def runner(self) -> str:
        return self.sh("pgrep --newest --parent 1 --full dkronpy.runner")


def capabilities(status: str) -> dict[str, int]:
    return {kind: int(mask, 16) for kind, mask in re.findall(r"Cap(Inh|Prm|Eff|Amb):\s(\w+)", status)}


def systemd_with_checkout(folder: Path) -> Systemd:
    libraries = Path(pytest.__file__).resolve().parents[1]
    needed = {ROOT, SYSTEM.resolve(), Path(sys.prefix), Path(sys.base_prefix), libraries}
    return Systemd(folder, sorted(path for path in needed if not path.is_relative_to("/usr")))


@contextmanager
def booted(folder: Path, unit: str, *drop_ins: str) -> Generator[Machine]:
    systemd = systemd_with_checkout(folder)
    for name, text in {"passwd": PASSWD, "group": GROUP, "dkron/dkron.yml": SETTINGS}.items():
        systemd.write(f"etc/{name}", text)
    systemd.write(f"etc/systemd/system/{unit}.service", (SHIPPED / f"{unit}.service").read_text())
    with systemd:
        machine = Machine(systemd, unit)
        machine.sh(PLACES)
        machine.restart(*drop_ins)
        yield machine


# ---- job-users.conf


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Generator[Machine]:
    with booted(tmp_path_factory.mktemp("machine"), "dkron-server", "job-users.conf") as machine:
        yield machine


def test_a_job_runs_as_its_user_and_the_agent_does_not(machine: Machine) -> None:
    assert machine.output("who", "id; echo $HOME $USER $SHELL >/dev/stdout", su="team-a").splitlines() == [
        "uid=1001(team-a) gid=1001(team-a) groups=1001(team-a),1100(reports)",
        "/var/team-a team-a /bin/sh",
    ]
    assert machine.output("group", "id -gn", su="team-a:reports") == "reports\n"
    assert machine.sh("ps -o user= $(systemctl show --value -p MainPID dkron-server)") == "dkron"
    machine.start("refused", "true", su="outsider")
    (run,) = until(lambda: machine.call("GET", "/v1/executions?job=refused"), 60, "it is skipped")
    assert run["error"] == Mentions("allow-su … outsider")


def test_no_job_has_a_capability(machine: Machine) -> None:
    for user in ("team-a", "", "dkron", "root"):
        status = machine.output(f"status-{user}", "cat /proc/self/status", su=user)
        assert capabilities(status) == NO_CAPABILITIES, user
    agent = machine.sh("systemctl show --value -p MainPID dkron-server")
    for process in (agent, machine.runner()):  # so executors, plugins and etcd get none either
        assert capabilities(machine.sh(f"cat /proc/{process}/status"))["Amb"] == 0


def test_a_job_reaches_what_its_user_can_reach(machine: Machine) -> None:
    assert machine.output("home", "./where", shell="false", cwd="/var/team-a", su="team-a") == "/var/team-a\n"
    on_path = {"shell": "false", "env": "PATH=/var/team-a", "cwd": "/var/reports"}
    assert machine.output("path", "where", su="team-a", **on_path) == "/var/reports\n"
    remote = machine.output("remote", "pwd; id -un; cat self/status", cwd="/var/drive", su="team-a")
    assert (remote.split()[:2], capabilities(remote)) == (["/var/drive", "team-a"], NO_CAPABILITIES)
    for name, cwd in {"foreign": "/var/team-b", "data": "/var/lib/dkron"}.items():
        error = machine.run(name, "true", cwd=cwd, su="team-a")["error"]
        assert error == f"cwd: can't change to '{cwd}': Permission denied"
    missing = machine.run("missing", "nothing", shell="false", su="team-a")
    assert (missing["exit_code"], missing["error"][:17]) == (127, "command not found")


def test_a_run_has_a_directory_that_other_teams_cannot_read(machine: Machine) -> None:
    runs = "/var/lib/dkron/runs"
    machine.output("first", "touch kept", su="root", run_dir="true")
    old = f"{runs}/files/0-1-old"
    machine.sh(
        f"install -d -o dkron {runs}/files; install -d -m 700 -o team-a {old} {old}/inner; touch {old}/inner/file;"
        f"for n in $(seq {MAX_DIRECTORIES_PER_JOB}); do mkdir {runs}/files/$n-1-old; done"
    )
    command = "umask 077; echo one; echo $(cat output.txt); echo '{\"rows\": 5}' >return_data.json; chmod 700 ."
    run = machine.run("files", command, su="team-a", run_dir="true", output_file="true")
    assert (run["output"], run["return_data"]) == ("one\none\n", {"rows": 5})
    machine.wait_for(f"test ! -e {old}")
    assert "Permission denied" in machine.run("neighbour", "ls ../../first", su="team-b", run_dir="true")["output"]


def test_limits_end_all_processes_of_another_user(machine: Machine) -> None:
    machine.start("slow", "(setsid sleep 600 &); sleep 600", su="team-b", timeout="1s")
    large = f"exec {sys.executable} -c 'import time; data = b\"x\" * (99 << 20); time.sleep(600)'"
    machine.start("large", large, su="team-b", mem_limit="80MB")
    assert machine.ended("slow")["state"] == "timed_out"
    assert "more than its mem_limit" in machine.ended("large")["error"]
    assert machine.ended("large")["max_memory"] > 80_000_000
    assert machine.sh("pgrep -l -u team-b || true") == ""


def test_each_run_gets_a_cgroup_in_the_delegated_one(machine: Machine) -> None:
    assert "each run gets a cgroup" in machine.systemd.run("/opt/dkron/bin/dkron", "status", "--local", check=False)
    for user in ("", "team-a"):
        own = machine.output(f"cgroup-{user}", "sed -n 's/^0:://p' /proc/self/cgroup", su=user).strip()
        assert own.startswith("/system.slice/dkron-server.service/run-")
        machine.wait_for(f"test ! -e /sys/fs/cgroup{own}")


def test_a_run_of_another_user_outlives_the_agent_and_the_runner(machine: Machine) -> None:
    machine.call("PUT", "/v1/secrets/word", {"value": "open sesame"})
    command = "echo before; touch ~/began; until [ -e ~/go ]; do sleep 0.1; done; echo $WORD; tail -n 1 output.txt"
    secret = {"env": "WORD={{secret: word}}", "run_dir": "true", "output_file": "true"}
    machine.start("long", f"{command}; touch ~/done; sleep 600", su="team-a", **secret)
    machine.wait_for("test -e /var/team-a/began")
    machine.sh(f"kill -KILL {machine.runner()}; systemctl restart dkron-server; touch /var/team-a/go")
    machine.wait_for("test -e /var/team-a/done")
    (run,) = machine.call("GET", "/v1/jobs/long/executions")
    machine.call("POST", f"/v1/jobs/long/executions/{run['id']}/kill")
    run = machine.ended("long")
    assert (run["state"], run["output"].splitlines()[:3]) == ("killed", ["before", "***", "***"])


def test_a_script_of_another_user_outlives_the_agent_and_leaves_only_its_result(machine: Machine) -> None:
    machine.sh("echo WORD=hello >/var/team-b/env")
    script = """#!/bin/bash
        dirname "$0"; touch ~/began
        until [[ -e ~/go ]]; do sleep 0.1; done
        test -r "$0" && echo "word=$WORD" >>"$RETURN_DATA_FILE"
    """
    machine.start("script", "", script=script, su="team-b", env_file="/var/team-b/env")
    machine.wait_for("test -e /var/team-b/began")
    machine.sh("systemctl restart dkron-server; touch /var/team-b/go")
    run = machine.ended("script")
    assert (run["success"], run["return_data"]) == (True, {"word": "hello"})
    machine.wait_for(f"test ! -e {run['output'].strip()}")


def test_the_server_may_write_its_acts_to_var_log(machine: Machine) -> None:
    machine.call(
        "POST",
        "/v1/jobs",
        {"name": "noted", "schedule": "@manually", "executor": "shell", "executor_config": {"command": "true"}},
    )
    machine.wait_for("grep -q noted /var/log/dkron/acts.log")
    assert "Permission denied" in machine.run("curious", "ls /var/log/dkron", su="team-a")["output"]


def test_the_agents_unit_takes_the_same_drop_in(tmp_path: Path) -> None:
    with booted(tmp_path, "dkron-agent", "job-users.conf") as machine:
        status = machine.sh(f"cat /proc/{machine.runner()}/status")
        assert "Uid:\t900\t" in status
        assert capabilities(status) == NO_CAPABILITIES | {"Prm": 0xE1, "Eff": 0xE1}


# ---- The unit alone, and the other drop-ins.

AS_ROOT = "/opt/like-sudo --reuid 0 --regid 0 --clear-groups sh -c 'touch /etc/written; chown team-b /etc/written'"


def test_the_unit_alone_names_the_drop_in_for_su(tmp_path: Path) -> None:
    with booted(tmp_path, "dkron-server") as machine:
        assert "job-users.conf" in machine.run("other", "true", su="team-a")["error"]
        assert not machine.run("sudo", AS_ROOT)["success"]


@pytest.mark.parametrize(
    ("drop_ins", "su", "user"),
    [(["sudo.conf"], "", "dkron"), (["job-users.conf", "sudo.conf"], "team-a", "team-a")],
    ids=["alone", "with job-users"],
)
def test_with_sudo_conf_a_job_can_gain_rights(tmp_path: Path, drop_ins: list[str], su: str, user: str) -> None:
    with booted(tmp_path, "dkron-server", *drop_ins) as machine:
        assert machine.output("sudo", f"id -un; {AS_ROOT}", su=su) == f"{user}\n"


def test_like_cron_makes_a_node_root_that_had_job_users(tmp_path: Path) -> None:
    with booted(tmp_path, "dkron-server", "job-users.conf") as machine:
        machine.restart("job-users.conf", "like-cron.conf")
        assert machine.output("root", "id -un; touch /etc/written /var/team-a/written") == "root\n"
        assert machine.output("other", f"id -un; {AS_ROOT}", su="team-a") == "team-a\n"


# ---- dkron service


@pytest.mark.timeout(300)
def test_a_service_is_installed_repaired_and_removed(tmp_path: Path) -> None:
    install = f"umask 077; PYTHONPATH={ROOT} {sys.executable} -P -m dkronpy service install --server"
    dkron = "/usr/local/bin/dkron"
    with systemd_with_checkout(tmp_path) as systemd:
        sh = Machine(systemd, "dkron-server").sh
        sh("mount -t tmpfs -o mode=755 none /usr/local/bin")
        printed = sh(f"{install} --dry-run; test ! -e /opt/dkron; test ! -e /etc/dkron")
        failure = sh(f"{install} --http-addr 192.0.2.1 2>&1 || echo code $?")  # not an address of this machine
        assert failure == Mentions("doesn't start … can't listen on 192.0.2.1 … code 1")
        assert failure.count("write /") == printed.count("write /")
        key = sh("grep encrypt /etc/dkron/dkron.yml")

        assert "healthy server" in sh(f"{dkron} service install --http-addr 127.0.0.1:8081")
        look = "cat /etc/dkron/dkron.yml /etc/dkron/tokens /var/lib/dkron/store.db /proc/$PPID/environ; touch ~/own"
        sh(f"{dkron} job create look --command '{look}; whoami' --option strict=false >&2")
        seen = sh(f"{dkron} job run look --follow")
        assert (seen.count("Permission denied"), seen.splitlines()[-1]) == (4, "dkron-job")
        sh(f"{dkron} job create su --command whoami --option su=dkron >&2")
        assert "allow-su must name dkron" in sh(f"! {dkron} job run su --wait 2>&1")
        assert sh("curl -so /dev/null -w '%{http_code}' 127.0.0.1:8081/v1/jobs") == "401"
        assert sh("find /etc/dkron -perm /007") == ""
        pids = "$(pgrep --uid dkron)"
        tried = sh(f"cd {ROOT}; {sys.executable} -m tests.support.agents.stranger {pids}")
        assert json.loads(tried) == {"ports": 4, "worked": ["hello"]}  # the node's name and version, for health checks
        assert "Nothing to change" in sh(install)

        drop_in = "/etc/systemd/system/dkron-server.service.d/own.conf"
        sh(f"echo DKRON_REGION=eu >/etc/own; printf '[Service]\\nEnvironmentFile=/etc/own' >{drop_in}")
        assert "sets DKRON_REGION" in sh(f"systemctl daemon-reload; ! {dkron} service install --region us 2>&1")

        sh(f"{dkron} service uninstall; test -s /var/lib/dkron/store.db; test ! -L {dkron}")
        assert sh("systemctl show --value -p LoadState dkron-server") == "not-found"
        assert sh("grep encrypt /etc/dkron/dkron.yml") == key


@pytest.mark.full
@pytest.mark.timeout(600)
def test_a_service_with_a_join_token_dials_out(tmp_path: Path) -> None:
    dkron = f"env PYTHONPATH={ROOT} {sys.executable} -P -m dkronpy"
    with systemd_with_checkout(tmp_path) as systemd:
        sh = Machine(systemd, "dkron-agent").sh
        sh("mount -t tmpfs -o mode=755 none /usr/local/bin")
        sh(f"systemd-run {dkron} agent --server --data-dir /var/server --encrypt $({dkron} keygen)")
        sh(f"{dkron} status --wait")
        line = sh(f"{dkron} cluster join-command --agent --service --node shop --tag role=shop")
        sh(line.replace("dkron", dkron, 1))
        sh(f"{dkron} job create who --command whoami --tag role=shop")
        assert sh(f"{dkron} job run who --follow") == "dkron-job"
        sh("systemctl restart dkron-agent")
        assert sh(f"{dkron} job run who --follow") == "dkron-job"
        assert "dials out" in sh(f"{dkron} members --format pretty")
        sh("! grep -r encrypt /etc/dkron")
