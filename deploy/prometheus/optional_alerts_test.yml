# promtool test rules optional_alerts_test.yml
rule_files: [alerts.yml, optional_alerts.yml]
evaluation_interval: 1m
tests:
  - name: a job that mostly fails
    interval: 5m
    input_series:
      - series: dkron_job_executions_total{job="dkron", instance="server-1:8080", job_name="bad", outcome="failed"}
        values: 0+1x100
      - series: dkron_runs_total{job="dkron", instance="server-1:8080", job_name="bad"}
        values: 0+1.5x100
      - series: dkron_job_executions_total{job="dkron", instance="server-1:8080", job_name="fair", outcome="failed"}
        values: 0+0.4x100
      - series: dkron_runs_total{job="dkron", instance="server-1:8080", job_name="fair"}
        values: 0+1.5x100
    alert_rule_test:
      - {eval_time: 5h, alertname: DkronJobMostlyFails}
      - eval_time: 7h
        alertname: DkronJobMostlyFails
        exp_alerts:
          - exp_labels: {severity: critical, job_name: bad}
            exp_annotations:
              summary: The job bad fails more often than not
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job bad"

  - name: jobs that don't work
    interval: 1m
    input_series:
      - {series: 'dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}', values: 0 2x70}
    alert_rule_test:
      - {eval_time: 59m, alertname: DkronJobsDontWork}
      - eval_time: 62m
        alertname: DkronJobsDontWork
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: 2 jobs have not worked for an hour
              runbook: docs/guides/troubleshoot-jobs.md
              description: The dashboard lists them.
