"""Defines the context that every `dkron` command receives, the exit codes, and the error that ends a command."""

import json
import os
import sys
from argparse import Namespace
from collections.abc import Generator, Iterable, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import IntEnum
from functools import cached_property
from typing import Final, NamedTuple, Self

from dkronpy.client import DEFAULT_URL, Client
from dkronpy.client.local_port import UnnamedUrl
from dkronpy.client.values import Certificates, certificates
from dkronpy.console.output import Output, OutputFormat, sanitize
from dkronpy.console.remedies import with_remedies
from dkronpy.console.terminal import format_time
from dkronpy.util.plain_text import keep_only_colours

CLIENT_FILE_NAME: Final = "client.json"


class ExitCode(IntEnum):
    """Exit codes; scripts may rely on them."""

    OK = 0
    FAILED = 1
    """The server rejected the request or failed, at least for some of several jobs."""
    USAGE = 2
    """The command line or a file is invalid; nothing was changed."""
    NOT_FOUND = 3
    """The job, execution or cluster member doesn't exist."""
    UNREACHABLE = 4
    """No server answers, or the cluster has no leader or store; try again later."""
    RUN_FAILED = 5
    """The run that `job run` waited for did not succeed. With --follow, the job's own exit code is preferred."""
    INTERRUPTED = 130
    """The user pressed Ctrl-C."""
    PIPE = 141
    """The reader of the output closed the pipe, as `head` does."""


class CommandError(Exception):
    """Ends a command with a message; `notes` are printed below it."""

    def __init__(self, message: str, exit_code: ExitCode = ExitCode.FAILED, notes: Sequence[str] = ()) -> None:
        super().__init__(message)
        self.exit_code = exit_code
        self.notes = notes


class UsageError(CommandError):
    """The command line or an input file is invalid. `page` is the page of the manual that helps, if that is not the
    page about the command."""

    def __init__(self, message: str, notes: Sequence[str] = (), page: str = "") -> None:
        super().__init__(message, ExitCode.USAGE, notes)
        self.page = page


@contextmanager
def as_usage_error(prefix: str = "") -> Generator[None]:
    """Turn a ValueError in the block into a UsageError."""
    try:
        yield
    except ValueError as error:
        raise UsageError(f"{prefix}{error}") from error


class LocalServer(NamedTuple):
    """How to reach this machine's server. The token and the certificate to trust are only for this URL."""

    url: str = DEFAULT_URL
    token: str = ""
    ca_file: str = ""


def read_client_file(*folders: str | os.PathLike[str]) -> LocalServer:
    """Return what `dkron service install` has left for the server's owner, from the first folder that has it."""
    for path in (os.path.join(folder, CLIENT_FILE_NAME) for folder in folders):
        try:
            with open(path, "rb") as file:
                client = json.load(file)
            return LocalServer(UnnamedUrl(client["url"]), str(client["token"]), str(client["ca_file"]))
        except OSError:  # there is no such service, or it is somebody else's
            continue
        except ValueError, KeyError, TypeError:
            sys.stderr.write(f"dkron: {path} is damaged: dkron service install writes it again\n")
    return LocalServer()


class CommandContext:
    """The API client and the output of one command. Leaving the `with` block closes the connections.

    `now` is read once, so that all relative times in the output agree."""

    def __init__(self, arguments: Namespace) -> None:
        # Global options have no defaults, so `arguments` lacks the ones that weren't given.
        options = vars(arguments)
        self.local_server = read_client_file(os.path.expanduser("~/.dkron"), "/etc/dkron")
        if "DKRON_API_TOKEN" in os.environ:  # even if it is empty
            self.local_server = self.local_server._replace(token="")
        self.url: str = options.get("api") or os.environ.get("DKRON_API_URL") or self.local_server.url
        self.token = os.environ.get("DKRON_API_TOKEN", "")
        self._tls_files = [options.get(name) for name in Certificates._fields]
        default_format = OutputFormat.PRETTY if sys.stdout.isatty() else OutputFormat.TABULAR
        self.output = Output(OutputFormat(options.get("format", default_format)))
        self.now = datetime.now(UTC)
        self._clients = list[Client]()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for client in self._clients:
            client.close()

    @cached_property
    def client(self) -> Client:
        """A client of the server. It connects on the first request."""
        return self.create_client(self.url)

    @cached_property
    def certificates(self) -> Certificates:
        """The files for TLS, from the options and the environment."""
        with as_usage_error():
            return certificates(*self._tls_files)

    def create_client(self, url: str) -> Client:
        """Return a client of any server, with the user's token and certificates, or those of the local server."""
        local = self.local_server if url == self.local_server.url else LocalServer()
        files = self.certificates._replace(ca_file=self.certificates.ca_file or local.ca_file)
        with as_usage_error():
            client = Client(url, token=local.token or self.token, **files._asdict())
        self._clients.append(client)
        return client

    def warn_if_stale(self) -> None:
        """Warn if a server could not reach its store, so that what it returned may be out of date."""
        for client in self._clients:
            if (since := client.stale_since) is not None:
                self.note(f"dkron: {client.url} can't reach its store; this is the state at {format_time(since)}")

    def confirm(self, question: str) -> None:
        """Ask on the terminal. Raises CommandError unless the answer is yes."""
        if not sys.stdin.isatty():
            raise UsageError("nothing was done, because there is no terminal to ask on: add --yes")
        sys.stderr.write(f"{question} [y/N] ")
        sys.stderr.flush()
        if sys.stdin.readline().strip().lower() not in ("y", "yes"):
            raise CommandError("nothing was done")

    def warn(self, text: str) -> None:
        """Print one line to standard error, after the program's name and with control characters escaped."""
        self.note(f"dkron: {sanitize(with_remedies(text))}")

    def remark(self, text: str) -> None:
        """Print a line that explains a table: with the table for people, and to standard error for programs."""
        if self.output.format is OutputFormat.PRETTY:
            self.output.print_line(sanitize(text))
        else:
            self.output.flush()
            self.note(sanitize(text))

    def note_lines(self, lines: Iterable[str]) -> None:
        """Print lines to standard error, with control characters escaped."""
        for line in lines:
            self.note(sanitize(line))

    def note(self, text: str) -> None:
        """Print a message that is not part of the result to standard error."""
        sys.stderr.write(f"{keep_only_colours(text)}\n")
