"""The jobs that a pasted crontab would become."""

import base64
from pathlib import Path
from typing import Any

import pytest
from aiohttp.test_utils import TestClient

from tests.integration.api.conftest import create, problem
from tests.support.agents.signed_in import Person, SignedIn
from tests.support.mentions import Mentions, each_mentions

ROUTE = "/v1/crontab/preview"
CRONTAB = """\
# m h dom mon dow command
MAILTO=ops@example.com
STAGE=live
30 2 * * * /opt/backup.sh $(date +\\%F)%yes
CRON_TZ=Asia/Tokyo
@reboot /opt/warm-up
61 * * * * /opt/never
"""


async def lines(api: TestClient | Person, text: str, **options: Any) -> list[Any]:
    response = await api.post(ROUTE, json={"text": text, **options})
    assert response.status == 200, await response.text()
    return (await response.json())["lines"]


def wrong(line: Any) -> list[str]:
    return [error["field"] for error in line["errors"]]


async def test_lines_become_jobs_or_say_why_not(api: TestClient) -> None:
    backup, warm_up, never = await lines(api, CRONTAB, user="shop", timezone="Europe/Berlin", tags={"node": "db1"})
    job, config = backup["job"], backup["job"]["executor_config"]
    assert (backup["number"], backup["description"], backup["errors"]) == (4, "At 02:30", [])
    assert backup["fires"][0]["local"] == "2026-11-19T02:30:00+01:00"
    assert (job["name"], job["tags"], job["owner_email"]) == ("backup", {"node": "db1"}, "ops@example.com")
    assert (config["su"], base64.b64decode(config["payload"])) == ("shop", b"yes\n")
    assert config["command"].endswith("/opt/backup.sh $(date +%F)")
    assert "STAGE=live" in config["env"]
    assert each_mentions(backup["notes"], "PAM … LANG", "cron mailed all output", "there is no mail server")
    assert (warm_up["job"]["schedule"], warm_up["job"]["timezone"], warm_up["fires"]) == ("@manually", "Asia/Tokyo", [])
    assert any("@reboot" in note for note in warm_up["notes"])
    assert (never["number"], never["text"], never["job"]) == (7, "61 * * * * /opt/never", None)
    assert never["errors"][0]["message"].startswith("minute")
    assert await (await api.get("/v1/jobs")).json() == []


@pytest.mark.parametrize(
    "text", [CRONTAB.replace("\n", "\r\n"), CRONTAB.replace("\n", "\r"), f"\ufeff{CRONTAB}", CRONTAB.rstrip()]
)
async def test_line_ends_and_marks_make_no_difference(api: TestClient, text: str) -> None:
    assert await lines(api, text) == await lines(api, CRONTAB)


async def test_jobs_are_named_after_what_does_the_work(api: TestClient) -> None:
    names = {
        "cd /srv && /usr/bin/php8.2 cron/stock.php > /dev/null 2>&1": "stock",
        ". /opt/env.sh; A=1 nice -n 19 /opt/Monthly.py | logger": "monthly",
        "[ -x /opt/trim ] && sudo -u www-data /opt/trim --all": "trim-all",
        "flock -n /tmp/a.lock timeout 5m bash /opt/trim.sh": "trim",
        "test -x /usr/sbin/anacron || { cd / && run-parts /etc/cron.daily; }": "run-parts-cron-daily",
        "dkron record nightly -- /opt/a": "nightly",
        "echo hello": "echo",
    }
    shown = await lines(api, "\n".join(f"@daily {command}" for command in names))
    assert [line["job"]["name"] for line in shown] == [*names.values()]


async def test_only_the_text_says_whether_lines_name_users(api: TestClient, tmp_path: Path) -> None:
    for user in ("root", "www-data"):
        (line,) = await lines(api, f"17 * * * * {user} /opt/a.sh", user="shop")
        assert line["job"]["executor_config"]["su"] == user
    (tmp_path / "deploy").touch(0o755)
    for text in (f"PATH={tmp_path}\n@daily deploy /srv", "@daily daemon /srv"):  # a program and a user of this machine
        assert await problem(await api.post(ROUTE, json={"text": text}), 400, "system") == Mentions("'/srv' … user")
    assert (await lines(api, "@daily deploy /srv", system=True))[0]["job"]["executor_config"]["su"] == "deploy"
    assert "su" not in (await lines(api, "@daily deploy /srv", system=False))[0]["job"]["executor_config"]


