"""A real systemd with its journal, as the first process of namespaces of its own.

Of this machine it only sees /usr, read-only and without its units, and the folders that a test shares. /etc, /var and
/root are in the test's folder, so they outlive a restart. It only has other users than root if root runs the test."""

import os
import subprocess
import uuid
from collections.abc import Sequence
from pathlib import Path
from typing import Final, Self

import pytest

from tests.support.programs import SYSTEM
from tests.support.servers import Server
from tests.support.waiting import until

_BOOT: Final = """
set -e
cd "$1"
mount -t tmpfs root root
cd root
mkdir -p usr etc var run dev proc sys tmp root old
chmod 755 .
chmod 1777 tmp
for name in bin lib lib64 sbin; do ln -s usr/$name $name; done
mount -t overlay -o "lowerdir=$2/usr:/usr" usr usr
for name in system user system-generators user-generators user-environment-generators; do
    [ ! -d usr/lib/systemd/$name ] || mount -t tmpfs none usr/lib/systemd/$name
done
mount --bind ../etc etc
mount --bind ../var var
mount --bind ../home root
shift 2
for shared in "$@"; do mkdir -p ".$shared"; mount --rbind -o ro "$shared" ".$shared"; done
mount -t tmpfs -o mode=755 run run
mount -t tmpfs -o mode=755 dev dev
for name in null zero random urandom; do touch dev/$name; mount --bind /dev/$name dev/$name; done
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup sys/fs/cgroup
PATH=$PATH:/usr/sbin pivot_root . old
umount -l /old
exec env -i container=test /lib/systemd/systemd --log-target=journal
"""
_AWAIT_USERS: Final = 'until grep -q . /proc/self/uid_map; do sleep 0.01; done; exec setpriv --pdeathsig KILL "$@"'
_FILES: Final = {
    "machine-id": "0123456789abcdef0123456789abcdef\n",
    "os-release": "ID=test\n",
    "passwd": "root:x:0:0::/root:/bin/sh\n",
    "group": "root:x:0:\n",
    "systemd/system/default.target": "[Unit]\nWants=systemd-journald.service timers.target\n",
    "systemd/system/systemd-journald.socket": (
        "[Unit]\nDefaultDependencies=no\n[Socket]\nPassCredentials=yes\nListenStream=/run/systemd/journal/stdout\n"
        "ListenDatagram=/run/systemd/journal/socket\n"
    ),
    "systemd/system/systemd-journald.service": (
        "[Unit]\nDefaultDependencies=no\nRequires=systemd-journald.socket\nAfter=systemd-journald.socket\n"
        "[Service]\nType=notify\nStandardOutput=null\nExecStart=/lib/systemd/systemd-journald\n"
        "ExecStartPost=/bin/journalctl --flush\n"
    ),
    "systemd/system/sysinit.target": "[Unit]\nAfter=systemd-journald.service\n",
    "systemd/system/user@.service": (
        "[Service]\nType=notify\nDelegate=yes\nRuntimeDirectory=user/%i\nExecStart=/lib/systemd/systemd --user\n"
        "Environment=HOME=/root XDG_RUNTIME_DIR=/run/user/%i\n"
    ),
    **{
        f"systemd/{manager}/{target}.target": "[Unit]\n"
        for manager in ("system", "user")
        for target in ("basic", "timers")
    },
    "systemd/user/default.target": "[Unit]\nWants=timers.target\n",
}


def own_control_group() -> Path:
    """Return this process's directory among the control groups of version 2."""
    mounts = (line.split() for line in Path("/proc/self/mounts").read_text().splitlines())
    root = next((place for _, place, kind, *_ in mounts if kind == "cgroup2"), "/missing")
    return Path(root + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())


needs_systemd = [
    pytest.mark.needs("systemd"),
    pytest.mark.skipif(not os.access(own_control_group(), os.W_OK), reason="systemd needs a control group of its own"),
]


class Systemd(Server):
    """`bin` has a `systemctl`, a `journalctl` and an `rm` that work there."""

    label = "systemd"

    def __init__(self, folder: Path, shared: Sequence[Path] = ()) -> None:
        super().__init__(folder, *map(str, shared))
        self.bin = folder / "bin"
        self._group = own_control_group() / f"dkronpy-test-{uuid.uuid4().hex}"
        for name in ("root", "bin", "var/log/journal", "home"):
            (folder / name).mkdir(parents=True)
        for name, text in _FILES.items():
            self.write(f"etc/{name}", text)
        enter = f'nsenter --target "$(cat {folder}/pid)" --all --preserve-credentials'
        self.write("enter", f'#!/bin/sh\nexec {enter} env -i PATH=/usr/bin:/usr/sbin "$@"\n').chmod(0o755)
        for program in ("systemctl", "journalctl", "rm"):
            self.write(f"bin/{program}", f'#!/bin/sh\nexec {enter} /bin/{program} "$@"\n').chmod(0o755)

    def write(self, name: str, text: str) -> Path:
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    def command(self) -> Sequence[str]:
        self._group.mkdir()
        return [
            *("sh", "-c", f'echo $$ >{self._group}/cgroup.procs && exec "$@"', "sh"),
            *("unshare", "--user", "sh", "-c", _AWAIT_USERS, "sh"),
            *("unshare", "--mount", "--pid", "--net", "--ipc", "--uts", "--cgroup", "--kill-child"),
            *("sh", "-c", _BOOT, "sh", str(self.folder), str((SYSTEM / "systemd").resolve())),
        ]

    def start(self, *, wait: bool = True) -> Self:
        super().start(wait=False)
        process, own = Path(f"/proc/{self.pid}"), Path("/proc/self/ns/user").readlink()
        until(lambda: self._running() and (process / "ns/user").readlink() != own, 60, "it has a namespace of users")
        if os.geteuid():
            (process / "setgroups").write_text("deny")
        for name, first in (("gid_map", os.getegid()), ("uid_map", os.geteuid())):
            (process / name).write_text(f"0 {first} {1 if os.geteuid() else 65536}")
        if wait:
            self.wait_ready()
        return self

    def healthy(self) -> bool:
        first = Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().strip()
        if not first or not Path(f"/proc/{first}/root/run/systemd/private").exists():
            return False
        if Path(f"/proc/{first}/comm").read_text() != "systemd\n":  # it may still see this machine's files
            return False
        self.write("pid", first)
        return self.run("systemctl", "is-system-running", check=False) in ("running", "degraded")

    def run(self, program: str, *arguments: str, check: bool = True) -> str:
        """Run a program there as root, and return its output."""
        done = subprocess.run([self.folder / "enter", program, *arguments], capture_output=True, text=True, check=False)
        assert not (check and done.returncode), done.stderr
        return done.stdout.strip()

    def kill(self) -> None:
        super().kill()
        if self._group.exists():
            until(lambda: "populated 0" in (self._group / "cgroup.events").read_text(), 60, "its processes have ended")
            for events in sorted(self._group.rglob("cgroup.events"), reverse=True, key=lambda path: len(path.parts)):
                events.parent.rmdir()
