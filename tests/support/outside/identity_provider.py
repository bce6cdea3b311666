"""A small OpenID Connect provider in the test's process. It says whatever a test lets it say, right or wrong."""

import base64
import hashlib
import secrets
import time
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from typing import Any
from urllib.parse import unquote_plus, urlencode

from aiohttp import web
from aiohttp.test_utils import TestServer
from joserfc import jwt
from joserfc.jwk import RSAKey

CLIENT, SECRET = "dkron", "its-secret"
LOGOUT = "http://schemas.openid.net/event/backchannel-logout"


KEY = RSAKey.generate_key(2048, {"kid": "first"})


class IdentityProvider:
    """`claims` are about the person who signs in next, and replace what a right provider says."""

    def __init__(self) -> None:
        self.url = ""
        self.claims: dict[str, Any] = {"preferred_username": "anna", "groups": ["staff"]}
        self.userinfo: dict[str, Any] = {}
        self.key = self.signer = KEY
        """The key that it publishes, and the one with which it signs."""
        self.broken = False
        """Whether it answers nothing but errors."""
        self.secret = SECRET
        self.decodes = True
        """Whether it decodes the client's id and secret, as RFC 6749 says."""
        self.asked: list[str] = []
        """The paths of all requests."""
        self.grants_offline = True
        """Whether it issues refresh tokens at all."""
        self.needs_consent = False
        """Whether it only issues them after `prompt=consent`."""
        self.scopes = ["openid", "profile", "email", "offline_access"]
        """Those that it knows. It refuses others."""
        self.refusal = 400, "invalid_grant"
        """Its status and error for a refresh token that is not valid."""
        self.attempts: list[dict[str, str]] = []
        """The parameters of each sign-in."""
        self.refresh_tokens: set[str] = set()
        """Those that are valid. Each works once."""
        self.authorize_path = "authorize"
        """Keycloak's is `protocol/openid-connect/auth`."""
        self.revokes_all = False
        """Whether revoking a refresh token ends the others, too."""
        self.loses_answers = False
        """Whether a proxy in front of it times out after it has issued tokens."""
        self._codes: dict[str, dict[str, str]] = {}

    def settings(self, **more: Any) -> dict[str, Any]:
        """Return what a server needs to let people sign in here."""
        return {"oidc_issuer": self.url, "oidc_client_id": CLIENT, "oidc_client_secret": SECRET, **more}

    def signed(self, **claims: Any) -> str:
        """Return a statement for the client `dkron`."""
        now = int(time.time())
        body = {"iss": self.url, "aud": CLIENT, "iat": now, "exp": now + 300, **claims}
        return jwt.encode({"alg": "RS256", "kid": self.signer.kid}, body, self.signer)

    def logout_token(self, **claims: Any) -> str:
        return self.signed(jti="1", events={LOGOUT: {}}, **claims)

    def app(self) -> web.Application:
        @web.middleware
        async def note(request: web.Request, handler: Any) -> web.StreamResponse:
            self.asked.append(request.path)
            return web.Response(status=503) if self.broken else await handler(request)

        app = web.Application(middlewares=[note])
        app.router.add_get("/.well-known/openid-configuration", self._describe)
        app.router.add_get("/keys", self._keys)
        app.router.add_get("/authorize", self._authorize)
        app.router.add_get("/protocol/openid-connect/auth", self._authorize)
        app.router.add_post("/revoke", self._revoke)
        app.router.add_post("/token", self._token)
        app.router.add_get("/userinfo", self._userinfo)
        return app

    async def _describe(self, _: web.Request) -> web.Response:
        paths = {"authorization_endpoint": self.authorize_path, "token_endpoint": "token", "jwks_uri": "keys",
                 "revocation_endpoint": "revoke",
                 "userinfo_endpoint": "userinfo", "end_session_endpoint": "logout"}  # fmt: skip
        urls = {name: f"{self.url}/{path}" for name, path in paths.items()}
        return web.json_response({"issuer": self.url, "scopes_supported": self.scopes, **urls})

    async def _keys(self, _: web.Request) -> web.Response:
        return web.json_response({"keys": [self.key.as_dict(private=False)]})

    async def _authorize(self, request: web.Request) -> web.Response:
        """Sign the person in at once."""
        query = dict(request.query)
        assert (query["response_type"], query["client_id"], query["code_challenge_method"]) == ("code", CLIENT, "S256")
        assert {"openid"} <= set(query["scope"].split()) <= set(self.scopes)
        self.attempts.append(query)
        code = f"code{len(self._codes)}"
        self._codes[code] = query
        back = urlencode({"code": code, "state": query["state"]})
        return web.Response(status=302, headers={"Location": f"{query['redirect_uri']}?{back}"})

    async def _token(self, request: web.Request) -> web.Response:
        form = await request.post()
        login = base64.b64decode(request.headers["Authorization"].removeprefix("Basic ")).decode().split(":", 1)
        if [unquote_plus(part) if self.decodes else part for part in login] != [CLIENT, self.secret]:
            return web.json_response({"error": "invalid_client"}, status=401)
        if form["grant_type"] == "refresh_token":
            if form["refresh_token"] not in self.refresh_tokens:
                return web.json_response({"error": self.refusal[1]}, status=self.refusal[0])
            self.refresh_tokens.remove(str(form["refresh_token"]))
            return self._tokens()
        begun = self._codes.pop(str(form["code"]), None)
        digest = hashlib.sha256(str(form["code_verifier"]).encode()).digest()
        proven = begun and base64.urlsafe_b64encode(digest).rstrip(b"=").decode() == begun["code_challenge"]
        if not proven or form["redirect_uri"] != begun["redirect_uri"]:
            return web.json_response({"error": "invalid_grant"}, status=400)
        more: dict[str, Any] = {"scope": begun["scope"].replace("offline_access", "")}  # as Entra ID answers
        is_wanted = "offline_access" in begun["scope"] or begun.get("access_type") == "offline"
        if not (self.grants_offline and is_wanted) or (self.needs_consent and begun.get("prompt") != "consent"):
            more["refresh_token"] = None
        return self._tokens(more, sid="session1", nonce=begun["nonce"])

    def _tokens(self, more: dict[str, Any] | None = None, **claims: Any) -> web.Response:
        refresh = f"refresh-{secrets.token_hex(8)}"
        if "refresh_token" not in (more or {}):
            self.refresh_tokens.add(refresh)
        id_token = self.signed(**{"sub": "1", **claims, **self.claims})
        tokens = {"access_token": "access", "token_type": "Bearer", "id_token": id_token, "refresh_token": refresh}
        return web.Response(status=504) if self.loses_answers else web.json_response(tokens | (more or {}))

    async def _revoke(self, request: web.Request) -> web.Response:
        assert request.headers["Authorization"].startswith("Basic ")
        if (token := str((await request.post())["token"])) in self.refresh_tokens:
            self.refresh_tokens -= {*self.refresh_tokens} if self.revokes_all else {token}
        return web.Response()

    async def _userinfo(self, request: web.Request) -> web.Response:
        assert request.headers["Authorization"] == "Bearer access"
        return web.json_response({"sub": "1", **self.userinfo})


@asynccontextmanager
async def identity_provider() -> AsyncGenerator[IdentityProvider]:
    provider = IdentityProvider()
    async with TestServer(provider.app()) as server:
        provider.url = str(server.make_url("/")).rstrip("/")
        yield provider
