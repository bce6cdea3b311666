"""What an agent inherits from the program that has started it."""

from __future__ import annotations

import os
import signal
from pathlib import Path
from typing import Final

from dkronpy.cluster.config import Settings
from dkronpy.core.model.faults import StartError

_IGNORED_BY_PYTHON: Final = frozenset({signal.SIGPIPE, signal.SIGXFSZ})


def reset_signals() -> None:
    """Stop ignoring and blocking signals. Otherwise TERM may not stop the agent, its runner may not notice that a run
    has ended, and jobs inherit the same."""
    for number in signal.valid_signals() - _IGNORED_BY_PYTHON:
        if signal.getsignal(number) == signal.SIG_IGN:
            signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())


def check_working_directory(settings: Settings) -> None:
    """Raises StartError if it is deleted, and a setting needs it."""
    try:
        os.getcwd()
    except FileNotFoundError:
        for name, value in settings:
            if isinstance(value, Path) and not value.is_absolute():
                raise StartError(
                    f"{name.replace('_', '-')} is relative, but the working directory is deleted: "
                    "start the agent in another one"
                ) from None
