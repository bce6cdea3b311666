"""Fills secrets and variables into a job's options, and masks the secrets in its output. The runner (the process that
runs a node's jobs) gets the values in the *dispatch*, the leader's instruction to start an execution."""

import base64
import hashlib
import math
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Final
from urllib.parse import unquote, urlsplit

import msgspec

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.options.executors import HostedConfig
from dkronpy.core.options.http import SIGNING_OPTION, HttpConfig, fill_request
from dkronpy.core.options.options import ExecutorConfigError, validate_http_url
from dkronpy.core.options.shell import ShellConfig
from dkronpy.core.options.webhooks import parse_signing_keys
from dkronpy.core.values.filling import fill_secrets
from dkronpy.core.values.masked_data import mark_masks
from dkronpy.core.values.placeholders import (
    find_secret_names,
    uses_variables,
)
from dkronpy.core.values.places import list_escaped_forms
from dkronpy.util.net.urls import split_url

# ---- Replaces secrets in the output of a job by `***`, also if they arrive in pieces.

MIN_MASKED_CHARS: Final = 4
_REPLACEMENT_BYTES: Final = b"***"
_URL_SAFE_BASE64_TABLE: Final = bytes.maketrans(b"+/", b"-_")
_JSON_SCALAR_PATTERN: Final = re.compile(r'"(?:[^"\\]|\\.)*"|[^"\[\]{}:,]+')
"""Matches a string, a number, true, false or null in compact JSON."""


class SecretMask:
    """Hides each line of the secrets, and their base64, which may be part of a longer text such as `user:password`.

    What could be the beginning of a secret is held back until more output comes."""

    def __init__(self, secrets: Iterable[str]) -> None:
        self._needles = tuple({text for secret in secrets for text in _iter_encodings(secret)})
        self._pending = b""
        self._masked_prefix = 0
        """How many bytes at the start of `_pending` belong to a secret for which `***` was already returned."""

    @property
    def searches(self) -> int:
        """How often `feed` searches each piece of output."""
        return len(self._needles)

    def add(self, secret: str) -> None:
        self._needles = tuple({*self._needles, *_iter_encodings(secret)})

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        """Add a piece of output, and return the masked bytes that are safe to show. With `last`, hold nothing back."""
        data = self._pending + data
        parts = list[bytes]()
        position = self._masked_prefix
        end = len(data) if last else self._find_partial_secret(data)
        for start, stop in self._find_secrets(data):
            if start >= max(position, end):
                break
            if start >= position:
                parts += data[position:start], _REPLACEMENT_BYTES
            position = max(position, stop)
        parts.append(data[position:end])
        self._pending = data[end:]
        self._masked_prefix = max(position - end, 0)
        return b"".join(parts)

    def cut_off(self) -> bytes:
        """Return what is held back from an output that breaks off, but hide it if it is a secret's beginning."""
        is_too_short = len(self._pending) < MIN_MASKED_CHARS
        replacement = b"" if self._masked_prefix else _REPLACEMENT_BYTES
        rest = self.feed(b"", last=True)
        return rest if is_too_short else replacement

    def mask_text(self, text: str) -> str:
        """Return a whole text without the secrets."""
        return self._narrow_to(text).feed(text.encode(errors="replace"), last=True).decode(errors="replace")

    def mask_json(self, data: str) -> str:
        """Return compact JSON without the secrets, which may also be numbers or have escaped characters. The masks
        are marked, so that no job takes them for data."""
        narrowed = self._narrow_to("".join(map(_decode_scalar, _JSON_SCALAR_PATTERN.findall(data))))

        def mask_scalar(match: re.Match[str]) -> str:
            text = _decode_scalar(match[0])
            masked = narrowed.mask_text(text)
            return match[0] if masked == text else mark_masks(msgspec.json.encode(masked).decode())

        result = _JSON_SCALAR_PATTERN.sub(mask_scalar, data)
        return result if self.mask_text(result) == result else mark_masks('"***"')  # a secret may be JSON itself

    def _narrow_to(self, text: str) -> SecretMask:
        """Return a new mask that only searches for what this text contains."""
        data = text.encode(errors="replace")
        mask = SecretMask(())
        mask._needles = tuple(needle for needle in self._needles if needle in data)
        return mask

    def _find_secrets(self, data: bytes) -> list[tuple[int, int]]:
        """Return the sorted (start, end) offsets of the secrets in `data`. They may overlap."""
        spans = list[tuple[int, int]]()
        for needle in self._needles:
            start = data.find(needle)
            while start >= 0:
                spans.append((start, start + len(needle)))
                step = data.find(needle, start + 1) - start
                # A repetitive secret may match at every byte. Matches that two others cover are skipped.
                while 0 < 2 * step < len(needle) and data.startswith(needle, start + 2 * step):
                    step *= 2
                start += step
        return sorted(spans)

    def _find_partial_secret(self, data: bytes) -> int:
        """Return the offset of the longest suffix of `data` that could be the beginning of a secret."""
        first = len(data)
        for needle in self._needles:
            start = data.find(needle[:1], max(len(data) - len(needle) + 1, 0), first)
            while start >= 0 and not needle.startswith(data[start:]):
                start = data.find(needle[:1], start + 1, first)
            first = start if start >= 0 else first
        return first


