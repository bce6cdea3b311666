"""How the server delivers the dashboard's files, who may load them, and which paths redirect to them."""

import gzip
import hashlib
import re
from collections.abc import AsyncGenerator
from pathlib import Path

import pytest
from aiohttp import ClientSession
from aiohttp.test_utils import TestClient, TestServer

from dkronpy.cluster.config import FileToken, TokenScope
from tests.support.agents.api_node import ApiNode, api_node

HTML = {"Accept": "text/html,application/xhtml+xml"}


@pytest.fixture
async def node(tmp_path: Path) -> AsyncGenerator[ApiNode]:
    async with api_node(tmp_path) as node:
        yield node


@pytest.fixture
async def web(node: ApiNode) -> AsyncGenerator[TestClient]:
    async with TestClient(TestServer(node.app)) as client:
        yield client


async def test_redirects_to_the_dashboard_are_relative(web: TestClient) -> None:
    for path, place, headers in (
        ("/", "ui/", HTML), ("/ui", "ui/", {}), ("/dashboard", "ui/", {}), ("/dashboard/", "../ui/", {}),
        ("/dashboard/busy", "../ui/#/busy", {}),
        ("/dashboard/jobs/a%20b/executions", "../../../ui/#/jobs/a%20b/executions", {}),
    ):  # fmt: skip
        answer = await web.get(path, headers=headers, allow_redirects=False)
        assert (answer.status, answer.headers["Location"]) == (302, place), path


@pytest.mark.parametrize(
    ("accept", "page"),
    [
        (None, True),
        ("", True),
        ("*/*", False),
        ("text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8", True),
        ("application/json", False),
        ("application/json, text/plain, */*", False),
        ("text/plain", False),
    ],
)
async def test_the_root_leads_browsers_to_the_dashboard_and_programs_to_json(
    web: TestClient, accept: str | None, page: bool
) -> None:
    headers, left_out = ({}, ["Accept"]) if accept is None else ({"Accept": accept}, [])
    answer = await web.get("/", headers=headers, skip_auto_headers=left_out, allow_redirects=False)
    if page:
        assert (answer.status, answer.headers["Location"]) == (302, "ui/")
    else:
        assert (await answer.json())["agent"]["name"] == "node1"
    assert answer.headers["Vary"] == "Accept"


async def test_the_page_is_revalidated_and_its_files_are_cached(web: TestClient) -> None:
    page = await web.get("/ui/")
    assert page.headers["Cache-Control"] == "no-cache"
    policy = page.headers["Content-Security-Policy"]
    assert "default-src 'none'" in policy
    assert "unsafe" not in policy
    text = await page.text()
    assert "{{" not in text
    again = await web.get("/ui/", headers={"If-None-Match": page.headers["ETag"]})
    assert (again.status, await again.read()) == (304, b"")
    paths = re.findall(r'(?:href|src)="([^"]+)"', text)
    assert len(paths) > 20
    for path in paths:
        assert not path.startswith(("/", "http")), "paths must be relative, because a proxy may add a prefix"
        file = await web.get(f"/ui/{path}")
        assert file.status == 200, path
        assert "immutable" in file.headers["Cache-Control"]
        assert file.headers["X-Content-Type-Options"] == "nosniff"


async def test_files_are_compressed_if_the_client_accepts_it(web: TestClient) -> None:
    path = re.findall(r'src="([^"]+main.js)"', await (await web.get("/ui/")).text())[0]
    async with ClientSession(auto_decompress=False) as plain:
        url = web.make_url(f"/ui/{path}")
        packed = await (await plain.get(url, headers={"Accept-Encoding": "gzip"})).read()
        whole = await (await plain.get(url, headers={"Accept-Encoding": "identity"})).read()
    assert gzip.decompress(packed) == whole
    assert b"Shell" in whole


async def test_a_view_that_loads_on_demand_names_all_its_modules_at_once(web: TestClient) -> None:
    folder = re.findall(r'src="([^/"]+)/main.js"', await (await web.get("/ui/")).text())[0]
    view = await (await web.get(f"/ui/{folder}/views/jobs/jobs.js")).text()
    assert "import '../../parts/strip.js';" in view, "the list imports the table, which imports this"
    assert "vendor/preact.js" not in view, "the page has loaded it"


async def test_unknown_files_are_404(web: TestClient) -> None:
    folder = re.findall(r'src="([^/"]+)/main.js"', await (await web.get("/ui/")).text())[0]
    for path in ("nothing.js", f"{folder}/nothing.js", f"{folder}/vendor/VERSIONS", f"{folder}/..%2froutes.py",
                 "0000000000000000/main.js", f"{folder}/index.html"):  # fmt: skip
        assert (await web.get(f"/ui/{path}")).status == 404, path
    assert (await web.post("/ui/")).status == 405


async def test_the_dashboard_loads_without_a_token_but_its_data_does_not(node: ApiNode, web: TestClient) -> None:
    token = FileToken(name="a", digest=hashlib.sha256(b"secret").digest(), scope=TokenScope.READ)
    node.settings = node.settings.with_values(tokens=(token,))
    for path in ("/ui/", "/ui", "/dashboard/"):
        assert (await web.get(path)).status == 200, path
    assert (await web.get("/", headers=HTML)).status == 200
    assert (await web.get("/")).status == 401
    assert (await web.get("/v1/whoami")).status == 401
    mine = await web.get("/v1/whoami", headers={"Authorization": "Bearer secret"})
    told = await mine.json()
    assert (told["name"], told["write"], told["tokens"]) == ("a", False, True)


async def test_other_sites_can_only_link_to_the_dashboard(web: TestClient) -> None:
    link = {"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate", **HTML}
    assert (await web.get("/ui/", headers=link)).status == 200
    assert (await web.get("/", headers=link)).status == 200
    assert (await web.get("/v1/jobs", headers=link)).status == 403
    assert (await web.get("/ui/", headers={**link, "Sec-Fetch-Mode": "no-cors"})).status == 403
    assert (await web.get("/ui/", headers={"Host": "evil.example"})).status == 421


async def test_vary_names_both_the_encoding_and_the_origin(node: ApiNode, web: TestClient) -> None:
    node.settings = node.settings.with_values(cors_origin=("https://cron.example",))
    page = await web.get("/ui/", headers={"Origin": "https://cron.example"})
    assert page.headers.getall("Vary") == ["Accept-Encoding", "Origin"]
    assert page.headers.getall("Access-Control-Allow-Origin") == ["https://cron.example"]


async def test_the_manual_is_rendered_with_its_pictures(web: TestClient) -> None:
    page = await web.get("/ui/docs/guides/alerts.md")
    text = await page.text()
    assert (page.content_type, '<h1 id="' in text, '<a href="../reference/' in text) == ("text/html", True, True)
    assert "!--" not in text
    assert (await web.get("/ui/docs/pictures/overview-light.png")).content_type == "image/png"
    for outside in ("..%2fREADME.md", "..%2f..%2fdocs%2fpictures%2foverview-light.png"):
        assert (await web.get(f"/ui/docs/{outside}")).status == 404
