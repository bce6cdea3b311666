"""`dkron keygen` and `dkron version`, which need no server."""

from argparse import Namespace

from dkronpy import __version__
from dkronpy.console.context import CommandContext
from dkronpy.console.parser import CommandParser

KEY_BYTES = 16
GOSSIP_PROTOCOL_VERSION = 5
OLDEST_GOSSIP_PROTOCOL_VERSION = 2


def add_commands(commands: CommandParser) -> None:
    keygen = commands.add_command("keygen", generate_key, "generate an encryption key for the cluster")
    keygen.details = "Give every node of the cluster the same key. It encrypts gossip and authenticates nodes."
    keygen.examples = ["DKRON_ENCRYPT=$(dkron keygen) dkron agent --server --bind-addr 0.0.0.0"]
    commands.add_command("version", show_version, "print the version and the supported gossip protocols")


def generate_key(context: CommandContext, _arguments: Namespace) -> None:
    """Print a random key in base64. The option --format has no effect."""
    import base64
    import secrets

    context.output.print_line(base64.b64encode(secrets.token_bytes(KEY_BYTES)).decode())


def show_version(context: CommandContext, _arguments: Namespace) -> None:
    versions = {
        "name": "dkronpy",
        "version": __version__,
        "protocol": GOSSIP_PROTOCOL_VERSION,
        "oldest_protocol": OLDEST_GOSSIP_PROTOCOL_VERSION,
    }
    context.output.print_result(versions, format_version())


def format_version() -> str:
    """Return the version in the words of Dkron, the scheduler that dkronpy is compatible with."""
    protocols = f"{GOSSIP_PROTOCOL_VERSION} (Understands back to: {OLDEST_GOSSIP_PROTOCOL_VERSION})"
    return f"Dkron {__version__}\nAgent Protocol: {protocols}"
