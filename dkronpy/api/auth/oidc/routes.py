"""Signing in at the identity provider, and out again."""

from __future__ import annotations

import hmac
import logging
import secrets
from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Callable
from html import escape
from typing import Final
from urllib.parse import quote

import msgspec
from aiohttp import web

from dkronpy.api.auth.oidc.people import COOKIE, Person, base_url, checked_name, drop_cookie, set_cookie
from dkronpy.api.auth.oidc.provider import Attempt, Provider, ProviderDown, ProviderError, Statement, groups_in
from dkronpy.api.base.access import by, caller, needs
from dkronpy.api.base.client_address import address_of
from dkronpy.api.base.context import Context
from dkronpy.api.base.responses import Problem, answer
from dkronpy.cluster.config import Settings
from dkronpy.core.model.auth.credentials import WebSession
from dkronpy.core.model.auth.roles import Access, Need
from dkronpy.core.values.units import SECOND

log = logging.getLogger(__name__)

START: Final = "/v1/sign-in/start"
BACK: Final = "/v1/sign-in/callback"
BROWSED: Final = frozenset({START, BACK})
"""The routes to which links and redirects of other sites may lead."""
MAX_PAGE: Final = 1000
"""Characters of the address of a view: browsers keep at most 4 KB in a cookie."""
PATIENCE: Final = 600
"""Seconds that a person has to sign in at the provider."""
_OF_PAGES: Final = "#/?&=%:,;+@!$'()*~"
"""Characters that the address of a view may contain as they are."""
_ATTEMPT: Final = "dkron_sign_in"
_PRIVATE: Final = {"Cache-Control": "no-store", "Referrer-Policy": "no-referrer"}
_PAGE_HEADERS: Final = {**_PRIVATE, "Content-Security-Policy": "default-src 'none'; frame-ancestors 'none'"}
_PAGE: Final = """<!doctype html><html lang="en"><meta charset="utf-8"><title>Not signed in</title>
<h1>You are not signed in</h1><p>{reason}</p><p><a href="../../ui/">Back to the dashboard</a></p></html>
"""


class ProviderShape(msgspec.Struct, frozen=True):
    """The identity provider."""

    name: str
    url: str
    """Where a browser begins to sign in, perhaps relative to `/v1/`. `?page=` is the part of the dashboard's address
    from its `#`, to which the browser then returns."""


class SignInShape(msgspec.Struct, frozen=True):
    """How people can sign in."""

    tokens: bool
    """Whether a token is accepted."""
    provider: ProviderShape | None


class SignedOutShape(msgspec.Struct, frozen=True):
    """Where the browser also ends its session at the identity provider."""

    url: str | None


class EndedSessionsShape(msgspec.Struct, frozen=True):
    """How many sessions were ended."""

    ended: int


