"""Secrets in the runner: given to executions, and masked in their output."""

from __future__ import annotations

import base64
import hashlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final, TypeAlias
from urllib.parse import quote

import msgspec

from dkronpy.core.model.nodes.order import Order
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.options import ConfigError, http_url
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.values.environment import filled, is_url_with_secrets, secrets_in
from dkronpy.util.net.requests import as_written

# ---- Replaces secrets in the output of a job by `***`, also if they arrive in pieces.

SHORTEST: Final = 4
"""The fewest characters of a text that is masked."""
_MASK: Final = b"***"
_SCALAR: Final = re.compile(r'"(?:[^"\\]|\\.)*"|[^"\[\]{}:,]+')
"""A text, a number, true, false or null in compact JSON."""


class Mask:
    """Hides each line of the secrets, and their base64, which may be part of a longer text such as `user:password`.

    What could be the beginning of a secret is held back until more output comes."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._hidden = tuple({text for secret in secrets for text in _forms(secret)})
        self._held = b""
        self._covered = 0
        """The first bytes of `_held` that belong to a secret whose mask was returned already."""

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        """Return what can be shown after the next piece of output. `last`: nothing is held back."""
        data = self._held + data
        shown = list[bytes]()
        at, end = self._covered, len(data) if last else self._undecided(data)
        for start, stop in self._found(data):
            if start >= max(at, end):
                break
            if start >= at:
                shown += data[at:start], _MASK
            at = max(at, stop)
        shown.append(data[at:end])
        self._held, self._covered = data[end:], max(at - end, 0)
        return b"".join(shown)

    def text(self, text: str) -> str:
        """Return a whole text without the secrets."""
        masked = Mask(())
        masked._hidden = self._hidden
        return masked.feed(text.encode(errors="replace"), last=True).decode(errors="replace")

    def json(self, data: str) -> str:
        """Return compact JSON without the secrets, which may also be numbers or have escaped characters."""

        def hidden(found: re.Match[str]) -> str:
            text = msgspec.json.decode(found[0], type=str) if found[0].startswith('"') else found[0]
            masked = self.text(text)
            return found[0] if masked == text else msgspec.json.encode(masked).decode()

        found = _SCALAR.sub(hidden, data)
        return found if self.text(found) == found else '"***"'  # a secret may be JSON itself

    def _found(self, data: bytes) -> list[tuple[int, int]]:
        """Return where secrets are, in order. They may overlap."""
        places = list[tuple[int, int]]()
        for hidden in self._hidden:
            start = data.find(hidden)
            while start >= 0:
                places.append((start, start + len(hidden)))
                start = data.find(hidden, start + 1)
        return sorted(places)

    def _undecided(self, data: bytes) -> int:
        """Return where the first secret may begin that is not complete yet."""
        first = len(data)
        for hidden in self._hidden:
            start = data.find(hidden[:1], max(len(data) - len(hidden) + 1, 0), first)
            while start >= 0 and not hidden.startswith(data[start:]):
                start = data.find(hidden[:1], start + 1, first)
            first = start if start >= 0 else first
        return first


class Silence(Mask):
    """Hides everything, because the secrets are not known."""

    def __init__(self) -> None:
        super().__init__(())

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        return b""

    def text(self, text: str) -> str:
        return ""

    def json(self, data: str) -> str:
        return ""


def _forms(secret: str) -> Iterator[bytes]:
    """Yield the texts that reveal a secret."""
    if len(secret) < SHORTEST:
        return
    for line in secret.splitlines():
        if len(line.strip()) >= SHORTEST:
            yield line.strip().encode()
    if secret.lstrip().startswith(("{", "[")):
        with suppress(msgspec.DecodeError):  # returned data has no spaces between its values
            compact = msgspec.json.encode(msgspec.json.decode(secret))
            if len(compact) >= SHORTEST:
                yield compact
    data = secret.encode()
    for before in range(3):  # the bytes before the secret shift its base64 by 0, 2 or 4 bits
        encoded = base64.b64encode(bytes(before) + data)
        own = encoded[-(-before * 8 // 6) : (before + len(data)) * 8 // 6]
        yield own
        yield own.translate(_URL_SAFE)


_URL_SAFE: Final = bytes.maketrans(b"+/", b"-_")


# ---- Gives secrets to an execution, and lets the next runner mask them, too.
#
# The journal has them encrypted. Only the execution's processes know the key, as an environment variable.

KEY: Final = "DKRON_RUN_KEY"
"""The environment variable with the key."""
_ESCAPED_PART: Final = re.compile(r"://[^/?#]*@|=\{\{[^{}]*\}\}")
_Config: TypeAlias = ShellConfig | HttpConfig | HostedConfig


def with_secrets(order: Order, config: _Config) -> tuple[Order, _Config]:
    """Return the order and its configuration with the values of the secrets. An executor that has a process of its own
    fills them in itself. The order's `secrets` are what to mask. Raises ConfigError."""
    if missing := order.named_secrets - order.secrets.keys():
        names = ", ".join(sorted(missing))
        raise ConfigError([("secrets", f"the leader has not sent {names}: its version is too old, so upgrade it")])
    if not order.secrets or isinstance(config, HostedConfig):
        return order, config
    secrets = order.secrets
    order = msgspec.structs.replace(order, overrides={n: filled(text, secrets) for n, text in order.overrides.items()})
    if isinstance(config, ShellConfig):
        env = {name: filled(text, secrets) for name, text in config.env.items()}
        return order, msgspec.structs.replace(config, env=env)
    headers = tuple((name, filled(text, secrets)) for name, text in config.headers)
    config = msgspec.structs.replace(config, headers=headers, body=filled(config.body, secrets))
    if not is_url_with_secrets(config.url):
        return order, config
    url, forms = _filled_url(config.url, secrets)
    order = msgspec.structs.replace(order, secrets=secrets | {f"({index})": form for index, form in enumerate(forms)})
    return order, msgspec.structs.replace(config, url=url, written_url=config.url)


