"""`dkron record`: runs a command anywhere and records it like a run of the cluster.

The recorder runs the command and writes its result and output to a spool directory. The deliverer, another process,
sends them from there to a server. So neither the command nor its caller ever waits for a server.

`command_line`, `recorder` and `spool` are imported before the command starts. They import only modules that
load within a millisecond: not even `typing`, `signal` or `subprocess`."""
