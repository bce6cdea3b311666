"""An OpenID Connect client, with which the sign-in routes and the leader talk to the identity provider."""

import asyncio
import logging
import time
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final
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
from dkronpy.core.model.auth.credentials import make_user_key
from dkronpy.core.values.units import SECOND, TimeNs
from dkronpy.util.net.proxies import explain_proxy_error, proxy_middleware
from dkronpy.util.net.requests import MAX_HEADER_BYTES
from dkronpy.util.tls.outgoing import default_context

log = logging.getLogger(__name__)

# ---- Requests to the identity provider.

REQUEST_TIMEOUT_SECONDS: Final = 10.0
_MAX_BODY_BYTES: Final = 1 << 20
_REQUEST_HEADERS: Final = {"User-Agent": f"dkron/{__version__}", "Accept": "application/json"}


class ProviderError(Exception):
    """The provider can't be used, or its response is invalid. The message tells the user why, and what to do."""


class ProviderDownError(ProviderError):
    """The provider does not answer as it should. Trying again may help."""


class AnswerLostError(ProviderDownError):
    """The provider may have carried out the request, but its answer has not arrived."""


class GrantRefusedError(ProviderError):
    """The provider no longer accepts a code or a refresh token."""


class GrantUnconfirmedError(ProviderDownError):
    """Dex has failed to look up a user. It answers the same whether the user was deleted or its directory is down."""


_REFUSAL_CODES: Final = ("invalid_request", "interaction_required", "consent_required", "admin_policy_enforced")
"""Besides the standard's `invalid_grant`, providers refuse a refresh token with status 400 and one of these codes. Dex
uses the first, Google the last, and Entra ID the others."""


class _OAuthErrorBody(msgspec.Struct):
    error: str = ""
    error_description: str = ""


async def fetch_json[Response](
    url: str, schema: type[Response], ca_file: Path | None, headers: Mapping[str, str] | None = None, form: str = ""
) -> Response:
    """Send a GET, or with a `form` a POST, and return the decoded response, which may be empty if the `schema` allows
    None. Raises ProviderError."""
    where = f"the identity provider at {urlsplit(url).netloc}"
    try:
        tls = await asyncio.to_thread(default_context, ca_file)
    except OSError as error:
        raise ProviderError(f"oidc-ca-file {ca_file} can't be used: {error.strerror or error}") from None
    method = "POST" if form else "GET"
    try:
        async with (
            aiohttp.ClientSession(
                headers=_REQUEST_HEADERS,
                timeout=aiohttp.ClientTimeout(total=REQUEST_TIMEOUT_SECONDS),
                cookie_jar=aiohttp.DummyCookieJar(),
                middlewares=(proxy_middleware,),
                max_field_size=MAX_HEADER_BYTES,
            ) as session,
            session.request(
                method, url, data=form or None, headers=headers, ssl=tls, allow_redirects=False
            ) as response,
        ):
            body = await response.content.read(_MAX_BODY_BYTES)
            while len(body) < _MAX_BODY_BYTES and (extra := await response.content.read(_MAX_BODY_BYTES - len(body))):
                body += extra
    except TimeoutError:
        raise AnswerLostError(f"{where} does not answer: try again later") from None
    except aiohttp.ClientConnectorCertificateError:
        raise ProviderDownError(f"{where} has a certificate that is not valid here: set oidc-ca-file") from None
    except (aiohttp.ClientError, OSError) as error:
        reason = explain_proxy_error(error) or getattr(error, "strerror", None) or type(error).__name__
        failure = ProviderDownError if isinstance(error, aiohttp.ClientConnectorError) else AnswerLostError
        raise failure(f"{where} can't be reached ({reason}): try again later") from None
    if response.status != 200:
        raise _parse_error(where, response.status, body)
    try:
        return msgspec.json.decode(body or b"null", type=schema)
    except msgspec.DecodeError as error:
        raise ProviderError(f"{where} gave an answer at {urlsplit(url).path} that can't be used: {error}") from None


