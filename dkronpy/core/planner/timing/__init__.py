"""Computes when jobs are due (their fires), which fires are excluded, and which past fires are still undecided."""
