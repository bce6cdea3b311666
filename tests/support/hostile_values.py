"""Values with the signs that have a meaning in URLs, headers, JSON, forms, SQL and placeholders."""

import random

_PIECES = (
    *"'\"\\/?#&=%+ ;:@,.{}[]<>$`\t\r\nüß€😀a1",
    *("..", "%2F", "%s", "$1", "--", "/*", "null", "0", "-1.50", "007", '","admin":"', "' OR 1=1; --", "\r\nX-Evil: 1"),
    *("{{secret: key}}", "{{var: OTHER}}", "{{file: /etc/passwd}}"),
)


def hostile_values(count):
    """Return each piece alone, the empty text, and `count` mixtures. The seed is fixed."""
    rng = random.Random(1)
    return [*_PIECES, "", *("".join(rng.choices(_PIECES, k=rng.randint(2, 6))) for _ in range(count))]
