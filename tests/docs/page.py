"""Runs the commands of a Markdown page as a reader would type them. CONTRIBUTING.md describes the conventions."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import time
import uuid
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]

_FENCE = re.compile(r"(?P<indent> *)```(?P<language>\w*) ?(?P<name>\S*)")
_COMMENT = re.compile(r" *<!-- (?P<kind>setup|by hand)\b:?(?P<text>.*)", re.DOTALL)


@dataclass
class Block:
    """A fenced block, or the commands of a `setup` comment."""

    line: int
    language: str
    name: str = ""
    text: str = ""


def read(text: str) -> Iterator[Block]:
    """Return the blocks of a page, except those to run by hand. Raises ValueError if one breaks the conventions."""
    by_hand = False
    lines = enumerate(text.splitlines(), 1)
    for number, line in lines:
        if comment := _COMMENT.match(line):
            content = comment["text"]
            while "-->" not in content:
                content += "\n" + next(lines)[1]
            content = content.partition("-->")[0]
            if comment["kind"] == "setup":
                yield Block(number, "sh", text=content + "\n")
            else:
                by_hand = True
        elif fence := _FENCE.fullmatch(line):
            if fence["language"] in {"", "bash", "shell", "console"}:
                raise ValueError(f"line {number}: use ```sh for commands and ```text for their output")
            block = Block(number, fence["language"], fence["name"])
            for _, inner in lines:
                if inner.strip() == "```":
                    break
                block.text += inner.removeprefix(fence["indent"]) + "\n"
            if not by_hand:
                yield block
            by_hand = False
        elif re.match(r" {4,}(\$ )?(\./)?(dkron|curl|docker|etcd\w*) ", line):
            raise ValueError(f"line {number}: put commands into a ```sh block")


def typed(page: Path) -> list[Block]:
    """Return the blocks of a page that its reader types or saves."""
    return [block for block in read(page.read_text()) if block.language in {"sh", "python"} or block.name]


_SCRIPT = """
set -eE
trap 'echo "$block: $BASH_COMMAND: exit code $?" >&2' ERR
for block in "$BLOCKS"/*.sh; do
    . "$block"
    touch "$block.done"
    while [ ! -e "$block.next" ]; do sleep 0.05; done
done
"""


class Reader:
    """Someone who types a page's commands into one shell, in a fresh checkout with `dkron` on PATH."""

    def __init__(self, directory: Path) -> None:
        self.checkout = directory / "dkronpy"
        self._blocks = directory / "blocks"
        self._log = directory / "output"
        self._mark = f"PAGE_READER={uuid.uuid4()}"
        self._ready = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self._ready.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        self._ready.setblocking(False)
        self._ready.bind(str(directory / "ready"))
        self._serving: set[int] = set()
        for name in subprocess.check_output(["git", "ls-files", "-z"], cwd=ROOT, text=True).split("\0"):
            if name and (ROOT / name).is_file():
                (self.checkout / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(ROOT / name, self.checkout / name)
        self._lend_environment()

    def _lend_environment(self) -> None:
        """Give the checkout this one's `.venv`, as if `./dkron` had made it there."""
        venv = self.checkout / ".venv"
        venv.mkdir()
        shutil.copy2(ROOT / ".venv/pyvenv.cfg", venv)
        for name in ("bin", "lib"):
            (venv / name).symlink_to(ROOT / ".venv" / name)
        stamp = '. .ci/venv.sh; venv_key requirements.txt requirements-dev.txt > "$venv/stamp"'
        subprocess.run(["sh", "-euc", f'root="$PWD"; {stamp}'], cwd=self.checkout, check=True)

    def type(self, blocks: list[Block], within: float) -> None:
        """Run the blocks in order. Raises AssertionError if a command fails or `within` seconds aren't enough."""
        self._blocks.mkdir()
        for number, block in enumerate(blocks):
            path = self._blocks / f"{number:02}-line-{block.line}.sh"
            if block.name:
                path.write_text(f"cat > {block.name} <<'END OF {block.name}'\n{block.text}END OF {block.name}\n")
            elif block.language == "python":
                path.write_text(f"python3 - <<'END OF PROGRAM'\n{block.text}END OF PROGRAM\n")
            else:
                path.write_text(block.text)
        name, _, value = self._mark.partition("=")
        environment = {key: text for key, text in os.environ.items() if not key.startswith("DKRON")} | {
            name: value,
            "BLOCKS": str(self._blocks),
            "HOME": str(self._blocks.parent),
            "NOTIFY_SOCKET": str(self._ready.getsockname()),
            "PATH": f"{ROOT}/.venv/bin:{os.environ['PATH']}",
        }
        deadline = time.monotonic() + within
        try:
            with self._log.open("wb") as log:
                command = [*_own_network(), "bash", "-c", _SCRIPT]
                shell = subprocess.Popen(
                    command, cwd=self.checkout, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
                )
            while shell.poll() is None:
                assert time.monotonic() < deadline, f"not done within {within:g} s:\n{self.output()}"
                for done in self._blocks.glob("*.done"):
                    if self._settled(shell.pid):
                        done.rename(done.with_suffix(".next"))
                time.sleep(0.05)
            assert shell.returncode == 0, self.output()
        finally:
            self._end_all()
            self._ready.close()

    def output(self) -> str:
        """The end of what the commands printed."""
        return self._log.read_bytes()[-8000:].decode(errors="replace")

    def _settled(self, shell: int) -> bool:
        """Whether every agent that the page has started is ready, as its log would tell a reader."""
        with suppress(BlockingIOError):
            while True:
                message, ancillary, _, _ = self._ready.recvmsg(4096, socket.CMSG_SPACE(12))
                if b"READY=1" in message:
                    self._serving.add(struct.unpack("3i", ancillary[0][2])[0])
        processes = dict(self._processes())
        forks = [pid for pid, words in processes.items() if pid != shell and words == processes.get(shell)]
        if any(_state(pid) in "RD" for pid in forks):
            return False  # about to become the program that a block starts in the background
        agents = {pid for pid, words in processes.items() if b"agent" in words and any(b"dkron" in it for it in words)}
        return not any(map(_notifies, agents - self._serving))

    def _processes(self) -> Iterator[tuple[int, list[bytes]]]:
        """The processes that the page has started, with their arguments. Some, such as Redis, overwrite their
        environment but stay in the checkout."""
        for entry in Path("/proc").iterdir():
            if entry.name.isdigit():
                with suppress(FileNotFoundError, ProcessLookupError, PermissionError):
                    marked = self._mark.encode() in (entry / "environ").read_bytes().split(b"\0")
                    if marked or (entry / "cwd").readlink().is_relative_to(self.checkout):
                        yield int(entry.name), (entry / "cmdline").read_bytes().split(b"\0")

    def _end_all(self) -> None:
        """Kill every process that the page has started, also detached ones."""
        while found := [pid for pid, words in self._processes() if words != [b""]]:
            for pid in found:
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            time.sleep(0.05)


def _notifies(pid: int) -> bool:
    """Whether an agent will say that it is ready. One that a drill has started again does not."""
    with suppress(FileNotFoundError, ProcessLookupError):
        return b"NOTIFY_SOCKET=" in Path(f"/proc/{pid}/environ").read_bytes()
    return False


def _state(pid: int) -> str:
    """Return the letter that /proc has for a process's state, `X` if it has ended."""
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]
    return "X"


def _own_network() -> list[str]:
    """Return the prefix that runs a command with its own loopback, and for root with its own mounts. Return nothing if
    this machine doesn't permit it."""
    for options in (["--net", "--mount"], ["--net", "--map-root-user"]):
        prefix = ["unshare", *options, "sh", "-c", 'PATH=$PATH:/usr/sbin:/sbin; ip link set lo up; exec "$@"', "sh"]
        with suppress(FileNotFoundError):
            if subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode == 0:
                return prefix
    return []