async def test_asks_for_the_kind_of_cron_if_a_line_depends_on_it(api: TestClient) -> None:
    async def preview(text: str, **options: Any) -> Any:
        return await (await api.post(ROUTE, json={"text": text, **options})).json()

    text = "0 2 * * * dump > $(date +%F).sql\n0 3 * * * trim"
    asked = await preview(text)
    assert asked["cron_question"].startswith("line 1: BusyBox's crond passes % on")
    assert [len(line["errors"]) for line in asked["lines"]] == [1, 0]
    for told in (
        await preview(text, cron="busybox"),
        await preview(f"{text}\n0 4 * * * run-parts /etc/periodic/daily"),
    ):
        assert (told["cron"], told["cron_question"]) == ("busybox", None)
        assert told["lines"][0]["job"]["executor_config"]["command"] == "dump > $(date +%F).sql"
    for told in (await preview(text, cron="vixie"), await preview(text.replace("%", "\\%"))):
        assert (told["cron"], told["cron_question"]) == ("vixie", None)


async def test_names_are_free_unless_the_user_chooses_others(api: TestClient) -> None:
    await create(api, "a")
    text = "@daily /opt/a\n@daily /opt/b\n@daily /opt/c\n@daily /opt/d"
    assert [line["job"]["name"] for line in await lines(api, text, names={"4": "b"})] == ["a-2", "b-2", "c", "b"]
    shown = await lines(api, text, names={"1": "a", "2": "same", "3": "same", "4": "No Name"})
    assert [wrong(line) for line in shown] == [["name"]] * 4


async def test_pasting_again_finds_the_jobs_of_the_first_time(api: TestClient) -> None:
    for line in await lines(api, "@daily /opt/a x\n@hourly /opt/b", names={"1": "renamed"}, tags={"node": "one"}):
        assert (await api.post("/v1/jobs", json=line["job"], headers={"If-None-Match": "*"})).status == 201
    again = await lines(api, "@daily /opt/a y\n@daily /opt/b\n@hourly /opt/b\n@weekly /opt/a x")
    assert [line["existing"] for line in again] == [None, None, "b", "renamed"]
    assert [line["errors"] for line in again] == [[]] * 4


async def test_roles_limit_the_jobs_and_hide_those_of_others(signed_in: SignedIn) -> None:
    (line,) = await lines(signed_in.admin, "@daily /opt/a")
    assert (await signed_in.admin.post("/v1/jobs", json=line["job"])).status == 201
    await signed_in.role("team", level="editor", jobs=["team-*"], owners=["team"])
    editor, viewer = await signed_in.token("editor", "team"), await signed_in.token("viewer", "viewer")
    (line,) = await lines(editor, "@daily /opt/a")
    assert (line["job"]["name"], line["existing"], wrong(line)) == ("a", None, ["name", "owner"])
    assert wrong((await lines(editor, "@daily /opt/a", prefix="team-", owner="team"))[0]) == []
    assert (await viewer.post(ROUTE, json={"text": ""})).status == 403


async def test_many_options_of_dkron_record_are_read_at_once(api: TestClient) -> None:
    (line,) = await lines(api, "@daily dkron record " + "--a='b' " * 100 + "!")
    assert line["job"]["name"] == "dkron"


@pytest.mark.parametrize(
    ("body", "field"),
    [
        ({}, "text"),
        ({"text": "#!/bin/sh\ntrue"}, "text"),
        ({"text": "#\n" * 1001}, "text"),
        ({"text": "#" * 4001}, "text"),
        ({"text": f"A={'x' * 3000}\n" + "@daily a\n" * 500}, "text"),
        ({"text": "", "timezone": "Berlin"}, "timezone"),
        ({"text": "", "cron": "alpine"}, "cron"),
        ({"text": "", "tag": {}}, "tag"),
    ],
)
async def test_rejects(api: TestClient, body: Any, field: str) -> None:
    await problem(await api.post(ROUTE, json=body), 400, field)


async def test_refuses_blanks_from_a_web_page(api: TestClient) -> None:
    (line,) = await lines(api, "@daily /opt/a\xa0--all")
    assert "write plain blanks" in line["errors"][0]["message"]


async def test_a_saved_line_goes_on_after_a_failure_as_in_cron(api: TestClient) -> None:
    (line,) = await lines(api, "@daily a; b\n", user="shop")
    response = await api.post("/v1/jobs", json=line["job"], headers={"If-None-Match": "*"})
    assert "\n" in line["job"]["executor_config"]["command"]
    assert (await response.json())["executor_config"]["command"] == line["job"]["executor_config"]["command"]
