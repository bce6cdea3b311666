"""A terminal for the command's output. Only imported if the recorder writes to a terminal, too."""

from __future__ import annotations

import fcntl
import os
import termios

_SIZE = bytes(8)
_INPUT, _OUTPUT, _LOCAL, _KEYS = 0, 1, 3, 6
"""Places in the attributes of a terminal."""


class Terminal:
    """A terminal that looks to the command like the recorder's `own`, from which the command still reads.

    What the command writes to `entrance` can be read from `source`."""

    def __init__(self, own: int) -> None:
        """Raises OSError."""
        self._own = own
        self.source, self.entrance = os.openpty()
        try:
            modes = termios.tcgetattr(own)
            modes[_OUTPUT] &= ~termios.OPOST  # the own terminal does that
            termios.tcsetattr(self.entrance, termios.TCSANOW, modes)
            self._modes = termios.tcgetattr(self.source)
        except termios.error as error:
            raise OSError(*error.args) from error
        self.resize()

    def resize(self) -> None:
        """Take over the size of the own terminal."""
        fcntl.ioctl(self.source, termios.TIOCSWINSZ, fcntl.ioctl(self._own, termios.TIOCGWINSZ, _SIZE))

    def share_modes(self) -> None:
        """Let the own terminal follow if the command has changed how keys are read, as editors do."""
        try:
            modes = termios.tcgetattr(self.source)
            if modes != self._modes:
                own = termios.tcgetattr(self._own)
                for place in (_INPUT, _LOCAL, _KEYS):
                    own[place] = modes[place]
                termios.tcsetattr(self._own, termios.TCSADRAIN, own)
                self._modes = modes
        except termios.error:
            pass  # the terminal has been closed
