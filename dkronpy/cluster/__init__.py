"""What makes nodes a cluster: settings, gossip, RPC, the election, the leader and replication. Three rules hold:

1. The store is the only truth. No process holds state that can't be lost. Any server can write a job, and all of them
   watch for changes.
2. Raft makes failover fast, the store makes it certain. The servers elect a candidate within a fraction of a second.
   The election only allows it to claim the lead by raising the epoch in the store.
3. The epoch fences. Each commit of a leader depends on its epoch and on the cursor's revision. Nodes reject orders with
   an older epoch than the newest they have seen, which they keep on disk. So a leader that was paused or cut off can
   neither write nor start a job, and a commit that is repeated because the response was lost is only written once.
   Epochs only order the leaders of one store, so a node also obeys one embedded store only
   (`core/model/nodes/store_id.py`).

An order is only valid in the session in which it was sent, and on the spool that it names. A node starts it only while
its start lease lasts: 3 s, which the leader keeps renewing. So once a node has been out of contact for longer, none of
its open orders can still start, and its runs can go elsewhere.

A store that has gone back to older data may order an execution again. The node answers with its result, or with the
state that the runner's journal remembers (`runner/journal.py`).

A declined order is never sent again, also while its report waits for a step. An order that was given up as `lost` never
starts; if the node's next inventory lacks it, `cluster/leader/history_writer.py` records it as missed."""
