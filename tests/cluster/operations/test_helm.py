"""The chart and the plain manifests, with Kubernetes' real API server and controllers. Their pods really run."""

import json
import os
import shutil
import subprocess
from collections.abc import Generator
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

from dkronpy.client import Client
from tests.support.agents.pods import MACHINE, MERGE, PodRunner
from tests.support.certificates import Authority
from tests.support.executors.kubernetes import REAL, Kubernetes
from tests.support.programs import ROOT
from tests.support.storage.etcd import Etcd
from tests.support.waiting import until

pytestmark = [
    pytest.mark.skipif(not REAL or os.geteuid() != 0, reason="needs root, and tests/setup/kubernetes/install.sh"),
    pytest.mark.needs("helm", "etcd", "ip"),
]
CONTROLLERS = "statefulset,daemonset,garbagecollector,serviceaccount,pvc-protection"
KEY = "AAECAwQFBgcICQoLDA0ODw=="
TOKENS = "write 0123456789abcdef0123 operator"
THREE = {"dkron-server-0", "dkron-server-1", "dkron-server-2", MACHINE}


class Operator:
    """Types commands for the namespace `dkron`."""

    def __init__(self, cluster: Kubernetes, pods: PodRunner) -> None:
        self.pods = pods
        self._environment = os.environ | {"KUBECONFIG": str(cluster.folder / "kubeconfig"), "HOME": str(cluster.folder)}

    def shell(self, line: str, code: int = 0) -> str:
        done = subprocess.run(
            line, shell=True, env=self._environment, cwd=ROOT, capture_output=True, text=True, check=False
        )
        assert done.returncode == code, done.stdout + done.stderr
        return done.stderr if code else done.stdout

    def kubectl(self, arguments: str, code: int = 0) -> str:
        return self.shell(f"kubectl -n dkron {arguments}", code)

    def install(self, values: str = "", release: str = "dkron", code: int = 0) -> str:
        """Install or upgrade a release, and return Helm's output. `values` may be followed by options."""
        command = f"helm -n dkron upgrade --install {release} deploy/helm --set image.repository=dkronpy,{values}"
        return self.shell(command, code)

    def uninstall(self) -> None:
        self.shell("helm -n dkron uninstall dkron")
        until(lambda: not self.kubectl("get pods -o name -l app.kubernetes.io/name=dkron"), 60, "the pods are gone")
        self.pods.sync()

    def roll_out(self) -> None:
        """Run the pods until all are current and ready."""
        command = ["kubectl", "-n", "dkron", "rollout", "status", "statefulsets,daemonsets"]
        with subprocess.Popen(command, env=self._environment) as watch:
            try:
                until(lambda: self.pods.sync() or watch.poll() is not None, 240, "the rollout is complete")
            finally:
                watch.kill()
        assert watch.returncode == 0
        self.pods.sync()

    def remove(self, pod: str) -> None:
        """Do what the manual says for a server that is no longer wanted."""
        self.kubectl(f"wait --for=delete pod/{pod}")
        self.roll_out()
        with self.client() as client:
            until(lambda: pod not in alive(client), 60, "the server is gone")
            client.remove_node(pod)
        self.kubectl(f"delete pvc data-{pod}")

    def client(self, name: str = "dkron", pod: str = "") -> Client:
        token = self.pods.secret(name)["tokens"].split()[1]
        return Client(f"http://{self.pods.address(pod or f'{name}-server-0')}:8080", token=token)

    def check(self, nodes: set[str], *, name: str = "dkron", create: bool = False) -> None:
        """Check that the job `hello` still exists after the rollout, and runs on exactly these nodes."""
        self.roll_out()
        # A new server gets runs once the leader knows that it shares the store, which may be after it is ready.
        servers = nodes - {MACHINE}
        for server in servers:
            with self.client(name, server) as client:
                until(
                    lambda c=client: servers <= {peer["node"] for peer in c.peers()}, 90, f"{server} knows the voters"
                )
        with self.client(name) as client:
            run_everywhere(client, nodes, create=create)


def alive(client: Client) -> set[str]:
    return {node["Name"] for node in client.members() if node["Status"] == 1}


def run_everywhere(client: Client, nodes: set[str], *, create: bool) -> None:
    if create:
        client.put_job({"name": "hello", "schedule": "@manually", "command": "true", "every_node": True}, create=True)
    until(lambda: nodes <= alive(client), 90, "all have joined")
    result = client.wait("hello", client.run_job("hello"), timeout=90)
    assert {item["node_name"]: item["success"] for item in result["executions"]} == dict.fromkeys(nodes, True)


