"""A text on a host is strict, and each advice about a value in it gives the value as it is."""

import pytest

from dkronpy.core.model.runs.stops import explain_stop
from tests.support.executors import saved
from tests.support.executors.sshd import Sshd
from tests.support.servers import shared

pytestmark = pytest.mark.needs("sshd")


@pytest.fixture
def host(tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    server = shared(Sshd)
    known = server.public(server.host_key)
    return {"host": f"{server.user}@{server.address}", "key": str(server.key), "known_hosts": known}


async def test_a_text_stops_and_stays_out_of_the_process_list(host, capsys):
    text = "cat\ntr '\\0' ' ' < /proc/$$/cmdline # hunter2\nfalse | cat\necho on"
    assert await saved.run(saved.save("ssh", host | {"command": text, "input": "in\n"})) == 1
    output = capsys.readouterr().out
    assert output.startswith("in\nbash ")
    assert "hunter2" not in output
    assert explain_stop(text, output) == "line 3 failed with exit code 1 in `false`: false | cat"


@pytest.mark.parametrize(
    ("command", "shell", "advices"),
    [
        ("printf %s {{var: WHO}}", True, ['write "$WHO"']),
        ("printf %s {{var: WHO}}", False, ['write "$WHO"', "set executor_config.shell to true"]),
        ('printf %s "$WHO"', False, ["set executor_config.shell to true"]),
    ],
)
async def test_an_advice_gives_the_value_as_it_is(host, capsys, command, shell, advices):
    refusal = saved.refusal("ssh", host | {"command": command, "shell": shell})
    assert all(advice in refusal for advice in advices)
    assert await saved.run(saved.save("ssh", host | {"command": 'printf %s "$WHO"', "shell": True})) == 0
    assert capsys.readouterr().out == saved.WHO
