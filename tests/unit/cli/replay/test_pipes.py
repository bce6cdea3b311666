"""`dkron replay` lists the jobs whose pipes hide a failure."""

from dkronpy.features.replay.recording import StoredDocuments
from dkronpy.features.replay.rules import check_documents
from tests.unit.api.test_job_values import save


def test_replay_lists_the_pipes_of_jobs_that_are_not_strict():
    jobs = [save(name="lax", command="a | b", strict=False), save(command="a | b"), save(command="a", strict=False)]
    stored = StoredDocuments(jobs=[job.to_document() for job in jobs], roles=[], env={}, executors=[])
    lines = [violation.describe() for violation in check_documents(stored, ())]
    assert lines == ["job lax: dkron job edit lax --set executor_config.strict=true"]
