"""Builds the arguments and environment variables of a job's process. The agent needs them too, to enforce the node's
limits, and should not have to load the code that starts processes."""

import re
from collections.abc import Mapping
from typing import Final

from dkronpy.core.model.nodes.messages import Dispatch
from dkronpy.core.model.runs.execution import execution_id
from dkronpy.core.options.shell import ShellConfig

COLLECTOR_CREDENTIALS: Final = ("OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS")
"""The variables with which a server signs in to the collector of its traces."""
_SETTING_PREFIXES: Final = ("DKRON_", "DKRONPY_", "OTEL_SERVICE_NAME", *COLLECTOR_CREDENTIALS)
_PUBLIC_VARIABLE_PATTERN: Final = re.compile(
    r"PATH|LD_LIBRARY_PATH|LANG|LANGUAGE|LC_\w+|TZ|SHELL|TMPDIR|HOSTNAME|PYTHONUNBUFFERED"
    r"|SSL_CERT_(?:FILE|DIR)|(?:CURL|REQUESTS)_CA_BUNDLE|NODE_EXTRA_CA_CERTS|(?i:(?:https?|ftp|all|no)_proxy)"
)
"""The variables that describe the machine. No list of the others could name every password."""
_PROXY_LOGIN_PATTERN: Final = re.compile(r"^(\w+://)?.*@", re.DOTALL)


def merge_job_variables(config: ShellConfig, dispatch: Dispatch) -> dict[str, str]:
    """Return the variables of the servers, the job and the trigger. Later sources win, and all override the node's."""
    return {**dispatch.env, **config.env, **dispatch.overrides}


def build_argv(config: ShellConfig, dispatch: Dispatch) -> tuple[str, ...]:
    if not config.append_run:
        return config.argv
    return (*config.argv, job_name(dispatch), execution_id(dispatch.run_id, dispatch.attempt, dispatch.node))


def job_name(dispatch: Dispatch) -> str:
    """Return the name that the job's process sees. A job from the scheduler dsari keeps its original name."""
    return dispatch.env.get("JOB_NAME", dispatch.job)


def select_public_variables(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the part of the agent's environment that other users may have. Proxies lose their login."""
    return {
        name: _PROXY_LOGIN_PATTERN.sub(r"\1", value) if name.lower().endswith("_proxy") else value
        for name, value in environment.items()
        if _PUBLIC_VARIABLE_PATTERN.fullmatch(name)
    }


def strip_own_settings(environment: Mapping[str, str]) -> dict[str, str]:
    """Return the runner's environment without the product's own settings, which may contain secrets, and without the
    name of its service, under which a job's spans would pass for the server's."""
    kept = {name: value for name, value in environment.items() if not name.startswith(_SETTING_PREFIXES)}
    if attributes := kept.get("OTEL_RESOURCE_ATTRIBUTES"):
        others = (pair for pair in attributes.split(",") if not pair.lstrip().startswith("service."))
        kept["OTEL_RESOURCE_ATTRIBUTES"] = ",".join(others)
    return kept