@pytest.fixture
def operator(tmp_path: Path) -> Generator[Operator]:
    with ExitStack() as stack:
        cluster = stack.enter_context(Kubernetes(tmp_path, stack.enter_context(Etcd(tmp_path)).address))
        controllers = stack.enter_context(cluster.start_controllers(CONTROLLERS))
        stack.callback(controllers.kill)
        cluster.create("/api/v1/namespaces", metadata={"name": "dkron"})
        cluster.create("/api/v1/nodes", metadata={"name": MACHINE})
        cluster.call("PATCH", f"/api/v1/nodes/{MACHINE}", {"spec": {"taints": []}}, MERGE)
        yield Operator(cluster, stack.enter_context(closing(PodRunner(cluster, "dkron", tmp_path))))


def create_certificate(operator: Operator, folder: Path, host: str = "127.0.0.1") -> None:
    """Create the Secret `tls`, whose authority is in `authority.pem`."""
    authority = Authority()
    (folder / "authority.pem").write_bytes(authority.pem)
    authority.issue(folder, "node", host=host)
    files = f"tls.crt={folder}/node.pem,tls.key={folder}/node.key,ca.crt={folder}/authority.pem"
    operator.kubectl(f"create secret generic tls --from-file={files}")


def test_a_cluster_survives_upgrades_and_a_reinstallation(operator: Operator, tmp_path: Path) -> None:
    notes = operator.install()
    secret = operator.pods.secret("dkron")
    (export,) = (line for line in notes.splitlines() if "export" in line)
    assert operator.shell(f"{export}; echo $DKRON_API_TOKEN").strip() == secret["tokens"].split()[1]
    operator.check(THREE, create=True)

    create_certificate(operator, tmp_path)
    operator.install("tls.rpcSecret=tls,servers.env.DKRON_RPC_TLS_OPTIONAL=true,agents.env.DKRON_RPC_TLS_OPTIONAL=true")
    operator.check(THREE)
    assert "by one at a time" in operator.install("servers.replicas=1", code=1)
    assert "store.backend=embedded" in operator.install("store.backend=etcd,store.machines={etcd}", code=1)

    operator.uninstall()
    operator.install("tls.rpcSecret=tls")
    operator.check(THREE)
    assert operator.pods.secret("dkron") == secret

    operator.kubectl(f"patch secret dkron -p '{json.dumps({'stringData': {'tokens': TOKENS}})}'")
    operator.shell("helm -n dkron rollback dkron 1")
    assert operator.pods.secret("dkron") == secret | {"tokens": TOKENS}
    operator.kubectl("delete secret dkron")
    assert "Restore that Secret" in operator.install(code=1)


@pytest.mark.parametrize("gossip", ["false", "true"])
def test_a_worker_that_restarts_misses_no_run(operator: Operator, gossip: str) -> None:
    nodes = {"dkron-server-0", MACHINE}
    operator.install(f"servers.replicas=1,agents.gossip={gossip}")
    operator.check(nodes, create=True)
    old_pod = operator.kubectl("get pods -o name -l app.kubernetes.io/component=agent").strip()
    operator.kubectl("rollout restart daemonset/dkron-agent")
    operator.kubectl(f"wait --for=delete {old_pod}")
    operator.pods.stop_deleted()
    with operator.client() as client:
        until(lambda: any(node["statusText"] == "left" for node in client.members()), 60, "the worker has left")
        client.put_job({**client.job("hello"), "catchup": {"window": "10m"}})
        run = client.run_job("hello")
        until(
            lambda: any(each["success"] for each in client.run_result("hello", run)["executions"]), 60, "it has begun"
        )
        assert client.run_result("hello", run)["state"] == "waiting"
        operator.roll_out()
        result = client.wait("hello", run, timeout=90)
    assert {each["node_name"]: each["success"] for each in result["executions"]} == dict.fromkeys(nodes, True)


def test_two_releases_stay_apart_while_one_grows_and_shrinks(operator: Operator) -> None:
    operator.install("servers.replicas=1")
    operator.install("servers.replicas=1", release="other")
    assert operator.pods.secret("dkron")["encrypt"] != operator.pods.secret("other-dkron")["encrypt"]
    operator.check({"dkron-server-0", MACHINE}, create=True)

    operator.install("servers.replicas=3")
    operator.check(THREE)
    for count in (2, 1):
        operator.install(f"servers.replicas={count}")
        operator.remove(f"dkron-server-{count}")
    operator.check({"dkron-server-0", MACHINE})

    operator.uninstall()
    operator.check({"other-dkron-server-0", MACHINE}, name="other-dkron", create=True)