class SignInRoutes:
    def __init__(self, context: Context, access_of: Callable[[Person], Access]) -> None:
        self._access_of = access_of
        self._settings = context.services.settings
        self._sessions = context.services.catalog.sessions
        self._people = context.services.catalog.people
        self._now = context.services.now
        self._known: Provider | None = None

    def routes(self) -> list[web.RouteDef]:
        return [
            web.get("/v1/sign-in", self.offer),
            web.get(START, self.start, allow_head=False),
            web.get(BACK, self.back, allow_head=False),
            web.post("/v1/sign-in/ended", self.ended),
            web.post("/v1/sign-out", self.sign_out),
        ]

    @needs(Need.NOTHING)
    async def offer(self, request: web.Request) -> web.Response:
        """Return how people can sign in."""
        settings = self._settings()
        provider = None
        if settings.oidc_issuer:
            url = f"{settings.public_url}{START}" if settings.public_url else START.removeprefix("/v1/")
            provider = ProviderShape(settings.provider_name, url)
        return answer(request, SignInShape(settings.demands_sign_in, provider), headers=_PRIVATE)

    @needs(Need.NOTHING)
    async def start(self, request: web.Request) -> web.Response:
        """Send the browser to the provider."""
        settings, page = self._settings(), request.query.get("page", "")
        state, nonce, verifier = (secrets.token_urlsafe(32) for _ in range(3))
        attempt = Attempt(state, nonce, verifier, page[:MAX_PAGE] if page.startswith("#") else "")
        base = base_url(request, settings)
        try:
            url = await self._provider(settings).sign_in_url(attempt, base + BACK)
        except ProviderError as error:
            return _page(error)
        response = web.Response(status=302, headers={**_PRIVATE, "Location": url})
        set_cookie(response, base, _ATTEMPT, urlsafe_b64encode(msgspec.json.encode(attempt)).decode(), PATIENCE)
        return response

    @needs(Need.NOTHING)
    async def back(self, request: web.Request) -> web.Response:
        """Begin a session for somebody who comes back from the provider, and show the page where they were."""
        settings = self._settings()
        base = base_url(request, settings)
        try:
            attempt = _attempt(request)
            if "error" in request.query:
                said = ": ".join(filter(None, (request.query.get(key) for key in ("error", "error_description"))))
                raise ProviderError(f"The identity provider has not signed you in: {said[:300]}")
            provider = self._provider(settings)
            statement = await provider.statement(request.query.get("code", ""), attempt, base + BACK)
            session = self._session(settings, statement, address_of(request, settings))
        except ProviderError as error:
            return _page(error)
        await self._people.signed_in(session, statement.refresh_token)
        access = self._access_of(Person(session.name, session.groups))
        cookie = await self._sessions.begin(session, [role.name for role in access.roles])
        response = web.Response(
            status=302, headers={**_PRIVATE, "Location": f"../../ui/{quote(attempt.page, safe=_OF_PAGES)}"}
        )
        drop_cookie(response, base, _ATTEMPT)
        set_cookie(response, base, COOKIE, cookie, settings.session_lifetime // SECOND)
        return response

    def _session(self, settings: Settings, statement: Statement, address: str) -> WebSession:
        """Return the session of whom the provider names. Raises ProviderError."""
        claims, now = dict(statement.claims), self._now()
        if claims.get("email_verified") is False:  # anybody could claim that address
            claims.pop("email", None)
        name = next((value for claim in settings.name_claims if isinstance(value := claims.get(claim), str)), "")
        if not name:
            expected = " or ".join(settings.name_claims)
            raise ProviderError(
                f"the identity provider doesn't say your name, by {expected}: an operator can change "
                "oidc-name-claim, or oidc-scopes"
            )
        try:
            name = checked_name(name)
        except ValueError as error:
            raise ProviderError(str(error)) from None
        return WebSession(
            name=name,
            groups=groups_in(claims, settings),
            since=now,
            expires=now + settings.session_lifetime,
            issuer=settings.oidc_issuer,
            subject=claims["sub"],
            provider_session=str(claims.get("sid", "")),
            id_token=statement.id_token,
            used=now,
            used_from=address,
        )

    @needs(Need.SIGN_IN)
    async def sign_out(self, request: web.Request) -> web.Response:
        """End the caller's session. Return where the browser ends the one at the provider."""
        settings = self._settings()
        base = base_url(request, settings)
        session = await self._sessions.end(caller(request).session, by=by(request))
        if session is None:
            raise Problem(409, "this request has no session to end: it has a token, or a proxy signs you in")
        try:
            url = await self._provider(settings).sign_out_url(session.id_token, f"{base}/ui/")
        except ProviderError as error:
            log.warning("somebody has signed out here, but maybe not at the identity provider: %s", error)
            url = None
        response = answer(request, SignedOutShape(url), headers=_PRIVATE)
        drop_cookie(response, base, COOKIE)
        return response

    @needs(Need.NOTHING)
    async def ended(self, request: web.Request) -> web.Response:
        """End the sessions of somebody who has signed out at the provider, which sends a logout token."""
        settings = self._settings()
        try:
            token = (await request.post()).get("logout_token", "")
        except (ValueError, LookupError) as error:
            raise Problem(400, f"the body must be a form with logout_token: {error}") from None
        try:
            who, session = await self._provider(settings).signed_out(token if isinstance(token, str) else "")
        except ProviderError as error:
            raise Problem(400, str(error)) from None
        count = await self._sessions.end_at_provider(settings.oidc_issuer, who, session, by=settings.provider_name)
        return answer(request, EndedSessionsShape(count), headers=_PRIVATE)

    def _provider(self, settings: Settings) -> Provider:
        """Return the provider of these settings. Raises Problem 404."""
        if not settings.oidc_issuer:
            raise Problem(404, "this server has no identity provider: set oidc-issuer, or use a token")
        if self._known is None or self._known.settings is not settings:
            self._known = Provider(settings, self._now)
        return self._known


def _attempt(request: web.Request) -> Attempt:
    """Return the sign-in that this browser has begun. Raises ProviderError."""
    try:
        attempt = msgspec.json.decode(urlsafe_b64decode(request.cookies.get(_ATTEMPT, "")), type=Attempt)
    except (ValueError, msgspec.DecodeError):
        attempt = None
    if attempt is None or not hmac.compare_digest(attempt.state.encode(), request.query.get("state", "").encode()):
        raise ProviderError("This browser has not begun this sign-in, or too long ago: sign in again.")
    return attempt


def _page(error: ProviderError) -> web.Response:
    """Return a page that says why somebody is not signed in."""
    log.warning("somebody could not sign in: %s", error)
    status = 502 if isinstance(error, ProviderDown) else 400
    text = str(error)
    page = _PAGE.format(reason=escape(text[:1].upper() + text[1:]))
    return web.Response(text=page, status=status, content_type="text/html", headers=_PAGE_HEADERS)
