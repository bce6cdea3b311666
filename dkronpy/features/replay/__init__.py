"""Decides a recorded period again with this release, and finds the decisions that would differ.

Each recorded decision is put to `plan` by itself, on a board that shows what the record says about that moment. So one
difference never causes others. Where the record leaves the moment open, every reading of it is tried, and a decision
only differs if none of them leads to the recorded one."""
