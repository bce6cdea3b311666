"""Resets or checks the process state that `dkron agent` inherits from its parent: signals and the working directory."""

from __future__ import annotations

import os
import signal
from pathlib import Path
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.core.model.faults import StartError

_IGNORED_BY_PYTHON: Final = frozenset({signal.SIGPIPE, signal.SIGXFSZ})


def reset_signals() -> None:
    """Stop ignoring and blocking signals. Otherwise TERM may not stop the agent. Its children would inherit that state,
    and the process that runs the jobs might not notice when they end."""
    for number in signal.valid_signals() - _IGNORED_BY_PYTHON:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def check_working_directory(settings: Settings) -> None:
    """Raise StartError if the working directory has been deleted, and a setting is a relative path."""
    try:
        os.getcwd()
    except FileNotFoundError:
        for name, value in settings:
            if isinstance(value, Path) and not value.is_absolute():
                raise StartError(
                    f"{name.replace('_', '-')} is relative, but the working directory is deleted: "
                    "start the agent in another one"
                ) from None
