"""The records of tokens, sessions, people, signed links and secrets."""

from __future__ import annotations

import base64
import hashlib
import hmac
import re
import secrets
from collections.abc import Container, Mapping
from enum import StrEnum
from typing import Final, Self

import msgspec

from dkronpy.core.model.job import Job
from dkronpy.core.values.environment import options_with_secrets, secrets_in
from dkronpy.core.values.units import SECOND


class Via(StrEnum):
    """How a server knows who somebody is."""

    NOTHING = "nothing"
    """It lets everybody in."""
    TOKEN = "token"
    """By a token that an administrator has made."""
    TOKEN_FILE = "token-file"
    PROVIDER = "provider"
    """They have signed in at the identity provider."""
    PROXY = "proxy"
    """A proxy signs them in."""


# ---- Tokens that administrators make. The store has only their digests.

PREFIX: Final = "dkron_"
"""By this, people and scanners of source code recognise a token."""


class TokenRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A token with the names of its roles. `digest` is the SHA-256 of its text, in hex; times in ns."""

    digest: str
    roles: tuple[str, ...]
    since: int
    by: str
    expires: int = 0
    """0: never."""
    revoked: int = 0
    """When it was revoked; 0: it was not. The record stays for a while, so that its users are told."""
    used: int = 0
    """When it was last used, within some minutes; 0: never."""
    used_from: str = ""
    """The address from which it was last used."""

    def has(self, role: str) -> bool:
        return role in self.roles and not self.revoked

    def expired(self, now: int) -> bool:
        return 0 < self.expires <= now

    def was_valid(self, at: int) -> bool:
        return self.since <= at and not self.expired(at) and not 0 < self.revoked < at


def new_token() -> str:
    """Return a text that nobody can guess."""
    return PREFIX + secrets.token_urlsafe(32)


def digest_of(token: str) -> str:
    """Return what a record keeps of a token, or of a session's cookie."""
    return hashlib.sha256(token.encode("utf-8", "surrogateescape")).hexdigest()


# ---- The sessions of people who have signed in at the identity provider. The store has only a digest of their cookies.