def test_an_outside_store_https_and_rights_for_agents(operator: Operator, tmp_path: Path) -> None:
    operator.kubectl(f"create secret generic mine --from-literal=encrypt={KEY} --from-literal='tokens={TOKENS}'")
    operator.kubectl("create namespace jobs")
    create_certificate(operator, tmp_path, "198.18.77.11")  # the first pod's address
    (tmp_path / "outside").mkdir()
    with Etcd(tmp_path / "outside", host=operator.pods.network.address) as etcd:
        values = f"store.backend=etcd,store.machines={{{etcd.address}}},servers.replicas=1,existingSecret=mine"
        values += ",tls.httpSecret=tls,tls.rpcSecret=tls,metrics.enabled=false"
        operator.install(f"{values},agents.enabled=false")
        operator.roll_out()
        operator.install(f"{values},rbac.jobNamespaces={{jobs}},rbac.cronJobNamespaces={{default}}")
        operator.roll_out()
        url = f"https://{operator.pods.address('dkron-server-0')}:8080"
        with Client(url, token=TOKENS.split()[1], ca_file=str(tmp_path / "authority.pem")) as client:
            run_everywhere(client, {"dkron-server-0", MACHINE}, create=True)
        assert etcd.revision() > 1

    account = operator.kubectl("get daemonset dkron-agent -o jsonpath={..serviceAccountName}")
    ask = f"auth can-i --as=system:serviceaccount:dkron:{account}"
    operator.kubectl(f"{ask} create jobs -n jobs")
    operator.kubectl(f"{ask} patch cronjobs -n default")
    operator.kubectl(f"{ask} create jobs", code=1)


def test_the_remaining_values_reach_valid_fields(operator: Operator, tmp_path: Path) -> None:
    node = {
        "serviceAccountName": "mine",
        "nodeSelector": {"pool": "cron"},
        "tolerations": [{"operator": "Exists"}],
    }
    more = {
        "podAnnotations": {"team": "a"},
        "volumes": [{"name": "extra", "emptyDir": {}}],
        "volumeMounts": [{"name": "extra", "mountPath": "/extra"}],
    }
    values = {
        "image": {"repository": "dkronpy", "tag": "1", "pullPolicy": "Never"},
        "imagePullSecrets": [{"name": "registry"}],
        "service": {"type": "NodePort", "annotations": {"team": "a"}},
        "servers": node | more | {"persistence": {"size": "1Ti", "storageClass": "fast"}},
        "agents": node | more,
    }
    (tmp_path / "values.json").write_text(json.dumps(values))
    operator.shell(f"helm template dkron deploy/helm -f {tmp_path}/values.json | kubectl -n dkron apply -f -")
    for name in ("statefulset/dkron-server", "daemonset/dkron-agent"):
        assert node.items() <= json.loads(operator.kubectl(f"get {name} -o jsonpath={{.spec.template.spec}}")).items()


def test_released_manifests_give_way_to_todays_and_then_to_helm(operator: Operator, tmp_path: Path) -> None:
    folder = shutil.copytree(ROOT / "deploy/kubernetes", tmp_path / "manifests")
    old = Path(shutil.copy(ROOT / "tests/data/kubernetes/deployed-0.3.0.yaml", tmp_path))
    for file in (old, folder / "secret.yaml"):
        file.write_text(
            file.read_text().replace('encrypt: ""', f"encrypt: {KEY}").replace('tokens: ""', f"tokens: {TOKENS}")
        )
    operator.kubectl(f"apply -f {old}")
    operator.check(THREE, create=True)

    operator.kubectl(f"apply -k {folder}")
    operator.shell(f"kubectl apply -f {folder}/jobs.yaml -f {folder}/cronjobs.yaml")
    operator.check(THREE)

    with (folder / "kustomization.yaml").open("a") as file:
        file.write("patches: [{path: outside-etcd.yaml}]\n")
    assert "check-volume" not in operator.shell(f"kubectl kustomize {folder}")

    if operator.shell("helm version --short").startswith("v3"):
        pytest.skip("the rest needs Helm 4")
    operator.install(" --take-ownership --force-conflicts")
    operator.check(THREE)
