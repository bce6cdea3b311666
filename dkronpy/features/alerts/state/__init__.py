"""What the leader keeps for those on call, and the rules that need no board. No I/O, no clock."""
