"""The limits and figures of a run's cgroup, with plain files in place of the controllers'."""

from pathlib import Path

import pytest

from dkronpy.core.model.runs.execution import ExecutionKey, ExecutionState, Usage
from dkronpy.runner.journal import Accepted
from dkronpy.runner.local_execution import LocalExecution
from dkronpy.runner.spool import SpoolOutput
from dkronpy.runner.supervisor import _explain_by_cgroup
from dkronpy.runner.system.cgroups import RunCgroup

LIMITS = {
    "memory.max": "1048576",
    "memory.swap.max": "0",
    "memory.oom.group": "1",
    "cpu.max": "25000 100000",
    "pids.max": "7",
    "cpu.weight.nice": "10",
}


def limited(path: Path) -> RunCgroup:
    return RunCgroup(path, 1 << 20, 0.25, 7, 10)


def replace_files(path: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (path / "new").write_text(text)
        (path / "new").rename(path / name)


def test_limits_come_back_with_their_controllers(tmp_path: Path) -> None:
    cgroup = limited(tmp_path)
    replace_files(tmp_path, dict.fromkeys((*LIMITS, "cgroup.max.depth"), ""))
    cgroup.create()
    assert (cgroup.read("pids.max"), cgroup.read("cpu.max")) == ("7", "")
    cgroup.complete_limits()
    assert {name: cgroup.read(name) for name in LIMITS} == LIMITS
    assert cgroup.limits_memory
    kept = [(tmp_path / name).rename(tmp_path / f"old-{name}") for name in LIMITS]  # so that no inode is used again
    replace_files(tmp_path, dict.fromkeys(LIMITS, ""))
    cgroup.complete_limits()
    assert [cgroup.read(name) for name in LIMITS] == [path.read_text() for path in kept]
    assert not cgroup.limits_memory, "the new controller doesn't count what the run had before"


def test_without_controllers_nothing_is_enforced(tmp_path: Path) -> None:
    cgroup = limited(tmp_path)
    replace_files(tmp_path, {"cgroup.max.depth": ""})
    cgroup.create()
    assert not cgroup.limits_memory
    assert cgroup.measure_usage(Usage(5, 6)) == Usage(5, 6)


def test_the_peak_leaves_out_cached_files(tmp_path: Path) -> None:
    held = "anon 0\nfile 700\nshmem 200\nslab_reclaimable 100\n"
    replace_files(tmp_path, {"cpu.stat": "usage_usec 3\n", "memory.peak": "1000\n", "memory.stat": held})
    assert limited(tmp_path).measure_usage(None) == Usage(3000, 400)
    assert limited(tmp_path).measure_usage(Usage(1, 450)) == Usage(3000, 450)


@pytest.mark.parametrize(
    ("files", "state", "words"),
    [
        ({"memory.events": "oom 1\noom_kill 2\n"}, ExecutionState.KILLED, "mem_limit of 1024 KiB"),
        ({"memory.events": "oom 0\noom_kill 1\n"}, ExecutionState.FAILED, "the node ran out of memory"),
        ({"pids.events": "max 1\n"}, ExecutionState.FAILED, "max_processes of 7"),
        ({"memory.events": "max 9\noom 0\noom_kill 0\n", "pids.events": "max 0\n"}, None, ""),
    ],
)
def test_a_failure_names_the_limit(
    tmp_path: Path, files: dict[str, str], state: ExecutionState | None, words: str
) -> None:
    replace_files(tmp_path, files)
    accepted = Accepted(
        "id", ExecutionKey("job", 1, 1, "node"), 0, process=True, timeout=0, grace=0, memory=1 << 20, processes=7
    )
    execution = LocalExecution(accepted, SpoolOutput(tmp_path), cgroup=limited(tmp_path))
    found, error = _explain_by_cgroup(execution) or (None, "")
    assert found is state
    assert words in error
