# Alerts that 0.2.0 had in alerts.yml, for those whose routes or runbooks name them. They use the recording rules of alerts.yml, so load both files.
# They overlap with DkronJobFailed and DkronJobFlaps, and also fire for jobs that are silenced or taken.
groups:
  - name: dkron optional
    rules:
      # More than half of a job's attempts in the last six hours failed, and there were more than ten.
      - alert: DkronJobMostlyFails
        expr: >
          dkron:job_failures - max_over_time(dkron:job_failures[5m] offset 6h)
            > 0.5 * (max by (job_name) (dkron_runs_total{job="dkron"})
              - max by (job_name) (max_over_time(dkron_runs_total{job="dkron"}[5m] offset 6h)) > 10)
          unless on (job_name) dkron:check_status
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The job {{ $labels.job_name }} fails more often than not
          runbook: docs/guides/troubleshoot-jobs.md
          description: "To see why, run: dkron execution list --job {{ $labels.job_name }}"

      # One alert for all jobs, including those that never run, for example because no node has their tags.
      - alert: DkronJobsDontWork
        expr: max(dkron_jobs_in_outage{job="dkron"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} jobs have not worked for an hour"
          runbook: docs/guides/troubleshoot-jobs.md
          description: The dashboard lists them.
