"""The stored records of tokens, sessions, users, signed links and secrets.

In each record, `since` is when it was created or changed, and `by` is the user who did that."""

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
from dkronpy.core.values.placeholders import find_secret_names, options_with_secrets
from dkronpy.core.values.units import DAY, TimeNs
from dkronpy.util.missing import missing_message


class AuthMethod(StrEnum):
    """The way in which a server has identified a caller."""

    NOTHING = "nothing"
    """Authentication is turned off."""
    TOKEN = "token"
    """The caller sent a token that an administrator created."""
    TOKEN_FILE = "token-file"
    PROVIDER = "provider"
    """The user signed in at the identity provider."""
    PROXY = "proxy"
    """A trusted reverse proxy named the user."""


# ---- Tokens that administrators make. The store has only their digests.

TOKEN_PREFIX: Final = "dkron_"
"""The prefix lets users and secret scanners recognise a token."""


class TokenRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A token with the names of its roles. `digest` is the SHA-256 of its text, in hex."""

    digest: str
    roles: tuple[str, ...]
    since: TimeNs
    by: str
    expires: TimeNs = 0
    """0 means that the token never expires."""
    revoked: TimeNs = 0
    """When the token was revoked, or 0. The record stays for a while, so that callers learn why they are refused."""
    used: TimeNs = 0
    """When the token was last used, accurate to a few minutes, or 0 if it never was."""
    used_from: str = ""
    """The address from which it was last used."""
    node: str = ""
    """The name that a join token gives to an agent that dials out. If it is empty, any unused name will do."""
    tags: dict[str, str] = {}
    """The tags that such an agent gets."""

    @property
    def is_for_joining(self) -> bool:
        """Whether the token is for new nodes. Each token of the API has a role."""
        return not self.roles

    def works(self, now: TimeNs) -> bool:
        return not (self.revoked or self.is_expired(now))

    def has_role(self, role: str) -> bool:
        return role in self.roles and not self.revoked

    def is_expired(self, now: TimeNs) -> bool:
        return 0 < self.expires <= now

    def was_valid(self, at: TimeNs) -> bool:
        return self.since <= at and not self.is_expired(at) and not 0 < self.revoked < at


def generate_token() -> str:
    return TOKEN_PREFIX + secrets.token_urlsafe(32)


def hash_token(token: str) -> str:
    """Return the digest that is stored in place of a token or a session cookie."""
    return hashlib.sha256(token.encode("utf-8", "surrogateescape")).hexdigest()


def hash_enrolment_secret(secret: bytes) -> str:
    """Return the digest of a token that enrols agents. No header can hold NUL, so the API never accepts the token."""
    return hashlib.sha256(b"enrol\0" + secret).hexdigest()


def derive_join_secret(cluster_key: bytes, name: str, token: TokenRecord) -> bytes:
    """Return the secret of a join token. Readers of the store lack the key for that, and agents lack the record."""
    fields = ("dkron join", name, token.digest, token.expires)
    return hmac.digest(cluster_key, msgspec.json.encode(fields), "sha256")[:SIGNATURE_BYTES]


# ---- The sessions of users who have signed in at the identity provider. The store has only a digest of their cookies.


class WebSession(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A browser session. Its id is the digest of its cookie."""

    name: str
    """The name under which changes are recorded."""
    groups: tuple[str, ...]
    since: TimeNs
    expires: TimeNs
    issuer: str = ""
    subject: str = ""
    """The provider's id for the user. `provider_session` is its id for this sign-in."""
    provider_session: str = ""
    id_token: str = ""
    """The OpenID Connect ID token, which the provider expects back when the user signs out."""
    used: TimeNs = 0
    """When the session was last used, accurate to a few minutes."""
    used_from: str = ""

    @property
    def user_key(self) -> str:
        return make_user_key(self.issuer, self.subject)


# ---- Users who have a session or links.

MAX_ABSENCE_DAYS: Final = 30
"""How long a user's links keep working after a sign-in, if the identity provider can't be asked about the user."""


def make_user_key(issuer: str, subject: str) -> str:
    """Return the key of a user's record. For a proxy's user, the issuer is empty and the subject is the name."""
    return hash_token(f"{issuer}\n{subject}")[:32]


class UserRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A user's name and groups, as the identity provider or the proxy last stated them at the time `confirmed`."""

    id: str
    """The key, a dot and a random text, so that a user who was removed and signs in again gets a new id."""
    name: str
    groups: tuple[str, ...]
    confirmed: TimeNs
    issuer: str = ""
    sealed: str = ""
    """The encrypted refresh token, if the provider has given one that outlasts a sign-out."""
    refused: bool = False
    """Whether the provider has refused that token."""
    unanswered: bool = False
    """Whether the answer to a refresh was lost. The provider may then have replaced the token by one that we lack."""

    @property
    def key(self) -> str:
        return self.id.partition(".")[0]

    def inactive_reason(self, now: TimeNs) -> str:
        """Return why the user no longer counts as active, or an empty string if the user does."""
        if self.refused:
            return f"the identity provider no longer confirms {self.name}"
        if not self.sealed and now - self.confirmed >= MAX_ABSENCE_DAYS * DAY:
            return f"{self.name} has not signed in for {MAX_ABSENCE_DAYS} days"
        return ""


