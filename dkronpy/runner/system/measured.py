"""What a child process has used. `dkron record` needs this, too, and has to start quickly, so this imports nothing."""

from __future__ import annotations

TYPE_CHECKING = False
if TYPE_CHECKING:
    from resource import struct_rusage

_SMALLEST = 40 << 10
"""KiB. The runner itself needs about 32 MiB."""
_FACTOR = 1.25


def measured(used: struct_rusage) -> tuple[int, int | None]:
    """Return the processor time (ns) and the peak memory (bytes) of a child that this process has started.

    Linux counts the memory of the process that started a child as the child's own until it executes its program. So
    the peak of a child is unknown (None) unless it clearly exceeds ours."""
    cpu = round((used.ru_utime + used.ru_stime) * 1e6) * 1000  # the kernel gives it in µs
    peak = used.ru_maxrss
    return cpu, peak << 10 if peak >= _SMALLEST and peak >= _FACTOR * _own_peak() else None


def _own_peak() -> float:
    """Return the peak memory of this process in KiB; infinity if it can't be read, such as when too many files are
    open. The child's exit code must not get lost for that."""
    try:
        with open("/proc/self/status", "rb") as file:
            return next((int(line.split()[1]) for line in file if line.startswith(b"VmHWM:")), float("inf"))
    except OSError:
        return float("inf")