def _filled_url(written: str, secrets: Mapping[str, str]) -> tuple[str, list[str]]:
    """Return the URL with the values of its secrets, and the forms in which a server may send them back. In the login
    and after `=`, a value is escaped; elsewhere it may be several parts of the URL. Raises ConfigError."""
    values = {name: secrets[name].strip() for name in secrets_in(written)}
    escaped = {name: quote(value, safe=":") for name, value in values.items()}
    url = filled(_ESCAPED_PART.sub(lambda part: filled(part[0], escaped), written), values)
    try:
        return http_url(url), [*escaped.values(), *(form for value in values.values() for form in _as_sent(value))]
    except ValueError:  # its message has the URL
        fix = " or ".join(f"dkron secret set {name}" for name in values)
        raise ConfigError([("executor_config.url", f"is not a URL with its secrets: correct it with {fix}")]) from None


def _as_sent(secret: str) -> tuple[str, ...]:
    """Return what a request has of a secret in its path. Of a whole URL, that is all but the server. Raises
    ValueError."""
    if not secret.lower().startswith(("http://", "https://")):
        return (as_written(f"http://host/{secret}").raw_path_qs[1:],)
    url = as_written(secret)
    return url.raw_path_qs, url.raw_path, url.raw_query_string, url.password or ""


def lock(secrets: Sequence[str]) -> tuple[bytes, str]:
    """Encrypt secrets. Return them and a new key."""
    key = os.urandom(32).hex()
    return _crypt(msgspec.json.encode(secrets), key), key


def unlocked(locked: bytes, key: str | None) -> Mask | None:
    """Return the mask for encrypted secrets; None without their key."""
    try:
        return None if key is None else Mask((*msgspec.json.decode(_crypt(locked, key), type=list[str]), key))
    except (msgspec.DecodeError, UnicodeDecodeError):
        return None


def _crypt(data: bytes, key: str) -> bytes:
    """Encrypt or decrypt data with a key that is used only once. The runner, which must stay small and can't import
    anything later, has no other cipher."""
    stream = hashlib.shake_256(key.encode()).digest(len(data))
    return bytes(a ^ b for a, b in zip(data, stream, strict=True))