class WebSession(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A session. Its id is the digest of its cookie; times in ns."""

    name: str
    """The name under which changes are recorded."""
    groups: tuple[str, ...]
    since: int
    expires: int
    issuer: str = ""
    subject: str = ""
    """Who it is, and `provider_session` which of their sign-ins, in the words of the provider."""
    provider_session: str = ""
    id_token: str = ""
    """The provider's statement about the person. It wants this back when the person signs out."""
    used: int = 0
    """When it was last used, within some minutes."""
    used_from: str = ""

    @property
    def person(self) -> str:
        """The key of the person's record."""
        return person_key(self.issuer, self.subject)


# ---- People who have a session or links.

ABSENT_DAYS: Final = 30
"""How long a sign-in counts for somebody's links if the identity provider can't be asked about them."""


def person_key(issuer: str, subject: str) -> str:
    """Return the key of a person's record. Those whom a proxy signs in have no issuer, and their name as subject."""
    return digest_of(f"{issuer}\n{subject}")[:32]


class PersonRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """What the identity provider or the proxy has last said about somebody, at the time `confirmed` (ns)."""

    id: str
    """The key, a dot and a random text: somebody who was forgotten and comes back has another id."""
    name: str
    groups: tuple[str, ...]
    confirmed: int
    issuer: str = ""
    sealed: str = ""
    """The encrypted refresh token, if the provider has given one that outlasts a sign-out."""
    refused: bool = False
    """Whether the provider has refused that token."""

    @property
    def key(self) -> str:
        return self.id.partition(".")[0]

    def absence(self, now: int) -> str:
        """Return why the person counts as gone; empty if they don't."""
        if self.refused:
            return f"the identity provider no longer confirms {self.name}"
        if not self.sealed and now - self.confirmed >= ABSENT_DAYS * 86_400 * SECOND:
            return f"{self.name} has not signed in for {ABSENT_DAYS} days"
        return ""


# ---- Signed links. Anyone who has a link can run one job with it, without a token, as long as its owner may.

SIGNATURE: Final = 20
"""The length of a signature in bytes: 160 bits of HMAC-SHA256."""


class LinkSecret(msgspec.Struct, frozen=True, gc=False):
    """The secret that signs all links of a cluster, created with the first link. `key` is 32 random bytes in hex,
    `since` in ns."""

    key: str
    since: int


class LinkOwner(msgspec.Struct, frozen=True, gc=False):
    """A token, whose `id` is its digest, or a person."""

    via: Via
    id: str


class Link(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A link's record. Its key in the store contains the job and the link's id. Times in ns. `type`, `description` and
    `env` are passed to its runs."""

    since: int
    expires: int
    once: bool = False
    by: str = ""
    """The owner's name. A server of 0.2.0 drops the fields after `uses` when it counts a use, but keeps this one."""
    type: str = ""
    description: str = ""
    env: dict[str, str] = {}
    used: int = 0
    """When it was last used; 0: never."""
    uses: int = 0
    owner: LinkOwner | None = None
    """None if the link was made without a sign-in, or by an earlier release."""
    taken_from: str = ""
    """The maker's name, if somebody has taken the link over."""
    lapse: str = ""
    """Why the link does not work for lack of its owner, as the leader last saw it."""
    copied: bool = False
    """Whether a standby has copied it from another cluster, whose tokens and people it may not know."""

    @property
    def maker(self) -> str:
        return self.taken_from or self.by

    def fault(self, now: int) -> str | None:
        """Return why the link can no longer be used, whoever owns it; None if it can."""
        if now >= self.expires:
            return "the link has expired"
        return "the link can only be used once, and has been used" if self.once and self.uses else None


def signature(secret: LinkSecret, job: str, id: str, link: Link) -> str:
    """Return the link's signature as text for a URL. It covers the job, the id, the times of validity and `once`."""
    return _signed(secret, "dkron link", job, id, link.since, link.expires, link.once)


def is_signed(secret: LinkSecret, job: str, id: str, link: Link, signed: str) -> bool:
    """Whether the text is the link's signature."""
    return _same(signature(secret, job, id, link), signed)


class TakeLink(msgspec.Struct, frozen=True, gc=False):
    """Lets the readers of a channel take the failure of a job that began at `since` (ns). `last_day` counts the days
    since the epoch."""

    job: str
    since: int
    last_day: int
    channel: str

    def token(self, secret: LinkSecret) -> str:
        """Return the text that stands for the link in a URL, after the job's name."""
        signed = _signed(secret, "dkron take", self.job, self.since, self.last_day, self.channel)
        return f"{self.since:x}.{self.last_day:x}.{self.channel}.{signed}"

    @classmethod
    def verified(cls, secret: LinkSecret, job: str, token: str) -> Self | None:
        """Return the link that a token stands for; None if its signature is wrong."""
        parts = _TAKE_TOKEN.fullmatch(token)
        if parts is None or not job.isprintable():
            return None
        link = cls(job, int(parts[1], 16), int(parts[2], 16), parts[3])
        return link if _same(link.token(secret), token) else None


_TAKE_TOKEN: Final = re.compile(r"([0-9a-f]{1,16})\.([0-9a-f]{1,8})\.([\w-]*)\.[\w-]+")


def _signed(secret: LinkSecret, *facts: object) -> str:
    digest = hmac.digest(bytes.fromhex(secret.key), msgspec.json.encode(facts), "sha256")
    return base64.urlsafe_b64encode(digest[:SIGNATURE]).rstrip(b"=").decode()


def _same(expected: str, given: str) -> bool:
    """Compare two texts in constant time."""
    return hmac.compare_digest(expected.encode(), given.encode("utf-8", "surrogateescape"))


# ---- Secrets of jobs: their records, and which jobs use them.


class SecretRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A secret in the store. Only `sealed` contains its value. `since` in ns."""

    sealed: str
    description: str = ""
    since: int = 0
    by: str = ""


def used_by(job: Job) -> list[tuple[str, str]]:
    """Return the secrets that a job needs, as (field, name)."""
    options = options_with_secrets(job.executor, job.executor_config)
    texts = [(f"executor_config.{option}", text) for option, text in options.items()]
    for index, entry in enumerate(job.schedules):
        texts += [(f"schedules.{index}.env.{variable}", value) for variable, value in entry.env.items()]
    for index, parameter in enumerate(job.parameters):
        texts.append((f"parameters.{index}.default", parameter.default or ""))
    return [(field, name) for field, text in texts for name in secrets_in(text)]


def unusable(env: Mapping[str, str], usable: Container[str]) -> list[tuple[str, str]]:
    """Return the problems in the environment of a trigger that names other secrets than the `usable` ones, as (field,
    message)."""
    named = ((variable, name) for variable, value in env.items() for name in secrets_in(value))
    return [(f"env.{variable}", no_secret(name)) for variable, name in named if name not in usable]


def no_secret(name: str) -> str:
    """Return the message about a secret that does not exist, or that the caller may not use."""
    return f"there is no secret {name[:80]!r}: dkron secret set {name[:80]} creates it"
