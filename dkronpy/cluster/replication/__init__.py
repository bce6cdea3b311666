"""The embedded store and its history on several servers: one server keeps them in SQLite, and more run an etcd.

`server.py` takes a server through its roles. On a new one, `survey.py` asks each server that gossip knows about its
store, and `rules.py` picks the one that `joining.py` asks for a seat. If that one is alone, `growth.py` starts etcd,
and `store.py` moves the records there. All other parts keep the same `Store`, the mirror keeps its records, and the
leader keeps its term. `roster.py` adds the new server as a learner, and later gives it a vote. From then on,
`member.py` keeps its etcd running, and `upkeep.py` maintains it. `consistency.py` compares its records with those of
the others, and `advice.py` words what operators are told.

The log of a replicated history is outside the keyspace, under `/history/` (`history/log.py`)."""
