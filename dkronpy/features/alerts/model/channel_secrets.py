"""The secrets of channels: which fields hold them, and how they are separated from the rest."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from operator import attrgetter
from typing import Any, Final, TypeVar, cast

import msgspec

from dkronpy.core.options.processors import NOTIFIERS
from dkronpy.features.alerts.model.channel import Channel, record_in
from dkronpy.features.alerts.model.channel_kinds import KINDS

_Record = TypeVar("_Record", bound=msgspec.Struct)

SECRETS: Final = tuple(entered.path for kind in KINDS.values() for entered in kind.inputs if entered.secret)
"""The fields that are secret, apart from options of notifiers."""
_TARGETS: Final = frozenset(kind.inputs[0].path for kind in KINDS.values())
"""The fields that say where messages go."""
_URLS: Final = frozenset(kind.inputs[0].path for kind in KINDS.values() if kind.inputs[0].type == "url")
"""Those of them that name the server, too."""
_OPTION: Final = "notifier_config."
"""How the fields of notifiers' options begin."""
Secrets = dict[str, Any]
"""The secrets of a channel, by field."""


def split_secrets(channel: Channel) -> tuple[Channel, Secrets]:
    """Return a channel without its secrets, and the secrets. Of URLs, only what `Channel.target` shows stays."""
    public, secrets = channel, Secrets()
    for entered in KINDS[channel.kind].inputs:
        if entered.secret and (secret := attrgetter(entered.path)(channel)):
            secrets[entered.path] = secret
            public = _replaced(public, entered.path, channel.target if entered.path in _TARGETS else type(secret)())
    options = {name: text for name, text in channel.notifier_config.items() if not _is_secret(channel.notifier, name)}
    secrets |= {_OPTION + name: text for name, text in channel.notifier_config.items() if text and name not in options}
    return msgspec.structs.replace(public, notifier_config=options), secrets


def _replaced(record: _Record, path: str, value: object) -> _Record:
    field, _, rest = path.partition(".")
    return msgspec.structs.replace(record, **{field: _replaced(getattr(record, field), rest, value) if rest else value})


def _is_secret(notifier: str, option: str) -> bool:
    """Whether an option is secret. If the notifier is unknown here, all are."""
    known = NOTIFIERS.known.get(notifier)
    return known is None or any(one.name == option and one.type.is_secret for one in known.options)


def join_secrets(public: Channel, secrets: Secrets) -> Channel:
    """Undo `split_secrets`."""
    options = {field.removeprefix(_OPTION): text for field, text in secrets.items() if field.startswith(_OPTION)}
    channel = msgspec.structs.replace(public, notifier_config={**public.notifier_config, **options})
    for field in secrets.keys() & SECRETS:
        channel = _replaced(channel, field, secrets[field])
    return channel


def without_secrets(document: Mapping[str, Any]) -> dict[str, Any]:
    """Return a channel's JSON without the fields in `SECRETS`."""
    public = {field: value for field, value in document.items() if field not in SECRETS}
    for kind in KINDS:
        if isinstance(inner := public.get(kind), dict):
            fields = cast("dict[str, Any]", inner).items()
            public[kind] = {field: value for field, value in fields if f"{kind}.{field}" not in SECRETS}
    return public


def omitted(data: Mapping[str, Any], stored: Iterable[str], notifier: str = "") -> tuple[str, ...]:
    """Return those of the stored secrets that a channel keeps when users write `data`, because it omits them. A channel
    of another kind, or with another `notifier` than before, keeps none."""
    return tuple(field for field in stored if _is_omitted(data, notifier, *field.split(".", 1)))


def _is_omitted(data: Mapping[str, Any], notifier: str, kind: str, field: str = "") -> bool:
    if not field:
        return all(data.get(other) in (None, "") for other in KINDS)
    if kind == "notifier_config" and data.get("notifier") != notifier:
        return False
    inner = _inner(data, kind)
    return inner is not None and inner.get(field) is None


def _inner(data: Mapping[str, Any], kind: str) -> dict[str, Any] | None:
    """Return what users wrote in a field as an object, if it is one."""
    given, record = data.get(kind), record_in(kind)
    value = (given or {}) if record is None else record.expanded(given)
    return cast("dict[str, Any]", value) if isinstance(value, dict) else None


def with_secrets(data: Mapping[str, Any], secrets: Secrets) -> dict[str, Any]:
    """Return what users wrote with these secrets, which it omits."""
    complete = {**data}
    for path, secret in secrets.items():
        kind, _, field = path.partition(".")
        complete[kind] = {**(_inner(complete, kind) or {}), field: secret} if field else secret
    return complete


def server_of(channel: Channel) -> str:
    """Return who gets the secrets of a channel, which lacks them."""
    server = KINDS[channel.kind].server
    return channel.target if server is None else server(channel.document())


def is_bound(field: str) -> bool:
    """Whether a secret is only kept for the server that it was given for."""
    return field not in _URLS
