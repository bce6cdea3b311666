"""The metrics of a server and the exporter are well formed, documented and quickly written."""

import dataclasses
import json
import re
import subprocess
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import pytest
import yaml
from prometheus_client.parser import text_string_to_metric_families

from dkronpy.cluster.metrics.exporter import Exporter
from dkronpy.cluster.metrics.job_metrics import JobMetricsRenderer, JobRow, add_to_digest
from dkronpy.cluster.metrics.node import Metrics
from dkronpy.core.model.job_state import JobState
from dkronpy.core.model.nodes.messages import ExecutionEnded
from dkronpy.core.model.runs.execution import Execution, ExecutionState
from dkronpy.core.model.runs.statistics import JobStatistics, RunStatistics
from dkronpy.core.options.checks import CheckStatus
from dkronpy.core.planner.batch import Batch
from dkronpy.storage.history.contract import HistoryError
from tests.support.agents.metrics import FIGURES, LAST, T0, VALUES, leading, row, served
from tests.support.storage.memory_history import MemoryHistory

ROOT = Path(__file__).parents[4]


async def exported(**options: Any) -> str:
    history = MemoryHistory()
    await history.open()
    digest = add_to_digest(b"", VALUES)
    await history.write_statistics([JobStatistics("job-1", 7, 5, FIGURES, LAST, digest, digest)])
    return (await Exporter(history, JobMetricsRenderer(**options), cache_time=120).exposition()).decode()


def samples(text: str) -> dict[tuple[str, frozenset[tuple[str, str]]], float]:
    return {
        (sample.name, frozenset(sample.labels.items())): sample.value
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }


