"""Serves the dashboard's page, scripts and style sheets to browsers."""

import asyncio
import gzip
import hashlib
import posixpath
import re
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path, PurePosixPath
from typing import Final

from aiohttp import web

from dkronpy.api.base.parameters import PathText
from dkronpy.api.base.requests import REVALIDATE, matches_etag, redirect_to_dashboard
from dkronpy.api.base.routing import Resource, route
from dkronpy.core.model.auth.roles import Permission
from dkronpy.features.dashboard.manual_page import render_page
from dkronpy.util.manual import find_file

# ---- The dashboard's files. Each is read once, and compressed when a browser first asks for it.
#
# All of them are served under one folder that is named after a hash of their contents. Browsers can therefore cache
# them forever, and modules can import each other by relative paths. Only the page that names the folder is always
# requested.

_MEDIA_TYPES: Final = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
}
"""The media type of each suffix that is served. Other files, such as licences, are not."""
_FRAME_STYLES: Final = ("css/base.css", "css/shell.css")
"""The style sheets of the frame that the page shows while it loads. They are served as one."""
_FIRST_STYLES: Final = ("css/parts.css",)
"""All other style sheets are served as one, too: these first, then the rest by name."""
_IMPORT_PATTERN: Final = re.compile(rb"""\bfrom\s*["'](\.[^"']+)["']""")
_DYNAMIC_IMPORT_PATTERN: Final = re.compile(rb"""\bimport\(["'](\.[^"']+)["']\)""")
_COMMENT_PATTERN: Final = re.compile(rb"^ *(?://[^\n]*|/\*\*.*?\*/)", re.MULTILINE | re.DOTALL)
"""Only comments that begin a line, because it takes a parser to tell the others from strings."""


@dataclass(frozen=True)
class StaticFile:
    media_type: str
    body: bytes
    etag: str

    @cached_property
    def gzipped(self) -> bytes:
        return gzip.compress(self.body, 9, mtime=0)


def _read(path: Path) -> bytes:
    """Return a file as it is served. Our own scripts lose their comments, but keep their line numbers."""
    body = path.read_bytes()
    if path.suffix != ".js" or path.parent.name == "vendor":
        return body
    return _COMMENT_PATTERN.sub(lambda comment: b"\n" * comment[0].count(b"\n"), body)


def _make_file(path: str, body: bytes) -> StaticFile:
    return StaticFile(_MEDIA_TYPES[PurePosixPath(path).suffix], body, f'"{hashlib.sha256(body).hexdigest()[:20]}"')


class StaticFiles:
    """The files in `folder`, and the page that loads them."""

    def __init__(self, folder: Path) -> None:
        paths = sorted(path for path in folder.rglob("*") if path.suffix in _MEDIA_TYPES and path.is_file())
        bodies = {path.relative_to(folder).as_posix(): _read(path) for path in paths}
        page = bodies.pop("index.html")
        frame = b"".join(bodies.pop(path) for path in _FRAME_STYLES)
        styles = dict.fromkeys([*_FIRST_STYLES, *(path for path in bodies if path.endswith(".css"))])
        bodies["styles.css"] = b"".join(bodies.pop(path) for path in styles)
        bodies["frame.css"] = frame
        imports = {path: _find_imports(_IMPORT_PATTERN, path, body) for path, body in bodies.items()}
        first = _transitive_imports(imports, "main.js")
        bodies |= _flatten_imports(bodies, imports, first)
        digest = hashlib.sha256(page)
        for path, body in bodies.items():
            digest.update(f"{path}\0{len(body)}\0".encode() + body)
        self.folder: Final = digest.hexdigest()[:16]
        self._files: Final = {path: _make_file(path, body) for path, body in bodies.items()}
        links = "\n".join(f'<link rel="modulepreload" href="{self.folder}/{path}">' for path in first)
        page = page.replace(b"{{folder}}", self.folder.encode()).replace(b"{{modules}}", links.encode())
        self.page: Final = _make_file("index.html", page)

    def get(self, path: str) -> StaticFile | None:
        return self._files.get(path)


def _find_imports(pattern: re.Pattern[bytes], path: str, body: bytes) -> list[str]:
    """Return the paths of the JavaScript modules whose imports in this module match the pattern."""
    folder = posixpath.dirname(path)
    return [posixpath.normpath(posixpath.join(folder, name.decode())) for name in pattern.findall(body)]