# ---- Signed links. Anyone who has a link can run one job with it, without a token, as long as its owner may.

SIGNATURE_BYTES: Final = 20
"""A signature is the first 160 bits of an HMAC-SHA256."""


class LinkSecret(msgspec.Struct, frozen=True, gc=False):
    """The secret that signs all links of a cluster, created with the first link. `key` is 32 random bytes in hex."""

    key: str
    since: TimeNs


class LinkOwner(msgspec.Struct, frozen=True, gc=False):
    """The token or user whose permissions a link uses. `id` is the token's digest or `UserRecord.id`."""

    via: AuthMethod
    id: str


class Link(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A signed link, stored under the job and the link's id. Its runs get `type`, `description` and `env`."""

    since: TimeNs
    expires: TimeNs
    once: bool = False
    by: str = ""
    """The owner's name."""
    type: str = ""
    description: str = ""
    env: dict[str, str] = {}
    used: TimeNs = 0
    """When the link was last used, or 0 if it never was."""
    uses: int = 0
    owner: LinkOwner | None = None
    """None if the link was made without a sign-in, or by an earlier release."""
    taken_from: str = ""
    """The creator's name, if another user has become the owner."""
    lapse: str = ""
    """Why the link's owner is no longer valid, as the leader last saw it. It is empty while the owner is valid."""
    copied: bool = False
    """Whether a standby cluster copied the link from the active one, whose tokens and users it may not know."""

    @property
    def creator(self) -> str:
        return self.taken_from or self.by

    def unusable_reason(self, now: TimeNs) -> str | None:
        """Return why the link can no longer be used, whoever owns it; None if it can."""
        if now >= self.expires:
            return "the link has expired"
        return "the link can only be used once, and has been used" if self.once and self.uses else None


def sign_link(secret: LinkSecret, job: str, id: str, link: Link) -> str:
    """Return the link's signature as text for a URL. It covers the job, the id, the times of validity and `once`."""
    return _sign(secret, "dkron link", job, id, link.since, link.expires, link.once)


def has_valid_signature(secret: LinkSecret, job: str, id: str, link: Link, signed: str) -> bool:
    return _equals_in_constant_time(sign_link(secret, job, id, link), signed)


class AcknowledgeLink(msgspec.Struct, frozen=True, gc=False):
    """A link in a message that lets the readers of a channel acknowledge the job's outage that began at `since`. It is
    valid through `last_day`, which is counted in days from 1970."""

    job: str
    since: TimeNs
    last_day: int
    channel: str

    def to_token(self, secret: LinkSecret) -> str:
        """Return the text that stands for the link in a URL, after the job's name."""
        signed = _sign(secret, "dkron take", self.job, self.since, self.last_day, self.channel)
        return f"{self.since:x}.{self.last_day:x}.{self.channel}.{signed}"

    @classmethod
    def from_token(cls, secret: LinkSecret, job: str, token: str) -> Self | None:
        """Return the link that a token stands for; None if its signature is wrong."""
        parts = re.fullmatch(r"([0-9a-f]{1,16})\.([0-9a-f]{1,8})\.([\w-]*)\.[\w-]+", token)
        if parts is None or not job.isprintable():
            return None
        link = cls(job, int(parts[1], 16), int(parts[2], 16), parts[3])
        return link if _equals_in_constant_time(link.to_token(secret), token) else None


def _sign(secret: LinkSecret, *fields: object) -> str:
    digest = hmac.digest(bytes.fromhex(secret.key), msgspec.json.encode(fields), "sha256")
    return base64.urlsafe_b64encode(digest[:SIGNATURE_BYTES]).rstrip(b"=").decode()


def _equals_in_constant_time(expected: str, given: str) -> bool:
    return hmac.compare_digest(expected.encode(), given.encode("utf-8", "surrogateescape"))


# ---- Secrets of jobs: their records, and which jobs use them.


class SecretRecord(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A secret in the store. `sealed` is its encrypted value."""

    sealed: str
    description: str = ""
    since: TimeNs = 0
    by: str = ""


def find_job_secrets(job: Job) -> list[tuple[str, str]]:
    """Return the secrets that a job needs, as (field, name)."""
    options = options_with_secrets(job.executor, job.executor_config)
    texts = [(f"executor_config.{option}", text) for option, text in options.items()]
    for index, entry in enumerate(job.schedules):
        texts += [(f"schedules.{index}.env.{variable}", value) for variable, value in entry.env.items()]
    for index, parameter in enumerate(job.parameters):
        texts.append((f"parameters.{index}.default", parameter.default or ""))
    return [(field, name) for field, text in texts for name in find_secret_names(text)]


def find_unusable_secrets(env: Mapping[str, str], usable: Container[str]) -> list[tuple[str, str]]:
    """Return (field, message) for each secret that a trigger's variables name but that is not in `usable`."""
    references = ((variable, name) for variable, value in env.items() for name in find_secret_names(value))
    return [(f"env.{variable}", unknown_secret_message(name)) for variable, name in references if name not in usable]


def unknown_secret_message(name: str) -> str:
    # The message is also used for a secret that the caller may not use, so it does not reveal which secrets exist.
    return missing_message("secret", name)
