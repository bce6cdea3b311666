"""A job's next run gets the directory that its last run has left empty."""

import os

import pytest

from dkronpy.runner import spare_directories
from dkronpy.runner.spare_directories import SpareDirectories


@pytest.fixture
def spares(tmp_path):
    os.chdir(tmp_path)
    os.mkdir("first")
    return SpareDirectories("spare")


def test_only_the_same_job_gets_it_and_only_once(spares):
    inode = os.stat("first").st_ino
    assert spares.put("a", "first")
    assert [spares.take("b", "other"), spares.take("a", "second"), spares.take("a", "third")] == [False, True, False]
    assert (sorted(os.listdir()), os.stat("second").st_ino) == (["second", "spare"], inode)


def test_files_and_links_are_left_for_packing(spares):
    os.symlink("first", "link")
    assert not spares.put("a", "link")
    os.mkdir("first/report")
    assert not spares.put("a", "first")
    assert os.listdir("spare") == []


def test_what_a_leftover_process_has_written_does_not_reach_the_next_run(spares):
    assert spares.put("a", "first")
    os.mkdir("spare/first/late")
    assert not spares.take("a", "second")
    assert (os.listdir(), os.listdir("spare")) == (["spare"], [])


def test_directories_expire_and_end_with_their_runner(spares, monkeypatch):
    monkeypatch.setattr(spare_directories, "_KEPT_SECONDS", -1)
    os.mkdir("second")
    assert spares.put("a", "first")
    assert spares.put("b", "second")
    assert os.listdir("spare") == ["second"]
    SpareDirectories("spare")
    assert os.listdir("spare") == []
