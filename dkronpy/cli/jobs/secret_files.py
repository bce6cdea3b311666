"""`NAME=@FILE` in the options of `dkron job create`: the content of the file becomes a secret, and the job names it."""

from __future__ import annotations

import os
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from dkronpy.cli.base.context import CommandError, Exit
from dkronpy.cli.base.files import display_name, read_argument
from dkronpy.client import ClientError, Conflict, Refused

if TYPE_CHECKING:
    from collections.abc import Generator, Iterable, Mapping

    from dkronpy.cli.base.context import Context
    from dkronpy.core.model.names import Names

_PATHS: Final = ("/", "./", "../", "~/")


class NewSecret(NamedTuple):
    """`option` is where it comes from, as in `--option key`."""

    option: str
    value: str


class SecretFiles:
    """The secrets that a new job needs. They get names that are not in use, so none replaces another."""

    def __init__(self, context: Context, job: str) -> None:
        self._context = context
        self._job = job
        self._names: Names | None = None
        self.secrets: dict[str, NewSecret] = {}

    def read(self, flag: str, pairs: Iterable[tuple[str, str]], types: Mapping[str, str]) -> dict[str, str]:
        """Return the values by name, with placeholders for files. `types` has those of the executor's options. Raises
        CommandError."""
        return {
            name: self._value(flag, name, text, types.get(name, "")) if text.startswith("@") else text
            for name, text in dict(pairs).items()
        }

    def _value(self, flag: str, name: str, text: str, type: str) -> str:
        """Only secrets and URLs come from files. A password may begin with @, but a URL or a key can't."""
        from dkronpy.core.model.names import Names
        from dkronpy.core.values.environment import placeholder
        from dkronpy.core.values.passwords import is_secret_name

        option, file = f"{flag} {name}", text[1:]
        always = type == "key" or (name == "url" and type != "")
        if not (always or type == "secret" or is_secret_name(name)):
            return text
        if not (always or file == "-" or file.startswith(_PATHS) or os.path.exists(file)):
            self._context.note(f"dkron: warning: {option}: begins with @ but names no file, so it is used as it is")
            return text
        value = read_argument(str(Path.home() / file[2:]) if file.startswith("~/") else file)
        if not value.strip():
            raise CommandError(f"{option}: {display_name(file)} is empty", Exit.USAGE)
        self._names = self._names or Names(f"{self._job}-", (each["name"] for each in self._context.client.secrets()))
        secret = self._names.new(name)
        self.secrets[secret] = NewSecret(option, value.removesuffix("\n").removesuffix("\r"))
        return placeholder(secret)

    @contextmanager
    def stored(self) -> Generator[None]:
        """Store the secrets. If that or the block fails, delete them again."""
        created: list[str] = []
        try:
            for name, secret in self.secrets.items():
                self._create(name, secret)
                created.append(name)
            yield
        except BaseException:
            for name in created:
                try:
                    self._context.client.delete_secret(name)
                except ClientError as error:  # such as: the job was written after all, and uses it
                    self._context.note(f"dkron: the secret {name} stays: {error}")
            raise

    def _create(self, name: str, secret: NewSecret) -> None:
        try:
            description = f"{secret.option} of job {self._job}"
            stored = self._context.client.put_secret(name, secret.value, description=description, create=True)
        except Conflict as error:
            raise CommandError(f"someone else has just created the secret {name}: try again") from error
        except Refused as error:
            if error.status != 400:
                raise
            problems = tuple(f"{secret.option}: {each.message}" for each in error.errors)
            raise CommandError(f"job {self._job} was not created", Exit.USAGE, problems) from error
        for warning in stored.get("warnings", ()):
            self._context.note(f"dkron: warning: {secret.option}: {warning['message']}")
