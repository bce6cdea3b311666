"""Reads jobs from a directory in the format of the scheduler dsari, and starts runs from its trigger files.

`job_watcher.py` reads the directory on each server that has one: `config_files.py` merges the files, `config.py` checks
them, and `jobs.py` converts them to jobs. The watcher decides whose files count if the servers' differ, and
then writes the jobs as the API would. `trigger_watcher.py` claims each trigger file, has `trigger_parser.py`
read it, and commits the request for a run together with the file's number, so that no file runs twice."""

COMMANDS = {"jobs": {"config": "commands"}}
