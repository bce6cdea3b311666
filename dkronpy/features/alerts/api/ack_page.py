"""The page behind the link in a notification, on which users acknowledge a job's failure without signing in.

Opening the page changes nothing, because mail scanners open links. Its path is a secret, and is never logged."""

import base64
import hashlib
import logging
from dataclasses import dataclass
from html import escape
from typing import Annotated, Final
from urllib.parse import parse_qs

from aiohttp.web import Request, Response

from dkronpy.api.auth.callers import audit_refusal
from dkronpy.api.auth.links import PAGE_HEADERS, PAGE_POLICY
from dkronpy.api.base.describe import STRING, Doc, HtmlPage, MediaTypes, object_of, schema_ref
from dkronpy.api.base.parameters import InBody, JobName, PathText
from dkronpy.api.base.requests import ACKNOWLEDGE_LINK_PATH, URLENCODED, read_body
from dkronpy.api.base.responses import PROBLEM_JSON, to_problem
from dkronpy.api.base.routing import ContextResource, route
from dkronpy.api.runs.explain_words import user_name
from dkronpy.core.model.auth.roles import Permission
from dkronpy.core.values.times import format_rfc3339
from dkronpy.core.values.units import SECOND, TimeNs, format_approximate_duration
from dkronpy.features.alerts.model.silence import DEFAULT_ACKNOWLEDGE_DURATION_NS, MAX_USER_NAME_CHARS, AcknowledgeSpec
from dkronpy.features.alerts.store.caches import SilenceCache
from dkronpy.features.alerts.store.silences import SilenceWriter, failing_since
from dkronpy.storage.catalog.job_names import state_of
from dkronpy.storage.catalog.writers.links import LinkExpiredError, LinkNotFoundError
from dkronpy.storage.catalog.writing import JobError
from dkronpy.storage.store.contract import StoreError

log = logging.getLogger(__name__)

_STYLE: Final = (
    ":root{color-scheme:light dark}"
    "body{font:1.1rem/1.5 system-ui,sans-serif;max-width:28rem;margin:2rem auto;padding:0 1rem;overflow-wrap:anywhere}"
    "h1{font-size:1.5rem;line-height:1.25}"
    "input,button{display:block;box-sizing:border-box;width:100%;margin:.25rem 0 1rem;padding:.75rem;font:inherit}"
    "button{border:0;border-radius:.4rem;background:#1d5fd1;color:#fff;font-weight:600}"
)
_STYLE_HASH: Final = base64.b64encode(hashlib.sha256(_STYLE.encode()).digest()).decode()
_HEADERS: Final = {**PAGE_HEADERS, "Content-Security-Policy": f"{PAGE_POLICY}; style-src 'sha256-{_STYLE_HASH}'"}
_PAGE_TEMPLATE: Final = """<!doctype html><html lang="en"><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1"><meta name="robots" content="noindex">
<title>{title}</title><style>{style}</style>
<main><h1>{title}</h1>
{text}
{form}</main>
"""
_FORM_TEMPLATE: Final = """<form method="post">
<label>Your name<input name="name" maxlength="{most}" autocomplete="name"></label>
<button>{button}</button>
</form>"""
_DURATION_TEXT: Final = format_approximate_duration(DEFAULT_ACKNOWLEDGE_DURATION_NS / SECOND)
_EFFECT_TEXT: Final = f"Reminders stop. If it is still broken after {_DURATION_TEXT}, everybody hears of it again."
_NameForm = Annotated[bytes, InBody(object_of(name=STRING), read_body, media_type=URLENCODED)]
_PageOrProblem = Annotated[Response, MediaTypes({"text/html": STRING, PROBLEM_JSON: schema_ref("Problem")})]
_LINK_ERRORS: Final[dict[int, object]] = {
    404: Annotated[_PageOrProblem, Doc("The link is incomplete or wrong.")],
    410: Annotated[HtmlPage, Doc("The failure is over, or the link has expired.")],
}
_POST_ERRORS: Final = _LINK_ERRORS | dict.fromkeys((400, 409, 503, 507), _PageOrProblem)


