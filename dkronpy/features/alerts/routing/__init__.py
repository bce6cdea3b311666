"""Decides who is told what, in rounds of messages. No I/O, no clock."""
