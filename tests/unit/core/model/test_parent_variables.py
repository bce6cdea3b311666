"""Which of its parents' values a job can't do without."""

import pytest

from dkronpy.core.model.runs.parent_variables import find_parent_variables

NEEDED = [
    "echo $X",
    "echo \"it's $X\" # it's needed",
    'echo "#" ${X}',
    "echo a#$X",
    "echo ${X:?}",
    '[ "$X" = 1 ] && date',
    "sh -c 'echo $X'",
    "cat <<END\n# it's $X\nEND",
    "cat <<'END' > $X\nit's\nEND",
    '["sh", "-c", "echo \\"$X\\""]',
    "echo {{var: X}}",
]
OPTIONAL = [
    "# formerly $X\ndate",
    "date # $X",
    "echo '$X'",
    "echo \\$X",
    'echo "\\$X"',
    "echo ${X:-0} $X",
    'if [ -n "$X" ]; then echo "$X"; fi',
    '[[ -z ${X} ]] || echo "$X"',
    'test -n "$X" && echo $X',
    '[ "$X" ] && echo $X',
    "cat <<'END'\n$X\nEND",
    '["sh", "-c", "date\\n# $X"]',
]


@pytest.mark.parametrize("command", NEEDED + OPTIONAL)
def test_only_an_unguarded_expansion_needs_a_value(command):
    found = find_parent_variables({"command": command.replace("X", "PARENT_DATA_ID")})
    assert found.needed == ({"PARENT_DATA_ID"} if command in NEEDED else set())
