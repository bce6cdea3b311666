"""The identity provider."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, TypeVar
from urllib.parse import quote, urlencode, urlsplit

import aiohttp
import msgspec
from authlib.oauth2.client import OAuth2Client
from authlib.oauth2.rfc6749.parameters import prepare_token_request
from authlib.oidc.core import CodeIDToken
from joserfc import jwt
from joserfc.errors import InvalidKeyIdError, JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry
from joserfc.jwt import ClaimsOption, JWTClaimsRegistry

from dkronpy import __version__
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.credentials import person_key
from dkronpy.core.values.units import SECOND
from dkronpy.util.net.proxies import by_proxy, proxy_problem
from dkronpy.util.net.requests import LONGEST_HEADER
from dkronpy.util.tls.outgoing import default_context

# ---- Requests to the identity provider.

TIMEOUT: Final = 10.0
"""Seconds that a request may take."""
_MOST: Final = 1 << 20
"""Bytes of an answer to read."""
_AGENT: Final = {"User-Agent": f"dkron/{__version__}", "Accept": "application/json"}

Answer = TypeVar("Answer")


class ProviderError(Exception):
    """The provider can't be used, or said something that is not accepted. The message tells people why, and what to
    do."""


class ProviderDown(ProviderError):
    """The provider does not answer as it should. Trying again may help."""


class GrantRefused(ProviderError):
    """The provider no longer accepts a code or a refresh token."""


class _Refusal(msgspec.Struct):
    error: str = ""
    error_description: str = ""


async def call(
    url: str,
    shape: type[Answer],
    ca_file: Path | None,
    *,
    headers: Mapping[str, str] | None = None,
    form: str | None = None,
) -> Answer:
    """Return what the provider answers to a GET, or with a `form`, to a POST. Raises ProviderError."""
    where = f"the identity provider at {urlsplit(url).netloc}"
    try:
        tls = await asyncio.to_thread(default_context, ca_file)
    except OSError as error:
        raise ProviderError(f"oidc-ca-file {ca_file} can't be used: {error.strerror or error}") from None
    try:
        async with (
            aiohttp.ClientSession(
                headers=_AGENT,
                timeout=aiohttp.ClientTimeout(total=TIMEOUT),
                cookie_jar=aiohttp.DummyCookieJar(),
                middlewares=(by_proxy,),
                max_field_size=LONGEST_HEADER,
            ) as session,
            session.request(
                "GET" if form is None else "POST", url, data=form, headers=headers, ssl=tls, allow_redirects=False
            ) as response,
        ):
            body = await response.content.read(_MOST)
            while len(body) < _MOST and (more := await response.content.read(_MOST - len(body))):
                body += more
    except TimeoutError:
        raise ProviderDown(f"{where} does not answer: try again later") from None
    except aiohttp.ClientConnectorCertificateError:
        raise ProviderDown(f"{where} has a certificate that is not valid here: set oidc-ca-file") from None
    except (aiohttp.ClientError, OSError) as error:
        reason = proxy_problem(error) or getattr(error, "strerror", None) or type(error).__name__
        raise ProviderDown(f"{where} can't be reached ({reason}): try again later") from None
    if response.status >= 500:
        raise ProviderDown(f"{where} answered {response.status}: try again later")
    if response.status != 200:
        raise _refusal(f"{where} answered {response.status}", body)
    try:
        return msgspec.json.decode(body, type=shape)
    except msgspec.DecodeError as error:
        raise ProviderError(f"{where} gave an answer at {urlsplit(url).path} that can't be used: {error}") from None


def _refusal(answer: str, body: bytes) -> ProviderError:
    try:
        refusal = msgspec.json.decode(body, type=_Refusal)
    except msgspec.DecodeError:
        return ProviderError(answer)
    reason = ": ".join(filter(None, (refusal.error, refusal.error_description)))
    kind = GrantRefused if refusal.error == "invalid_grant" else ProviderError
    return kind(f"{answer}: {reason[:300]}" if reason else answer)


# ---- The identity provider: what it publishes about itself, and its statements about people.

LEEWAY: Final = 60
"""Seconds by which the provider's clock may differ."""
FRESH: Final = 3600.0
"""Seconds for which the provider's description of itself is used."""
KEYS_APART: Final = 10.0
"""Seconds between requests for its keys, because anybody can send a statement with an unknown one."""
LOGOUT_AGE: Final = 600
"""Seconds after which a logout token no longer ends sessions, so that an old one can't be sent again."""
_ALGORITHMS: Final = [
    "RS256",
    "RS384",
    "RS512",
    "PS256",
    "PS384",
    "PS512",
    "ES256",
    "ES384",
    "ES512",
    "Ed25519",
    "EdDSA",
]
"""Those that need no shared secret."""
_LOGOUT: Final = "http://schemas.openid.net/event/backchannel-logout"
OFFLINE: Final = "offline_access"
"""The scope of refresh tokens that outlast a sign-out. Others say nothing about whether a person has gone."""


class Description(msgspec.Struct, frozen=True):
    """What the provider publishes about itself."""

    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    end_session_endpoint: str | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] | None = None


