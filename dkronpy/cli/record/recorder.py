"""Runs a command, and records it with its output."""

from __future__ import annotations

import _signal as signal
import _thread
import errno
import os
import select

from dkronpy.cli.record.spool import PAUSE, Recording
from dkronpy.runner.system.measured import measured

TYPE_CHECKING = False
if TYPE_CHECKING:
    from resource import struct_rusage

    from dkronpy.cli.record.command_line import Wanted
    from dkronpy.cli.record.spool import Tail
    from dkronpy.cli.record.terminal import Terminal

# ---- Passes on what the command writes to standard output and standard error, and records it.

_CAPACITY = 1 << 16
"""The most bytes that a pipe or terminal holds."""
_NULL = os.makedev(1, 3)


class CommandOutput:
    """One output of the command: a pipe, or a terminal if the recorder's own output is one.

    `targets` are the command's descriptors that lead there. What arrives goes to the first of them, as the recorder has
    it, and to the `tail`."""

    def __init__(self, targets: tuple[int, ...], tail: Tail | None, ended: int) -> None:
        """Begin to pass on. Once `ended` can be read, stop as soon as nothing more is there. Raises OSError, or
        RuntimeError if there can't be another thread."""
        self.targets = targets
        self.entrance = -1
        """The command's end."""
        self.open = True
        """Whether a process still has it open."""
        self._target = targets[0]
        self._tail = tail
        self.terminal: Terminal | None = None
        if os.isatty(self._target):
            from dkronpy.cli.record.terminal import Terminal

            self.terminal = Terminal(self._target)
            self._source, self.entrance = self.terminal.source, self.terminal.entrance
        else:
            self._source, self.entrance = os.pipe()
        self._done = _thread.allocate_lock()
        self._done.acquire()
        _thread.start_new_thread(self._pass_on, (ended,))

    def finish(self) -> None:
        """Wait until everything that the command wrote has been passed on.

        A process that the command has left behind may still write. So `cat` takes over, and the caller gets the exit
        code at once."""
        self._done.acquire()
        if self.open:
            null = os.open(os.devnull, os.O_RDWR)
            pairs = ((self._source, 0), (self._target, 1), (null, 2))
            actions = [(os.POSIX_SPAWN_DUP2, *pair) for pair in pairs]
            defaults = (signal.SIGPIPE,)
            try:
                os.posix_spawnp("cat", ["cat"], os.environ, file_actions=actions, setsigmask=(), setsigdef=defaults)
            except OSError:
                pass  # the exit code matters more than what may still come

    def _pass_on(self, ended: int) -> None:
        try:
            events = select.poll()
            events.register(self._source, select.POLLIN)
            events.register(ended, select.POLLIN)
            left = _CAPACITY  # after the command has ended
            patience = None
            while left > 0:
                ready = {descriptor for descriptor, _ in events.poll(patience)}
                if self.terminal:
                    self.terminal.share_modes()
                if not ready:
                    patience = None
                    if self._tail:
                        self._tail.flush()
                    continue
                if self._source not in ready:
                    return
                data = _read(self._source)
                if not data or not write(self._target, data):
                    os.close(self._source)  # the command notices, if the reader of its output has gone
                    self.open = False
                    return
                patience = PAUSE * 1000
                if self._tail:
                    self._tail.add(data)
                if ended in ready:
                    left -= len(data)
        finally:
            self._done.release()


def recorded_outputs(tail: Tail | None, ended: int) -> list[CommandOutput]:
    """Return the outputs to record. If standard output goes to a file of its own, it is data, such as a dump, and stays
    out of the record. Together with standard error, it is a log."""
    out, error = os.fstat(1), os.fstat(2)
    if (out.st_dev, out.st_ino) == (error.st_dev, error.st_ino):
        wanted = [(1, 2)]
    else:
        wanted = [(1,), (2,)] if _is_read(out) else [(2,)]
    outputs: list[CommandOutput] = []
    for targets in wanted:
        try:
            outputs.append(CommandOutput(targets, tail, ended))
        except (OSError, RuntimeError):
            pass  # too many files, terminals or threads: the command writes there directly
    return outputs


def _is_read(about: os.stat_result) -> bool:
    """Whether a program or a person reads what is written there: a pipe, a socket or a terminal. /dev/null counts, too,
    because crontabs often drop output that explains a failure."""
    return about.st_mode & 0o170000 in (0o010000, 0o140000) or about.st_rdev == _NULL or os.isatty(1)


def _read(source: int) -> bytes:
    """Return the next bytes; empty at the end."""
    try:
        return os.read(source, _CAPACITY)
    except OSError:
        return b""  # no process has the terminal open any more


