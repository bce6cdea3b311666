"""A provider in a process of its own."""

import re
import socket
import subprocess
import sys

import pytest
from aiohttp import web

from dkronpy.cluster.discovery import providers
from dkronpy.cluster.discovery.lines import parse_line
from dkronpy.cluster.discovery.providers import PROVIDERS, DiscoveryError, GossipEndpoint
from dkronpy.cluster.discovery.search import ProviderSearch, import_provider
from tests.support.outside.cloud_api import PODS, pod, write_kubeconfig
from tests.support.processes import HOST


async def test_a_failure_and_then_an_answer(api, tmp_path, monkeypatch, caplog):
    monkeypatch.chdir(tmp_path)
    write_kubeconfig(tmp_path / "config", {"server": api.url}, {})
    search = ProviderSearch(parse_line("provider=k8s kubeconfig=config"))
    api.answers[PODS] = web.Response(text="who\nare you?", status=401)
    assert await search.find_endpoints() == []
    api.answers[PODS] = {"items": [pod("10.0.0.1", port=1)]}
    assert await search.find_endpoints() == [GossipEndpoint("10.0.0.1", 1)]
    (message,) = caplog.messages
    assert re.search(r"provider=k8s kubeconfig=config.*who are you\?.*credentials", message)


async def test_a_deleted_working_directory(api, tmp_path, monkeypatch):
    path = write_kubeconfig(tmp_path / "config", {"server": api.url}, {})
    api.answers[PODS] = {"items": [pod("10.0.0.1", port=1)]}
    (gone := tmp_path / "gone").mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    assert await ProviderSearch(parse_line(f"provider=k8s kubeconfig={path}")).find_endpoints() == [
        GossipEndpoint("10.0.0.1", 1)
    ]


async def test_a_silent_provider(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr(providers, "_QUERY_TIMEOUT_SECONDS", 0.5)
    with socket.create_server((HOST, 0)) as silent:
        path = write_kubeconfig(tmp_path / "config", {"server": f"http://{HOST}:{silent.getsockname()[1]}"}, {})
        assert await ProviderSearch(parse_line(f"provider=k8s kubeconfig={path}")).find_endpoints() == []
    assert "within 0.5 s" in caplog.text


def test_a_missing_library(monkeypatch):
    monkeypatch.delitem(sys.modules, "dkronpy.cluster.discovery.mdns", raising=False)
    monkeypatch.setitem(sys.modules, "zeroconf", None)
    with pytest.raises(DiscoveryError, match=r"pip install 'dkronpy\[mdns\]'"):
        import_provider(parse_line("provider=mdns service=_dkron._tcp"))


def test_an_agent_loads_no_provider():
    script = "import sys, dkronpy.agent.gossiping; print(*sys.modules)"
    modules = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()
    assert "dkronpy.cluster.discovery.search" in modules
    assert {f"dkronpy.cluster.discovery.{name}" for name in PROVIDERS}.isdisjoint(modules)
