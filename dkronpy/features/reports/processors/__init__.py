"""The output processors, which run on the leader and forward each execution's output as the job's `processors` say."""
