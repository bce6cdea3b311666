"""The output processor that stores an execution with its output as a document in Elasticsearch."""

from collections.abc import AsyncGenerator
from urllib.parse import quote, urlsplit

import msgspec

from dkronpy.cluster.config.go_template import TemplateTime
from dkronpy.core.options.processors import ElasticsearchProcessorConfig, check_index, parse_urls
from dkronpy.core.values.times import format_rfc3339
from dkronpy.features.alerts.messages.http import DeliveryError, ReceiverUnreachableError, send_request
from dkronpy.features.reports.processors.result import ProcessorInput, read_config_entry


class ElasticsearchConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """An entry of `dkron-processor-elasticsearch.yml`."""

    url: str = "http://localhost:9200"
    index: str = "dkron_logs"
    index_date_format: str = ""
    """A Go time layout, such as 2006-01-02. The execution's date is appended to the index name in this form."""
    username: str = ""
    password: str = ""


async def store_document(options: ElasticsearchProcessorConfig, result: ProcessorInput) -> str:
    """Store the document, and return a note that replaces the output. Raises DeliveryError and HistoryError."""
    execution = result.execution
    urls = options.urls
    index = options.index
    login = None
    if options.config:
        config = await read_config_entry("elasticsearch", options.config, ElasticsearchConfig)
        date = TemplateTime(execution.finished or execution.run_id).format(config.index_date_format)
        try:
            urls = parse_urls(config.url)
            index = check_index(f"{config.index}-{date}" if date else config.index)
        except ValueError as error:
            raise DeliveryError(f"dkron-processor-elasticsearch.yml: {options.config}: {error}") from None
        login = (config.username, config.password) if config.username else None
    # The fixed id makes a retry overwrite the document instead of adding another.
    path = f"/{quote(index)}/_doc/{quote(f'{execution.job}-{execution.id}', safe='')}"
    for number, url in enumerate(urls, 1):
        parts = urlsplit(url)
        where = f"Elasticsearch at {parts.netloc.rpartition('@')[2]}"
        secrets = [secret for secret in (parts.password, login and login[1]) if secret]
        try:
            await send_request("PUT", url + path, _stream_document(result), where, login=login, secrets=secrets)
            break
        except ReceiverUnreachableError:
            if number == len(urls):
                raise
    return "Output in Elasticsearch"


async def _stream_document(result: ProcessorInput) -> AsyncGenerator[bytes]:
    """Yield the JSON document in pieces, so that a long output never has to fit into memory."""
    execution = result.execution
    times = {"started_at": execution.started, "finished_at": execution.finished}
    fields = {
        "@timestamp": format_rfc3339(execution.finished or execution.run_id),
        "job_name": execution.job,
        "node_name": execution.node,
        "execution": execution.id,
        "group": execution.run_id,
        "attempt": execution.attempt,
        "state": execution.state,
        "success": execution.success,
        "exit_code": execution.exit_code,
        **{name: time and format_rfc3339(time) for name, time in times.items()},
    }
    yield msgspec.json.encode(fields)[:-1] + b',"output":"'
    async for text in result.text():
        yield msgspec.json.encode(text)[1:-1]
    yield b'"}'
