"""Follows changes of jobs: adopts their edits, and purges those that were deleted."""