@dataclass(eq=False, repr=False)
class AcknowledgePageRoutes(ContextResource, tag="notifications"):
    _silences: SilenceWriter
    _active: SilenceCache

    @route(f"GET {ACKNOWLEDGE_LINK_PATH}", Permission.NOTHING, responses=_LINK_ERRORS)
    async def ask_take_link(self, request: Request, job: JobName, token: PathText, form: _NameForm) -> HtmlPage:
        """The page behind a message's link, whose button acknowledges the failure. Changes nothing, needs no token."""
        return await self.use_take_link(request, job, token, form)

    @route(f"POST {ACKNOWLEDGE_LINK_PATH}", Permission.NOTHING, responses=_POST_ERRORS)
    async def use_take_link(self, request: Request, job: JobName, token: PathText, form: _NameForm) -> HtmlPage:
        """Acknowledge the failure for 4 hours. Needs no token.

        name: Who acknowledges it. The first 60 characters count.
        200: A page that confirms it.
        400: There are too many silences.
        409: The failure has just ended, or this cluster stands by.
        503: The store is unavailable.
        507: The store is full."""
        try:
            link = self._silences.verify_link(job, token)
            if request.method != "POST":
                return self._render_form(job)
            by = f"{_parse_name(form) or 'somebody'} (via {link.channel})"
            await self._silences.acknowledge(job, AcknowledgeSpec(), by=by)
        except LinkNotFoundError:
            audit_refusal(self._auditor, self._mirror, request, 404)
            return _render_page("This link does not work", "Check that it is complete.", status=404)
        except LinkExpiredError as error:
            return _render_page("Nothing to acknowledge", str(error), status=410)
        except (JobError, StoreError) as error:
            log.warning("a failure could not be acknowledged: %s", error, extra={"job": job})
            return _render_page(
                f"You have not acknowledged {job}", "Go back and try again.", status=to_problem(error).status
            )
        return _render_page(f"You have acknowledged {job}", f"Your colleagues see that {by} works on it.", _EFFECT_TEXT)

    def _render_form(self, job: str) -> Response:
        state = state_of(self._mirror, job)
        now = self._now()
        since = failing_since(state) or now
        acknowledgement = self._active.get().acknowledgement(job)
        status = "Nobody has acknowledged it."
        if acknowledgement is not None:
            age = _format_age(acknowledgement.since, now)
            status = f"It was acknowledged by {user_name(acknowledgement.by)} {age} ago."
        return _render_page(
            f"{job} {'keeps failing' if state.is_flapping else 'is broken'}",
            f"It began {_format_age(since, now)} ago, at {format_rfc3339(since)[:16].replace('T', ' ')} UTC.",
            status,
            f"If you acknowledge it, your colleagues see that you work on it. {_EFFECT_TEXT}",
            button="Acknowledge" if acknowledgement is None else "Take over",
        )


def _render_page(title: str, *paragraphs: str, button: str = "", status: int = 200) -> Response:
    page = _PAGE_TEMPLATE.format(
        title=escape(title),
        style=_STYLE,
        text="\n".join(f"<p>{escape(paragraph)}</p>" for paragraph in paragraphs),
        form=_FORM_TEMPLATE.format(most=MAX_USER_NAME_CHARS, button=button) if button else "",
    )
    return Response(text=page, status=status, content_type="text/html", headers=_HEADERS)


def _format_age(time: TimeNs, now: TimeNs) -> str:
    return format_approximate_duration(max((now - time) // SECOND, 1))


def _parse_name(form: bytes) -> str:
    """Return the name in a form, as one line of printable text."""
    name = parse_qs(form.decode(errors="replace")).get("name", [""])[0]
    return "".join(filter(str.isprintable, " ".join(name.split())[:MAX_USER_NAME_CHARS])).strip()