def _parse_error(where: str, status: int, body: bytes) -> ProviderError:
    summary = f"{where} answered {status}"
    try:
        refusal = msgspec.json.decode(body, type=_OAuthErrorBody)
    except msgspec.DecodeError:
        refusal = _OAuthErrorBody()
    if status in (502, 504):  # from a proxy in front of the provider
        return AnswerLostError(f"{summary}: try again later")
    if status >= 500:
        failure = GrantUnconfirmedError if refusal.error == "invalid_request" else ProviderDownError
        return failure(f"{summary}: try again later")
    reason = ": ".join(filter(None, (refusal.error, refusal.error_description)))
    is_refused = refusal.error == "invalid_grant" or (status == 400 and refusal.error in _REFUSAL_CODES)
    kind = GrantRefusedError if is_refused else ProviderError
    return kind(f"{summary}: {reason[:300]}" if reason else summary)


# ---- The provider's metadata and tokens.

MAX_CLOCK_SKEW_SECONDS: Final = 60
METADATA_TTL_SECONDS: Final = 3600.0
MIN_KEY_FETCH_INTERVAL_SECONDS: Final = 10.0
"""Requests for the provider's keys are limited, because anybody can send a token that names an unknown key."""
MAX_LOGOUT_AGE_SECONDS: Final = 600
"""An older logout token ends no sessions, so that it can't be replayed."""
_ALGORITHMS: Final = ["Ed25519", "EdDSA", *(f"{kind}{bits}" for kind in ("RS", "PS", "ES") for bits in (256, 384, 512))]
"""The signature algorithms that need no shared secret."""
_LOGOUT_EVENT: Final = "http://schemas.openid.net/event/backchannel-logout"
OFFLINE_SCOPE: Final = "offline_access"
"""The scope of refresh tokens that outlast a sign-out. Only their refusal shows that a user has been removed."""


class OidcMetadata(msgspec.Struct, frozen=True):
    """The provider's discovery document."""

    issuer: str
    authorization_endpoint: str
    token_endpoint: str
    jwks_uri: str
    userinfo_endpoint: str | None = None
    end_session_endpoint: str | None = None
    revocation_endpoint: str | None = None
    token_endpoint_auth_methods_supported: tuple[str, ...] | None = None
    scopes_supported: tuple[str, ...] | None = None

    @property
    def is_keycloak(self) -> bool:
        return self.authorization_endpoint.endswith("/protocol/openid-connect/auth")

    @property
    def has_offline_scope(self) -> bool:
        """Google has none."""
        return not self.scopes_supported or OFFLINE_SCOPE in self.scopes_supported


class SignInAttempt(msgspec.Struct, frozen=True):
    """A sign-in that has begun. The browser keeps it in a cookie until it comes back from the provider."""

    state: str
    nonce: str
    verifier: str
    page: str = ""
    """The view of the dashboard to which the browser returns."""
    asks_consent: bool = False
    """Whether the provider must show its consent page."""
    is_signed_in: bool = False
    """Whether an earlier attempt has signed the user in, and this one is only for a refresh token."""


class OidcTokens(msgspec.Struct, frozen=True):
    """The response of the token endpoint. Its `scope` describes the access token, not the refresh token."""

    id_token: str = ""
    access_token: str = ""
    refresh_token: str | None = None


class OidcIdentity(msgspec.Struct, frozen=True):
    """The verified claims about a user who has signed in, with their tokens."""

    claims: Mapping[str, Any]
    id_token: str
    refresh_token: str
    """The refresh token if offline access was requested and granted, or else an empty text."""


def parse_groups(claims: Mapping[str, Any], settings: Settings) -> tuple[str, ...]:
    groups: Any = claims.get(settings.oidc_groups_claim) or []
    return (groups,) if isinstance(groups, str) else tuple(group for group in groups if isinstance(group, str))


