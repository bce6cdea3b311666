"""The records of moves and comparisons, and the rules of a switch."""
