"""The addresses of Dkron's dashboard lead to the same things here."""

from urllib.parse import quote

import pytest

from tests.cluster.dashboard.conftest import Dashboard

pytestmark = pytest.mark.needs("chromium-headless-shell", "chromedriver", "etcd")

NAMES = "[...document.querySelectorAll('table.jobs a.name')].map((link) => link.textContent).join()"


def test_views_and_tabs(dashboard: Dashboard) -> None:
    dashboard.job("marked", schedule="@manually")
    for old, new in (
        ("/ui/#/busy?filter=%7B%7D&order=ASC&page=1&perPage=10&sort=id", "#/runs?status=running"),
        ("/ui/#/jobs/marked/show", "#/jobs/marked"),
        ("/ui/#/jobs/marked/show/executions", "#/jobs/marked?tab=runs"),
        ("/ui/#/settings", "#/groups"),
        ("/ui/#/jobs?filter={&page=1&perPage=10&sort=id&order=ASC", "#/jobs"),
        ('/ui/#/jobs?filter={"q":"no-such-job"}&page=7&perPage=10', "#/jobs?q=no-such-job&page=2"),
        ("/dashboard/jobs/marked/executions", "#/jobs/marked?tab=runs"),
        ("/ui/index.html#/members", "#/nodes"),
    ):
        dashboard.browser.open(dashboard.origin + old)
        dashboard.browser.until(f"location.hash === '{new}' && document.querySelector('h1')")
    dashboard.server.call("DELETE", "/v1/jobs/marked")


def test_filters_and_order_of_the_jobs(dashboard: Dashboard) -> None:
    jobs = {"kept-a": False, "kept-b": False, "kept-off": True, "unrelated": False}
    for name, disabled in jobs.items():
        dashboard.job(name, schedule="@manually", disabled=disabled)
    wanted = quote('{"q":"kept-","status":"untriggered","disabled":false}')
    dashboard.open(f"/jobs?displayedFilters=%7B%7D&filter={wanted}&order=DESC&page=1&perPage=10&sort=id")
    dashboard.browser.until(f"{NAMES} === 'kept-b,kept-a'")
    assert dashboard.browser.text_of("select[aria-label=State] option:checked") == "Never ran, Enabled"
    for name in jobs:
        dashboard.server.call("DELETE", f"/v1/jobs/{name}")


def test_create_opens_the_form_unless_a_job_has_that_name(dashboard: Dashboard) -> None:
    dashboard.open("/jobs/create")
    dashboard.browser.find("h1", "New job")
    assert dashboard.browser.refused(404)
    dashboard.job("create", schedule="@manually")
    dashboard.open("/jobs/create")
    dashboard.browser.find("nav.tabs", "Definition")
    dashboard.delete("create")
