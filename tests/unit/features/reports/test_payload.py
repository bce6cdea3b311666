"""The payloads of webhooks: what Dkron's documentation shows works, and values stay text."""

import json
from urllib.parse import parse_qs

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.features.reports.receivers import render
from dkronpy.features.reports.report import DkronReport

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
URL = "http://hooks.example/x"
JSON = {"content-type": "application/json; charset=utf-8"}
ENDED = Execution(
    "backup", 1_562_632_200_000_000_000, 1, "n1", ExecutionState.SUCCESS, started=10**9, finished=2 * 10**9
)
outputs = st.text(st.characters(exclude_categories=["Cs"]))


@pytest.mark.parametrize("headers", [{}, FORM])
@given(output=outputs)
@example(output='{"a": "b&c=d+e%20"}\n\t\\')
def test_a_form_for_slack(headers, output):
    template = 'payload={"text": "{{.Output}}", "channel": "#foo"}'
    body, sent = render(template, headers, URL, DkronReport(ENDED, output))
    assert sent == FORM
    (payload,) = parse_qs(body.decode(), strict_parsing=True)["payload"]
    assert json.loads(payload) == {"text": output, "channel": "#foo"}


@pytest.mark.parametrize("headers", [{}, JSON])
@given(output=outputs)
def test_json(headers, output):
    body, sent = render('{"text":"{{.Output}}","ok":{{.Success}}}', headers, URL, DkronReport(ENDED, output))
    assert json.loads(body) == {"text": output, "ok": True}
    assert sent == (headers or {"Content-Type": "application/json"})


def test_json_that_begins_with_an_action():
    template = '{{if eq .Success "true"}}{"text":"{{.Output}}"}{{end}}'
    assert json.loads(render(template, JSON, URL, DkronReport(ENDED, 'a"\n'))[0]) == {"text": 'a"\n'}


@given(output=outputs)
def test_a_form_without_json(output):
    body, _ = render("job={{.JobName}}&output={{.Output}}", FORM, URL, DkronReport(ENDED, output))
    assert parse_qs(body.decode(), keep_blank_values=True) == {"job": ["backup"], "output": [output]}


def test_nobody_is_mentioned_in_slack():
    body, _ = render(
        '{"text":"{{.Output}}"}', {}, "https://hooks.slack.com/services/x", DkronReport(ENDED, "a<b>&<!channel>")
    )
    assert json.loads(body) == {"text": "a&lt;b&gt;&amp;&lt;!channel&gt;"}


def test_nobody_is_mentioned_in_other_chats():
    body, _ = render('{"text":"{{.Output}}"}', {}, URL, DkronReport(ENDED, "<!channel> @all <b> me@here.org"))
    assert json.loads(body) == {"text": "<\u200b!channel> @\u200ball <b> me@here.org"}


def test_plain_text_is_not_escaped():
    body, sent = render("token\n{{ .JobName }}\n{{ .Output }}", {"X-Key": "a"}, URL, DkronReport(ENDED, 'a"&\n'))
    assert (body, sent) == (b'token\nbackup\na"&\n', {"X-Key": "a"})


@pytest.mark.parametrize(("error", "line"), [("", "exit status 3"), ("sh: not found", "sh: not found")])
def test_the_output_of_a_failure_begins_with_its_reason(error, line):
    failed = Execution("backup", 1, 1, "n1", ExecutionState.FAILED, exit_code=3, error=error)
    assert render("{{.Output}}", {}, URL, DkronReport(failed, "boom\n"))[0].decode() == f"{line}\nboom\n"


def test_the_text_of_a_report():
    failed = Execution("backup", ENDED.run_id, 1, "n2", ExecutionState.FAILED, started=10**9, finished=3 * 10**9)
    body, _ = render("{{.Report}}", {}, URL, DkronReport(ENDED, "done\n", [ENDED, failed], "s1"))
    assert body.decode() == (
        "Executed: backup\n"
        "Reporting node: s1\n"
        "Start time: 1970-01-01 00:00:01 +0000 UTC\n"
        "End time: 1970-01-01 00:00:02 +0000 UTC\n"
        "Success: true\n"
        "Node: n1\n"
        "Output: done\n\n"
        "Execution group: 1562632200000000000\n"
        "\t[Node]: n1 [Start]: 1970-01-01 00:00:01 +0000 UTC [End]: 1970-01-01 00:00:02 +0000 UTC [Success]: true\n"
        "\t[Node]: n2 [Start]: 1970-01-01 00:00:01 +0000 UTC [End]: 1970-01-01 00:00:03 +0000 UTC [Success]: false\n"
    )
