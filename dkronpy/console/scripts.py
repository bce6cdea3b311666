"""Reads the scripts that `--script` and the files of `dkron apply` name. The server only gets their text."""

import os
from typing import Any, Final

from dkronpy.console.context import UsageError
from dkronpy.console.files import display_name, read_data
from dkronpy.core.options.script_fields import expand_script, is_file_name
from dkronpy.util.files.text import FormatError, decode_text

_INSTALL_FIX: Final = "install it on the nodes, and run it as a command"
_INTERPRETERS: Final = {
    ".bash": "bash",
    ".zsh": "zsh",
    ".ksh": "ksh",
    ".fish": "fish",
    ".ps1": "pwsh",
    ".py": "python3",
    ".pl": "perl",
    ".rb": "ruby",
    ".js": "node",
    ".mjs": "node",
    ".php": "php",
    ".lua": "lua",
    ".r": "Rscript",
}
"""By the suffix of a file. The dashboard's `script/text.js` has the same."""


def read_script(name: str) -> str:
    """Return a file's text with Unix line ends. Raises UsageError."""
    from dkronpy.core.options.script import MAX_SCRIPT_BYTES, has_shebang  # imported late, to keep other commands fast

    if "\n" in name:
        raise UsageError("write the name of the script's file, not its text")
    try:
        data = read_data(name)
        if data.startswith(b"\x7fELF"):
            raise FormatError(f"is a compiled program, not a script: {_INSTALL_FIX}")
        text = decode_text(data, keep_lone_returns=True)
        if len(text.encode()) > MAX_SCRIPT_BYTES:
            raise FormatError(f"has more than the {MAX_SCRIPT_BYTES} bytes that a script may have: {_INSTALL_FIX}")
    except OSError as error:
        fix = "name a file on this machine, or run a file on the node as a command"
        raise UsageError(f"cannot read {display_name(name)} ({error.strerror}): {fix}") from error
    except ValueError as error:
        raise UsageError(f"{display_name(name)}: {error}") from error
    if not text.strip():
        raise UsageError(f"{display_name(name)} is empty")
    if (interpreter := _INTERPRETERS.get(os.path.splitext(name)[1].lower())) and not has_shebang(text):
        fix = f"begin it with a line such as #!/usr/bin/env {interpreter}"
        raise UsageError(f"{name} has no #! line, so /bin/sh would run it: {fix}")
    return f"{text}\n" if is_file_name(text) else text


def embed_script(job: dict[str, Any], folder: str) -> dict[str, Any]:
    """Return a job with the text of the script that it names by a path from `folder`. Raises UsageError."""
    job = expand_script(job)
    config = _copy_shell_options(job)
    if "script_file" in config:
        path = config.pop("script_file")
        if config.get("script") or config.get("command"):
            raise UsageError("script_file: can't be combined with a script or a command: remove one of them")
        if not (path and isinstance(path, str)):
            raise UsageError("script_file: must be the path of a file, such as backup.sh")
    elif not is_file_name(path := config.get("script", "")) or config.get("command"):
        return job
    script = read_script(os.path.join(folder or ".", os.path.expanduser(path.removeprefix("@"))))
    return {**job, "executor_config": {**config, "script": script}}


def find_local_file(job: dict[str, Any], folder: str) -> str:
    """Return the file in `folder` that the job's command seems to run, although a node would not find it; or ""."""
    config = _copy_shell_options(job)
    line = str(config.get("command") or config.get("script", "")).removeprefix("@")
    if "cwd" in config or "\n" in line:
        return ""
    words = line.split()[:2]  # The first may be an interpreter.
    relative = (word for word in words if is_file_name(word) and not os.path.isabs(word))
    return next((word for word in relative if os.path.isfile(os.path.join(folder, word))), "")


def _copy_shell_options(job: dict[str, Any]) -> dict[str, Any]:
    config = job.get("executor_config")
    return {**config} if job.get("executor") == "shell" and isinstance(config, dict) else {}
