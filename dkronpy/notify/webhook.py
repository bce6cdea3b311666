"""Web hooks and their payloads."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from html import escape
from typing import Any, Final
from urllib.parse import quote_plus, urlsplit

from multidict import CIMultiDict

from dkronpy.model.channel import Webhook
from dkronpy.model.execution import Execution
from dkronpy.model.notification import Notification, Problem
from dkronpy.model.times import rfc3339
from dkronpy.notify.facts import Facts, JobFacts, topic
from dkronpy.notify.http import NotSent, send
from dkronpy.notify.message import Message, as_text
from dkronpy.notify.one_job import describe, job_url

# ---- The templates of web hooks: text with `{{field}}`, or `{{field|filter}}`.

_FIELD: Final = re.compile(r"\{\{(.*?)\}\}")
_COMMAND: Final = re.compile(r"@(?=\w)|<(?=\S)|\](?=\()")
"""How mentions, tags and links begin, in the languages of chats."""
_FILTERS: Final[Mapping[str, Callable[[str], str]]] = {"html": lambda text: escape(text, quote=False)}
"""Besides `json`, which also takes other values than text."""


class TemplateError(ValueError):
    """Says what is wrong with a template."""


def harmless(text: str) -> str:
    """Return the text with an invisible character in whatever a chat could take for a mention, a tag or a link."""
    return _COMMAND.sub("\\g<0>\u200b", text)


def content_type(template: str) -> str:
    """Return the type of a body, judged by how it begins."""
    return "application/json" if re.match(r"\s*(\[|\{(?!\{))", template) else "text/plain; charset=utf-8"


def render(template: str, values: Mapping[str, Any], type: str) -> str:
    """Return the template with its fields replaced. Values are escaped so that they stay text in a body of this content
    type. Raises TemplateError."""
    inside = _escape(type)

    def replaced(match: re.Match[str]) -> str:
        name, *filters = (part.strip() for part in match[1].split("|"))
        if name not in values:
            raise TemplateError(f"there is no field {match[0][:40]}: use one of {', '.join(values)}")
        value = values[name]
        if isinstance(value, str):
            value = harmless(value)
        for index, filter in enumerate(filters):
            if filter == "json" and index == len(filters) - 1:
                return json.dumps(value)
            if filter not in _FILTERS:
                raise TemplateError(f"there is no filter {filter[:40]!r}: use json or html")
            value = _FILTERS[filter](str(value))
        return inside(value if isinstance(value, str) else json.dumps(value))

    return _FIELD.sub(replaced, template)


def _escape(type: str) -> Callable[[str], str]:
    kind = type.partition(";")[0].strip().lower()
    if kind.endswith("json"):
        return lambda text: json.dumps(text)[1:-1]  # the template has the quotes
    if kind == "application/x-www-form-urlencoded":
        return quote_plus
    return escape if kind.endswith(("html", "xml")) else str


# ---- A notification as JSON, for web hooks. Receivers rely on the names: fields may be added, but not removed.


def payload(id: str, facts: Facts, message: Message) -> dict[str, Any]:
    """Return everything that the notification says. Times are RFC 3339 in UTC, or None."""
    notification = facts.notification
    alone = facts.jobs[0] if len(facts.jobs) == 1 and not notification.more else None
    ended = all(job.subject.outage.ended for job in facts.jobs)
    return {
        "id": id,
        "event": _event(notification, ended=ended),
        "topic": topic(notification) or id,
        "channel": notification.channel,
        "title": message.title,
        "text": as_text(message),
        "url": job_url(facts, alone),
        "job": "" if alone is None else alone.subject.name,
        "jobs": [_job(facts, job) for job in facts.jobs],
        "more": notification.more,
        "made_at": rfc3339(notification.made),
    }


def _event(notification: Notification, *, ended: bool) -> str:
    if notification.subjects[0].outage.problem is Problem.TEST:
        return "test"
    return "recovery" if ended else "reminder" if notification.reminder else "failure"


def _job(facts: Facts, job: JobFacts) -> dict[str, Any]:
    outage, words = job.subject.outage, describe(job, facts.now)
    return {
        "name": job.subject.name,
        "displayname": job.job.displayname if job.job is not None else "",
        "owner": job.job.owner if job.job is not None else "",
        "problem": outage.problem,
        "reason": words.reason,
        "away_node": outage.node,
        "since": rfc3339(outage.since),
        "ended_at": _time(outage.ended),
        "count": outage.count,
        "executions": [_execution(execution) for execution in job.run],
        "output": job.output,
        "url": job_url(facts, job),
    }


def _execution(execution: Execution) -> dict[str, Any]:
    """Return the execution with the names that it has in the API."""
    return {
        "id": execution.id,
        "node_name": execution.node,
        "attempt": execution.attempt,
        "state": execution.state,
        "reason": execution.reason,
        "error": execution.error,
        "exit_code": execution.exit_code,
        "fire_time": _time(execution.fire),
        "started_at": _time(execution.started),
        "finished_at": _time(execution.finished),
    }


def _time(ns: int | None) -> str | None:
    return rfc3339(ns) if ns else None


# ---- Calls web hooks.


async def call(hook: Webhook, id: str, values: Mapping[str, Any]) -> None:
    """Send a notification. Raises NotSent."""
    parts = urlsplit(hook.url)
    where = f"the web hook at {parts.hostname}{f':{parts.port}' if parts.port else ''}"
    headers = CIMultiDict({"Content-Type": content_type(hook.body or "{")})
    headers.update(hook.headers)
    headers["Idempotency-Key"] = id
    try:
        body = render(hook.body, values, headers["Content-Type"]) if hook.body else json.dumps(values)
    except TemplateError as error:
        raise NotSent(f"the body of {where} is not a valid template: {error}") from None
    secrets = (hook.url.partition("://")[2], *hook.headers.values())
    await send(hook.method, hook.url, body.encode(), where, headers=headers, secrets=secrets)