class _ResumedMask(SecretMask):
    """Continues for a dead runner, which may have read the beginning of a secret. It leaves out the rest."""

    _has_begun = False

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        if data and not self._has_begun:
            self._has_begun = True
            self._pending = self._find_lost_beginning(data)
            self._masked_prefix = len(self._pending)
        return super().feed(data, last=last)

    def _find_lost_beginning(self, data: bytes) -> bytes:
        """Return the beginning of a secret that `data` continues, or nothing."""
        for needle in self._needles:
            start = 0
            while 0 < (start := needle.find(data[:MIN_MASKED_CHARS], start + 1)) <= len(needle) - MIN_MASKED_CHARS:
                if needle.startswith(data[: len(needle) - start], start):
                    return needle[:start]
        return b""


class HideAllMask(SecretMask):
    """Hides all output. A runner uses it for an execution of a dead runner whose secrets it can't decrypt."""

    def __init__(self) -> None:
        super().__init__(())

    def feed(self, data: bytes, *, last: bool = False) -> bytes:
        return b""

    def mask_text(self, text: str) -> str:
        return ""

    def mask_json(self, data: str) -> str:
        return ""


def _decode_scalar(text: str) -> str:
    return msgspec.json.decode(text, type=str) if text.startswith('"') else text


def _iter_encodings(secret: str) -> Iterator[bytes]:
    """Yield the texts that reveal a secret."""
    if len(secret) < MIN_MASKED_CHARS:
        return
    for line in secret.splitlines():
        if len(line.strip()) >= MIN_MASKED_CHARS:
            yield line.strip().encode()
    yield from (form.encode() for form in list_escaped_forms(secret) if len(form) >= MIN_MASKED_CHARS)
    if secret.lstrip().startswith(("{", "[")):
        with suppress(msgspec.DecodeError):  # data that a job returns is stored as compact JSON
            compact = msgspec.json.encode(msgspec.json.decode(secret))
            if len(compact) >= MIN_MASKED_CHARS:
                yield compact
    data = secret.encode()
    for prefix_bytes in range(3):  # the bytes before the secret shift its base64 by 0, 2 or 4 bits
        encoded = base64.b64encode(bytes(prefix_bytes) + data)
        # The characters at both ends also depend on the neighbouring bytes, so they are left out.
        core = encoded[math.ceil(prefix_bytes * 8 / 6) : (prefix_bytes + len(data)) * 8 // 6]
        yield core
        yield core.translate(_URL_SAFE_BASE64_TABLE)


# ---- Gives secrets to an execution. After a crash, the next runner must mask them, too. So the runner's journal holds
# them encrypted, with a key that only the execution's processes have, in an environment variable.

KEY_VARIABLE: Final = "DKRON_RUN_KEY"
type _Config = ShellConfig | HttpConfig | HostedConfig


def fill_in_values(dispatch: Dispatch, config: _Config) -> tuple[Dispatch, _Config]:
    """Return the dispatch and its configuration with the secrets and variables filled in. An executor that runs in its
    own process fills them in itself, and a command that `depends_on_node` gets them when it is prepared. The returned
    dispatch's `secrets` hold every text to mask. Raises ExecutorConfigError."""
    if missing := dispatch.secret_names - dispatch.secrets.keys():
        problem = f"the leader has not sent {', '.join(sorted(missing))}"
        raise ExecutorConfigError([("secrets", problem)])
    if isinstance(config, HttpConfig) and (dispatch.secrets or uses_variables(dispatch.config)):
        return _fill_request(dispatch, config)
    if isinstance(config, ShellConfig) and dispatch.secrets and not config.depends_on_node:
        env = {name: fill_secrets(text, dispatch.secrets) for name, text in config.env.items()}
        return fill_overrides(dispatch), msgspec.structs.replace(config, env=env)
    return dispatch, config


def fill_overrides(dispatch: Dispatch) -> Dispatch:
    overrides = {name: fill_secrets(text, dispatch.secrets) for name, text in dispatch.overrides.items()}
    return msgspec.structs.replace(dispatch, overrides=overrides)


def _fill_request(dispatch: Dispatch, template: HttpConfig) -> tuple[Dispatch, HttpConfig]:
    secrets = dispatch.secrets
    config, problems = fill_request(template, dispatch.values)
    if problems:
        raise ExecutorConfigError(problems)
    forms = _check_url(config, secrets) if config.display_url else []
    if names := find_secret_names(dispatch.config.get(SIGNING_OPTION, "")):
        config = msgspec.structs.replace(config, signing_keys=config.signing_keys + _read_signing_keys(names, secrets))
    # The encoded forms must be masked too, so they are added as secrets with made-up names.
    encoded = {f"({index})": form for index, form in enumerate(forms)}
    return msgspec.structs.replace(dispatch, secrets=secrets | encoded), config


def _read_signing_keys(names: Sequence[str], secrets: Mapping[str, str]) -> tuple[bytes, ...]:
    """Return the keys in the stored secrets with these names. Raises ExecutorConfigError."""
    keys: tuple[bytes, ...] = ()
    for name in names:
        try:
            keys += parse_signing_keys(secrets[name])
        except ValueError as error:
            problem = f"{name} {error}, and store it with dkron secret set {name}"
            raise ExecutorConfigError([(f"executor_config.{SIGNING_OPTION}", problem)]) from None
    return keys


def _check_url(config: HttpConfig, secrets: Mapping[str, str]) -> list[str]:
    """Return the forms in which a server may send the secrets of a filled URL back. Raises ExecutorConfigError."""
    values = {name: secrets[name].strip() for name in find_secret_names(config.display_url)}
    try:
        validate_http_url(config.url)
        return [form for value in values.values() for form in _list_url_forms(value)]
    except ValueError:  # its message has the URL
        fix = " or ".join(f"dkron secret set {name}" for name in values) or "dkron settings"
        problem = f"is not a URL with its {'secrets' if values else 'variables'}: correct it with {fix}"
        raise ExecutorConfigError([("executor_config.url", problem)]) from None


def _list_url_forms(secret: str) -> tuple[str, ...]:
    """Return the forms that a secret takes in a request's path and query. If the secret is a whole URL, return its
    path, query and password. Raises ValueError."""
    if not secret.lower().startswith(("http://", "https://")):
        return (split_url(f"http://host/{secret}")[1][1:],)
    server, target = split_url(secret)
    path, _, query = target.partition("?")
    return target, path, query, unquote(urlsplit(server).password or "")


def encrypt_secrets(secrets: Sequence[str]) -> tuple[bytes, str]:
    """Encrypt secrets with a new key, and return (the ciphertext, the key)."""
    key = os.urandom(32).hex()
    return _xor_keystream(msgspec.json.encode(secrets), key), key


def restore_mask(ciphertext: bytes, key: str | None) -> SecretMask | None:
    """Decrypt secrets, and return the mask that hides them. Return None if the key is missing or wrong."""
    if key is None:
        return None
    try:
        return _ResumedMask((*msgspec.json.decode(_xor_keystream(ciphertext, key), type=list[str]), key))
    except msgspec.DecodeError, UnicodeDecodeError:
        return None


def _xor_keystream(data: bytes, key: str) -> bytes:
    """Encrypt or decrypt data with a key that is used only once. The runner, which must stay small and can't import
    anything later, has no other cipher."""
    stream = hashlib.shake_256(key.encode()).digest(len(data))
    return bytes(a ^ b for a, b in zip(data, stream, strict=True))
