"""When jobs are due: their fires, those that are excluded, and those that are still owed."""