def promtool(*arguments: str, given: str = "") -> tuple[int, str]:
    done = subprocess.run(["promtool", *arguments], input=given, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


@pytest.mark.needs("promtool")
async def test_promtool_accepts_the_metrics() -> None:
    for text in (await served(leading()), await served(Metrics()), await exported()):
        assert promtool("check", "metrics", given=text) == (0, "")


async def test_the_metrics_of_a_job() -> None:
    for text in (await served(leading()), await exported()):
        found = samples(text)
        of = frozenset({("job_name", "job-1")})
        assert found["dkron_runs_total", of] == 12
        assert (found["dkron_runs_success_total", of], found["dkron_runs_failure_total", of]) == (7, 5)
        dkrons = [found[f"dkron_job_executions_{end}_total", of] for end in ("succeeded", "failed")]
        assert dkrons == [7, 5]
        outcomes = {
            outcome: found["dkron_job_executions_total", of | {("outcome", outcome)}]
            for outcome in ("success", "failed", "timed_out", "killed", "lost")
        }
        assert outcomes == {"success": 7, "failed": 1, "timed_out": 2, "killed": 1, "lost": 1}
        assert found["dkron_run_duration_seconds_sum", of] == 5.5
        assert found["dkron_run_latency_seconds_count", of] == 11
        assert found["dkron_run_duration_seconds", of | {("quantile", "0.5")}] == 0.5
        assert found["dkron_last_run_exit_code", of] == 3
        assert found["dkron_last_run_schedule_time", of] == T0 / 1e9
        assert found["dkron_last_run_start_time", of] == (T0 + 5_000_000) / 1e9
        assert found["dkron_last_run_stop_time", of] == (T0 + 505_000_000) / 1e9
        assert found["dkron_run_cpu_seconds_total", of] == 2.5
        assert found["dkron_last_run_max_memory_bytes", of] == 96 << 20
    running = frozenset({("job_name", "job-1"), ("run_id", f"{T0}-1-n1")})
    found = samples(await served(leading()))
    assert found["dkron_running_run_schedule_time", running] == T0 / 1e9
    assert found["dkron_running_run_start_time", running] == (T0 + 1_000_000) / 1e9
    assert found["dkron_groups_in_flight", frozenset()] == 1


async def test_exports_dsaris_metric_names() -> None:
    runs = "run_count run_success_count run_failure_count run_duration_seconds run_latency_seconds"
    last = "last_run_exit_code last_run_schedule_time last_run_start_time last_run_stop_time"
    expected = set(f"{runs} {last} time exporter_collect_seconds version_info".split(" "))
    for text, more in (
        (await served(leading(dsari_names=True)), {"running_run_schedule_time", "running_run_start_time"}),
        (await exported(dsari=True), set[str]()),
    ):
        named = {name for name, _ in samples(text) if name.startswith("dsari_")}
        named -= {name for name in named if name.endswith(("seconds_sum", "seconds_count"))}
        # The parser adds `_total` to every counter.
        assert {name.removeprefix("dsari_").removesuffix("_total") for name in named} == expected | more
        assert '\ndsari_run_count{job_name="job-1"} 12\n' in text
    assert "dsari" not in await served(leading())


async def test_dsaris_metrics_have_dsaris_names_of_jobs() -> None:
    """A copy of a job has the same name in dsari, but each series needs its own labels."""
    rows = [
        dataclasses.replace(row(name), dsari_name=theirs)
        for name, theirs in (
            ("nightly-report-copy", "Nightly Report"),
            ("nightly-report", "Nightly Report"),
            ("a", "b"),
        )
    ]
    rows.append(row("b"))
    text = JobMetricsRenderer(dsari=True)
    found = samples("".join(text.render(rows, [Execution("nightly-report", 1, 1, "n", fire=1, started=2)])))

    def names(metric: str) -> list[str]:
        return [dict(labels)["job_name"] for name, labels in found if name == metric]

    assert names("dsari_run_count_total") == ["nightly-report-copy", "Nightly Report", "a", "b"]
    assert names("dkron_runs_total") == ["nightly-report-copy", "nightly-report", "a", "b"]
    assert names("dsari_running_run_start_time") == ["Nightly Report"]
    assert names("dkron_running_run_start_time") == ["nightly-report"]
    assert 'dsari_run_count{job_name="Nightly Report"}' in "".join(text.render(rows[:1], ())), "the original is gone"


async def test_only_the_leader_exports_the_cluster() -> None:
    metrics = leading()
    metrics.leader_view = None
    names = {name for name, _ in samples(await served(metrics))}
    assert "dkron_leader" in names
    assert not {name for name in names if re.match(r"dkron_(run|last|job|cursor|queued|groups|waiting|time)", name)} - {
        "dkron_running_executions"
    }


async def test_nodes_drains_the_pause_and_alarms() -> None:
    found = samples(await served(leading()))
    states = {frozenset({("node", "n1"), ("state", "alive")}), frozenset({("node", "n2"), ("state", "failed")})}
    assert {labels for name, labels in found if name == "dkron_node_state"} == states
    assert found["dkron_node_drained_seconds", frozenset({("node", "n1")})] == 60
    assert found["dkron_node_clock_offset_seconds", frozenset({("node", "n2")})] == -3.5
    assert found["dkron_paused_seconds", frozenset()] == 30
    assert {labels: value for (name, labels), value in found.items() if name == "dkron_alarm_seconds"} == {
        frozenset({("alarm", "disk-n1")}): 90
    }
    assert found["dkron_jobs_in_outage", frozenset()] == 1


async def test_an_order_that_never_arrived_counts_as_missed() -> None:
    metrics = Metrics()
    dispatched = Execution("a", T0, 1, "n1", ExecutionState.DISPATCHED)
    metrics.record_batch(Batch(decided=[dispatched]))
    metrics.record_batch(
        Batch(results=[(Execution("a", T0, 1, "n1", ExecutionState.MISSED, reason="no_target"), None)])
    )
    found = samples(await served(metrics))
    assert found["dkron_fires_total", frozenset({("outcome", "run"), ("reason", "")})] == 1
    assert found["dkron_fires_total", frozenset({("outcome", "missed"), ("reason", "no_target")})] == 1


def test_waiting_for_a_place_is_no_slow_dispatch() -> None:
    """A run waited 70 s for its concurrency group, and another started 3 s late without a reason."""
    metrics, second = Metrics(), 10**9
    waited = Execution(
        "a", T0, 1, "n1", ExecutionState.SUCCESS, fire=T0, not_before=T0 + 70 * second, waited_for="group_full",
        started=T0 + 71 * second, finished=T0 + 80 * second,
    )  # fmt: skip
    slow = Execution(
        "b", T0, 1, "n1", ExecutionState.SUCCESS, fire=T0, started=T0 + 3 * second, finished=T0 + 4 * second
    )
    report = ExecutionEnded(slow.key, ExecutionState.SUCCESS, None, T0)
    metrics.record_batch(Batch(results=[(waited, report), (slow, report)]))
    assert metrics.registry.get_sample_value("dkron_lateness_seconds_sum") == 74
    assert metrics.registry.get_sample_value("dkron_dispatch_seconds_sum") == 4


async def test_the_results_of_the_newest_run_of_a_check() -> None:
    """A check that picks one of several nodes has no result on the others."""
    metrics = leading()
    assert metrics.leader_view is not None
    metrics.leader_view.scheduler.states["job-2"] = JobState(adopted=1, status_run_id=T0 + 2)
    for group, node, status in (
        (T0 + 2, "n2", CheckStatus.OK),
        (T0 + 1, "n1", CheckStatus.CRITICAL),
        (T0 + 1, "n2", CheckStatus.WARNING),
    ):
        metrics.checks.add(Execution("job-2", group, 1, node, ExecutionState.SUCCESS, finished=T0, check=status), b"")
    found = {labels: value for (name, labels), value in samples(await served(metrics)).items() if "check_st" in name}
    assert found == {frozenset({("job_name", "job-2"), ("node", "n2")}): 0}


def test_names_with_quotes() -> None:
    text = "".join(
        JobMetricsRenderer().render([row('a "b"\\c\n')], [Execution('a "b"\\c\n', 1, 1, "n", fire=1, started=2)])
    )
    assert samples(text)["dkron_runs_total", frozenset({("job_name", 'a "b"\\c\n')})] == 12


def test_missed_runs() -> None:
    """The exporter does not know missed runs, and does not export them."""
    rows = [JobRow("nowhere", 0, 0, RunStatistics(), None, missed=3), JobRow("unknown", 0, 0, RunStatistics(), None)]
    found = samples("".join(JobMetricsRenderer().render(rows, ())))
    missed = {labels: value for (name, labels), value in found.items() if name == "dkron_runs_missed_total"}
    assert missed == {frozenset({("job_name", "nowhere")}): 3}


def test_the_quantiles_of_few_runs() -> None:
    figures = RunStatistics()
    for seconds in (1, 2, 4):
        figures = figures.with_observation(seconds * 10**9, seconds * 10**8, digested=0)
    found = samples("".join(JobMetricsRenderer([0.5, 0.75]).render([JobRow("a", 3, 0, figures, None)], ())))
    for metric, unit in (("dkron_run_duration_seconds", 1), ("dkron_run_latency_seconds", 0.1)):
        for quantile, value in (("0.5", 2), ("0.75", 3)):
            seen = found[metric, frozenset({("job_name", "a"), ("quantile", quantile)})]
            assert seen == pytest.approx(value * unit)


def test_only_changed_rows_of_ten_thousand_jobs_are_rewritten(monkeypatch: pytest.MonkeyPatch) -> None:
    """The goal is 500 ms on an idle machine."""
    rows = [row(f"job-{number}") for number in range(10_000)]
    text = JobMetricsRenderer()
    begun = time.process_time()
    first = "".join(text.render(rows, ()))
    assert len(first) > 10_000_000
    assert time.process_time() - begun < 1.5
    changed = [*rows[:-1], row("job-9999")]
    written: list[str] = []
    whole = text._lines
    monkeypatch.setattr(text, "_lines", lambda row, name: (written.append(row.job), whole(row, name))[1])
    assert "".join(text.render(changed, ())) == first
    assert written == ["job-9999"], "unchanged rows should be reused"


async def test_the_exporter_caches_its_metrics() -> None:
    history, clock = MemoryHistory(), [0.0]
    await history.open()
    exporter = Exporter(history, JobMetricsRenderer(), cache_time=120, clock=lambda: clock[0])

    async def runs() -> float | None:
        return samples((await exporter.exposition()).decode()).get(("dkron_runs_total", frozenset({("job_name", "a")})))

    assert await runs() is None
    await history.write_statistics([JobStatistics("a", 1, 0, RunStatistics(0, 1))])
    clock[0] = 119
    assert await runs() is None
    clock[0] = 120
    assert await runs() == 1
    await history.write_statistics([JobStatistics("a", 2, 0, RunStatistics(0, 2))])
    await history.close()
    assert await runs() == 1
    clock[0] = 300
    try:
        await runs()
    except HistoryError:
        await history.open()
    assert await runs() == 2


def expressions(node: Any) -> Iterable[str]:
    """Yield all objects in a dashboard."""
    if isinstance(node, dict):
        for key, value in node.items():
            if key == "expr":
                yield value
            else:
                yield from expressions(value)
    elif isinstance(node, list):
        for value in node:
            yield from expressions(value)


@pytest.mark.needs("promtool")
async def test_alerts_and_the_dashboard_use_existing_metrics(tmp_path: Path) -> None:
    deploy = ROOT / "deploy"
    dashboard = json.loads((deploy / "grafana" / "dkron.json").read_text())
    asked = [text.replace("$__rate_interval", "5m").replace("$__range", "1h") for text in expressions(dashboard)]
    assert len(asked) > 15
    rules = tmp_path / "rules.yml"
    records = [{"record": f"panel:{number}", "expr": text} for number, text in enumerate(asked)]
    rules.write_text(yaml.safe_dump({"groups": [{"name": "panels", "rules": records}]}))
    alerts = [deploy / "prometheus" / "alerts.yml"]
    assert promtool("check", "rules", "--lint-fatal", str(rules), *map(str, alerts))[0] == 0
    code, said = promtool("test", "rules", *(str(path.with_stem(f"{path.stem}_test")) for path in alerts))
    assert code == 0, said
    named = {name for name, _ in samples(await served(leading()))}
    for text in (*asked, *(path.read_text() for path in alerts)):
        assert set(re.findall(r"\bdkron_\w+", text)) <= named, text


def test_every_alert_names_a_page_of_the_manual() -> None:
    groups = yaml.safe_load((ROOT / "deploy/prometheus/alerts.yml").read_text())["groups"]
    pages = {rule["annotations"]["runbook"] for group in groups for rule in group["rules"] if "alert" in rule}
    assert [page for page in pages if not (ROOT / page).is_file()] == []


def test_grafana_can_import_the_dashboard() -> None:
    """Ids are unique, no panel covers another, and tables join the columns that their queries return."""
    panels = json.loads((ROOT / "deploy" / "grafana" / "dkron.json").read_text())["panels"]
    assert len({panel["id"] for panel in panels}) == len({panel["title"] for panel in panels}) == len(panels)
    covered: set[tuple[int, int]] = set()
    for panel in panels:
        x, y, width, height = (panel["gridPos"][key] for key in "xywh")
        cells = {(column, row) for column in range(x, x + width) for row in range(y, y + height)}
        assert x + width <= 24
        assert covered.isdisjoint(cells), panel["title"]
        covered |= cells
        queries = [target["refId"] for target in panel["targets"]]
        assert len(set(queries)) == len(queries)
        for change in panel.get("transformations", ()):
            if change["id"] == "organize":
                assert change["options"]["renameByName"].keys() == {"job_name", *(f"Value #{id}" for id in queries)}


async def test_every_metric_is_documented() -> None:
    tables = [line for line in (ROOT / "docs/reference/metrics.md").read_text().splitlines() if line.startswith("|")]
    described = set(re.findall(r"`(d(?:kron|sari)_\w+)`", "".join(tables)))
    text = await served(leading(dsari_names=True)) + await exported(dsari=True)
    families = {family.name for family in text_string_to_metric_families(text)}
    families = {name for name in families if name.startswith(("dkron_", "dsari_")) and not name.endswith("_created")}
    totals = {name.removesuffix("_total") for name in described}
    assert totals == families


@pytest.mark.parametrize(("limit", "names"), [(None, {"job-1", "job-2"}), (1, {"job-1"})])
async def test_only_so_many_jobs_have_series(limit, names):
    found = samples(await served(leading(max_jobs=limit)))
    assert {dict(labels)["job_name"] for name, labels in found if name == "dkron_runs_total"} == names
    assert found["dkron_jobs", frozenset()] == 2
