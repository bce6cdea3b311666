"""The files in `deploy/` and `docker-compose.yml` only use existing settings with valid values."""

import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from dkronpy.cluster.config import Backend, load
from dkronpy.cluster.replication.data_directory import DataDirectory

ROOT = Path(__file__).parents[4]
KEY = "AAECAwQFBgcICQoLDA0ODw=="
OUTSIDE = "deploy/docker/outside-etcd.yml"
UNITS = sorted((ROOT / "deploy" / "systemd").glob("*.service"))


def expanded(text: str) -> str:
    """Replace `${NAME:-default}` as compose does without variables."""
    return re.sub(r"\$\{\w+:-([^}]*)\}", r"\1", text)


def compose(file: str = "docker-compose.yml") -> dict[str, Any]:
    return yaml.safe_load(expanded((ROOT / file).read_text()))


def manifest(name: str) -> dict[str, Any]:
    """Return the `spec` of a file's first object."""
    return next(yaml.safe_load_all((ROOT / "deploy" / "kubernetes" / f"{name}.yaml").read_text()))["spec"]


def variables(name: str) -> dict[str, str]:
    (container,) = manifest(name)["template"]["spec"]["containers"]
    return {item["name"]: item.get("value", "") for item in container["env"] if item["name"].startswith("DKRON_")}


def nodes() -> Iterator[tuple[str, dict[str, str]]]:
    services = compose()["services"]
    for name, service in services.items():
        if name.startswith("server"):
            yield name, service["environment"]
    for name, service in compose(OUTSIDE)["services"].items():
        if name.startswith("server"):
            yield f"outside-{name}", services[name]["environment"] | service["environment"]
    yield "agents", variables("agents")
    yield "servers", variables("servers")
    yield "outside-servers", variables("servers") | variables("outside-etcd")


@pytest.mark.parametrize(("name", "environment"), [*nodes()])
def test_the_environment_of_a_node_is_valid(tmp_path: Path, name: str, environment: dict[str, str]) -> None:
    tokens = tmp_path / "tokens"
    tokens.write_text("write 0123456789abcdef0123 operator\n")
    tokens.chmod(0o600)
    environment = environment | {"DKRON_ENCRYPT": KEY, "DKRON_NODE_NAME": name}
    environment.pop("DKRON_CONFIG", None)
    environment["DKRON_ADVERTISE_ADDR"] = "10.0.0.1"
    if environment.get("DKRON_HTTP_TOKEN_FILE"):
        environment["DKRON_HTTP_TOKEN_FILE"] = str(tokens)
    loaded = load([], environment, search=[])
    assert loaded.settings.server == ("server" in name)
    assert loaded.settings.backend is (Backend.ETCD if "outside" in name else Backend.EMBEDDED)
    assert loaded.settings.requires_authentication == loaded.settings.server
    assert not loaded.settings.allow_unauthenticated
    assert loaded.warnings == ()


def test_compose_has_three_servers_and_two_agents() -> None:
    services = compose()["services"]
    assert sorted(services) == [
        "agent-1",
        "agent-2",
        "cluster-key",
        "server-1",
        "server-2",
        "server-3",
        "token-1",
        "token-2",
    ]
    for agent in ("agent-1", "agent-2"):
        assert services[agent]["volumes"] == [f"{agent}:/var/lib/dkron"], "an agent sees neither the key nor the tokens"
    for name, service in services.items():
        used = {volume.partition(":")[0] for volume in service["volumes"]}
        assert used <= set(compose()["volumes"]), name
        assert set(service.get("depends_on", {})) <= set(services), name


def test_an_outside_etcd_keeps_the_volumes_of_earlier_releases() -> None:
    outside = compose(OUTSIDE)
    for name in ("etcd-1", "etcd-2", "etcd-3"):
        assert outside["services"][name]["volumes"] == [f"{name}:/etcd-data"]
        assert name in outside["volumes"]
    (claim,) = manifest("outside-etcd")["volumeClaimTemplates"]
    assert (claim["metadata"], claim["spec"]["resources"]) == ({"name": "data"}, {"requests": {"storage": "2Gi"}})


def test_servers_on_kubernetes_find_each_other_before_they_are_ready() -> None:
    services = yaml.safe_load_all((ROOT / "deploy" / "kubernetes" / "services.yaml").read_text())
    (joined,) = (s for s in services if s["metadata"]["name"] == variables("servers")["DKRON_RETRY_JOIN"])
    assert joined["spec"]["publishNotReadyAddresses"]
    assert manifest("servers")["podManagementPolicy"] == "Parallel"


def check_volume(folder: Path) -> subprocess.CompletedProcess[str]:
    script = ROOT / "deploy" / "docker" / "check-volume"
    return subprocess.run([script, folder], capture_output=True, text=True, check=False)


def test_a_volume_that_had_an_outside_store_needs_a_restore(tmp_path: Path) -> None:
    (tmp_path / "spool").mkdir()
    for _ in range(2):
        done = check_volume(tmp_path)
        assert done.returncode == 1
        (page,) = re.findall(r"see (docs/\S+\.md)", done.stderr)
        assert "external etcd" in (ROOT / page).read_text()
    DataDirectory(tmp_path).store.touch()
    assert check_volume(tmp_path).returncode == 0


def test_a_new_volume_passes_again_before_it_has_a_store(tmp_path: Path) -> None:
    assert check_volume(tmp_path).returncode == 0
    (tmp_path / "spool").mkdir()
    assert check_volume(tmp_path).returncode == 0


def test_the_file_of_the_systemd_units_is_valid(tmp_path: Path) -> None:
    file = tmp_path / "dkron.yml"
    file.write_text((ROOT / "deploy" / "systemd" / "dkron.yml").read_text().replace('encrypt: ""', f"encrypt: {KEY}"))
    file.chmod(0o600)
    for kind in ("--server", ""):
        given = [kind] if kind else []
        loaded = load([f"--config={file}", "--advertise-addr=10.0.0.1", *given], {}, search=[])
        assert loaded.settings.server == bool(kind)
        assert loaded.settings.backend is Backend.EMBEDDED


@pytest.mark.parametrize("unit", UNITS, ids=lambda unit: unit.stem)
def test_units_restart_forever(tmp_path: Path, unit: Path) -> None:
    """A server can't start without its outside store, so systemd must not give up after five attempts."""
    text = unit.read_text()
    assert "\nStartLimitIntervalSec=0\n" in text
    (command,) = re.findall(r"^ExecStart=/opt/dkron/bin/dkron agent (.*)$", text, re.MULTILINE)
    load(command.split(), {}, search=[])
    if (analyze := shutil.which("systemd-analyze")) is None:
        return
    # The unit's program need not be installed here.
    copy = tmp_path / unit.name
    copy.write_text(text.replace("/opt/dkron/bin/dkron", "/bin/true"))
    done = subprocess.run([analyze, "verify", str(copy)], capture_output=True, text=True, check=False)
    said = [line for line in done.stderr.splitlines() if unit.name in line]
    assert not said
