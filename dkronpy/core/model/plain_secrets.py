"""Warns of the passwords, tokens and keys that a job has in plain text."""

from collections.abc import Iterator, Mapping
from typing import Final, cast

from dkronpy.core.model.job import Job
from dkronpy.core.model.names import to_job_name
from dkronpy.core.options import executors, hidden_options
from dkronpy.core.values.passwords import PASSWORD_HINT_PATTERN, contains_password, is_password
from dkronpy.core.values.placeholders import OPTIONS_WITH_SECRETS

_READABLE_WARNING: Final = "seems to have a password or key in plain text, which everybody who sees the job can read"
_STORED_WARNING: Final = "is hidden, but the store and its backups have it in plain text"


def find_plaintext_secrets(job: Job) -> Iterator[tuple[str, str]]:
    """Yield a (field, warning) pair for each secret in plain text. The warnings never contain the secret."""
    config = job.executor_config
    hidden = hidden_options.hidden_executor_options(job.executor, config)
    for option in hidden:
        yield f"executor_config.{option}", f"{_STORED_WARNING}: {_suggest_fix(job, option)}"
    for option, text in config.items():
        if option not in hidden and PASSWORD_HINT_PATTERN.search(f"{option} {text}".lower()):
            yield from ((f"executor_config.{option}", message) for message in _check_executor_option(job, option, text))
    for index, entry in enumerate(job.schedules):
        for name in _names_with_passwords(entry.env):
            yield f"schedules.{index}.env.{name}", f"{_READABLE_WARNING}: {_suggest_fix(job, name)}"
    for index, parameter in enumerate(job.parameters):
        for name in _names_with_passwords({parameter.name: parameter.default or ""}):
            yield f"parameters.{index}.default", f"{_READABLE_WARNING}: {_suggest_fix(job, name)}"
    for processor, options in job.processors.items():
        hidden = hidden_options.hidden_processor_options(processor, options)
        fix = "keep it in a file on the servers if the processor can read one"
        if processor == "elasticsearch":
            fix = "name an entry of the servers' dkron-processor-elasticsearch.yml in config"
        fix = f"processors can't use what dkron secret set stores, so {fix}"
        for option in dict.fromkeys((*hidden, *_names_with_passwords(options))):
            warning = _STORED_WARNING if option in hidden else _READABLE_WARNING
            yield f"processors.{processor}.{option}", f"{warning}: {fix}"


def _check_executor_option(job: Job, option: str, text: str) -> Iterator[str]:
    """Yield the warnings about one option. Each variable or header in the option gets its own warning."""
    executor = executors.find_executor(job.executor)
    value: object = None if executor is None else executor.parse_options("", {option: text})[0].get(option)
    if option == "headers" and isinstance(value, tuple):
        lines = cast("tuple[str, ...]", value)
        value = {name.strip(): rest for name, _, rest in (line.partition(":") for line in lines)}
    if isinstance(value, dict):
        for name in _names_with_passwords(value):
            yield f"{name[:80]} {_READABLE_WARNING}: {_suggest_fix(job, name)}"
    elif _names_with_passwords({option: text}):
        if option in OPTIONS_WITH_SECRETS.get(job.executor, (option,)):
            yield f"{_READABLE_WARNING}: {_suggest_fix(job, option)}"
        else:
            alternatives = " or ".join(OPTIONS_WITH_SECRETS[job.executor])
            fix = _suggest_fix(job, "password", f"in {alternatives}") if alternatives else "remove it"
            yield f"{_READABLE_WARNING}: {fix}"


def _names_with_passwords(values: Mapping[str, str]) -> list[str]:
    return [name for name, text in values.items() if is_password(name, text) or contains_password(text)]


def _suggest_fix(job: Job, name_suffix: str, where: str = "in its place") -> str:
    name = to_job_name(f"{job.name}-{name_suffix}")
    return f"store it with dkron secret set {name}, and write {{{{secret: {name}}}}} {where}"