def write(target: int, data: bytes) -> bool:
    """Write everything. Returns False if there is no reader any more."""
    left = memoryview(data)
    while left:
        try:
            left = left[os.write(target, left) :]
        except BlockingIOError:
            waiting = select.poll()
            waiting.register(target, select.POLLOUT)
            waiting.poll()
        except OSError as error:
            return error.errno not in (errno.EPIPE, errno.ECONNRESET)  # such as a full disk: only the record has it
    return True


# ---- Runs a command and records it. The command and its caller notice nothing of that.

_WATCHED = (
    signal.SIGCHLD,
    signal.SIGHUP,
    signal.SIGINT,
    signal.SIGQUIT,
    signal.SIGTERM,
    signal.SIGUSR1,
    signal.SIGUSR2,
    signal.SIGWINCH,
)
_SOON, _LATER = 0.3, 3600.0
"""Seconds after which the recorder starts a deliverer while the command runs, so that the cluster shows the run. Then
it checks at this interval whether there still is one."""
_NOT_EXECUTABLE, _NOT_FOUND = 126, 127
"""Exit codes of shells."""


def record(wanted: Wanted) -> int:
    """Run the command. Returns its exit code, or 128 and the number of the signal that ended it."""
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, _WATCHED)
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    try:
        while os.open(os.devnull, os.O_RDWR) < 3:
            pass  # the caller has closed a standard stream: otherwise a file would get its number
    except OSError:
        pass
    recording = Recording(wanted)
    outputs: list[CommandOutput] = []
    running = -1
    try:
        ended, running = os.pipe()
        outputs = recorded_outputs(recording.output, ended)
    except OSError:
        pass  # too many open files
    try:
        process = _start(wanted.command, outputs, mask)
    except OSError as problem:
        error = f"cannot run {wanted.command[0]}: {problem.strerror}"
        write(2, os.fsencode(f"dkron: {error}\n"))
        code = _NOT_FOUND if isinstance(problem, FileNotFoundError) else _NOT_EXECUTABLE
        recording.end(code, error)
        recording.deliver()
        return code
    for output in outputs:
        os.close(output.entrance)
    status, used = _wait(process, outputs, recording)
    result = os.waitstatus_to_exitcode(status)
    if running >= 0:
        os.close(running)
    for output in outputs:
        output.finish()
    code = result if result >= 0 else 128 - result
    recording.end(code, usage=measured(used))
    recording.deliver()
    if result == -signal.SIGINT:  # Ctrl-C ends the loop of a shell only if its command dies of it
        signal.signal(signal.SIGINT, signal.SIG_DFL)
        signal.pthread_sigmask(signal.SIG_SETMASK, ())
        os.kill(os.getpid(), signal.SIGINT)
    return code


def _start(command: list[str], outputs: list[CommandOutput], mask: set[int]) -> int:
    """Start the command and return its process id. Raises OSError."""
    actions = [(os.POSIX_SPAWN_DUP2, output.entrance, target) for output in outputs for target in output.targets]
    ignored = (signal.SIGPIPE, signal.SIGXFSZ)  # by Python
    environment = _environment()
    try:
        return os.posix_spawnp(
            command[0], command, environment, file_actions=actions, setsigmask=mask, setsigdef=ignored
        )
    except OSError as error:
        if error.errno != errno.ENOEXEC:
            raise
    # A script without #!: shells run it themselves.
    script = ["sh", "-c", '"$0" "$@"', *command]
    return os.posix_spawn("/bin/sh", script, environment, file_actions=actions, setsigmask=mask, setsigdef=ignored)


def _environment() -> dict[str, str]:
    """Return the environment as the recorder's caller set it. In the locale C, Python adds LC_CTYPE to it."""
    environment = dict(os.environ)
    if environment.get("LC_CTYPE") in ("C.UTF-8", "C.utf8", "UTF-8"):
        try:
            with open("/proc/self/environ", "rb") as file:
                given = file.read()
        except OSError:
            return environment
        if not any(variable.startswith(b"LC_CTYPE=") for variable in given.split(b"\0")):
            del environment["LC_CTYPE"]
    return environment


def _wait(process: int, outputs: list[CommandOutput], recording: Recording) -> tuple[int, struct_rusage]:
    """Wait for the command and pass signals on to it. Returns its status and what it has used, as `os.wait4` does."""
    patience = _SOON
    while True:
        event = signal.sigtimedwait(_WATCHED, patience)
        if event is None:
            recording.deliver()
            patience = _LATER
        elif event.si_signo == signal.SIGCHLD:
            ended, status, used = os.wait4(process, os.WNOHANG)
            if ended:
                return status, used
        elif event.si_signo == signal.SIGWINCH:
            for output in outputs:
                if output.terminal:
                    output.terminal.resize()
            os.kill(process, signal.SIGWINCH)
        elif event.si_code <= 0:  # those of the kernel, such as for Ctrl-C, have reached the command, too
            os.kill(process, event.si_signo)
