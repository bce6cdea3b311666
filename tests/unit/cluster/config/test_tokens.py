"""The token file."""

import hashlib

import pytest

from dkronpy.cluster.config import FileToken, SettingsError, TokenScope, load
from dkronpy.cluster.config.tokens import read_tokens
from tests.support.mentions import Mentions

LONG = "0123456789abcdef"


@pytest.fixture
def file(tmp_path):
    path = tmp_path / "tokens"

    def make(content):
        path.write_bytes(content.encode() if isinstance(content, str) else content)
        path.chmod(0o600)
        return path

    return make


def digest(token):
    return hashlib.sha256(token.encode()).digest()


def test_tokens(file):
    found = read_tokens(file(f"# all of them\nread {LONG}r\n\n  write\t{LONG}w deploy # of the pipeline\r\n"))
    assert found.problems == found.warnings == ()
    assert found.tokens == (
        FileToken(TokenScope.READ, "token-2", digest(f"{LONG}r")),
        FileToken(TokenScope.WRITE, "deploy", digest(f"{LONG}w")),
    )
    assert LONG not in repr(found)


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "contains no tokens"),
        ("# nothing", "contains no tokens"),
        ("\nread", "line 2: after the scope"),
        ("read a b c", "line 1: after the scope"),
        ("read gehéim", "line 1: after the scope"),
        (f"wirte {LONG}", "line 1: … first word … write?"),
        (LONG, "line 1: … first word … read|write TOKEN"),
        (f"read {LONG}\nwrite {LONG}", "line 2: same … line 1"),
        (b"\nread \xff", "line 2 … UTF-8"),
        ('read "two words"', "line 1: after the scope"),
    ],
)
def test_problems_name_the_line_and_never_the_token(file, content, message):
    path = file(content)
    found = read_tokens(path)
    (problem,) = found.problems
    assert problem == Mentions(message)
    assert problem.startswith(str(path))
    assert LONG not in problem
    with pytest.raises(SettingsError, match=r"^--http-token-file: "):
        load(["--http-token-file", str(path)], {}, search=[])


def test_a_comment_begins_after_white_space(file):
    token = "s3cretPassw0rd!xyz#2026"
    for line in (f'write "{token}" deploy # for it', f"WRITE '{token}' 'deploy'"):
        found = read_tokens(file(line))
        assert (found.tokens, found.problems, found.warnings) == (
            (FileToken(TokenScope.WRITE, "deploy", digest(token)),),
            (),
            (),
        )
    assert read_tokens(file(f"write {token} deploy#2")).tokens == (
        FileToken(TokenScope.WRITE, "deploy#2", digest(token)),
    )


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_tokens_as_windows_saves_them(file, encoding):
    found = read_tokens(file(f"read {LONG} Zürich\r\nwrite {LONG}w\r\n".encode(encoding)))
    assert found.problems == found.warnings == ()
    assert [token.name for token in found.tokens] == ["Zürich", "token-2"]


def test_file_that_others_can_read(file):
    path = file(f"read {LONG}")
    path.chmod(0o640)
    assert load(["--http-token-file", str(path)], {}, search=[]).warnings == (
        Mentions(f"{path}: … 640 … chmod 600 {path}"),
    )


def test_file_of_another_user_for_the_group_of_the_agent(file, monkeypatch):
    """This is how the Helm chart mounts the tokens."""
    path = file(f"read {LONG}")
    monkeypatch.setattr("os.geteuid", lambda: path.stat().st_uid + 1)
    path.chmod(0o440)
    assert read_tokens(path).warnings == ()
    path.chmod(0o444)
    assert read_tokens(path).warnings == (Mentions(f"444 … chmod 640 {path}"),)


def test_short_token(file):
    found = read_tokens(file("write short"))
    assert len(found.tokens) == 1
    assert found.warnings[0] == Mentions("line 1: … guess")


def test_the_name_before_the_token(file):
    assert read_tokens(file(f"write deploy {LONG}")).warnings[0].endswith("write the token first")


def test_no_file(tmp_path):
    with pytest.raises(SettingsError, match=r"--http-token-file: .*/none: can't be read: No such file or directory"):
        load(["--http-token-file", str(tmp_path / "none")], {}, search=[])
    assert "Is a directory" in read_tokens(tmp_path).problems[0]


def test_a_missing_home_directory():
    with pytest.raises(SettingsError, match=r"^--http-token-file: .*no such home directory[^\n]*$"):
        load(["--http-token-file", "~no-such-user/tokens"], {}, search=[])
