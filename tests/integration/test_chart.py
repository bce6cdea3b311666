"""What the Helm chart renders. `tests/cluster/operations/test_helm.py` installs it."""

import runpy
import subprocess
from typing import Any

import pytest
import yaml

from dkronpy import __version__
from dkronpy.cluster.config import Backend
from tests.support.programs import ROOT

pytestmark = pytest.mark.needs("helm")
CHART = ROOT / "deploy/helm"


def template(values: str, release: str = "dkron", namespace: str = "dkron") -> subprocess.CompletedProcess[str]:
    text = yaml.safe_dump({"image": {"repository": "dkronpy"}} | yaml.safe_load(values))
    command = ["helm", "template", release, CHART, f"--namespace={namespace}", "--values=-"]
    return subprocess.run(command, input=text, capture_output=True, text=True, check=False)


def by_name(text: str) -> dict[str, Any]:
    return {f"{item['kind']}/{item['metadata']['name']}": item for item in yaml.safe_load_all(text) if item}


def render(values: str = "{}", **names: str) -> dict[str, Any]:
    done = template(values, **names)
    assert done.returncode == 0, done.stderr
    return by_name(done.stdout)


def pod(workload: Any) -> Any:
    return workload["spec"]["template"]["spec"]


def variables(workload: Any) -> dict[str, Any]:
    return {item["name"]: item.get("value", item.get("valueFrom")) for item in pod(workload)["containers"][0]["env"]}


def test_the_plain_manifests_are_current() -> None:
    for path, text in runpy.run_path(str(ROOT / ".ci/manifests.py"))["manifests"]().items():
        assert path.read_text() == text, "change deploy/helm, and run .ci/manifests.py"


def test_the_chart_has_the_version_and_the_stores_of_the_code() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert chart["version"] == chart["appVersion"] == __version__
    assert f"dkronpy:{__version__}" in (ROOT / "docs/guides/kubernetes.md").read_text()
    store = yaml.safe_load((CHART / "values.schema.json").read_text())["properties"]["store"]
    assert set(store["properties"]["backend"]["enum"]) == {backend.value for backend in Backend}


def test_names_volumes_and_immutable_fields_are_as_released() -> None:
    old = by_name((ROOT / "tests/data/kubernetes/deployed-0.3.0.yaml").read_text())
    del old["Namespace/dkron"]
    new = render()
    assert new.keys() >= old.keys()
    for name, item in old.items():
        for field in ("selector", "clusterIP", "serviceName", "podManagementPolicy", "volumeClaimTemplates"):
            assert new[name].get("spec", {}).get(field) == item.get("spec", {}).get(field), (name, field)
    assert pod(new["DaemonSet/dkron-agent"])["volumes"] == pod(old["DaemonSet/dkron-agent"])["volumes"]


def test_scaling_restarts_no_server() -> None:
    """With one of three servers gone, the restart of another would stop the store."""
    three, two = render(), render("servers: {replicas: 2}")
    assert two["StatefulSet/dkron-server"]["spec"]["template"] == three["StatefulSet/dkron-server"]["spec"]["template"]
    assert two["ConfigMap/dkron-server-count"]["data"] == {"DKRON_BOOTSTRAP_EXPECT": "2"}


def test_releases_share_no_directory_on_a_machine() -> None:
    places = [("dkron", "dkron"), ("a", "dkron"), ("a", "b-dkron"), ("a-b", "dkron")]
    agents = [render(namespace=namespace, release=name)[f"DaemonSet/{name}-agent"] for namespace, name in places]
    assert len({pod(agent)["volumes"][0]["hostPath"]["path"] for agent in agents}) == len(places)


def test_an_existing_secret_replaces_the_generated_one() -> None:
    objects = render("existingSecret: mine")
    assert "Secret/dkron" not in objects
    assert pod(objects["StatefulSet/dkron-server"])["volumes"][0]["secret"]["secretName"] == "mine"
    assert variables(objects["StatefulSet/dkron-server"])["DKRON_ENCRYPT"]["secretKeyRef"]["name"] == "mine"


def test_agents_only_get_the_key_if_they_gossip() -> None:
    (container,) = pod(render("existingSecret: mine")["DaemonSet/dkron-agent"])["containers"]
    assert "mine" not in str(container)
    assert "ports" not in container
    assert "DKRON_ENCRYPT" in variables(render("agents: {gossip: true}")["DaemonSet/dkron-agent"])


def test_variables_become_text_or_references() -> None:
    values = "agents: {env: {A: 1000000, B: false, C: 'a: \"b\"', D: {secretKeyRef: {key: k}}, DKRON_TAG: null}}"
    found = variables(render(values)["DaemonSet/dkron-agent"])
    assert [found[name] for name in "ABCD"] == ["1000000", "false", 'a: "b"', {"secretKeyRef": {"key": "k"}}]
    assert "DKRON_TAG" not in found


def test_the_probe_avoids_an_api_that_wants_certificates() -> None:
    servers = render("servers: {env: {DKRON_HTTP_CLIENT_CA_FILE: /ca.crt}}")["StatefulSet/dkron-server"]
    assert pod(servers)["containers"][0]["readinessProbe"]["httpGet"] == {"path": "/hello", "port": "rpc"}


@pytest.mark.parametrize(
    ("values", "named"),
    [
        ("image: {}", "image.repository"),
        ("servers: {replica: 1}", "replica"),
        ("servers: {replicas: 0}", "replicas"),
        ("store: {backend: etcd}", "store.machines"),
        ("store: {machines: [etcd]}", "store.backend"),
        ("agents: {env: {DKRON_ENCRYPT: key}}", "existingSecret"),
        ("{agents: {enabled: false}, rbac: {jobNamespaces: [jobs]}}", "agents.enabled"),
    ],
)
def test_wrong_values_are_named(values: str, named: str) -> None:
    done = template(values)
    assert done.returncode == 1
    assert named in done.stderr


def test_a_name_that_is_too_long_for_pods_is_refused() -> None:
    assert "45 characters" in template("{}", release="a" * 40).stderr
