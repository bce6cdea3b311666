"""The external programs that tests need. A test that needs one has the mark `needs` with the program's name."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
SYSTEM = ROOT / ".cache" / "system"

PACKAGES = {
    "axe.js": "npm",
    "busybox": "busybox-static",
    "chromium-headless-shell": "chromium-headless-shell",
    "chromedriver": "chromium-driver",
    "consul": "golang-go",
    "consul-lowest": "golang-go",
    "docker-registry": "docker-registry",
    "dockerd": "docker.io",
    "dynamodb-local": "maven default-jdk-headless",
    "etcd": "etcd-server",
    "ip": "iproute2",
    "kafka": "maven default-jdk-headless",
    "libfaketimeMT.so.1": "libfaketime",
    "mariadbd": "mariadb-server-core",
    "mongodb-server": "maven default-jdk-headless",
    "nats-server": "nats-server",
    "oidc-provider": "npm",
    "pgbouncer": "pgbouncer",
    "podman-engine": "podman",
    "postgres": "postgresql",
    "postgres-12": "maven default-jdk-headless",
    "prometheus": "prometheus",
    "promtool": "prometheus",
    "rabbitmq": "rabbitmq-server",
    "redis-lowest": "python3-pip",
    "redis-server": "redis-server",
    "serf": "serf",
    "sshd": "openssh-server",
    "zookeeper-lowest": "maven default-jdk-headless",
    "zookeeper-server": "libzookeeper-java default-jdk-headless",
}
"""Each program, and the Debian packages with which `tests/setup-system.sh` installs or builds it."""

BY_PARAMETER = {
    "consul": "consul",
    "dynamodb": "dynamodb-local",
    "etcd": "etcd",
    "lowest_consul": "consul-lowest",
    "lowest_redis": "redis-lowest",
    "lowest_zookeeper": "zookeeper-lowest",
    "mariadb": "mariadbd",
    "mongodb": "mongodb-server",
    "mysql": "mariadbd",
    "postgresql": "postgres",
    "redis": "redis-server",
    "zookeeper": "zookeeper-server",
}
"""The programs behind each test parameter that stands for a real server."""


def in_parameters(nodeid: str) -> list[str]:
    """Return the servers that a test's parameters name."""
    words = nodeid.partition("[")[2].rstrip("]").split("-")
    return [program for word, program in BY_PARAMETER.items() if word in words]


def mark(item: pytest.Item) -> None:
    """Add the mark `needs` for the servers in a test's parameters."""
    if item.nodeid.startswith(("tests/integration", "tests/cluster")) and (servers := in_parameters(item.nodeid)):
        item.add_marker(pytest.mark.needs(*servers))


def needed(item: pytest.Item) -> list[str]:
    """Return the programs that the test needs."""
    return [program for needs in item.iter_markers("needs") for program in needs.args]


def check(item: pytest.Item) -> None:
    """Skip the test if a program that it needs is missing. In CI that is a failure."""
    missing = [name for name in needed(item) if not (shutil.which(name) or (SYSTEM / name).is_file())]
    if not missing:
        return
    packages = " ".join(sorted({PACKAGES[name] for name in missing}))
    message = f"needs {', '.join(missing)}: run tests/setup-system.sh, or install {packages}"
    if os.environ.get("CI"):
        pytest.fail(message, pytrace=False)
    pytest.skip(message)
