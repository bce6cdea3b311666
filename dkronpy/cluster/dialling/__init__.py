"""Agents that only dial out, each with a key of its own.

An agent opens a WebSocket to any server, which passes its bytes on to the leader (`gateway.py`). Inside, the agent and
the leader speak TLS 1.3 with each other (`tunnel.py`), so no proxy on the way can read or change anything. The join
token names the servers' certificate, and gets the agent one for its own key (`identity.py`, `authority.py`).

The connection then carries the same session as with any other node (`link.py`, `hub.py`, `session.py`). But the leader
doesn't trust such an agent: `screening.py` checks each of its messages, and the store says what its name and tags are
(`admission.py`). `certificates.py` replaces the servers' certificate, and `health.py` has the alarms."""