def _transitive_imports(imports: Mapping[str, list[str]], module: str) -> list[str]:
    """Return a module and all modules that it imports statically, directly or indirectly."""
    modules = [module]
    for path in modules:
        modules += [name for name in dict.fromkeys(imports[path]) if name not in modules]
    return modules


def _flatten_imports(
    bodies: Mapping[str, bytes], imports: Mapping[str, list[str]], loaded: Collection[str]
) -> dict[str, bytes]:
    """Return the dynamically imported modules, each with added imports of all its dependencies that are not `loaded`.
    Browsers then request the dependencies together, instead of one level of imports after the other."""

    def flat(module: str) -> bytes:
        root = "../" * module.count("/") or "./"
        lines = (f"\nimport '{root}{path}';" for path in _transitive_imports(imports, module)[1:] if path not in loaded)
        return bodies[module] + "".join(lines).encode()

    dynamic = {name for path, body in bodies.items() for name in _find_imports(_DYNAMIC_IMPORT_PATTERN, path, body)}
    return {module: flat(module) for module in dynamic}


# ---- The routes of the dashboard. Its files are public, so they need no token.

CONTENT_SECURITY_POLICY: Final = (
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
)
"""Load nothing from other sites, run no inline scripts, and let no other page embed this one."""
_HEADERS: Final = {
    "Content-Security-Policy": CONTENT_SECURITY_POLICY,
    "Cross-Origin-Opener-Policy": "same-origin",
    "Cross-Origin-Resource-Policy": "same-origin",
    "Permissions-Policy": "camera=(), geolocation=(), microphone=(), payment=(), usb=()",
    "Referrer-Policy": "no-referrer",
    "Vary": "Accept-Encoding",
    "X-Content-Type-Options": "nosniff",
}
_CACHE_FOREVER: Final = "public, max-age=31536000, immutable"


@cache
def _packaged_files() -> StaticFiles:
    return StaticFiles(Path(__file__).with_name("static"))


class DashboardRoutes(Resource):
    """`/ui/`, and the redirects to it."""

    def __init__(self) -> None:
        self._files = _packaged_files()

    @route("GET /ui", Permission.NOTHING)
    @route("GET /dashboard", Permission.NOTHING)
    @route("GET /dashboard/{view:.*}", Permission.NOTHING)
    async def redirect(self, request: web.Request) -> web.Response:
        return redirect_to_dashboard(request)

    @route("GET /ui/", Permission.NOTHING)
    @route("GET /ui/index.html", Permission.NOTHING)
    async def page(self, request: web.Request) -> web.Response:
        return _respond(request, self._files.page, REVALIDATE)

    @route("GET /ui/docs/{path:.+}", Permission.NOTHING)
    async def manual(self, request: web.Request, path: PathText) -> web.Response:
        name = f"docs/{path}"
        if picture := await asyncio.to_thread(find_file, name, ".png"):
            body = await asyncio.to_thread(picture.read_bytes)
            return web.Response(body=body, content_type="image/png", headers=_HEADERS)
        if (page := await asyncio.to_thread(render_page, name, self._files.folder)) is None:
            raise web.HTTPNotFound
        return web.Response(text=page, content_type="text/html", headers=_HEADERS)

    @route("GET /ui/{folder}/{path:.+}", Permission.NOTHING)
    async def file(self, request: web.Request, folder: PathText, path: PathText) -> web.Response:
        file = self._files.get(path)
        if file is None or folder != self._files.folder:
            raise web.HTTPNotFound  # also for files of another version, whose page then reloads
        return _respond(request, file, _CACHE_FOREVER)


def _respond(request: web.Request, file: StaticFile, cache_control: str) -> web.Response:
    headers = {**_HEADERS, "Cache-Control": cache_control, "ETag": file.etag}
    if matches_etag(request.headers.get("If-None-Match", ""), file.etag):
        return web.Response(status=304, headers=headers)
    headers["Content-Type"] = file.media_type
    if "gzip" not in request.headers.get("Accept-Encoding", ""):
        return web.Response(body=file.body, headers=headers)
    return web.Response(body=file.gzipped, headers={**headers, "Content-Encoding": "gzip"})