class Attempt(msgspec.Struct, frozen=True):
    """A sign-in that has begun. The browser keeps it in a cookie until it comes back from the provider."""

    state: str
    nonce: str
    verifier: str
    page: str = ""
    """The view of the dashboard to which the browser returns."""


class Grant(msgspec.Struct, frozen=True):
    """The provider's tokens. Without a `scope`, they have the one that was asked for."""

    id_token: str = ""
    access_token: str = ""
    refresh_token: str | None = None
    scope: str | None = None


class Statement(msgspec.Struct, frozen=True):
    """What the provider says about a person."""

    claims: Mapping[str, Any]
    id_token: str
    refresh_token: str
    """Empty unless it outlasts a sign-out."""


def groups_in(claims: Mapping[str, Any], settings: Settings) -> tuple[str, ...]:
    """Return the groups in what the provider says about a person."""
    groups: Any = claims.get(settings.oidc_groups_claim) or []
    return (groups,) if isinstance(groups, str) else tuple(group for group in groups if isinstance(group, str))


class Provider:
    """The provider that the settings name. `now` returns ns since the epoch."""

    def __init__(self, settings: Settings, now: Callable[[], int]) -> None:
        self.settings: Final = settings
        self._now = now
        self._description: Description | None = None
        self._described = 0.0
        self._keys: KeySet | None = None
        self._asked = -KEYS_APART

    async def sign_in_url(self, attempt: Attempt, back: str) -> str:
        """Return where the person signs in, who then comes `back`. Raises ProviderError."""
        provider = await self._describe()
        client = OAuth2Client(
            None,
            self.settings.oidc_client_id,
            scope=" ".join(self.settings.oidc_scopes),
            redirect_uri=back,
            code_challenge_method="S256",
        )
        await asyncio.to_thread(self._secret)  # if it can't be read, say so before the person signs in
        prompt = "consent" if OFFLINE in self.settings.oidc_scopes else None  # OpenID Connect demands it for that scope
        url, _ = client.create_authorization_url(
            provider.authorization_endpoint, attempt.state, attempt.verifier, nonce=attempt.nonce, prompt=prompt
        )
        return url

    async def statement(self, code: str, attempt: Attempt, back: str) -> Statement:
        """Exchange the code, with which the person came back, for what the provider says about them. Raises
        ProviderError."""
        provider = await self._describe()
        form = prepare_token_request("authorization_code", "", back, code=code, code_verifier=attempt.verifier)
        tokens = await self._tokens(provider, form)
        if not tokens.id_token:
            raise ProviderError("the identity provider's answer has no id_token: add openid to oidc-scopes")
        token = await self._decoded(tokens.id_token)
        expected = {
            "nonce": attempt.nonce,
            "client_id": self.settings.oidc_client_id,
            "access_token": tokens.access_token,
        }
        claims = CodeIDToken(token.claims, token.header, self._ours(), expected)
        try:
            claims.validate(self._now() // SECOND, LEEWAY)
        except JoseError as error:
            raise _unaccepted(error) from None
        named = any(claim in claims for claim in self.settings.name_claims)
        whole = named and self.settings.oidc_groups_claim in claims
        more = None if whole else await self._userinfo(tokens)
        if more is not None and more.get("sub") != claims["sub"]:
            raise ProviderError("the identity provider mixed up two people: sign in again")
        lasts = OFFLINE in self.settings.oidc_scopes and OFFLINE in (tokens.scope or OFFLINE).split()
        return Statement({**(more or {}), **claims}, tokens.id_token, (lasts and tokens.refresh_token) or "")

    async def refresh(self, refresh_token: str) -> Grant:
        """Ask whether a person is still there. Raises GrantRefused if not, and ProviderError."""
        form = urlencode({"grant_type": "refresh_token", "refresh_token": refresh_token})
        return await self._tokens(await self._describe(), form)

    async def groups(self, grant: Grant, person: str) -> tuple[str, ...] | None:
        """Return the groups of the person with this key; None if the provider says nothing about them. Raises
        ProviderError."""
        claims = (await self._decoded(grant.id_token)).claims if grant.id_token else None
        if claims is None or self.settings.oidc_groups_claim not in claims:
            claims = await self._userinfo(grant) or claims
        if claims is None:
            return None
        if person_key(self.settings.oidc_issuer, claims.get("sub", "")) != person:
            raise ProviderError("the identity provider mixed up two people")
        return groups_in(claims, self.settings)

    async def _userinfo(self, grant: Grant) -> dict[str, Any] | None:
        """Return what else the provider says about a person; None if it can't be asked."""
        url = (await self._describe()).userinfo_endpoint
        if not (url and grant.access_token):
            return None
        return await call(url, dict[str, Any], self._ca_file, headers={"Authorization": f"Bearer {grant.access_token}"})

    async def sign_out_url(self, id_token: str, back: str) -> str | None:
        """Return where the person ends their session at the provider, and then comes `back`; None if it has no such
        page. Raises ProviderError."""
        provider = await self._describe()
        if not provider.end_session_endpoint:
            return None
        query = {
            "id_token_hint": id_token,
            "client_id": self.settings.oidc_client_id,
            "post_logout_redirect_uri": back,
        }
        joint = "&" if "?" in provider.end_session_endpoint else "?"
        return f"{provider.end_session_endpoint}{joint}{urlencode(query)}"

    async def signed_out(self, logout_token: str) -> tuple[str, str]:
        """Return who has signed out at the provider, and of which session there; one of them may be empty. Raises
        ProviderError."""
        token = await self._decoded(logout_token)
        now = self._now() // SECOND
        try:
            JWTClaimsRegistry(now, LEEWAY, **self._ours(), iat={"essential": True}).validate(token.claims)
        except JoseError as error:
            raise _unaccepted(error) from None
        events = token.claims.get("events")
        if not isinstance(events, dict) or _LOGOUT not in events or "nonce" in token.claims:
            raise ProviderError("the logout token does not say that somebody has signed out")
        if now - token.claims["iat"] > LOGOUT_AGE:
            raise ProviderError("the logout token is too old")
        who, session = token.claims.get("sub", ""), token.claims.get("sid", "")
        if not (isinstance(who, str) and isinstance(session, str) and (who or session)):
            raise ProviderError("the logout token must say who has signed out, by sub or sid")
        return who, session

    @property
    def _ca_file(self) -> Path | None:
        return self.settings.oidc_ca_file

    async def _tokens(self, provider: Description, form: str) -> Grant:
        """Ask for tokens as this cluster. RFC 6749 (2.3.1) percent-encodes the client's id and secret in the header.
        Some providers don't decode them, so after a refusal they are sent as they are."""

        async def ask(form: str, **headers: str) -> Grant:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
            return await call(provider.token_endpoint, Grant, self._ca_file, headers=headers, form=form)

        client, secret = self.settings.oidc_client_id, await asyncio.to_thread(self._secret)
        offered = provider.token_endpoint_auth_methods_supported or ("client_secret_basic",)
        if not secret or "client_secret_basic" not in offered:
            login = {"client_id": client} | ({"client_secret": secret} if secret else {})
            return await ask(f"{form}&{urlencode(login)}")
        encoded = quote(client, safe=""), quote(secret, safe="")
        try:
            return await ask(form, Authorization=aiohttp.encode_basic_auth(*encoded))
        except ProviderError as error:
            if isinstance(error, ProviderDown | GrantRefused) or encoded == (client, secret) or ":" in client:
                raise
        return await ask(form, Authorization=aiohttp.encode_basic_auth(client, secret))

    def _secret(self) -> str:
        path = self.settings.oidc_client_secret_file
        if path is None:
            return self.settings.oidc_client_secret
        try:
            return path.read_text("utf-8").strip()
        except (OSError, UnicodeDecodeError) as error:
            reason = error.strerror if isinstance(error, OSError) else "it is not text in UTF-8"
            raise ProviderError(f"oidc-client-secret-file {path} can't be read: {reason}") from None

    async def _describe(self) -> Description:
        """Return what the provider publishes about itself. Raises ProviderError."""
        if self._description is None or time.monotonic() - self._described > FRESH:
            issuer = self.settings.oidc_issuer
            url = f"{issuer.rstrip('/')}/.well-known/openid-configuration"
            description = await call(url, Description, self._ca_file)
            if description.issuer != issuer:
                raise ProviderError(
                    f"the identity provider calls itself {description.issuer!r}: set oidc-issuer to that"
                )
            self._description, self._described = description, time.monotonic()
        return self._description

    def _ours(self) -> dict[str, ClaimsOption]:
        """Return what each statement must say: that it comes from this provider, and is for this cluster."""
        return {
            "iss": {"essential": True, "value": self.settings.oidc_issuer},
            "aud": {"essential": True, "value": self.settings.oidc_client_id},
        }

    async def _decoded(self, token: str) -> jwt.Token:
        """Return a statement whose signature is right. Raises ProviderError."""
        registry = JWSRegistry(algorithms=_ALGORITHMS, strict_check_header=False)
        try:
            try:
                return jwt.decode(token, await self._key_set(), registry=registry)
            except InvalidKeyIdError:
                return jwt.decode(token, await self._key_set(renew=True), registry=registry)
        except (JoseError, ValueError) as error:
            raise _unaccepted(error) from None

    async def _key_set(self, *, renew: bool = False) -> KeySet:
        """Return the keys with which the provider signs. Raises ProviderError, and JoseError if it has none."""
        if self._keys is None or (renew and time.monotonic() - self._asked > KEYS_APART):
            self._asked = time.monotonic()
            published = await call((await self._describe()).jwks_uri, dict[str, Any], self._ca_file)
            self._keys = KeySet.import_key_set({"keys": published.get("keys") or []})
        return self._keys


def _unaccepted(error: Exception) -> ProviderError:
    reason = error.description if isinstance(error, JoseError) else str(error)
    return ProviderError(f"the identity provider's statement is not accepted: {reason}")
