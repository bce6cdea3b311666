"""The routes with which users of the dashboard sign in and out at an OpenID Connect provider."""

import hmac
import logging
import secrets
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from html import escape
from typing import Annotated, Final
from urllib.parse import quote

import msgspec
from aiohttp.web import Request, Response

from dkronpy.api.auth.oidc import users
from dkronpy.api.auth.oidc.provider import (
    OidcClient,
    OidcIdentity,
    ProviderDownError,
    ProviderError,
    SignInAttempt,
    parse_groups,
)
from dkronpy.api.base.access import author_of, caller
from dkronpy.api.base.client_address import client_address
from dkronpy.api.base.describe import STRING, Doc, HtmlPage, MediaTypes, object_of
from dkronpy.api.base.parameters import InBody
from dkronpy.api.base.query import QueryText
from dkronpy.api.base.requests import URLENCODED
from dkronpy.api.base.responses import HttpError, JsonResponse, respond
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.credentials import WebSession
from dkronpy.core.model.auth.roles import Access, Permission
from dkronpy.core.values.units import SECOND

log = logging.getLogger(__name__)

START_PATH: Final = "/v1/sign-in/start"
CALLBACK_PATH: Final = "/v1/sign-in/callback"
SIGN_IN_PATHS: Final = frozenset({START_PATH, CALLBACK_PATH})
"""The routes to which links and redirects of other sites may lead."""
MAX_PAGE_CHARS: Final = 1000
"""The address of the dashboard's page is kept in a cookie, and browsers limit cookies to 4 KB."""
SIGN_IN_TIMEOUT_SECONDS: Final = 600
_SAFE_PAGE_CHARS: Final = "#/?&=%:,;+@!$'()*~"
"""The characters in the address of a dashboard page that need no escaping."""
_ATTEMPT_COOKIE: Final = "dkron_sign_in"
_PRIVATE_HEADERS: Final = {"Cache-Control": "no-store", "Referrer-Policy": "no-referrer"}
_PAGE_HEADERS: Final = {**_PRIVATE_HEADERS, "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'"}
_PAGE_TEMPLATE: Final = """<!doctype html><html lang="en"><meta charset="utf-8"><title>Not signed in</title>
<h1>You are not signed in</h1><p>{reason}</p><p><a href="../../ui/">Back to the dashboard</a></p></html>
"""
_Redirect = Annotated[Response, MediaTypes({})]
_ERROR_PAGES: Final = {
    400: Annotated[HtmlPage, Doc("A page that says why nobody is signed in.")],
    502: Annotated[HtmlPage, Doc("A page that says that the identity provider does not answer.")],
}
_redirecting_route: Final = partial(route, status=302, responses=_ERROR_PAGES, allow_head=False)


class ProviderSchema(msgspec.Struct, frozen=True):
    """The identity provider."""

    name: str
    url: str
    """Where a browser begins to sign in, perhaps relative to `/v1/`. `?page=` is the part of the dashboard's address
    from its `#`, to which the browser then returns."""


class SignInSchema(msgspec.Struct, frozen=True):
    """How users can sign in."""

    tokens: bool
    """Whether a token is accepted."""
    provider: ProviderSchema | None


class SignedOutSchema(msgspec.Struct, frozen=True):
    """Where the browser also ends its session at the identity provider."""

    url: str | None


class EndedSessionsSchema(msgspec.Struct, frozen=True):
    """How many sessions were ended."""

    ended: int


async def _read_logout_token(request: Request) -> str:
    try:
        token = (await request.post()).get("logout_token", "")
    except (ValueError, LookupError) as error:
        raise HttpError(400, f"the body must be a form with logout_token: {error}") from None
    return token if isinstance(token, str) else ""


_LOGOUT_FORM: Final = InBody(object_of("logout_token", logout_token=STRING), _read_logout_token, media_type=URLENCODED)
_LogoutToken = Annotated[str, _LOGOUT_FORM]


