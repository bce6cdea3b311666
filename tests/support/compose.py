"""The project's `docker-compose.yml` on a real engine. Its containers and published ports are in the engine's network
namespace, so they can't collide with the machine's."""

import json
import os
import shlex
import subprocess
from typing import Any

from tests.support.executors.docker import Engine
from tests.support.programs import ROOT, SYSTEM

_BASE_IMAGE = "base:latest"
_BASE_SETTINGS = (
    "ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin PIP_NO_INDEX=1 PIP_FIND_LINKS=/usr/local/share/wheels"
)


class Compose(Engine):
    """Docker's engine with a bridge, and with the base image that `tests/setup/compose.sh` makes."""

    label = "docker"

    def script(self) -> str:
        places = [f"--{name}-root={self.folder / name}" for name in ("data", "exec")]
        options = ["--iptables=false", "--ip6tables=false", f"--host={self.url}", f"--pidfile={self.folder / 'pid'}"]
        helpers = shlex.quote(str(SYSTEM / "compose" / "helpers"))
        return f"PATH={helpers}:$PATH XTABLES_LIBDIR={helpers}/xtables {shlex.join(['dockerd', *options, *places])} &"

    def add_first_image(self) -> None:
        files = (SYSTEM / "base-image.tar").read_bytes()
        self.call("POST", "/images/create", files, fromSrc="-", repo=_BASE_IMAGE, changes=_BASE_SETTINGS)

    def run(self, *arguments: str) -> str:
        """Run `docker compose` with these arguments, and return what it prints."""
        environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder),
            "DOCKER_HOST": self.url,
            "DOCKER_BUILDKIT": "0",  # Debian's engine is too old for the BuildKit client that Compose needs.
            "PYTHON_IMAGE": _BASE_IMAGE,
        }
        # A developer's own `.env` and `docker-compose.override.yml` don't count.
        files = [f"--file={ROOT / 'docker-compose.yml'}", f"--env-file={os.devnull}"]
        done = _capture(["docker-compose", "--project-name=dkronpy", *files, *arguments], environment)
        assert done.returncode == 0, f"docker compose {shlex.join(arguments)}:\n{done.stdout}\n{done.stderr}"
        return done.stdout

    def curl(self, url: str, *options: str) -> Any:
        """Return the JSON from a published port, or None if the request fails."""
        curl = ["curl", "--silent", "--fail", "--max-time", "10", *options, url]
        done = _capture(["nsenter", f"--net=/proc/{self.pid}/ns/net", *curl], {"PATH": os.environ["PATH"]})
        return None if done.returncode else json.loads(done.stdout)


def _capture(command: list[str], environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
