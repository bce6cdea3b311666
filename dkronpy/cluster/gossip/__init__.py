"""Tracks which nodes belong to the cluster, with the gossip protocols of HashiCorp's memberlist and serf libraries.

`codec` encodes and decodes messages. `swim` detects failed nodes. `serf` adds tags, graceful leaving, events and
queries. These three use no I/O and no clock; `driver` and `gossip` connect them to sockets, files and time."""
