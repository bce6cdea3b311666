"""`dkron keygen` and `dkron version`, which need no server."""

from __future__ import annotations

from argparse import Namespace

from dkronpy import __version__
from dkronpy.cli.base.context import Context
from dkronpy.cli.base.parser import Subcommands, add_command

KEY_BYTES = 16
PROTOCOL = 5
OLDEST_PROTOCOL = 2


def add_commands(commands: Subcommands) -> None:
    add_command(
        commands,
        "keygen",
        keygen,
        "generate a key for --encrypt",
        more="Give every node of the cluster the same key. It encrypts gossip and authenticates nodes.",
        examples=["DKRON_ENCRYPT=$(dkron keygen) dkron agent --server --bind-addr 0.0.0.0"],
    )
    add_command(commands, "version", version, "print the version and the supported gossip protocols")


def keygen(context: Context, _arguments: Namespace) -> None:
    """Print a random key in base64. The option --format has no effect."""
    import base64
    import secrets

    context.output.line(base64.b64encode(secrets.token_bytes(KEY_BYTES)).decode())


def version(context: Context, _arguments: Namespace) -> None:
    versions = {"name": "dkronpy", "version": __version__, "protocol": PROTOCOL, "oldest_protocol": OLDEST_PROTOCOL}
    context.output.done(versions, version_text())


def version_text() -> str:
    """Return the version in the words of Dkron, the scheduler that dkronpy is compatible with."""
    return f"Dkron {__version__}\nAgent Protocol: {PROTOCOL} (Understands back to: {OLDEST_PROTOCOL})"
