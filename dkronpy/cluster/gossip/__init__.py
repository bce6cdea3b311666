"""Cluster membership: SWIM with Lifeguard over UDP and TCP, in the wire format of memberlist and serf.

`codec` encodes and decodes messages. `swim` detects failed nodes. `serf` adds tags, graceful leaving, events, queries
and coordinates. These three are pure: no I/O and no clock. `driver` and `gossip` connect them to sockets, files and
time.
"""
