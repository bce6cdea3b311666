"""`dkron apply`: `features/documents` reads the files, `command.py` sends them, and `changes.py` prints the result.
`check.py` validates them without a server. `export.py` writes such files, with the contents from `exported.py`."""

from dkronpy.cli.jobs.apply.command import add_commands, add_commands_to

__all__ = ["add_commands", "add_commands_to"]
