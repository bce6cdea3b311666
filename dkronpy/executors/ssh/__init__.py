"""The `ssh` executor runs a job's command on a remote host that doesn't run dkronpy."""