class OidcClient:
    """The client for the identity provider in the settings."""

    def __init__(self, settings: Settings, now: Callable[[], TimeNs]) -> None:
        self.settings: Final = settings
        self._client_id = settings.oidc_client_id
        self.wants_offline: Final = OFFLINE_SCOPE in settings.oidc_scopes
        self._ca_file = settings.oidc_ca_file
        self._now = now
        self._metadata: OidcMetadata | None = None
        self._metadata_fetched_at = 0.0
        self._keys: KeySet | None = None
        self._keys_fetched_at = -MIN_KEY_FETCH_INTERVAL_SECONDS

    async def defers_offline(self, attempt: SignInAttempt) -> bool:
        """Whether offline access must wait for a second attempt. Keycloak deletes a single sign-on session that begins
        with it. Other providers are asked at once: those without sessions would ask for the password twice."""
        return self.wants_offline and not attempt.is_signed_in and (await self._get_metadata()).is_keycloak

    async def sign_in_url(self, attempt: SignInAttempt, return_url: str) -> str:
        """Return the URL of the provider's sign-in page. Raises ProviderError."""
        provider = await self._get_metadata()
        scopes = self.settings.oidc_scopes
        parameters = {"nonce": attempt.nonce, "prompt": "consent" if attempt.asks_consent else None}
        if await self.defers_offline(attempt) or not provider.has_offline_scope:
            scopes = [scope for scope in scopes if scope != OFFLINE_SCOPE]
        if self.wants_offline and not provider.has_offline_scope:
            parameters["access_type"] = "offline"  # Google has this instead. Other providers ignore it.
        scope = " ".join(scopes)
        client = OAuth2Client(None, self._client_id, scope=scope, redirect_uri=return_url, code_challenge_method="S256")
        await asyncio.to_thread(self._read_secret)  # An unreadable secret is reported before the user signs in.
        url, _ = client.create_authorization_url(
            provider.authorization_endpoint, attempt.state, attempt.verifier, **parameters
        )
        return url

    async def exchange_code(self, code: str, attempt: SignInAttempt, return_url: str) -> OidcIdentity:
        """Exchange an authorization code for the verified claims about the user. Raises ProviderError."""
        provider = await self._get_metadata()
        form = prepare_token_request("authorization_code", "", return_url, code=code, code_verifier=attempt.verifier)
        tokens = await self._post(provider.token_endpoint, OidcTokens, form)
        if not tokens.id_token:
            raise ProviderError("the identity provider's answer has no id_token: add openid to oidc-scopes")
        token = await self._verify_token(tokens.id_token)
        expected = {"nonce": attempt.nonce, "client_id": self._client_id, "access_token": tokens.access_token}
        claims = CodeIDToken(token.claims, token.header, self._required_claims(), expected)
        try:
            claims.validate(self._now() // SECOND, MAX_CLOCK_SKEW_SECONDS)
        except JoseError as error:
            raise _invalid_token(error) from None
        if self.settings.oidc_groups_claim in claims.get("_claim_names", ()):
            # Entra ID does this for more than 200 groups. The user would silently lack their roles.
            fix = "an operator must let it send only the groups that are assigned to this application"
            raise ProviderError(f"the identity provider has left out your groups, because there are too many: {fix}")
        has_name = any(claim in claims for claim in self.settings.name_claims)
        is_complete = has_name and self.settings.oidc_groups_claim in claims
        extra = None if is_complete else await self._fetch_userinfo(tokens)
        if extra is not None and extra.get("sub") != claims["sub"]:
            raise ProviderError("the identity provider returned two different users: sign in again")
        refresh_token = tokens.refresh_token if self.wants_offline and not await self.defers_offline(attempt) else None
        return OidcIdentity({**(extra or {}), **claims}, tokens.id_token, refresh_token or "")

    async def refresh(self, refresh_token: str) -> OidcTokens:
        """Use a refresh token. Raises GrantRefusedError if the user no longer exists, and ProviderError."""
        form = urlencode({"grant_type": "refresh_token", "refresh_token": refresh_token})
        return await self._post((await self._get_metadata()).token_endpoint, OidcTokens, form)

    async def revoke(self, refresh_token: str) -> bool:
        """Give back a refresh token that is no longer needed (RFC 7009), and return whether that has worked."""
        try:
            if not (refresh_token and (url := (await self._get_metadata()).revocation_endpoint)):
                return False
            await self._post(url, object, urlencode({"token": refresh_token, "token_type_hint": "refresh_token"}))
        except ProviderError as error:
            log.warning("a refresh token that is no longer used could not be revoked: %s", error)
            return False
        return True

    async def replace_token(self, old: str, new: str) -> str:
        """Revoke a user's former refresh token. Return the one to keep; an empty text if the provider has revoked the
        new one with it, as the standard allows. Google always does, and Keycloak within one session."""
        provider = await self._get_metadata()
        if old == new or provider.is_keycloak or not provider.has_offline_scope or not await self.revoke(old):
            return new
        try:
            return (await self.refresh(new)).refresh_token or new
        except GrantRefusedError:
            return ""

    async def fetch_groups(self, grant: OidcTokens, user_key: str) -> tuple[str, ...] | None:
        """Return the user's groups, or None if the provider gives no claims. Raises ProviderError."""
        claims = (await self._verify_token(grant.id_token)).claims if grant.id_token else None
        if claims is None or self.settings.oidc_groups_claim not in claims:
            claims = await self._fetch_userinfo(grant) or claims
        if claims is None:
            return None
        if make_user_key(self.settings.oidc_issuer, claims.get("sub", "")) != user_key:
            raise ProviderError("the identity provider returned two different users")
        return parse_groups(claims, self.settings)

    async def _fetch_userinfo(self, grant: OidcTokens) -> dict[str, Any] | None:
        """Return the claims from the userinfo endpoint, or None if there is no endpoint or no access token."""
        url = (await self._get_metadata()).userinfo_endpoint
        if not (url and grant.access_token):
            return None
        return await fetch_json(url, dict[str, Any], self._ca_file, {"Authorization": f"Bearer {grant.access_token}"})

    async def sign_out_url(self, id_token: str, return_url: str) -> str | None:
        """Return the URL of the provider's sign-out page, or None if it has none. Raises ProviderError."""
        provider = await self._get_metadata()
        if not provider.end_session_endpoint:
            return None
        query = {"id_token_hint": id_token, "client_id": self._client_id, "post_logout_redirect_uri": return_url}
        separator = "&" if "?" in provider.end_session_endpoint else "?"
        return f"{provider.end_session_endpoint}{separator}{urlencode(query)}"

    async def verify_logout_token(self, logout_token: str) -> tuple[str, str]:
        """Return the subject and the session id in a logout token. One of them may be empty. Raises ProviderError."""
        token = await self._verify_token(logout_token)
        now = self._now() // SECOND
        registry = JWTClaimsRegistry(now, MAX_CLOCK_SKEW_SECONDS, **self._required_claims(), iat={"essential": True})
        try:
            registry.validate(token.claims)
        except JoseError as error:
            raise _invalid_token(error) from None
        events = token.claims.get("events")
        if not isinstance(events, dict) or _LOGOUT_EVENT not in events or "nonce" in token.claims:
            raise ProviderError("the logout token does not say that somebody has signed out")
        if now - token.claims["iat"] > MAX_LOGOUT_AGE_SECONDS:
            raise ProviderError("the logout token is too old")
        subject = token.claims.get("sub", "")
        session = token.claims.get("sid", "")
        if not (isinstance(subject, str) and isinstance(session, str) and (subject or session)):
            raise ProviderError("the logout token must say who has signed out, by sub or sid")
        return subject, session

    async def _post[Response](self, url: str, schema: type[Response], form: str) -> Response:
        """Send a form as this client. RFC 6749 (2.3.1) percent-encodes the client's id and secret in the header. Some
        providers don't decode them, so after a refusal they are sent unencoded."""

        async def post(form: str, **headers: str) -> Response:
            headers["Content-Type"] = "application/x-www-form-urlencoded"
            return await fetch_json(url, schema, self._ca_file, headers=headers, form=form)

        client = self._client_id
        secret = await asyncio.to_thread(self._read_secret)
        offered = (await self._get_metadata()).token_endpoint_auth_methods_supported or ("client_secret_basic",)
        if not secret or "client_secret_basic" not in offered:
            login = {"client_id": client} | ({"client_secret": secret} if secret else {})
            return await post(f"{form}&{urlencode(login)}")
        encoded = quote(client, safe=""), quote(secret, safe="")
        try:
            return await post(form, Authorization=aiohttp.encode_basic_auth(*encoded))
        except ProviderError as error:
            if isinstance(error, ProviderDownError | GrantRefusedError) or encoded == (client, secret) or ":" in client:
                raise
        return await post(form, Authorization=aiohttp.encode_basic_auth(client, secret))

    def _read_secret(self) -> str:
        path = self.settings.oidc_client_secret_file
        if path is None:
            return self.settings.oidc_client_secret
        try:
            return path.read_text("utf-8").strip()
        except (OSError, UnicodeDecodeError) as error:
            reason = error.strerror if isinstance(error, OSError) else "it is not text in UTF-8"
            raise ProviderError(f"oidc-client-secret-file {path} can't be read: {reason}") from None

    async def _get_metadata(self) -> OidcMetadata:
        if self._metadata is None or time.monotonic() - self._metadata_fetched_at > METADATA_TTL_SECONDS:
            issuer = self.settings.oidc_issuer
            url = f"{issuer.rstrip('/')}/.well-known/openid-configuration"
            metadata = await fetch_json(url, OidcMetadata, self._ca_file)
            if metadata.issuer != issuer:
                raise ProviderError(f"the identity provider calls itself {metadata.issuer!r}: set oidc-issuer to that")
            self._metadata = metadata
            self._metadata_fetched_at = time.monotonic()
        return self._metadata

    def _required_claims(self) -> dict[str, ClaimsOption]:
        """Return the claims that every token must have: this provider as issuer, and this cluster as audience."""
        return {
            "iss": {"essential": True, "value": self.settings.oidc_issuer},
            "aud": {"essential": True, "value": self._client_id},
        }

    async def _verify_token(self, token: str) -> jwt.Token:
        """Decode a token and verify its signature. Raises ProviderError."""
        registry = JWSRegistry(algorithms=_ALGORITHMS, strict_check_header=False)
        try:
            try:
                return jwt.decode(token, await self._key_set(), registry=registry)
            except InvalidKeyIdError:  # The provider may have rotated its keys.
                return jwt.decode(token, await self._key_set(renew=True), registry=registry)
        except (JoseError, ValueError) as error:
            raise _invalid_token(error) from None

    async def _key_set(self, *, renew: bool = False) -> KeySet:
        """Return the keys with which the provider signs. Raises ProviderError, and JoseError if it has none."""
        if self._keys is None or (renew and time.monotonic() - self._keys_fetched_at > MIN_KEY_FETCH_INTERVAL_SECONDS):
            self._keys_fetched_at = time.monotonic()
            published = await fetch_json((await self._get_metadata()).jwks_uri, dict[str, Any], self._ca_file)
            self._keys = KeySet.import_key_set({"keys": published.get("keys") or []})
        return self._keys


def _invalid_token(error: Exception) -> ProviderError:
    reason = error.description if isinstance(error, JoseError) else str(error)
    return ProviderError(f"the identity provider's statement is not accepted: {reason}")
