# Alerts for Prometheus. Name this file under rule_files, and call the scrape job compasso: see "Metrics and alerts" in
# docs/operate/monitoring.md. The groups for storage, jobs and listeners stay silent in a cluster that does not use them.
#
# Every server reports the same storage and the same jobs, so the expressions do not add the servers up. They take the
# median, which one server that is behind cannot falsify while two others answer.
groups:
  - name: compasso
    rules:
      - alert: CompassoProcessMissing
        expr: compasso_up{role!="client"} == 0 or compasso_ready{role!="client"} == 0 or up{job="compasso"} == 0
        for: 1m
        annotations:
          summary: A process is down or cannot work. If it is a server, the next failure may stop all writes.
      - alert: CompassoOrderStandsStill
        expr: compasso_order_stalled_seconds > 30
        annotations:
          summary: A server orders nothing, so logins wait and reads are stale there. See compasso doctor.
      - alert: CompassoRefAway
        expr: compasso_ref_away == 1
        for: 5m
        annotations:
          summary: The process ref is down. The servers keep working, but no new server can join, and compasso forget does not work.
      - alert: CompassoCapFills
        expr: max by (job, cap) (compasso_cap_used_ratio) > 0.8
        for: 5m
        annotations:
          summary: A limit that fills up over time is at 80 %. See compasso doctor for its largest user and the remedy.
      - alert: CompassoRefusesRequests
        expr: rate(compasso_refusals_total{code="unavailable"}[2m]) > 0 or rate(compasso_broker_messages_total{kind="refused"}[2m]) > 0
        for: 3m
        annotations:
          summary: Requests fail because of overload, a full disk or a lost majority. See compasso top.
      - alert: CompassoDiskSlow
        expr: rate(compasso_fsync_seconds_sum[5m]) / rate(compasso_fsync_seconds_count[5m]) > 0.1
        for: 5m
        annotations:
          summary: A server's fsyncs take over 0.1 s on average. If another server fails, all writes wait for this disk.
      - alert: CompassoDiskFull
        expr: compasso_disk_full == 1
        for: 1m
        annotations:
          summary: A server's disk is full, so producers wait. Let the workers run, and see compasso storage and compasso keep.
      - alert: CompassoDiskFullInDays
        expr: compasso_disk_full_in_seconds < 7 * 24 * 3600
        for: 15m
        annotations:
          summary: A server's disk keeps filling, and will be full within a week. See compasso doctor.
      - alert: CompassoDiskFills
        expr: predict_linear(compasso_disk_free_bytes[1h], 24 * 3600) < 64 * 1024 * 1024
        for: 30m
        annotations:
          summary: At this rate, a server's disk is full within a day. See compasso storage and compasso keep.

  - name: compasso-storage
    rules:
      - alert: CompassoCutNotAgreed
        expr: quantile by (job) (0.5, compasso_cut_age_seconds) > 3600
        annotations:
          summary: No majority has built a compaction for an hour, so nothing is removed. See compasso storage.
      - alert: CompassoErasureOpen
        expr: quantile by (job) (0.5, compasso_erasure_age_seconds) > 24 * 3600
        annotations:
          summary: An erasure has been open for a day. Start the server that it waits for, or forget that server.
      - alert: CompassoFileDamaged
        expr: sum by (job, instance) (compasso_damaged_files) > 0
        annotations:
          summary: A data file is damaged, or was repaired just now. Run compasso doctor, and check the disk.
      - alert: CompassoLinesLost
        expr: max by (job) (compasso_damage_losses) > 0
        annotations:
          summary: Damaged lines were given up. See compasso damage, and end this alert with its --acknowledge.
      # For daily backups. It is silent until the first backup.
      - alert: CompassoBackupOld
        expr: min by (job) (compasso_backup_age_seconds) > 36 * 3600
        annotations:
          summary: No backup has been completed for a day and a half. Run compasso backup, and read what it says.
      - alert: CompassoQueueHoldsChannel
        expr: quantile by (job) (0.5, compasso_holding_queues) > 0
        for: 1h
        annotations:
          summary: A queue has not read messages that a retention policy would remove, so its channel grows. See compasso storage.

  - name: compasso-jobs
    rules:
      - record: queue_state:compasso_jobs:median
        expr: quantile by (job, queue, state) (0.5, compasso_jobs)
      - record: queue:compasso_job_oldest_seconds:median
        expr: quantile by (job, queue) (0.5, compasso_job_oldest_seconds unless compasso_jobs_paused == 1)
      # The servers decide what is a trouble, so the alerts agree with the console and with compasso doctor.
      - record: queue_kind:compasso_jobs_trouble:majority
        expr: >
          count by (job, queue, kind) (compasso_jobs_trouble)
          >= on (job) group_left count by (job) (compasso_jobs_watched) / 2
      - alert: CompassoBacklogGrows
        expr: queue_kind:compasso_jobs_trouble:majority{kind="growing_backlog"}
        for: 1m
        annotations:
          summary: Jobs arrive faster than the workers finish them.
      - alert: CompassoNoProgress
        expr: queue_kind:compasso_jobs_trouble:majority{kind="no_progress"}
        for: 1m
        annotations:
          summary: Workers take jobs, but finish none.
      - alert: CompassoUntakenJob
        expr: queue_kind:compasso_jobs_trouble:majority{kind="untaken_job"}
        for: 1m
        annotations:
          summary: Idle workers leave a ready job untaken.
      - alert: CompassoDeadlock
        expr: queue_kind:compasso_jobs_trouble:majority{kind="deadlock"}
        for: 1m
        annotations:
          summary: A parked job waits for a step that waits behind it.
      - alert: CompassoOldLease
        expr: queue_kind:compasso_jobs_trouble:majority{kind="old_lease"}
        for: 1m
        annotations:
          summary: A worker or AMQP consumer has leased a job for unusually long, and may hang.
      - alert: CompassoUnconverted
        expr: queue_kind:compasso_jobs_trouble:majority{kind="unconverted"}
        for: 1m
        annotations:
          summary: A plain queue keeps jobs with steps or waits until compasso queue convert makes workflows of them.
      - alert: CompassoQueuesHidden
        expr: max by (job) (compasso_hidden_queues) > 0
        for: 1m
        annotations:
          summary: The scrape lacks the AMQP queues, so no alert covers them. Let it send the token from compasso monitoring-token.
      - alert: CompassoDeadJobs
        expr: queue_state:compasso_jobs:median{state="dead"} > 0
        for: 1m
        annotations:
          summary: Jobs have failed for good, and block their keys. Retry or drop them.
      - alert: CompassoOldJob
        expr: queue:compasso_job_oldest_seconds:median > 15 * 60
        for: 1m
        annotations:
          summary: A job has waited for a quarter of an hour. The queue needs more workers.
      - alert: CompassoJobsWithoutWorker
        expr: max by (job, queue) (queue_kind:compasso_jobs_trouble:majority{kind="no_worker"})
        for: 2m
        annotations:
          summary: Jobs wait, and no worker takes any.
      - alert: CompassoQueueNearLimit
        expr: sum by (job, queue) (queue_state:compasso_jobs:median) > 0.8 * max by (job, queue) (compasso_jobs_limit)
        for: 1m
        annotations:
          summary: A queue has 80 % of its limit. At the limit, its senders are refused.
      - alert: CompassoJobsFillMemory
        expr: quantile by (job) (0.5, compasso_job_entries / compasso_job_entries_limit) > 0.8
        for: 1m
        annotations:
          summary: Many jobs are leased or have a priority. At the limit, the largest queues refuse jobs with a priority.

  - name: compasso-listeners
    rules:
      - alert: CompassoNoActiveListener
        expr: >
          count by (job) (compasso_up{role="listener"} or compasso_listener_active)
          unless on (job) compasso_listener_active == 1
        for: 1m
        annotations:
          summary: No AMQP listener is active, so RabbitMQ's clients cannot connect. See compasso doctor.
      - alert: CompassoPublishersBlocked
        expr: compasso_listener_blocked_publishers > 0
        for: 5m
        annotations:
          summary: AMQP publishers wait, because the listener's memory is full or the cluster refuses writes.
      # CompassoOldLease covers the replicated queues.
      - alert: CompassoConsumerHangs
        expr: compasso_listener_oldest_unacked_seconds{kind="memory"} > 60
        for: 1m
        annotations:
          summary: A consumer of a queue in memory does not ack a message. See compasso amqp consumers.
      # A series begins with its first message, which increase() misses. Celery's events often have no receiver.
      - alert: CompassoUnroutableMessages
        expr: >
          compasso_listener_unroutable_total{exchange!~"celeryev|.*pidbox"}
          unless compasso_listener_unroutable_total == compasso_listener_unroutable_total offset 5m
        annotations:
          summary: An exchange drops messages that match no binding. See compasso amqp dropped.
      - alert: CompassoDeadLettersDropped
        expr: increase(compasso_listener_dropped_total{reason="dead_letter"}[5m]) > 0
        annotations:
          summary: Dead letters reach no queue. See compasso amqp dropped.
