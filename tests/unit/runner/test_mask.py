"""Secrets in output are masked, however they arrive."""

import base64

import pytest
from hypothesis import given
from hypothesis import strategies as st

from dkronpy.core.values.masked_data import mark_masks
from dkronpy.runner.secret_values import SecretMask, encrypt_secrets, restore_mask

KEY = "-----BEGIN KEY-----\nMIIEowIBAAKCAQEA\n  fa17\n}\n-----END KEY-----\n"


def masked(output: bytes, *secrets: str, at_once: int = 1) -> bytes:
    """Feed the output in pieces, and return what is shown."""
    mask = SecretMask(secrets)
    pieces = [output[start : start + at_once] for start in range(0, len(output), at_once)]
    return b"".join(map(mask.feed, pieces)) + mask.feed(b"", last=True)


@pytest.mark.parametrize("at_once", [1, 3, 100])
@pytest.mark.parametrize(
    ("output", "shown"),
    [
        ("the password is hunter2.\n", "the password is ***.\n"),
        ("hunter2", "***"),
        ("hunter", "hunter"),
        ("hunthunter2hunter2", "hunt******"),
        ("Stadt Köln", "Stadt ***"),
        (KEY, "***\n***\n  ***\n}\n***\n"),
    ],
)
def test_secrets_are_masked(output: str, shown: str, at_once: int) -> None:
    assert masked(output.encode(), "hunter2", "Köln", KEY, at_once=at_once).decode() == shown


@pytest.mark.parametrize(
    ("output", "shown"),
    [(b"a hun", b"a hun"), (b"a hunt", b"a ***"), (b"a hunter2-an", b"a ***"), (b"a hunt.", b"a hunt.")],
)
def test_output_that_breaks_off_hides_the_beginning_of_a_secret(output: bytes, shown: bytes) -> None:
    mask = SecretMask(["hunter2", "er2-and-more"])
    assert mask.feed(output) + mask.cut_off() + mask.feed(b"", last=True) == shown


@pytest.mark.parametrize(
    ("pieces", "shown"),
    [([b"ter2 hunter2 ter2"], b" *** ter2"), ([b"", b"nt", b"er2."], b"."), ([b"nt", b"h ter2"], b"nth ter2")],
)
def test_a_restored_mask_leaves_out_the_rest_of_a_secret(pieces: list[bytes], shown: bytes) -> None:
    mask = restore_mask(*encrypt_secrets(["hunter2"]))
    assert mask is not None
    assert b"".join(map(mask.feed, pieces)) + mask.feed(b"", last=True) == shown


def test_the_longer_of_two_secrets_is_masked_whole() -> None:
    assert masked(b"secret-and-more secret-and", "secret", "secret-and-more") == b"*** ***-and"
    assert masked(b"abcdefgh", "abcdef", "efgh") == b"***"


@pytest.mark.parametrize("user", ["", "u", "me", "root"])
@pytest.mark.parametrize("encode", [base64.b64encode, base64.urlsafe_b64encode])
def test_base64_is_masked_as_part_of_other_text(user: str, encode) -> None:
    secret = "pa?>ss~~word\xff"
    shown = masked(b"Basic " + encode(f"{user}:{secret}:x".encode()), secret)
    assert b"***" in shown
    assert len(shown) - len(b"Basic ***") <= len(encode(f"{user}:  :x".encode()))


@pytest.mark.parametrize(
    ("data", "shown"),
    [
        ('{"pin":12345,"ok":true,"n":[1,-2.5,null]}', '{"pin":"***","ok":true,"n":[1,-2.5,null]}'),
        (r'{"a \"b\\c":"x a \"b\\c\n"}', r'{"***":"x ***\n"}'),
        (r'["\"","\\",",12345:","ä"]', r'["\"","\\",",***:","ä"]'),
        ("9" * 4200, "9" * 4200),
        ("", ""),
    ],
)
def test_masked_json_is_still_json(data: str, shown: str) -> None:
    assert SecretMask(["12345", 'a "b\\c']).mask_json(data) == mark_masks(shown)


def test_a_secret_that_is_json_itself_is_masked() -> None:
    compact = '{"user":"bot","password":"hunter2-hunter2"}'
    for secret in (
        compact,
        '{"user": "bot", "password": "hunter2-hunter2"}',
        '{\n  "user": "bot",\n  "password": "hunter2-hunter2"\n}\n',
    ):
        assert SecretMask([secret]).mask_json(f'{{"login":{compact}}}') == mark_masks('"***"')


def test_a_long_repetitive_secret_is_masked_as_a_whole() -> None:
    assert SecretMask(["a" * 20_000]).feed(b"x" + b"a" * 1_000_000 + b"y", last=True) == b"x***y"


def test_short_secrets_are_shown() -> None:
    assert masked(b"abc", "abc") == b"abc"


@given(
    st.text("ab", max_size=40).map(str.encode),
    st.lists(st.text("ab", min_size=4, max_size=6), max_size=3),
    st.integers(1, 9),
)
def test_pieces_make_no_difference(output: bytes, secrets: list[str], at_once: int) -> None:
    whole = masked(output, *secrets, at_once=100)
    assert masked(output, *secrets, at_once=at_once) == whole
    assert not any(secret.encode() in whole for secret in secrets)
