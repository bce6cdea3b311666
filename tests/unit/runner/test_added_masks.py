"""`::add-mask::` in output that arrives in pieces."""

import re

import pytest

from dkronpy.runner.spool import SpoolOutput

OUTPUT = b"a::b\n+ echo ::add-mask::hunter22 \r\nx hunter22 y\n::add-mask::swordfish"


def test_it_does_not_matter_where_the_output_is_split(tmp_path):
    for size in range(1, len(OUTPUT) + 1):
        output = SpoolOutput(tmp_path)
        output.hold()
        calls = []
        output.on_mask_added = lambda calls=calls: calls.append(1)
        for start in range(0, len(OUTPUT), size):
            output.append(OUTPUT[start : start + size])
        output.close()
        assert (output.tail, calls) == (b"a::b\n+ echo ::add-mask::***\nx *** y\n::add-mask::***", [1])
        assert output.mask.mask_text("swordfish") == "***"


LINE = "MIIEvQIBADANBgkqhkiG9w0BAQEFAASCBKcwggSjAgEAAoIBAQC7VJTUt9Us8cKj"
PEM = f"-----BEGIN PRIVATE KEY-----\n{LINE}\nshort\n-----END PRIVATE KEY-----"
VALUES = {
    "pem": PEM,
    "with its certificate": f"{PEM.replace('PRIVATE KEY', 'CERTIFICATE')}\n{PEM}",
    "pgp": f"-----BEGIN PGP PRIVATE KEY BLOCK-----\nComment: a\n\n{LINE}\n=abcd\n-----END PGP PRIVATE KEY BLOCK-----",
    "json": '{\n  "user": {\n    "name": "robot"\n  },\n  "key": "hunter22"\n}',
    "base64": f"{LINE}\n{LINE[::-1]}\nabcdef==",
    "yaml": "apiVersion: v1\nusers:\n- name: robot\n  user:\n    token: hunter22",
    "ini": "[default]\naccess_key = hunter22\n\n[other]\naccess_key = swordfish",
    "environment": "DB_USER=robot\nDB_PASSWORD=hunter22",
    "one line of base64": LINE,
    "a bracket": "{hunter22",
}


def printed(tmp_path, text: str, size: int) -> str:
    output = SpoolOutput(tmp_path)
    output.hold()
    output.on_mask_added = lambda: None
    for start in range(0, len(text), size):
        output.append(text[start : start + size].encode())
    output.close()
    return output.tail.decode()


@pytest.mark.parametrize("size", [1, 7, 1000])
@pytest.mark.parametrize("value", VALUES.values(), ids=VALUES)
def test_all_lines_of_a_value_are_masked_and_no_others(tmp_path, value, size):
    at_once = f"::add-mask::{value}\n"
    line_by_line = "".join(f"::add-mask::{line}\n" for line in value.split("\n"))
    for commands in (at_once, line_by_line):
        shown = printed(tmp_path, f"{commands}deployed\n{value}\ndone", size)
        assert re.findall(r"\w+", shown.replace("::add-mask::", "")) == ["deployed", "done"]
        assert printed(tmp_path, f"{commands}done", size).endswith("\ndone")


def test_a_key_that_is_cut_off_stays_hidden(tmp_path):
    assert printed(tmp_path, f"::add-mask::{PEM[:50]}", 1000) == "::add-mask::***\n***"
