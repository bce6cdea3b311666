"""Each operation of the API that may change something has a control in the dashboard, or a reason why it has none."""

import re
from pathlib import Path

import pytest
import yaml

from dkronpy.features import dashboard
from tests.support.programs import ROOT

STATIC = Path(dashboard.__file__).with_name("static")

SENT_BY = {
    "core/saved-views.js": ["PUT views/*", "DELETE views/*"],
    "parts/hand-over.js": ["POST jobs/*/acknowledgement"],
    "parts/job-actions.js": [
        "PATCH jobs/*",
        "DELETE jobs/*",
        "POST jobs/*/executions/*/kill",
        "DELETE jobs/*/executions",
        "POST deleted-jobs/*/undelete",
    ],
    "parts/login.js": ["POST sign-out"],
    "parts/node-actions.js": ["POST nodes/*/undrain"],
    "parts/pause.js": ["POST pause", "POST unpause"],
    "parts/run-job.js": ["POST jobs/*/run"],
    "parts/run-requests.js": ["POST jobs/*/rerun", "POST jobs/*/runs/*/rerun"],
    "parts/silence-dialog.js": ["POST silences"],
    "parts/silences.js": ["DELETE silences/*"],
    "views/access/links.js": ["DELETE jobs/*/links/*", "PUT jobs/*/links/*/owner"],
    "views/access/sessions.js": ["DELETE sessions/*", "DELETE people/*"],
    "views/access/tokens.js": ["POST tokens", "DELETE tokens/*"],
    "views/calendars/calendar.js": ["DELETE calendars/*"],
    "views/cluster-settings.js": ["PUT settings"],
    "views/compare/comparison.js": ["DELETE jobs/*/counterpart"],
    "views/compare/parts.js": ["POST comparisons/refresh"],
    "views/compare/switch.js": [
        "POST jobs/*/take",
        "POST jobs/*/give-back",
        "POST jobs/*/switch",
        "DELETE jobs/*/switch",
    ],
    "views/editor/calendar.js": ["PUT calendars/*"],
    "views/editor/channel.js": ["PUT channels/*", "DELETE channels/*"],
    "views/editor/editor.js": ["POST jobs", "PUT jobs/*"],
    "views/editor/role.js": ["PUT roles/*", "DELETE roles/*"],
    "views/editor/script/trial.js": ["POST trials"],
    "views/groups.js": ["PUT groups/*", "DELETE groups/*"],
    "views/job/backfill.js": ["POST jobs/*/backfill"],
    "views/job/link-dialog.js": ["POST jobs/*/links"],
    "views/job/rename.js": ["POST jobs/*/rename"],
    "views/job/reporting.js": ["POST jobs/*/ping"],
    "views/job/runs.js": ["DELETE jobs/*/backfill"],
    "views/job/waiting.js": ["DELETE jobs/*/triggers/*"],
    "views/jobs/deleted.js": ["DELETE deleted-jobs/*"],
    "views/nodes/add.js": ["POST join-command"],
    "views/nodes/ending.js": ["POST nodes/*/leave", "DELETE nodes/*", "POST nodes/*/revoke"],
    "views/nodes/impact.js": ["POST nodes/*/drain"],
    "parts/notifications.js": ["POST channels/*/test"],
    "views/run/approval.js": ["POST jobs/*/runs/*/approve", "POST jobs/*/runs/*/reject"],
    "views/secrets.js": ["PUT secrets/*", "DELETE secrets/*"],
    "views/start/import.js": ["PUT jobs/*/counterpart"],
}
LEFT_OUT = {
    "a control does the same through another operation": [
        *("PATCH jobs", "POST jobs/*", "POST jobs/*/toggle", "DELETE jobs/*/acknowledgement"),
        *("POST leave", "POST untagged"),
    ],
    "programs call it, or a link in a message does": [
        *("PUT jobs/*/records/*", "PUT jobs/*/records/*/output", "POST ping/*", "POST ping/*/*"),
        *("POST links/*/*", "POST /take/*/*", "POST sign-in/ended", "POST standby/exchange"),
    ],
    "it takes files, which a command reads and checks first": [
        *("POST apply", "POST restore", "POST comparisons", "POST jobs/*/executions"),
    ],
    "it is one step of a procedure on the servers, and may cut off the page that asks for it": [
        *("POST keyring/install", "POST keyring/use", "POST keyring/remove"),
        *("POST standby/follow", "POST standby/promote", "POST drill"),
    ],
}
_READ_ONLY = re.compile(r"POST (\w+/preview|whatif)")
_SENDERS = {"POST": r"\bpost(Once)?\(|'POST'", "PUT": r"\bput\(|'PUT'", "PATCH": "'PATCH'", "DELETE": "'DELETE'"}


def test_each_operation_is_listed_once() -> None:
    paths = yaml.load((ROOT / "openapi.yaml").read_text(), yaml.CSafeLoader)["paths"]
    operations = [
        f"{method.upper()} {re.sub(r'{.*?}', '*', path.removeprefix('/v1/'))}"
        for path, methods in paths.items()
        for method in methods
        if method.upper() in _SENDERS
    ]
    listed = [operation for some in (*SENT_BY.values(), *LEFT_OUT.values()) for operation in some]
    assert sorted(listed) == sorted(operation for operation in operations if not _READ_ONLY.fullmatch(operation))


@pytest.mark.parametrize("module", SENT_BY)
def test_the_module_has_the_method_and_the_route(module: str) -> None:
    source = (STATIC / module).read_text()
    for operation in SENT_BY[module]:
        method, path = operation.split()
        word = path.rstrip("/*").rpartition("/")[2]
        assert re.search(_SENDERS[method], source), operation
        assert re.search(rf"['`/]{word}['`/]|\b{word.removesuffix('s')}Path\(", source), operation
