"""What all imports share: the jobs that were read, and the plan to write them to a server."""
