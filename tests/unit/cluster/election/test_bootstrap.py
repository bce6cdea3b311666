from __future__ import annotations

from dkronpy.cluster.election.election import FIRST_WARNING, PATIENCE, REPEAT_WARNING, Bootstrap


def test_missing_servers_are_logged_once_and_then_rarely() -> None:
    bootstrap = Bootstrap(3, 0)
    bootstrap.update(["n2", "n1"], 0, led=False)
    assert bootstrap.fault == "waits for 3 servers, sees 2: n1, n2"
    assert [bootstrap.warning(now) for now in (0, FIRST_WARNING, 60)] == [None, bootstrap.fault, None]
    assert bootstrap.warning(FIRST_WARNING + REPEAT_WARNING) == bootstrap.fault


def test_completes_once_every_server_has_been_seen() -> None:
    bootstrap = Bootstrap(2, 0)
    bootstrap.update(["n1", "n2"], 0, led=False)
    bootstrap.update(["n1"], 1, led=False)
    assert (bootstrap.done, bootstrap.complete, bootstrap.fault) == (True, True, None)


def test_an_existing_cluster_only_waits_briefly() -> None:
    bootstrap = Bootstrap(3, 0)
    bootstrap.update(["n1", "n2"], PATIENCE - 0.1, led=True)
    assert not bootstrap.done
    bootstrap.update(["n1", "n2"], PATIENCE, led=True)
    assert (bootstrap.done, bootstrap.complete, bootstrap.fault) == (True, False, None)
