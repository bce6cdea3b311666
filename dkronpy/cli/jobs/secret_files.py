"""Handles `NAME=@FILE` in `dkron job create`: the file's content is stored as a secret, to which the job refers."""

import os
from collections.abc import Generator, Iterable, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

from dkronpy.client import ClientError, Conflict, Refused
from dkronpy.console.context import CommandContext, CommandError, UsageError
from dkronpy.console.files import display_name, read_input_file, refuse_unread_files

if TYPE_CHECKING:
    from dkronpy.core.model.names import UniqueNameGenerator

_PATH_PREFIXES: Final = ("/", "./", "../", "~/")


class NewSecret(NamedTuple):
    """A secret that is still to be stored. `option` says where it was given, such as `--option key`."""

    option: str
    value: str


class SecretFiles:
    """The secrets that a new job needs. They get names that are not in use, so none replaces another."""

    def __init__(self, context: CommandContext, job: str) -> None:
        self._context = context
        self._job = job
        self._names: UniqueNameGenerator | None = None
        self.secrets: dict[str, NewSecret] = {}

    def resolve(self, flag: str, pairs: Iterable[tuple[str, str]], types: Mapping[str, str]) -> dict[str, str]:
        """Return the pairs of the option `flag`, with each @FILE replaced by a reference to a new secret. `types` gives
        the type of each executor option. Raises CommandError."""
        return {
            name: self._resolve_value(flag, name, text, types.get(name, "")) if text.startswith("@") else text
            for name, text in dict(pairs).items()
        }

    def _resolve_value(self, flag: str, name: str, text: str, type: str) -> str:
        """Resolve a value that begins with @. Only secrets, keys and URLs are read from files."""
        from dkronpy.core.model.names import UniqueNameGenerator
        from dkronpy.core.values.passwords import is_secret_name
        from dkronpy.core.values.placeholders import placeholder

        option = f"{flag} {name}"
        file = text[1:]
        # A password may begin with @, and then must not appear in the error. A URL or a key can't.
        must_be_file = type == "key" or (name == "url" and type != "")
        if not (must_be_file or type == "secret" or is_secret_name(name)):
            refuse_unread_files(**{flag.removeprefix("--"): [(name, text)]})
            return text
        if not (must_be_file or file == "-" or file.startswith(_PATH_PREFIXES) or os.path.exists(file)):
            fix = "correct the path, or save a value that begins with @ in a file"
            raise UsageError(f"{option}: begins with @, but names no file: {fix}")
        value = read_input_file(str(Path.home() / file[2:]) if file.startswith("~/") else file)
        if not value.strip():
            raise UsageError(f"{option}: {display_name(file)} is empty")
        if self._names is None:
            existing = (each["name"] for each in self._context.client.secrets())
            self._names = UniqueNameGenerator(f"{self._job}-", existing)
        secret = self._names.generate(name)
        self.secrets[secret] = NewSecret(option, value.removesuffix("\n").removesuffix("\r"))
        return placeholder("secret", secret)

    @contextmanager
    def store_with_rollback(self) -> Generator[None]:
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
                except ClientError as error:  # the job may have been written after all, and use the secret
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
            raise UsageError(f"job {self._job} was not created", problems) from error
        for warning in stored.get("warnings", ()):
            self._context.note(f"dkron: warning: {secret.option}: {warning['message']}")
