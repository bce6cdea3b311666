"""The output processors, which forward each execution's output as the job's `processors` say. They run on the
leader."""
