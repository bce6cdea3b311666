"""Which processes belong to an execution."""

import os
import subprocess

import pytest

from dkronpy.runner.system import process
from dkronpy.runner.system.process import MainProcess, ProcessInfo, find_process, find_process_tree, list_processes


def made(pid: int, parent: int = 1, group: int = 0, session: int = 0, ticks: int = 5) -> ProcessInfo:
    return ProcessInfo(pid, parent, group or pid, session or group or pid, ticks, True)


LEADER = made(100)
MEMBER = made(101, parent=100, group=100)
ORPHAN = made(102, parent=1, group=100)
OWN_GROUP = made(103, parent=1, group=103, session=100)
OWN_SESSION = made(104, parent=101)
GRANDCHILD = made(105, parent=104)
STRANGER = made(106)
ALL = [made(1, parent=0), STRANGER, GRANDCHILD, OWN_SESSION, OWN_GROUP, ORPHAN, MEMBER, LEADER]


def test_group_session_and_descendants():
    found = find_process_tree(ALL, MainProcess(100, 4, 5))
    assert found[0] == LEADER
    assert set(found) == {LEADER, MEMBER, ORPHAN, OWN_GROUP, OWN_SESSION, GRANDCHILD}


def test_finds_child_processes_after_the_main_process_has_ended():
    assert set(find_process_tree(ALL[:-1], MainProcess(100, 4, 5))) == {
        MEMBER,
        ORPHAN,
        OWN_GROUP,
        OWN_SESSION,
        GRANDCHILD,
    }


def test_a_later_process_with_the_same_pid_does_not_belong():
    assert find_process_tree(ALL, MainProcess(100, 3, 4)) == []
    assert find_process_tree(ALL, MainProcess(100, 6, 7)) == []


def test_marked_processes_belong(monkeypatch: pytest.MonkeyPatch):
    monkeypatch.setattr(process, "_has_variable", lambda pid, text: (pid, text) == (106, b"DKRON_RUN=spool-run"))
    assert set(find_process_tree(ALL, MainProcess(900, 5, 5), "spool-run")) == {STRANGER}
    assert find_process_tree(ALL, MainProcess(900, 5, 5), "spool") == []


def test_finding_this_process():
    own = find_process(os.getpid())
    assert own is not None
    assert (own.parent, own.group, own.session) == (os.getppid(), os.getpgrp(), os.getsid(0))
    assert own.alive
    assert own.pid in {p.pid for p in list_processes()}
    assert find_process(2**22 + 1) is None


def test_a_name_with_parentheses_and_spaces():
    with subprocess.Popen(
        ["python3", "-c", "open('/proc/self/comm', 'w').write(') R 1 (x'); print(flush=True); input()"],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as child:
        assert child.stdout is not None
        child.stdout.readline()
        found = find_process(child.pid)
        assert found is not None
        assert found.parent == os.getpid()
        child.communicate(b"\n")


def test_a_pipe_is_reopened_although_the_process_closes_another_descriptor(monkeypatch: pytest.MonkeyPatch):
    with subprocess.Popen(["sh", "-c", "exec <&-; echo closed; kill -STOP $$"], stdout=subprocess.PIPE) as child:
        try:
            assert child.stdout.readline() == b"closed\n"
            inode = os.fstat(child.stdout.fileno()).st_ino
            with monkeypatch.context() as patch:
                patch.setattr(os, "listdir", lambda _: ["0", "1"])  # as they were before it closed its input
                pipe = process.reopen_pipe([find_process(child.pid)], inode)
        finally:
            child.kill()
    with open(pipe) as reopened:
        assert os.fstat(reopened.fileno()).st_ino == inode
