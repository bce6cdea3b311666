"""Files of variables, as people write them."""

import subprocess

import pytest

from dkronpy.core.values.env_file import parse_env_file


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("# c\n; c\n\n  A = b c  # d\n", "b c"),
        ("A=\nB=1", ""),
        ("A= # c", ""),
        ("A=#a#b==", "#a#b=="),
        ("A=http://h/?a=1&b=2", "http://h/?a=1&b=2"),
        ("A=-Xmx1g -Db=1", "-Xmx1g -Db=1"),
        ("export A=${NO:-b c} # d", "b c"),
        ("export A='$(b); ~'", "$(b); ~"),
        ("A=a\\\nb", "ab"),
        ("A='$HOME\n\\n # it'\\''s' # c", "$HOME\n\\n # it's"),
        ('A="a\\n\\"b\\" \\$HOME\nc"', 'a\n"b" $HOME\nc'),
        ("A=1\nA=${A}:$HOME:${NO:-2}", "1:/home:2"),
        ("dir=/srv\nB=b\nA=$dir/$B", "/srv/b"),
        ("A=${NO:-$HOME/a}", "/home/a"),
        ("A=5$", "5$"),
        ("A=${NO:-${HOME}}${NO-b}", "/homeb"),
        ("A=${NO}/a", "/a"),
        ("A=/lib:$A:$NO_PATH", "/lib::"),
        ("export B\nC\nA='it\\'s'#c", "it's"),
        ('A="a\\n"', "a\n"),
        ("A=C:\\data\\\nB=1", "C:\\data\\"),
        *(
            (f"A={value}", value)
            for value in (
                *("Server=db1;Database=shop", '["a","b"]', "Shop <a@b.c>", "host=db user=me", "it's", "~/a", "a && b"),
                *("$2y$10$abc", "pa$word$$", "a$(%b`c", "(a|b)"),
            )
        ),
    ],
)
def test_values(text: str, value: str) -> None:
    assert parse_env_file(text, {"HOME": "/home"})["A"] == value


@pytest.mark.parametrize(
    "line",
    [
        *(
            "A: hunter",
            'A="hunter',
            "A='a'hunter",
            "A=“hunter”",
            "A=${B:?hunter}",
            "export A=hunter C=2",
            "source hunter",
            *("export A = hunter", "export A= hunter", "export A=hunter&b", "export A=$2y$10$hunter"),
            *("export A=~hunter/a", "export A=$'hunter'", "export A='hunter\\'s'", "export A=${B:-'hunter'}"),
            *("export A=$(hunter)", 'export A="`hunter`"', "export A=“hunter”"),
        ),
        *("A=hunter; export A", 'A="$(cat hunter)"', "A=`hunter`", "A=$((1 + 2))"),
    ],
)
def test_errors_name_the_line_but_no_value(line: str) -> None:
    with pytest.raises(ValueError, match="line 4 ") as error:
        parse_env_file(f"B='1\n2'\n\n{line}\n", {})
    assert "hunter" not in str(error.value)


@pytest.mark.parametrize(
    "value",
    [
        *('/opt/bin:"/opt/my tools"', "'a'b\"c\"", "a\\ b", '"a\\n\\$\\""', "'it'\\''s'", "C:\\data", "a\\\nb", "5$"),
        *(
            "~/a:~",
            "'~'/a",
            "a~",
            "$HOME/$NO.x",
            '"${NO:-$HOME/a b}"',
            "${NO:-~/a}",
            "a#b #c",
            "a;",
            "'a\nb' # it's",
            "",
        ),
    ],
)
def test_a_line_with_export_gets_the_value_of_a_shell(value: str) -> None:
    text, env = f"export A={value}\nB=1\n", {"HOME": "/home"}
    shown = subprocess.check_output(["/bin/bash", "-c", f'{text}printf %s "$A"'], env=env, text=True)
    assert parse_env_file(text, env) == {"A": shown, "B": "1"}


def test_references_can_not_fill_the_memory() -> None:
    with pytest.raises(ValueError, match="too large"):
        parse_env_file("A=1\n" + "A=${A}${A}\n" * 20, {})
