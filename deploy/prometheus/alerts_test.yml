# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: no server leads
    interval: 30s
    input_series:
      - series: dkron_leader{job="dkron", instance="server-1:8080"}
        values: 1 1 0 0 0 0
      - series: dkron_leader{job="dkron", instance="server-2:8080"}
        values: 0 0 0 0 0 0
    alert_rule_test:
      - {eval_time: 30s, alertname: DkronNoLeader}
      - eval_time: 2m
        alertname: DkronNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No dkron server leads
              runbook: docs/guides/troubleshoot-cluster.md
              description: No run starts. Check that the servers are up and can reach the store.

  - name: the cluster is behind until it has caught up
    interval: 1m
    input_series:
      - series: dkron_bottleneck{job="dkron", instance="server-1:8080", part="nodes"}
        values: 0 1 1 0
      - series: dkron_bottleneck{job="dkron", instance="server-1:8080", part="leader"}
        values: 0 0 0 0
    alert_rule_test:
      - {eval_time: 1m, alertname: DkronBehind}
      - eval_time: 2m
        alertname: DkronBehind
        exp_alerts:
          - exp_labels: {severity: warning, part: nodes}
            exp_annotations:
              summary: The cluster is behind, limited by its nodes
              runbook: docs/guides/troubleshoot-cluster.md
              description: More runs are due than it can start. Run dkron status to see what to do.
      - {eval_time: 3m, alertname: DkronBehind}

  - name: no server is scraped
    interval: 30s
    alert_rule_test:
      - eval_time: 2m
        alertname: DkronNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No dkron server leads
              runbook: docs/guides/troubleshoot-cluster.md
              description: No run starts. Check that the servers are up and can reach the store.

  - name: a job is broken until it works again, and a run that succeeds on retry is no failure
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 1x130
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="backup", level="normal", problem="failed"}
        values: _x10 0+60x110 stale
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="payroll", level="urgent", problem="missed"}
        values: 0+60x5 stale
      - series: dkron_job_executions_total{job="dkron", instance="server-1:8080", job_name="retried", outcome="failed"}
        values: 0+1x130
    alert_rule_test:
      - eval_time: 5m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: critical, job_name: payroll, level: urgent}
            exp_annotations:
              summary: The job payroll has not worked for 5m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job payroll"
      - {eval_time: 9m, alertname: DkronJobFailed}
      - eval_time: 2h
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: backup, level: normal}
            exp_annotations:
              summary: The job backup has not worked for 1h 50m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job backup"
      - {eval_time: 121m, alertname: DkronJobFailed}

  - name: nobody leads for a while, then two servers do; only the job that has recovered meanwhile loses its alert
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 2x9 stale
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="backup", level="normal", problem="failed"}
        values: 0+60x9 stale
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="mended", level="normal", problem="failed"}
        values: 0+60x9 stale
      - series: dkron_jobs_in_outage{job="dkron", instance="server-2:8080"}
        values: _x30 1x10
      - series: dkron_job_broken_seconds{job="dkron", instance="server-2:8080", job_name="backup", level="normal", problem="failed"}
        values: _x30 1800+60x10
      - series: dkron_jobs_in_outage{job="dkron", instance="server-3:8080"}
        values: _x30 1 stale
      - series: dkron_job_broken_seconds{job="dkron", instance="server-3:8080", job_name="backup", level="normal", problem="failed"}
        values: _x30 1800 stale
    alert_rule_test:
      - eval_time: 29m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: backup, level: normal}
            exp_annotations:
              summary: The job backup has not worked for 9m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job backup"
          - exp_labels: {severity: warning, job_name: mended, level: normal}
            exp_annotations:
              summary: The job mended has not worked for 9m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job mended"
      - eval_time: 30m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: backup, level: normal}
            exp_annotations:
              summary: The job backup has not worked for 30m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job backup"
      - eval_time: 40m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: backup, level: normal}
            exp_annotations:
              summary: The job backup has not worked for 40m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job backup"

  - name: a silenced job has no alerts, also while nobody leads, until the silence ends
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 1x19 stale _x2 1x20
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="backup", level="normal", problem="missed"}
        values: 0+60x19 stale _x2 1380+60x20
      - series: dkron_job_flapping_seconds{job="dkron", instance="server-1:8080", job_name="backup", level="normal"}
        values: 0x19 stale _x2 0x20
      - series: dkron_job_silenced{job="dkron", instance="server-1:8080", job_name="backup", taken="false"}
        values: 1x19 stale _x2 1x6 stale
      - series: dkron_fires_total{job="dkron", instance="server-1:8080", outcome="missed", reason="no_target"}
        values: 0+1x29
      - series: dkron_running_run_start_time{job="dkron", instance="server-1:8080", job_name="backup", run_id="1-1-n1"}
        values: 0x40
      - series: dkron_run_duration_seconds{job="dkron", instance="server-1:8080", job_name="backup", quantile="0.99"}
        values: 10x40
    alert_rule_test:
      - {eval_time: 19m, alertname: DkronJobFailed}
      - {eval_time: 19m, alertname: DkronJobFlaps}
      - {eval_time: 19m, alertname: DkronFiresNotRun}
      - {eval_time: 19m, alertname: DkronRunTakesLong}
      - {eval_time: 21m, alertname: DkronJobFailed}
      - {eval_time: 21m, alertname: DkronJobFlaps}
      - {eval_time: 21m, alertname: DkronFiresNotRun}
      - {eval_time: 21m, alertname: DkronRunTakesLong}
      - {eval_time: 29m, alertname: DkronJobFailed}
      - eval_time: 30m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: backup, level: normal}
            exp_annotations:
              summary: The job backup has not worked for 30m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job backup"

  - name: a job flaps, and then stays broken
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 0x30
      - series: dkron_job_flapping_seconds{job="dkron", instance="server-1:8080", job_name="sync", level="normal"}
        values: 3600+60x30
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="sync", level="normal", problem="failed"}
        values: _x20 300x10
    alert_rule_test:
      - {eval_time: 10m, alertname: DkronJobFailed}
      - eval_time: 10m
        alertname: DkronJobFlaps
        exp_alerts:
          - exp_labels: {severity: warning, job_name: sync, level: normal}
            exp_annotations:
              summary: The job sync has kept failing and recovering for 1h 10m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job sync"
      - {eval_time: 20m, alertname: DkronJobFlaps}
      - eval_time: 20m
        alertname: DkronJobFailed
        exp_alerts:
          - exp_labels: {severity: warning, job_name: sync, level: normal}
            exp_annotations:
              summary: The job sync has not worked for 5m 0s
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see why, run: dkron execution list --job sync"

  - name: a lost run, one that succeeds on retry, and one that was lost before anybody looked
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 1x90
      - series: dkron_job_executions_total{job="dkron", instance="server-1:8080", job_name="old", outcome="lost"}
        values: 1x40 2x50
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="old", level="normal", problem="failed"}
        values: 0x80 stale
      - series: dkron_job_executions_total{job="dkron", instance="server-1:8080", job_name="retried", outcome="lost"}
        values: 0x40 1x50
    alert_rule_test:
      - {eval_time: 30m, alertname: DkronRunsLost}
      - eval_time: 45m
        alertname: DkronRunsLost
        exp_alerts:
          - exp_labels: {severity: critical, job_name: old}
            exp_annotations:
              summary: The outcome of runs of old is unknown
              runbook: docs/guides/troubleshoot-jobs.md
              description: Their node vanished, or its runner was killed. They do not run again unless the job has retry.on any.
      - eval_time: 80m
        alertname: DkronRunsLost
        exp_alerts:
          - exp_labels: {severity: critical, job_name: old}
            exp_annotations:
              summary: The outcome of runs of old is unknown
              runbook: docs/guides/troubleshoot-jobs.md
              description: Their node vanished, or its runner was killed. They do not run again unless the job has retry.on any.
      - {eval_time: 81m, alertname: DkronRunsLost}

  - name: a run that takes long, also across a change of leader
    interval: 1m
    input_series:
      - series: dkron_running_run_start_time{job="dkron", instance="server-1:8080", job_name="slow", run_id="1-1-n1"}
        values: 0x47 stale 0x11
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 0x47 stale 0x11
      - series: dkron_running_run_start_time{job="dkron", instance="server-1:8080", job_name="slow", run_id="2-1-n1"}
        values: _x30 1800x30
      - series: dkron_run_duration_seconds{job="dkron", instance="server-1:8080", job_name="slow", quantile="0.99"}
        values: 600x60
    alert_rule_test:
      - {eval_time: 30m, alertname: DkronRunTakesLong}
      - eval_time: 50m
        alertname: DkronRunTakesLong
        exp_alerts:
          - exp_labels: {severity: warning, job_name: slow, run_id: 1-1-n1}
            exp_annotations:
              summary: A run of slow takes three times as long as 99 of 100 earlier runs
              runbook: docs/guides/troubleshoot-jobs.md
              description: dkron execution tail slow shows what it does.

  - name: runs that wait for their concurrency group are late as designed, others are not
    interval: 1m
    input_series:
      - {series: 'dkron_lateness_seconds_bucket{job="dkron", instance="server-1:8080", le="2"}', values: 0x20}
      - {series: 'dkron_lateness_seconds_bucket{job="dkron", instance="server-1:8080", le="300"}', values: 0+10x20}
      - {series: 'dkron_lateness_seconds_bucket{job="dkron", instance="server-1:8080", le="+Inf"}', values: 0+10x20}
      - {series: 'dkron_dispatch_seconds_bucket{job="dkron", instance="server-1:8080", le="2"}', values: 0+10x10 100x10}
      - {series: 'dkron_dispatch_seconds_bucket{job="dkron", instance="server-1:8080", le="5"}', values: 0+10x20}
      - {series: 'dkron_dispatch_seconds_bucket{job="dkron", instance="server-1:8080", le="+Inf"}', values: 0+10x20}
    alert_rule_test:
      - {eval_time: 10m, alertname: DkronRunsLate}
      - eval_time: 20m
        alertname: DkronRunsLate
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: One run in a hundred starts 4.97s late or more
              runbook: docs/guides/troubleshoot-cluster.md
              description: The nodes or the leader are short of CPU time, or the store is slow.

  - name: fires that were skipped as designed, and one that no node could run
    interval: 1m
    input_series:
      - {series: 'dkron_fires_total{job="dkron", instance="server-1:8080", outcome="skipped", reason="overlap"}', values: 0+1x20}
      - {series: 'dkron_fires_total{job="dkron", instance="server-1:8080", outcome="skipped", reason="queue_full"}', values: 0+1x20}
      - {series: 'dkron_fires_total{job="dkron", instance="server-1:8080", outcome="missed", reason="no_target"}', values: _x11 1x10}
    alert_rule_test:
      - {eval_time: 10m, alertname: DkronFiresNotRun}
      - eval_time: 12m
        alertname: DkronFiresNotRun
        exp_alerts:
          - exp_labels: {severity: warning, reason: no_target}
            exp_annotations:
              summary: "Fires that were due did not run: no_target"
              runbook: docs/guides/troubleshoot-jobs.md
              description: >-
                dkron execution list --status skipped,missed lists them. no_target: no node with the job's tags was available in
                time. outside_window: it was too late to run them, after an outage. too_many_targets: more nodes have the tags
                than one fire can run on.

  - name: checks do not alert like other jobs, and a new leader does not end their alerts
    interval: 1m
    input_series:
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 2x30
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="disk", level="normal", problem="failed"}
        values: 0x14 stale
      - series: dkron_job_broken_seconds{job="dkron", instance="server-1:8080", job_name="raid", level="normal", problem="failed"}
        values: 0x30
      - series: dkron_check_status{job="dkron", instance="server-1:8080", job_name="retried", node="n1"}
        values: 2x30
      - series: dkron_check_time_seconds{job="dkron", instance="server-1:8080", job_name="retried", node="n1"}
        values: 0x30
      - {series: 'dkron_check_status{job="dkron", instance="server-1:8080", job_name="disk", node="n1"}', values: 1x5 2x4 stale}
      - {series: 'dkron_check_time_seconds{job="dkron", instance="server-1:8080", job_name="disk", node="n1"}', values: 0x5 360x4 stale}
      - {series: 'dkron_check_status{job="dkron", instance="server-2:8080", job_name="disk", node="n1"}', values: _x15 0x15}
      - {series: 'dkron_check_time_seconds{job="dkron", instance="server-2:8080", job_name="disk", node="n1"}', values: _x15 900x15}
      - {series: 'dkron_check_status{job="dkron", instance="server-1:8080", job_name="raid", node="n1"}', values: 3x9 stale}
      - {series: 'dkron_check_time_seconds{job="dkron", instance="server-1:8080", job_name="raid", node="n1"}', values: 0x9 stale}
    alert_rule_test:
      - {eval_time: 12m, alertname: DkronJobFailed}
      - {eval_time: 5m, alertname: DkronCheckCritical}
      - eval_time: 5m
        alertname: DkronCheckWarning
        exp_alerts:
          - exp_labels: {severity: warning, job_name: disk, node: n1}
            exp_annotations:
              summary: The check disk warns on n1
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see what it says, run: dkron check disk"
      - {eval_time: 12m, alertname: DkronCheckWarning}
      - eval_time: 12m
        alertname: DkronCheckCritical
        exp_alerts:
          - exp_labels: {severity: critical, job_name: disk, node: n1}
            exp_annotations:
              summary: The check disk is critical on n1
              runbook: docs/guides/troubleshoot-jobs.md
              description: "To see what it says, run: dkron check disk"
      - {eval_time: 17m, alertname: DkronCheckCritical}
      - eval_time: 30m
        alertname: DkronCheckUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job_name: raid, node: n1}
            exp_annotations:
              summary: The check raid has no usable result on n1
              runbook: docs/guides/troubleshoot-jobs.md
              description: >-
                Its program is missing, ran too long or failed itself. To see why, run: dkron check raid

  - name: a server is not well for long enough
    interval: 1m
    input_series:
      - {series: 'dkron_health_issues{job="dkron", instance="server-1:8080"}', values: 0x5 1x20}
      - {series: 'dkron_health_issues{job="dkron", instance="server-2:8080"}', values: 0x5 1x2 0x20}
    alert_rule_test:
      - {eval_time: 9m, alertname: DkronUnhealthy}
      - eval_time: 12m
        alertname: DkronUnhealthy
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: The dkron server server-1:8080 is unhealthy
              runbook: docs/guides/troubleshoot-cluster.md
              description: Run dkron status against this server to see what is wrong.

  - name: a node vanishes, others leave, are drained or are silenced, and nobody leads for a minute
    interval: 1m
    input_series:
      - {series: 'dkron_node_state{job="dkron", instance="server-1:8080", node="web-1", state="alive"}', values: 1x2 stale}
      - {series: 'dkron_node_state{job="dkron", instance="server-1:8080", node="web-1", state="failed"}', values: _x3 1x3 stale}
      - {series: 'dkron_node_state{job="dkron", instance="server-2:8080", node="web-1", state="failed"}', values: _x8 1x20}
      - {series: 'dkron_node_state{job="dkron", instance="server-1:8080", node="web-2", state="left"}', values: 1x7 stale}
      - series: dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}
        values: 0x6 stale
      - series: dkron_jobs_in_outage{job="dkron", instance="server-2:8080"}
        values: _x8 0x20
      - series: dkron_node_state{job="dkron", instance="server-1:8080", node="web-3", state="failed"}
        values: 1x20
      - series: dkron_node_silenced{job="dkron", instance="server-1:8080", node="web-3"}
        values: 1x20
      - series: dkron_node_state{job="dkron", instance="server-1:8080", node="web-4", state="failed"}
        values: 1x20
      - series: dkron_node_drained_seconds{job="dkron", instance="server-1:8080", node="web-4"}
        values: 1x20
    alert_rule_test:
      - {eval_time: 7m, alertname: DkronNodeFailed}
      - eval_time: 10m
        alertname: DkronNodeFailed
        exp_alerts:
          - exp_labels: {severity: warning, node: web-1}
            exp_annotations:
              summary: The node web-1 has vanished
              runbook: docs/guides/troubleshoot-cluster.md
              description: >-
                It gets no runs, and those that were on it are lost unless it comes back in time. Check its machine and its
                network. If it is gone for good, the cluster forgets it after a day.

  - name: a clock that is off
    interval: 1m
    input_series:
      - {series: 'dkron_clock_offset_seconds{job="dkron", instance="server-1:8080"}', values: 0.01x5 90x10}
      - {series: 'dkron_clock_offset_seconds{job="dkron", instance="server-2:8080"}', values: 0.01x15}
      - {series: 'dkron_node_clock_offset_seconds{job="dkron", instance="server-1:8080", node="web-1"}', values: 0x5 -120x10}
      - {series: 'dkron_node_clock_offset_seconds{job="dkron", instance="server-1:8080", node="web-2"}', values: 0.1x15}
    alert_rule_test:
      - {eval_time: 7m, alertname: DkronClockOff}
      - eval_time: 9m
        alertname: DkronClockOff
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: The clocks of server-1:8080 and another server are 1m 30s apart
              runbook: docs/guides/troubleshoot-cluster.md
              description: A server with a wrong clock does not lead. Set the clock that differs from the others, and run NTP.

      - eval_time: 9m
        alertname: DkronNodeClockOff
        exp_alerts:
          - exp_labels: {severity: warning, node: web-1}
            exp_annotations:
              summary: The clock of the node web-1 is off by 2m 0s
              runbook: docs/guides/troubleshoot-cluster.md
              description: Its runs still start on time, but see the wrong time. Set its clock, and run NTP.

  - name: alarms
    interval: 1m
    input_series:
      - {series: 'dkron_jobs_in_outage{job="dkron", instance="server-1:8080"}', values: 0x3}
      - {series: 'dkron_alarm_seconds{job="dkron", instance="server-1:8080", alarm="fires"}', values: _ 0 60}
      - {series: 'dkron_alarm_seconds{job="dkron", instance="server-1:8080", alarm="node/n1"}', values: 0 60 120}
      - {series: 'dkron_alarm_seconds{job="dkron", instance="server-1:8080", alarm="disk/a1"}', values: _ 0 60}
      - {series: 'dkron_alarm_seconds{job="dkron", instance="server-1:8080", alarm="channel/ops"}', values: _ 0 60}
    alert_rule_test:
      - {eval_time: 0m, alertname: DkronAlarm}
      - eval_time: 1m
        alertname: DkronAlarm
        exp_alerts:
          - exp_labels: {severity: critical, alarm: fires}
            exp_annotations:
              summary: The cluster has raised the alarm fires
              runbook: docs/reference/alarms.md
              description: dkron status says what is wrong, and what to do.
          - exp_labels: {severity: warning, alarm: disk/a1}
            exp_annotations:
              summary: The cluster has raised the alarm disk/a1
              runbook: docs/reference/alarms.md
              description: dkron status says what is wrong, and what to do.
          - exp_labels: {severity: warning, alarm: channel/ops}
            exp_annotations:
              summary: The cluster has raised the alarm channel/ops
              runbook: docs/reference/alarms.md
              description: dkron status says what is wrong, and what to do.

  - name: a pause and a drain that were forgotten
    interval: 1m
    input_series:
      - {series: 'dkron_paused_seconds{job="dkron", instance="server-1:8080"}', values: 14400 18000}
      - {series: 'dkron_node_drained_seconds{job="dkron", instance="server-1:8080", node="web-1"}', values: 86400 90000}
    alert_rule_test:
      - {eval_time: 0m, alertname: DkronPaused}
      - eval_time: 1m
        alertname: DkronPaused
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: All scheduling has been paused for 5h 0m 0s
              runbook: docs/guides/maintenance.md
              description: No job runs on schedule. dkron status says who paused it and why; dkron unpause resumes it.
      - {eval_time: 0m, alertname: DkronNodeDrained}
      - eval_time: 1m
        alertname: DkronNodeDrained
        exp_alerts:
          - exp_labels: {severity: warning, node: web-1}
            exp_annotations:
              summary: The node web-1 has been drained for 1d 1h 0m 0s
              runbook: docs/guides/maintenance.md
              description: It gets retries, but no new runs. dkron node undrain web-1 puts it back into service.

  - name: the history is unavailable for a short time, then for a long time
    interval: 1m
    input_series:
      - {series: 'dkron_history_away_seconds{job="dkron", instance="server-1:8080"}', values: 0 5 0 0+60x10}
    alert_rule_test:
      - {eval_time: 1m, alertname: DkronHistoryAway}
      - {eval_time: 5m, alertname: DkronHistoryAway}
      - eval_time: 6m
        alertname: DkronHistoryAway
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The run history has not been writable for 3m 0s
              runbook: docs/guides/troubleshoot-cluster.md
              description: >-
                Jobs still run, and their results wait on the nodes' disks. Check that the history's database is up, has free
                space, and can be reached from the leader.

  - name: one member of the store fails, and later another one
    interval: 1m
    input_series:
      - {series: 'dkron_store_member_healthy{job="dkron", instance="server-1:8080", node="n3"}', values: 1 0 1 0x20}
      - {series: 'dkron_store_member_healthy{job="dkron", instance="server-2:8080", node="n3"}', values: 1 0 1 0x20}
      - {series: 'dkron_store_failure_tolerance{job="dkron", instance="server-1:8080"}', values: 1 0 1 0x9 -1x10}
      - {series: 'dkron_store_failure_tolerance{job="dkron", instance="server-3:8080"}', values: 1 -1x20}
    alert_rule_test:
      - {eval_time: 7m, alertname: DkronStoreMemberFailing}
      - eval_time: 8m
        alertname: DkronStoreMemberFailing
        exp_alerts:
          - exp_labels: {severity: warning, node: n3}
            exp_annotations:
              summary: The cluster can't count on the server n3
              runbook: docs/guides/recover.md
              description: dkron cluster status says what is wrong with it, and how many more servers may fail.
      - {eval_time: 10m, alertname: DkronStoreNoMajority}
      - eval_time: 15m
        alertname: DkronStoreNoMajority
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The servers have lost quorum in the store
              runbook: docs/guides/recover.md
              description: No run starts. dkron cluster status shows the servers that answer, and what to do.

  - name: a member of the store fills up, falls behind, and takes no snapshot
    interval: 5m
    input_series:
      - {series: 'dkron_store_size_bytes{job="dkron", instance="server-1:8080"}', values: 50 90 50 90x10}
      - {series: 'dkron_store_quota_bytes{job="dkron", instance="server-1:8080"}', values: 100x13}
      - {series: 'dkron_store_lag_seconds{job="dkron", instance="server-1:8080"}', values: 3 3 3 3 60x9}
      - {series: 'dkron_store_snapshot_age_seconds{job="dkron", instance="server-1:8080"}', values: 10200+300x13}
    alert_rule_test:
      - {eval_time: 15m, alertname: DkronStoreNearQuota}
      - {eval_time: 15m, alertname: DkronStoreMemberBehind}
      - {eval_time: 15m, alertname: DkronStoreSnapshotOld}
      - eval_time: 30m
        alertname: DkronStoreNearQuota
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: The store on server-1:8080 takes 90% of its quota
              runbook: docs/guides/troubleshoot-cluster.md
              description: At the quota, no run starts. Raise etcd-quota on all servers, and restart them one by one.
      - eval_time: 30m
        alertname: DkronStoreMemberBehind
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: The store on server-1:8080 is 1m 0s behind the others
              runbook: docs/reference/embedded-store.md
              description: Check its disk, and the network between the servers.
      - eval_time: 30m
        alertname: DkronStoreSnapshotOld
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: server-1:8080 has taken no snapshot of the store for 3h 20m 0s
              runbook: docs/reference/embedded-store.md
              description: Run dkron status against this server to see why.

  - name: a disk fills, and a certificate ends
    interval: 5m
    input_series:
      - {series: 'dkron_disk_free_bytes{job="dkron", instance="server-1:8080"}', values: 50 20 8x10}
      - {series: 'dkron_disk_size_bytes{job="dkron", instance="server-1:8080"}', values: 100x12}
      - series: dkron_rpc_certificate_left_seconds{job="dkron", instance="server-1:8080", certificate="node"}
        values: 1209700-300x12
      - series: dkron_http_certificate_left_seconds{job="dkron", instance="server-1:8080", certificate="server"}
        values: 1209700-300x12
    alert_rule_test:
      - {eval_time: 15m, alertname: DkronDiskFull}
      - eval_time: 20m
        alertname: DkronDiskFull
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080"}
            exp_annotations:
              summary: 8% of the disk of server-1:8080 is free
              runbook: docs/guides/troubleshoot-cluster.md
              description: When it is full, no job can be changed or started there. Free some space, or keep less history (retention-*).
      - {eval_time: 0m, alertname: DkronCertificateExpires}
      - eval_time: 10m
        alertname: DkronCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080", certificate: node}
            exp_annotations:
              summary: The RPC certificate of server-1:8080 (node) expires in 13d 23h 51m 40s
              runbook: docs/guides/tls.md
              description: After that, other nodes reject its connections. Renew the files; no restart is needed.
      - {eval_time: 0m, alertname: DkronApiCertificateExpires}
      - eval_time: 10m
        alertname: DkronApiCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, job: dkron, instance: "server-1:8080", certificate: server}
            exp_annotations:
              summary: The API certificate of server-1:8080 (server) expires in 13d 23h 51m 40s
              runbook: docs/guides/tls.md
              description: After that, users and programs can't reach its API over TLS. Renew the files; no restart is needed.
