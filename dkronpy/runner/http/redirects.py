"""Decides what follows a redirect. The job's request must reach the server whole, and its secrets no other server."""

import re
from typing import Final

import aiohttp
from yarl import URL

from dkronpy.core.options.http import HttpConfig
from dkronpy.core.values.passwords import is_secret_name
from dkronpy.runner.http.request import JobRequest, parse_url
from dkronpy.util.net.urls import split_url

REDIRECT_CODES: Final = frozenset({301, 302, 303, 307, 308})
_LOGIN_PATH_PATTERN: Final = re.compile(r"/(?:log[-_]?in|sign[-_]?in|sso|authorize)(?:\.\w+)?(?:/|$)", re.IGNORECASE)


class RedirectRefusedError(ValueError):
    """A redirect is not followed. The message continues a sentence that begins with the server."""


def keep_cookies(request: JobRequest, redirect: aiohttp.ClientResponse) -> JobRequest:
    cookies = aiohttp.CookieJar(unsafe=True, quote_cookie=False) if request.cookies is None else request.cookies
    cookies.update_cookies(redirect.cookies, request.url)
    return request._replace(cookies=cookies)


def follow_redirect(config: HttpConfig, request: JobRequest, status: int, location: str) -> tuple[JobRequest, str]:
    """Return the next request, and a note for the run's output. Raises RedirectRefusedError."""
    url, login = _resolve(request.url, location)
    place = url.with_query(None)  # A query may grant access, as that of a signed URL does.
    if status == 302 and request.method == "POST":
        # The server may have done the work, or may want a login first. A GET or a second POST could both be wrong.
        fix = "write that URL if the request belongs there, or expectCode 302 if this means success"
        raise RedirectRefusedError(f"redirects the POST to {place} with 302, which leaves open what it has done: {fix}")
    if status == 303 and request.method != "HEAD":  # The request is done, and its result is elsewhere.
        request = request._replace(method="GET", body=b"")
    withheld: list[str] = []
    if not _is_same_server(request.url, url):
        if request.body and config.has_secret_body:
            fix = "write that URL if it may get the secret"
            raise RedirectRefusedError(f"redirects to another server, {place}, but the body has a secret: {fix}")
        request, withheld = _withhold_credentials(config, request, url)
    note = f"redirected ({status}) to {request.method} {place}"
    if withheld:
        note += f", which does not get {', '.join(withheld)}"
    return request._replace(url=url, login=login or request.login, withheld=(*request.withheld, *withheld)), note


def refuse_login_page(config: HttpConfig, request: JobRequest, response: aiohttp.ClientResponse) -> None:
    """Raise RedirectRefusedError for a page that has only said 200 to a stranger. A download from a signed URL needs no
    credentials, and `expectBody` can tell the difference itself."""
    if not request.withheld or config.body_pattern is not None or not 200 <= response.status <= 299:
        return
    if response.content_type == "text/html" or _LOGIN_PATH_PATTERN.search(request.url.path):
        fix = "write the URL that may get that, or expectBody if this page means success"
        problem = f"seems to be a login page, since it did not get {', '.join(request.withheld)}"
        raise RedirectRefusedError(f"answered with {request.url.with_query(None)}, which {problem}: {fix}")


def _resolve(base: URL, location: str) -> tuple[URL, str]:
    refusal = RedirectRefusedError(f"redirects to {location!r}, which is not a URL of HTTP")
    try:
        url, login = parse_url(*split_url(str(base.join(URL(location, encoded=True)))))
    except ValueError:
        raise refusal from None
    if url.scheme not in ("http", "https"):
        raise refusal
    return url, login


def _is_same_server(old: URL, new: URL) -> bool:
    """Return whether the URLs have the same scheme, host and port, or only change from HTTP's port to that of HTTPS."""
    ends = (old.scheme, old.port), (new.scheme, new.port)
    return old.host == new.host and (ends[0] == ends[1] or ends == (("http", 80), ("https", 443)))


def _withhold_credentials(config: HttpConfig, request: JobRequest, url: URL) -> tuple[JobRequest, list[str]]:
    """Return the request for another server, and the names of what it lacks.

    As in Dkron, a password that is written in a header follows to another port of the host, unless TLS is lost."""
    is_same_host = url.host == request.url.host
    keeps_passwords = is_same_host and (url.scheme == "https" or request.url.scheme == "http")
    withheld = ["the login"] if request.login else []
    headers: list[tuple[str, str]] = []
    for name, value in request.headers:
        if name in config.secret_headers or (is_secret_name(name) and not keeps_passwords):
            withheld.append(name)
        elif is_same_host or name.lower() != "host":
            headers.append((name, value))
    if request.signing_keys:
        withheld.append("the signature")
    return request._replace(login="", headers=tuple(headers), signing_keys=()), withheld
