"""Finds the placeholders in a job's options: `{{secret: NAME}}` for a stored secret, `{{var: NAME}}` for one of the
run's variables, and `{{file: PATH}}` for the content of a file on the node. `filling.py` replaces them."""

import re
from collections.abc import Mapping
from typing import Any, Final, cast

PLACEHOLDER_PATTERN: Final = re.compile(
    r"""\{\{\s*+(?:
        secret:\s*+(?P<secret>[^\s{}"]++) | var:\s++(?P<var>[^\s{}"]++)
        | file:\s++(?P<file>[^\s{}"]++(?:\ ++[^\s{}"]++)*+)
    )\s*+\}\}""",
    re.VERBOSE,
)
"""Without the space, `{{var:NAME}}` is text, because bodies carry it to services such as Mailjet."""
OPTIONS_WITH_SECRETS: Final = {"shell": ("env",), "http": ("url", "headers", "body", "signingSecret"), "external": ()}
"""The options that may contain placeholders, by executor. For any other executor, all options may."""
BODY_OPTIONS: Final = frozenset({"body", "data", "input", "message", "message.body", "text"})
"""The options with a document for the receiver, in which an object such as `{file: a.csv}` may be meant as it is."""
ALL_KINDS: Final = ("secret", "var", "file")


def placeholder(kind: str, name: str) -> str:
    return f"{{{{{kind}: {name}}}}}"


def placeholder_name(match: re.Match[str]) -> str:
    """Return the name or the path in a match of `PLACEHOLDER_PATTERN`."""
    return match[match.lastindex or 0]


def as_placeholder(value: Any, kinds: tuple[str, ...] = ("secret",)) -> Any:
    """Return the placeholder for an object such as `{secret: NAME}`, and anything else as it is."""
    if isinstance(value, dict) and len(fields := cast("dict[str, object]", value)) == 1:
        ((kind, name),) = fields.items()
        return placeholder(kind, name) if kind in kinds and isinstance(name, str) else value
    return value


def _find(kind: str, text: str) -> list[str]:
    return [match[kind] for match in PLACEHOLDER_PATTERN.finditer(text) if match[kind]] if "{{" in text else []


def find_secret_names(text: str) -> list[str]:
    return _find("secret", text)


def find_variable_names(text: str) -> list[str]:
    return _find("var", text)


def find_file_paths(text: str) -> list[str]:
    return _find("file", text)


def has_placeholders(text: str) -> bool:
    return "{{" in text and PLACEHOLDER_PATTERN.search(text) is not None


def without_placeholders(text: str, replacement: str = "") -> str:
    return PLACEHOLDER_PATTERN.sub(replacement, text) if "{{" in text else text


def respell_placeholders(text: str, gap: str = " ") -> str:
    """Return the text with only `gap` in each placeholder, after its colon."""
    if "{{" not in text:
        return text
    return PLACEHOLDER_PATTERN.sub(lambda match: f"{{{{{match.lastgroup}:{gap}{placeholder_name(match)}}}}}", text)


def uses_variables(config: Mapping[str, str]) -> bool:
    """Whether an `executor_config` has `{{var: NAME}}`."""
    return "var:" in "".join(config.values()) and any(map(find_variable_names, config.values()))


def options_with_secrets(executor: str, config: Mapping[str, str]) -> dict[str, str]:
    """Return the options of an `executor_config` that may name secrets."""
    names = OPTIONS_WITH_SECRETS.get(executor, config)
    options = {name: config[name] for name in names if "{{" in config.get(name, "")}
    if executor == "http" and not is_url_with_placeholders(options.get("url", "")):
        options.pop("url", None)
    return options


def is_url_with_placeholders(url: str) -> bool:
    """Return whether the URL of an `http` job has placeholders."""
    # Only the spelling with a space counts. Releases up to 0.2.0 stored `{{secret:NAME}}` in a URL without checking who
    # may use the secret, but they rejected URLs with spaces.
    return ("{{secret: " in url or "{{var: " in url or "{{file: " in url) and has_placeholders(url)
