"""Turns nodes into a cluster: settings, gossip, RPC, the election, the leader and replication. Three rules make a
change of leader safe:

1. The store is the only source of truth, so any process can be lost. Any server can write a job, and all servers watch
for changes.

2. Raft makes failover fast, and the store makes it certain. The servers elect a candidate within a fraction of a
second. The candidate only becomes the leader by incrementing the epoch, a counter in the store.

3. The epoch is a fencing token. Each commit of a leader is conditional on its epoch and on the revision of the cursor,
the record of its progress. Nodes keep the newest epoch on disk, and reject older leaders. So a leader that was paused
or cut off can neither write nor start a job, and a repeated commit is only written once. Epochs only order the leaders
of one store, so a node also obeys only one embedded store (`core/model/nodes/store_id.py`).

A dispatch, the instruction to start an execution, is only valid in the session in which it was sent, and for the spool
directory that it names. A node only starts it during its start lease, a permission of 3 s that the leader keeps
renewing. Once a node has been out of contact for longer, none of its dispatches can still start, and its runs can go
elsewhere.

After the store was restored from older data, an execution may be dispatched again. The node then answers with the
result, or with the state in the runner's journal (`runner/journal.py`).

A declined dispatch is never sent again, not even before the decline is committed. A dispatch that was given up as
`lost` never starts; if the node doesn't list it after reconnecting, `cluster/leader/history_writer.py` records it as
missed."""
