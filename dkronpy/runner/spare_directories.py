"""Keeps the directory that a run has left empty for the job's next run.

Every shell run gets a directory for its files, and few use it. Making and deleting one on ext4 would cost a quarter of
the runs per second, whereas renaming is cheap."""

import os
import shutil
import time
from contextlib import suppress
from typing import Final

_KEPT_SECONDS: Final = 90.0


class SpareDirectories:
    """A directory never goes to another job, because a process that a run has left behind may still work in it."""

    def __init__(self, root: str) -> None:
        """`root` is on the same file system as the directories. What earlier runners have left there is deleted."""
        self._root = root
        self._spares: dict[str, tuple[str, float]] = {}
        """Each job's directory and when it expires. The oldest is first."""
        shutil.rmtree(root, ignore_errors=True)
        with suppress(OSError):  # A runner must also start on a full disk. It then keeps none.
            os.mkdir(root, 0o700)

    def take(self, job: str, path: str) -> bool:
        """Move the job's directory to `path`. Return False if it has none that is still empty."""
        if job not in self._spares:
            return False
        spare, _ = self._spares.pop(job)
        with suppress(OSError):
            if not os.listdir(spare):
                os.rename(spare, path)
                return True
        shutil.rmtree(spare, ignore_errors=True)
        return False

    def put(self, job: str, path: str) -> bool:
        """Take over the directory at `path`. Return False if it isn't empty, or the job has a spare one already."""
        now = time.monotonic()
        while self._spares and self._spares[oldest := next(iter(self._spares))][1] < now:
            shutil.rmtree(self._spares.pop(oldest)[0], ignore_errors=True)
        with suppress(OSError):
            if job not in self._spares and is_empty_directory(path):
                os.rename(path, spare := f"{self._root}/{os.path.basename(path)}")
                self._spares[job] = spare, now + _KEPT_SECONDS
                return True
        return False


def is_empty_directory(path: str) -> bool:
    """Return whether the path is a directory, not a link to one, and can be seen to have nothing in it."""
    try:
        return not (os.path.islink(path) or os.listdir(path))
    except OSError:
        return False
