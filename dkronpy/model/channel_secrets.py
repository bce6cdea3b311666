"""The secrets of channels: which fields hold them, and how they are separated from the rest."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, Final, cast

import msgspec

from dkronpy.model.channel import KINDS, Channel, Encryption, Mail, Webhook, origin
from dkronpy.model.options import OptionType
from dkronpy.model.processors import NOTIFIERS

SECRETS: Final = ("mail.password", "webhook.url", "webhook.headers", "apprise")
"""The fields that are secret, apart from options of notifiers."""
_OPTION: Final = "notifier_config."
"""How the fields of notifiers' options begin."""
Secrets = dict[str, Any]
"""The secrets of a channel, by field."""


def split_secrets(channel: Channel) -> tuple[Channel, Secrets]:
    """Return a channel without its secrets, and the secrets. Of URLs, only what `Channel.target` shows stays."""
    mail, webhook = channel.mail, channel.webhook
    values = (mail and mail.password, webhook and webhook.url, webhook and webhook.headers, channel.apprise)
    options = {name: text for name, text in channel.notifier_config.items() if _is_secret(channel.notifier, name)}
    public = msgspec.structs.replace(
        channel,
        notifier_config={name: text for name, text in channel.notifier_config.items() if name not in options},
        mail=mail and msgspec.structs.replace(mail, password=""),
        webhook=webhook and msgspec.structs.replace(webhook, url=channel.target, headers={}),
        apprise=channel.target if channel.apprise else "",
    )
    fields = [*zip(SECRETS, values, strict=True), *((f"{_OPTION}{name}", text) for name, text in options.items())]
    return public, {field: secret for field, secret in fields if secret}


def _is_secret(notifier: str, option: str) -> bool:
    """Whether an option is secret. If the notifier is unknown here, all are."""
    known = NOTIFIERS.known.get(notifier)
    return known is None or any(one.name == option and one.type is OptionType.SECRET for one in known.options)


def join_secrets(public: Channel, secrets: Secrets) -> Channel:
    """Undo `split_secrets`."""
    mail, webhook = public.mail, public.webhook
    return msgspec.structs.replace(
        public,
        mail=mail and msgspec.structs.replace(mail, password=secrets.get("mail.password", "")),
        webhook=webhook
        and msgspec.structs.replace(
            webhook, url=secrets.get("webhook.url", ""), headers=secrets.get("webhook.headers", {})
        ),
        apprise=secrets.get("apprise", ""),
        notifier_config={
            **public.notifier_config,
            **{field.removeprefix(_OPTION): text for field, text in secrets.items() if field.startswith(_OPTION)},
        },
    )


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
    """Return the `mail`, `webhook` or `notifier_config` that users wrote as an object, if it is one."""
    given = data.get(kind)
    match kind:
        case "mail":
            value = Mail.expanded(given)
        case "webhook":
            value = Webhook.expanded(given)
        case _:
            value = given or {}
    return cast("dict[str, Any]", value) if isinstance(value, dict) else None


def with_secrets(data: Mapping[str, Any], secrets: Secrets) -> dict[str, Any]:
    """Return what users wrote with these secrets, which it omits."""
    found = {**data}
    for path, secret in secrets.items():
        kind, _, field = path.partition(".")
        found[kind] = {**(_inner(found, kind) or {}), field: secret} if field else secret
    return found


def server_of(channel: Channel) -> str:
    """Return the server that gets a channel's password or headers, and whether they travel without encryption. For a
    notifier, any option may say where its secrets go."""
    if channel.webhook is not None:
        return origin(channel.webhook.url)
    if channel.mail is not None:
        mail = channel.mail
        host = f"{mail.host.lower() or 'the mail server of the settings'}{f':{mail.port}' if mail.port else ''}"
        return f"{host} without encryption" if mail.encryption is Encryption.NONE else host
    return " ".join((channel.notifier, *(f"{name}={text}" for name, text in sorted(channel.notifier_config.items()))))


def is_bound(field: str) -> bool:
    """Whether a secret is only kept for the server that it was given for."""
    return field in ("mail.password", "webhook.headers") or field.startswith(_OPTION)
