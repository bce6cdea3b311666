"""Implements `dkron service`, which sets a machine up as a node under systemd.

`machine.py` looks at the machine, `configuration.py` works out its settings, and `release.py` its copy of the program.
From these, `plan.py` lists the steps without any I/O, and `installer.py` prints them and carries them out."""