@dataclass(eq=False, repr=False)
class SignInRoutes(ContextResource, tag="access"):
    _access_of: Callable[[users.SignedInUser], Access]
    _cached_provider: OidcClient | None = None

    @route("GET /v1/sign-in", Permission.NOTHING)
    async def sign_in_offer(self, request: Request) -> JsonResponse[SignInSchema]:
        """List the ways to sign in to the dashboard. Needs no token."""
        settings = self._settings()
        provider = None
        if settings.oidc_issuer:
            url = f"{settings.public_url}{START_PATH}" if settings.public_url else START_PATH.removeprefix("/v1/")
            provider = ProviderSchema(settings.provider_name, url)
        return respond(request, SignInSchema(settings.requires_authentication, provider), headers=_PRIVATE_HEADERS)

    @_redirecting_route(f"GET {START_PATH}", Permission.NOTHING, errors=[404])
    async def start_sign_in(self, request: Request, page: QueryText) -> _Redirect:
        """Redirect a browser to the identity provider. Needs no token.

        302: To the provider."""
        return await self._redirect_to_provider(request, page[:MAX_PAGE_CHARS] if page.startswith("#") else "")

    async def _redirect_to_provider(
        self, request: Request, page: str, *, is_signed_in: bool = False, asks_consent: bool = False
    ) -> Response:
        settings = self._settings()
        state, nonce, verifier = (secrets.token_urlsafe(32) for _ in range(3))
        attempt = SignInAttempt(state, nonce, verifier, page, asks_consent, is_signed_in)
        base = users.base_url(request, settings)
        try:
            url = await self._get_provider(settings).sign_in_url(attempt, base + CALLBACK_PATH)
        except ProviderError as error:
            return _error_page(error)
        response = Response(status=302, headers={**_PRIVATE_HEADERS, "Location": url})
        cookie = urlsafe_b64encode(msgspec.json.encode(attempt)).decode()
        users.set_cookie(response, base, _ATTEMPT_COOKIE, cookie, SIGN_IN_TIMEOUT_SECONDS)
        return response

    @_redirecting_route(f"GET {CALLBACK_PATH}", Permission.NOTHING, errors=[404, 503, 507])
    async def finish_sign_in(self, request: Request, code: QueryText, state: QueryText) -> _Redirect:
        """Start a session for a browser that returns from the identity provider. Needs no token.

        302: To the dashboard, or back to the provider to ask for a refresh token."""
        settings = self._settings()
        base = users.base_url(request, settings)
        try:
            attempt = _read_attempt(request, state)
            if "error" in request.query:
                reason = ": ".join(filter(None, (request.query.get(key) for key in ("error", "error_description"))))
                raise ProviderError(f"The identity provider has not signed you in: {reason[:300]}")
            provider = self._get_provider(settings)
            identity = await provider.exchange_code(code, attempt, base + CALLBACK_PATH)
            session = self._create_session(settings, identity, client_address(request, settings))
            is_deferred = await provider.defers_offline(attempt)
            stored_token = self._catalog.users.find_refresh_token(session.user_key)
            token = identity.refresh_token and await provider.replace_token(stored_token, identity.refresh_token)
        except ProviderError as error:
            return _error_page(error)
        if is_deferred and not stored_token:
            return await self._redirect_to_provider(request, attempt.page, is_signed_in=True)
        if provider.wants_offline and not (token or is_deferred):
            # Many providers only issue a refresh token after their consent page. The first attempt doesn't ask for
            # that page, because Entra ID then turns away everybody who may not consent, even if an administrator has.
            if not attempt.asks_consent:
                return await self._redirect_to_provider(request, attempt.page, is_signed_in=True, asks_consent=True)
            fix = "allow refresh tokens for this client, or remove offline_access from oidc-scopes"
            log.warning("%s has no refresh token, so disabling this user ends no session: %s", session.name, fix)
        await self._catalog.users.record_sign_in(session, None if is_deferred else token)
        access = self._access_of(users.SignedInUser(session.name, session.groups))
        cookie = await self._catalog.sessions.begin(session, [role.name for role in access.roles])
        page = quote(attempt.page, safe=_SAFE_PAGE_CHARS)
        response = Response(status=302, headers={**_PRIVATE_HEADERS, "Location": f"../../ui/{page}"})
        users.drop_cookie(response, base, _ATTEMPT_COOKIE)
        users.set_cookie(response, base, users.SESSION_COOKIE, cookie, settings.session_lifetime // SECOND)
        return response

    def _create_session(self, settings: Settings, identity: OidcIdentity, address: str) -> WebSession:
        """Return a new session for the user whom the provider has identified. Raises ProviderError."""
        claims = dict(identity.claims)
        now = self._now()
        if claims.get("email_verified") is False:  # anybody could claim that address
            claims.pop("email", None)
        name = next((value for claim in settings.name_claims if isinstance(value := claims.get(claim), str)), "")
        if not name:
            expected = " or ".join(settings.name_claims)
            fix = "an operator can change oidc-name-claim, or oidc-scopes"
            raise ProviderError(f"the identity provider sent no user name in {expected}: {fix}")
        try:
            name = users.validate_user_name(name)
        except ValueError as error:
            raise ProviderError(str(error)) from None
        return WebSession(
            name=name,
            groups=parse_groups(claims, settings),
            since=now,
            expires=now + settings.session_lifetime,
            issuer=settings.oidc_issuer,
            subject=claims["sub"],
            provider_session=str(claims.get("sid", "")),
            id_token=identity.id_token,
            used=now,
            used_from=address,
        )

    @route("POST /v1/sign-out", Permission.SIGN_IN, errors=[409, 503, 507])
    async def sign_out(self, request: Request) -> JsonResponse[SignedOutSchema]:
        """Sign out, ending the caller's browser session.

        200: The identity provider's logout URL, or null if it has none."""
        settings = self._settings()
        base = users.base_url(request, settings)
        session = await self._catalog.sessions.end(caller(request).session, by=author_of(request))
        if session is None:
            raise HttpError(409, "this request has no session to end: it has a token, or a proxy signs you in")
        try:
            url = await self._get_provider(settings).sign_out_url(session.id_token, f"{base}/ui/")
        except ProviderError as error:
            log.warning("somebody has signed out here, but maybe not at the identity provider: %s", error)
            url = None
        response = respond(request, SignedOutSchema(url), headers=_PRIVATE_HEADERS)
        users.drop_cookie(response, base, users.SESSION_COOKIE)
        return response

    @route("POST /v1/sign-in/ended", Permission.NOTHING, errors=[404, 503, 507])
    async def ended_at_provider(self, request: Request, token: _LogoutToken) -> JsonResponse[EndedSessionsSchema]:
        """End the sessions of somebody who has signed out at the identity provider (OpenID Connect Back-Channel
        Logout). Returns how many sessions there were."""
        settings = self._settings()
        try:
            subject, session = await self._get_provider(settings).verify_logout_token(token)
        except ProviderError as error:
            raise HttpError(400, str(error)) from None
        author = settings.provider_name
        count = await self._catalog.sessions.end_at_provider(settings.oidc_issuer, subject, session, by=author)
        return respond(request, EndedSessionsSchema(count), headers=_PRIVATE_HEADERS)

    def _get_provider(self, settings: Settings) -> OidcClient:
        """Return the provider of these settings. Raises HttpError 404."""
        if not settings.oidc_issuer:
            raise HttpError(404, "this server has no identity provider: set oidc-issuer, or use a token")
        if self._cached_provider is None or self._cached_provider.settings is not settings:
            self._cached_provider = OidcClient(settings, self._now)
        return self._cached_provider


def _read_attempt(request: Request, state: str) -> SignInAttempt:
    """Return the sign-in that this browser has begun. Raises ProviderError."""
    try:
        attempt = msgspec.json.decode(urlsafe_b64decode(request.cookies.get(_ATTEMPT_COOKIE, "")), type=SignInAttempt)
    except ValueError, msgspec.DecodeError:
        attempt = None
    if attempt is None or not hmac.compare_digest(attempt.state.encode(), state.encode()):
        raise ProviderError("This sign-in has expired or began in another browser: sign in again.")
    return attempt


def _error_page(error: ProviderError) -> Response:
    """Return a page that says why somebody is not signed in."""
    log.warning("somebody could not sign in: %s", error)
    status = 502 if isinstance(error, ProviderDownError) else 400
    text = str(error)
    page = _PAGE_TEMPLATE.format(reason=escape(text[:1].upper() + text[1:]))
    return Response(text=page, status=status, content_type="text/html", headers=_PAGE_HEADERS)
