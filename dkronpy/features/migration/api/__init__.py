"""The routes of moves, comparisons and pasted crontabs."""
