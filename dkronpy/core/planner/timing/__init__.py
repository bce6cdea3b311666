"""Computes when jobs are due, which fires are excluded, and which past fires are still undecided."""
