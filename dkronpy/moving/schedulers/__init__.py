"""A driver for each kind of old scheduler. The module of that name has it as `DRIVER`."""
