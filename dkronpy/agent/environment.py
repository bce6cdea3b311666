"""Keeps the settings in environment variables, such as the cluster key, from other processes."""

import os
from pathlib import Path

from dkronpy.cluster.config.keys import VARIABLE_PREFIX
from dkronpy.runner.invocation import COLLECTOR_CREDENTIALS

_HIDDEN_PREFIXES = (VARIABLE_PREFIX, *COLLECTOR_CREDENTIALS)
_ENV_START_FIELD = 50
"""The field of /proc/PID/stat with the address of the initial environment, see proc_pid_stat(5)."""


def hide_settings() -> None:
    """Remove the settings from /proc/PID/environ, and from what child processes inherit. They stay in `os.environ`,
    for reloads. Call this before any thread starts. Raises OSError."""
    names = [name for name in os.environ if name.startswith(_HIDDEN_PREFIXES)]
    for name in names:
        os.unsetenv(name)
    if not names:
        return
    # The kernel shows the memory in which the process received its variables, and `unsetenv` doesn't clear that.
    fields = Path("/proc/self/stat").read_bytes().rpartition(b")")[2].split()  # from the third field on
    variables = Path("/proc/self/environ").read_bytes().split(b"\0")
    prefixes = tuple(map(str.encode, _HIDDEN_PREFIXES))
    with open("/proc/self/mem", "r+b", buffering=0) as memory:
        memory.seek(int(fields[_ENV_START_FIELD - 3]))
        memory.write(b"\0".join(bytes(len(each)) if each.startswith(prefixes) else each for each in variables))
