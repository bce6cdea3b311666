"""What commands work with, and how they end."""

from __future__ import annotations

import os
import sys
from datetime import UTC, datetime
from enum import IntEnum
from functools import cached_property
from typing import TYPE_CHECKING, Self

from dkronpy.cli.base.output import Format, Output
from dkronpy.cli.base.terminal import show_time
from dkronpy.client import DEFAULT_URL, Client
from dkronpy.client.values import Certificates, certificates

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence

# ---- Exit codes, and the error that ends a command.


class Exit(IntEnum):
    """Exit codes; scripts may rely on them."""

    OK = 0
    FAILED = 1
    """The server rejected the request or failed, at least for some of several jobs."""
    USAGE = 2
    """The command line or a file is invalid; nothing was changed."""
    NOT_FOUND = 3
    """No such job, execution or member."""
    UNREACHABLE = 4
    """No server answers, or the cluster has no leader or store; try again later."""
    RUN_FAILED = 5
    """`job run --wait`: the run did not succeed. `job run --follow`: nor did its command end with an exit code."""
    INTERRUPTED = 130
    """Ctrl-C."""
    PIPE = 141
    """The reader of the output closed the pipe, as `head` does."""


class CommandError(Exception):
    """Ends a command with a message; `notes` are printed below it."""

    def __init__(self, message: str, exit_code: Exit = Exit.FAILED, notes: tuple[str, ...] = ()) -> None:
        super().__init__(message)
        self.exit_code = exit_code
        self.notes = notes


# ---- The context of every command: a client of the server, and the output.


class Context:
    """`now` is the time to which all of a command's output refers. Leaving the `with` block closes the connections."""

    def __init__(self, url: str, token: str, files: Sequence[str | None], output: Output, now: datetime) -> None:
        """`files` are those of the options for TLS; None if they are not given."""
        self.url = url
        self.token = token
        self._files = files
        self.output = output
        self.now = now
        self._clients = list[Client]()

    @classmethod
    def of(cls, arguments: Namespace) -> Context:
        """Create a context from the options, the environment and the terminal."""
        form = getattr(arguments, "format", None) or (Format.PRETTY if sys.stdout.isatty() else Format.TABULAR)
        return cls(
            getattr(arguments, "api", None) or os.environ.get("DKRON_API_URL") or DEFAULT_URL,
            os.environ.get("DKRON_API_TOKEN", ""),
            [getattr(arguments, name, None) for name in Certificates._fields],
            Output(Format(form)),
            datetime.now(UTC),
        )

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for client in self._clients:
            client.close()

    @cached_property
    def client(self) -> Client:
        """A client of the server. It connects on the first request."""
        return self.client_for(self.url)

    @cached_property
    def certificates(self) -> Certificates:
        """The files for TLS, from the options and the environment."""
        try:
            return certificates(*self._files)
        except ValueError as error:
            raise CommandError(str(error), Exit.USAGE) from error

    def client_for(self, url: str) -> Client:
        """Return a client of another server, with the same token and certificates."""
        try:
            client = Client(url, token=self.token, **self.certificates._asdict())
        except ValueError as error:
            raise CommandError(str(error), Exit.USAGE) from error
        self._clients.append(client)
        return client

    def warn_if_stale(self) -> None:
        """Warn if a server could not reach its store, so that what it returned may be out of date."""
        for client in self._clients:
            if (since := client.stale_since) is not None:
                self.note(f"dkron: {client.url} can't reach its store; this is the state at {show_time(since)}")

    def confirm(self, question: str) -> None:
        """Ask on the terminal. Raises CommandError unless the answer is yes."""
        if not sys.stdin.isatty():
            raise CommandError("nothing was done, because there is no terminal to ask on: add --yes", Exit.USAGE)
        sys.stderr.write(f"{question} [y/N] ")
        sys.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise CommandError("nothing was done")

    def note(self, text: str) -> None:
        """Print a message that is not part of the result to standard error."""
        sys.stderr.write(f"{text}\n")
