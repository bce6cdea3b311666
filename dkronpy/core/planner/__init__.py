"""Plans what the leader does: which jobs run, when and where. Pure: no I/O, no clock."""
