"""A second cluster that copies the jobs of the first, and takes over on command or when the first falls silent."""
