"""The output processor that stores an execution with its output as a document in Elasticsearch."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from urllib.parse import quote, urlsplit

import msgspec

from dkronpy.cluster.config.go_template import GoTime
from dkronpy.core.options.processors import Elasticsearch, check_index, read_urls
from dkronpy.core.values.times import rfc3339
from dkronpy.features.alerts.messages.http import NotSent, Unreachable, send
from dkronpy.features.reports.processors.result import Result, entry


class Cluster(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An entry of `dkron-processor-elasticsearch.yml`."""

    url: str = "http://localhost:9200"
    index: str = "dkron_logs"
    index_date_format: str = ""
    """A Go time layout, such as 2006-01-02. The execution's date is appended to the index name in this form."""
    username: str = ""
    password: str = ""


async def store_document(options: Elasticsearch, result: Result) -> str:
    """Store the document, and return a note that replaces the output. Raises DeliveryError and HistoryError."""
    execution = result.execution
    config = await entry("elasticsearch", options.config, Cluster) if options.config else None
    urls, index, login = options.urls, options.index, None
    if config is not None:
        date = GoTime(execution.finished or execution.group).format(config.index_date_format)
        try:
            urls, index = read_urls(config.url), check_index(f"{config.index}-{date}" if date else config.index)
        except ValueError as error:
            raise NotSent(f"dkron-processor-elasticsearch.yml: {options.config}: {error}") from None
        login = (config.username, config.password) if config.username else None
    # The fixed id makes a retry overwrite the document instead of adding another.
    path = f"/{quote(index)}/_doc/{quote(f'{execution.job}-{execution.id}', safe='')}"
    for number, url in enumerate(urls, 1):
        parts = urlsplit(url)
        where = f"Elasticsearch at {parts.netloc.rpartition('@')[2]}"
        secrets = [secret for secret in (parts.password, login and login[1]) if secret]
        try:
            await send("PUT", url + path, _stream_document(result), where, login=login, secrets=secrets)
            break
        except Unreachable:
            if number == len(urls):
                raise
    return "Output in Elasticsearch"


async def _stream_document(result: Result) -> AsyncGenerator[bytes]:
    """Yield the JSON document in pieces, so that a long output never has to fit into memory."""
    execution = result.execution
    times = {"started_at": execution.started, "finished_at": execution.finished}
    fields = {
        "@timestamp": rfc3339(execution.finished or execution.group),
        "job_name": execution.job,
        "node_name": execution.node,
        "execution": execution.id,
        "group": execution.group,
        "attempt": execution.attempt,
        "state": execution.state,
        "success": execution.success,
        "exit_code": execution.exit_code,
        **{name: time and rfc3339(time) for name, time in times.items()},
    }
    yield msgspec.json.encode(fields)[:-1] + b',"output":"'
    async for text in result.text():
        yield msgspec.json.encode(text)[1:-1]
    yield b'"}'
