"""A job's file does what it looks like, also as Windows and editors save it."""

import pytest

from dkronpy.console.context import UsageError
from dkronpy.executors import found
from dkronpy.features.documents.files import read_files
from tests.support.valid_job import valid_job

found.installed()
SAVERS = {
    "unix": str.encode,
    "notepad": lambda text: text.replace("\n", "\r\n").encode("utf-8-sig"),
    "powershell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "no last newline": lambda text: text.rstrip("\n").encode(),
}


@pytest.fixture(params=SAVERS)
def read(request, tmp_path):
    def read(text):
        (path := tmp_path / "jobs.yml").write_bytes(SAVERS[request.param](f"# Größe 😀\n{text}\nname: a\n"))
        return valid_job(read_files(None, [str(path)])[0].value)

    return read


@pytest.mark.parametrize(
    ("text", "fix"),
    [
        ("command: ! grep -q ERROR log", "put the command in quotes"),
        ("command: notify #ops", "in quotes"),
        ("command: a\nenv:\n  PW: abc #def", "in quotes"),
        ("command: a\nenv:\n  COLOR: #ff0000", "in quotes"),
        ("command:\n  cd /tmp\n  touch a", "write |"),
        (r'command: "grep \bfoo"', "single quotes"),
        ('command: notify "build # 5"', "in quotes"),
        ("command:\n  - notify\n  - to #ops", "in quotes"),
        ("command: >\n  # keep a copy\n  cp a b", "write | instead"),
        ("script: >-\n  cd a  # first\n  make", "write | instead"),
        ("command: >\n  rsync a b\n    --delete", "indent all lines alike"),
        ("command: >\n  rsync a \\\n  b", "next word"),
        ("command: rsync a \\\n  b", "next word"),
        ("executor: sql\nexecutor_config:\n  statement: >\n    DELETE FROM a -- old\n    WHERE b", "comment"),
    ],
)
def test_a_command_that_yaml_changes_is_refused(read, text, fix):
    with pytest.raises(UsageError, match=r"line \d") as refusal:
        read(text)
    assert fix in str(refusal.value)


@pytest.mark.parametrize(
    ("text", "command"),
    [
        ("command: make  # it's nightly", "make"),
        ("command:\n  rsync a b\n  --delete", "rsync a b --delete"),
        ("command: '! grep a #b'", "! grep a #b"),
        ("command: >-\n  rsync a\n  'b # c' d\n  --delete # last", "rsync a 'b # c' d --delete # last"),
        ("command: >-\n  a &&\n    b \\\n    -c", "a &&\n  b \\\n  -c"),
        ("command: |-\n  a\n  b", "a\nb"),
        ("executor: docker\nexecutor_config:\n  image: a\n  command: >-\n    a\n      --b", "a\n  --b"),
        ('command: [cut, -d, ";", -f2, a]', "cut -d ';' -f2 a"),
        ('command: [tr, "|", ";"]', "tr '|' ';'"),
        ('command: [grep, -c, ">", a]', "grep -c '>' a"),
        ("$schema: a.json\nx-slow: &slow {command: a}\n<<: *slow", "a"),
    ],
)
def test_ordinary_commands_are_read(read, text, command):
    assert read(text).executor_config["command"] == command


def test_the_new_forms_are_read(read):
    job = read('description: Tidies\ncommand: a\ncwd: ~/a\nenv:\n  PATH: $PATH:/a\n  A: {file: /a}\n  B: "{{var: A}}"')
    assert (job.notes, job.executor_config["cwd"]) == ("Tidies", "~/a")
    assert job.executor_config["env"] == '{"PATH":"{{var: PATH}}:/a","A":"{{file: /a}}","B":"{{var: A}}"}'
