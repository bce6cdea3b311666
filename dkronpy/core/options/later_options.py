"""The options of executors that nodes up to 0.2.0 don't know. Such a node would run the job without them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.core.options.options import GO_TRUE
from dkronpy.core.values.environment import is_url_with_secrets

if TYPE_CHECKING:
    from collections.abc import Mapping


def later_option(executor: str, config: Mapping[str, str]) -> str:
    """Return the name of such an option if the config uses one, else ""."""
    if executor in ("docker", "kubernetes") and config.get("shell") in GO_TRUE:
        return "shell"
    if executor == "http" and is_url_with_secrets(config.get("url", "")):
        return "url"
    return "passphrase" if executor == "ssh" and config.get("passphrase") else ""


def in_words(option: str) -> str:
    """Return what such a node doesn't know."""
    return "secrets in a URL" if option == "url" else f"the option {option}"
