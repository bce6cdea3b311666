"""The options of executors that nodes up to 0.2.0 don't know. Such a node would run the job without them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from dkronpy.model.options import GO_TRUE

if TYPE_CHECKING:
    from collections.abc import Mapping


def later_option(executor: str, config: Mapping[str, str]) -> str:
    """Return the name of such an option if the config uses one, else ""."""
    if executor in ("docker", "kubernetes") and config.get("shell") in GO_TRUE:
        return "shell"
    return "passphrase" if executor == "ssh" and config.get("passphrase") else ""
