"""Builds a request of an `http` job: its URL, and the headers that dkronpy adds."""

import re
import time
from functools import lru_cache
from typing import Final, NamedTuple

import aiohttp
import msgspec
from multidict import CIMultiDict
from yarl import URL

from dkronpy.core.options.http import HttpConfig
from dkronpy.core.options.webhooks import ID_HEADER, SIGNATURE_HEADER, TIMESTAMP_HEADER, sign_webhook

_CONTROL_CHARACTER_PATTERN: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_FRAMING_HEADERS: Final = frozenset({"content-length", "transfer-encoding", "expect"})
"""Only the body can say where it ends. Headers that were copied from another request would cut, garble or delay it."""
_JSON_DECODER: Final = msgspec.json.Decoder(dict[str, msgspec.Raw] | list[msgspec.Raw])


class JobRequest(NamedTuple):
    """The first request of a call, or that after a redirect. `login` is the URL's, as the value of Authorization."""

    method: str
    url: URL
    login: str
    headers: tuple[tuple[str, str], ...]
    body: bytes
    signing_keys: tuple[bytes, ...]
    withheld: tuple[str, ...] = ()
    """The job's credentials that a redirect to another server has left behind."""
    cookies: aiohttp.CookieJar | None = None
    """Those that the redirects of this call have set."""

    def build_headers(self, webhook_id: str, traceparent: str) -> CIMultiDict[str]:
        """Return all headers, with a signature of this moment if there are keys. Raises ValueError."""
        headers = CIMultiDict[str]()
        for name, value in self.headers:
            if _CONTROL_CHARACTER_PATTERN.search(value):
                raise ValueError(f"the header {name} has a control character, such as a line break: remove it")
            if name.lower() not in _FRAMING_HEADERS:
                headers.add(name, value)
        if self.login:
            if "Authorization" in headers:
                raise ValueError("the URL has a login, and there is a header Authorization: remove one")
            headers["Authorization"] = self.login
        if self.body and "Content-Type" not in headers and _is_json(self.body):  # Many servers need this type.
            headers["Content-Type"] = "application/json"
        if self.cookies is not None and (cookies := self.cookies.filter_cookies(self.url)):
            own = (pair.strip() for line in headers.popall("Cookie", ()) for pair in line.split(";"))
            kept = (pair for pair in own if pair and pair.partition("=")[0] not in cookies)
            headers["Cookie"] = "; ".join([*kept, *(f"{name}={each.coded_value}" for name, each in cookies.items())])
        headers.setdefault("Accept-Encoding", "gzip")
        if traceparent:
            headers.setdefault("traceparent", traceparent)
        webhook_id = headers.setdefault(ID_HEADER, webhook_id)
        if self.signing_keys:
            now = int(time.time())
            headers[TIMESTAMP_HEADER] = str(now)
            headers[SIGNATURE_HEADER] = sign_webhook(self.signing_keys, webhook_id, now, self.body)
        return headers


def build_request(config: HttpConfig) -> JobRequest:
    """Return a call's first request. Raises ValueError."""
    url, login = parse_url(config.address.server, config.address.target)
    return JobRequest(config.method, url, login, config.headers, config.body.encode(), config.signing_keys)


def parse_url(server: str, target: str) -> tuple[URL, str]:
    """Return the URL with its target as written, and its login apart. Raises ValueError."""
    origin, login = _parse_server(server)
    path, _, query = target.partition("?")
    url = URL.build(scheme=origin.scheme, authority=origin.raw_authority, path=path, query_string=query, encoded=True)
    return url, login


@lru_cache(2000)
def _parse_server(server: str) -> tuple[URL, str]:
    url = URL(server)
    if not (url.user or url.password):
        return url.origin(), ""
    # Basic authentication names no encoding, and older servers expect Latin-1.
    encoding = "latin-1" if max(f"{url.user}{url.password}") <= "\xff" else "utf-8"
    return url.origin(), aiohttp.encode_basic_auth(url.user or "", url.password or "", encoding)


def _is_json(body: bytes) -> bool:
    try:
        _JSON_DECODER.decode(body)
    except msgspec.DecodeError, RecursionError:
        return False
    return True
