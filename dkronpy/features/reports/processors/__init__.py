"""What happens to the output of each execution, as the job's `processors` say. They run on the leader."""
