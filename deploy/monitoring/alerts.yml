# Prometheus alert rules for maroon. docs/how-to/monitor.md explains how to load them.
# The names of the scrape jobs must begin with "maroon". If Prometheus scrapes several clusters, give their targets a label `cluster`.
# Each `runbook` is a page of maroon's manual.
groups:
  # `make docs` generates this group from lib/common/alarms.def.
  - name: maroon-alarms
    rules:
      - alert: MaroonCommitsStopped
        expr: maroon_alarm{alarm="commits_stopped"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node sees no commits
          runbook: docs/how-to/runbooks.md#commits-have-stopped
      - alert: MaroonJournalStalled
        expr: maroon_alarm{alarm="journal_stalled"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The node's disk does not finish a write
          runbook: docs/how-to/runbooks.md#a-disk-hangs
      - alert: MaroonEtcdUnreachable
        expr: maroon_alarm{alarm="etcd_unreachable"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: etcd does not answer, so failover is not possible
          runbook: docs/how-to/runbooks.md#errors-from-etcd-and-the-object-store
      - alert: MaroonEtcdMemberDown
        expr: maroon_alarm{alarm="etcd_member_down"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An etcd member is down
          runbook: docs/how-to/runbooks.md#an-etcd-member-is-down
      - alert: MaroonEtcdRefusesNode
        expr: maroon_alarm{alarm="etcd_refuses_node"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: etcd refuses the node's credentials
          runbook: docs/how-to/secure.md#connect-to-etcd-with-tls-and-a-user
      - alert: MaroonEtcdFull
        expr: maroon_alarm{alarm="etcd_full"} == 1
        labels: {severity: critical}
        annotations:
          summary: etcd is full, so failover is not possible
          runbook: docs/how-to/runbooks.md#etcd-is-full
      - alert: MaroonEtcdLacksCluster
        expr: maroon_alarm{alarm="etcd_lacks_cluster"} == 1
        labels: {severity: critical}
        annotations:
          summary: etcd does not have this cluster, so no node can start
          runbook: docs/how-to/runbooks.md#etcd-came-back-empty
      - alert: MaroonEtcdRestored
        expr: maroon_alarm{alarm="etcd_restored"} == 1
        labels: {severity: critical}
        annotations:
          summary: etcd was restored from an older snapshot, so failover is not possible
          runbook: docs/how-to/runbooks.md#etcd-was-restored-from-an-older-snapshot
      - alert: MaroonTermRefused
        expr: maroon_alarm{alarm="term_refused"} == 1
        labels: {severity: critical}
        annotations:
          summary: A term lower than an earlier one was refused
          runbook: docs/how-to/runbooks.md#etcd-was-restored-from-an-older-snapshot
      - alert: MaroonDumpsFail
        expr: maroon_alarm{alarm="dumps_fail"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Dumps to the object store fail
          runbook: docs/how-to/runbooks.md#errors-from-etcd-and-the-object-store
      - alert: MaroonDumpsOverdue
        expr: maroon_alarm{alarm="dumps_overdue"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Dumps are overdue
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonDumpsNotPruned
        expr: maroon_alarm{alarm="dumps_not_pruned"} == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Old dumps cannot be pruned
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonObjectCorrupted
        expr: maroon_alarm{alarm="object_corrupted"} == 1
        labels: {severity: warning}
        annotations:
          summary: The object store lost or corrupted an object
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonJournalTruncated
        expr: maroon_alarm{alarm="journal_truncated"} == 1
        labels: {severity: critical}
        annotations:
          summary: The journal was truncated past the newest dump
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonAuditLogUnwritable
        expr: maroon_alarm{alarm="audit_log_unwritable"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The audit log cannot be written
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonDiskDamaged
        expr: maroon_alarm{alarm="disk_damaged"} == 1 or increase(maroon_storage_damage_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: The disk has damaged data
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonKeyFileDamaged
        expr: maroon_alarm{alarm="key_file_damaged"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A file of idempotency keys is damaged, and no copy is available
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonKeyFileUnavailable
        expr: maroon_alarm{alarm="key_file_unavailable"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A node cannot read or write a file of idempotency keys
          runbook: docs/how-to/runbooks.md#a-node-waits-for-a-key-file
      - alert: MaroonNodeUnderRepair
        expr: maroon_alarm{alarm="node_under_repair"} == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A node cannot repair its log
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonPublishedEpochMissing
        expr: maroon_alarm{alarm="published_epoch_missing"} == 1
        labels: {severity: critical}
        annotations:
          summary: The running voters lack a committed epoch
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonHistoryDiverged
        expr: maroon_alarm{alarm="history_diverged"} == 1
        labels: {severity: critical}
        annotations:
          summary: The log contradicts the newest dump
          runbook: docs/how-to/runbooks.md#the-history-has-diverged
      - alert: MaroonSnapshotSlow
        expr: maroon_alarm{alarm="snapshot_slow"} == 1
        labels: {severity: warning}
        annotations:
          summary: Snapshots slow transactions down
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonJournalFull
        expr: maroon_alarm{alarm="journal_full"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The journal is full, so transactions wait
          runbook: docs/reference/alarms.md#dumps-and-the-journal
      - alert: MaroonTableFull
        expr: maroon_alarm{alarm="table_full"} == 1
        labels: {severity: critical}
        annotations:
          summary: An application table is full
          runbook: docs/how-to/runbooks.md#free-space
      - alert: MaroonStateLow
        expr: maroon_alarm{alarm="state_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The state is 80% full, or will be full within a day
          runbook: docs/how-to/runbooks.md#free-space
      - alert: MaroonArchiveLate
        expr: maroon_alarm{alarm="archive_late"} == 1
        labels: {severity: warning}
        annotations:
          summary: Expired rows wait too long for a sink
          runbook: docs/how-to/analytics.md#keep-history-that-outgrows-memory
      - alert: MaroonTableLow
        expr: maroon_alarm{alarm="table_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A table has 80% of its max_rows, or will reach it within a day
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonDurableCallsParked
        expr: maroon_alarm{alarm="durable_calls_parked"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Durable calls wait for room in the state
          runbook: docs/how-to/runbooks.md#free-space
      - alert: MaroonQueueFilling
        expr: maroon_alarm{alarm="queue_filling"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A queue's backlog is 80% full, and a full one refuses calls
          runbook: docs/how-to/queue-calls.md#watch-a-queue
      - alert: MaroonQueueUnlimited
        expr: maroon_alarm{alarm="queue_unlimited"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A queue without a total_backlog has 10,000 calls, and can fill the state
          runbook: docs/how-to/queue-calls.md#limit-a-queue-with-many-keys
      - alert: MaroonQueueStalled
        expr: maroon_alarm{alarm="queue_stalled"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A queued call has waited 15 minutes for its start
          runbook: docs/how-to/queue-calls.md#watch-a-queue
      - alert: MaroonNodeTooSmall
        expr: maroon_alarm{alarm="node_too_small"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The node has too little memory for the cluster's limits
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonDiskFull
        expr: maroon_alarm{alarm="disk_full"} == 1
        labels: {severity: critical}
        annotations:
          summary: The node's disk is full
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonDiskTooSmall
        expr: maroon_alarm{alarm="disk_too_small"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The node's disk can fill before a limit is reached
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonIdempotencyKeysLow
        expr: maroon_alarm{alarm="idempotency_keys_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The store of idempotency keys is 80% full, or will be full within a day
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonIdempotencyKeysFull
        expr: maroon_alarm{alarm="idempotency_keys_full"} == 1
        labels: {severity: critical}
        annotations:
          summary: Requests with a new idempotency key get HTTP 429
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonKeyRangesLow
        expr: maroon_alarm{alarm="key_ranges_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 80% of the key ranges are in use, or all will be within a day
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonKeyRangesFull
        expr: maroon_alarm{alarm="key_ranges_full"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: New gateways cannot get a key range
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonSystemTablesMissing
        expr: maroon_alarm{alarm="system_tables_missing"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: There is no room for the current system tables
          runbook: docs/reference/alarms.md#capacity
      - alert: MaroonExecutionStalled
        expr: maroon_alarm{alarm="execution_stalled"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Execution is stalled until a module has been compiled
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonDurableCallBlocked
        expr: maroon_alarm{alarm="durable_call_blocked"} == 1
        labels: {severity: warning}
        annotations:
          summary: A bug or a deployment has blocked a durable call
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonDurableCallsPaused
        expr: maroon_alarm{alarm="durable_calls_paused"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: All durable calls are paused
          runbook: docs/how-to/manage-durable-calls.md#after-an-outage-or-a-restore
      - alert: MaroonScheduledMethodFailed
        expr: maroon_alarm{alarm="scheduled_method_failed"} == 1
        labels: {severity: warning}
        annotations:
          summary: The last run of a scheduled method failed
          runbook: docs/how-to/log.md#traps-and-background-failures
      - alert: MaroonDurableCallsLate
        expr: maroon_alarm{alarm="durable_calls_late"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Durable calls are running more than 10 s late
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonExternalServiceUnconfigured
        expr: maroon_alarm{alarm="external_service_unconfigured"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Durable calls wait for an external service that no gateway calls
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonActionsWait
        expr: maroon_alarm{alarm="actions_wait"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Actions wait for a worker
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonExternalCallsAtCeiling
        expr: maroon_alarm{alarm="external_calls_at_ceiling"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: External calls wait at the ceiling of at-once
          runbook: docs/reference/alarms.md#applications-and-durable-calls
      - alert: MaroonExternalCallsHeld
        expr: maroon_alarm{alarm="external_calls_held"} == 1
        labels: {severity: warning}
        annotations:
          summary: External calls wait for an operator
          runbook: docs/how-to/manage-durable-calls.md#release-a-held-external-call
      - alert: MaroonSettlementContradicted
        expr: maroon_alarm{alarm="settlement_contradicted"} == 1
        labels: {severity: critical}
        annotations:
          summary: A late response contradicts how code has settled a write
          runbook: docs/how-to/take-over-a-write.md#late-responses
      - alert: MaroonRetriesHeld
        expr: maroon_alarm{alarm="retries_held"} == 1
        labels: {severity: warning}
        annotations:
          summary: Retries of calls that a restore left out wait for an operator
          runbook: docs/how-to/manage-durable-calls.md#after-an-outage-or-a-restore
      - alert: MaroonRestoredCallFailed
        expr: maroon_alarm{alarm="restored_call_failed"} == 1
        labels: {severity: warning}
        annotations:
          summary: A restored call has failed, and waits for an operator
          runbook: docs/how-to/manage-durable-calls.md#after-an-outage-or-a-restore
      - alert: MaroonLinkDown
        expr: maroon_alarm{alarm="link_down"} == 1
        labels: {severity: critical}
        annotations:
          summary: The network interface has no link
          runbook: docs/reference/alarms.md#network-and-replication
      - alert: MaroonPortDead
        expr: maroon_alarm{alarm="port_dead"} == 1
        labels: {severity: critical}
        annotations:
          summary: The network port is dead
          runbook: docs/reference/alarms.md#network-and-replication
      - alert: MaroonPathMtuTooSmall
        expr: maroon_alarm{alarm="path_mtu_too_small"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Full-size packets do not reach a peer
          runbook: docs/reference/alarms.md#network-and-replication
      - alert: MaroonQuorumLost
        expr: maroon_alarm{alarm="quorum_lost"} == 1
        labels: {severity: critical}
        annotations:
          summary: The quorum is lost
          runbook: docs/how-to/runbooks.md#all-nodes-are-lost
      - alert: MaroonNodeQuarantined
        expr: maroon_alarm{alarm="node_quarantined"} == 1
        labels: {severity: critical}
        annotations:
          summary: The node's results differ from those of a quorum
          runbook: docs/how-to/runbooks.md#replace-or-rebuild-a-node
      - alert: MaroonWallClockWrong
        expr: maroon_alarm{alarm="wall_clock_wrong"} == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: A node's wall clock is wrong
          runbook: docs/how-to/runbooks.md#the-time-is-wrong
      - alert: MaroonLogicalTimeWrong
        expr: maroon_alarm{alarm="logical_time_wrong"} == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Logical time differs from the wall clocks
          runbook: docs/how-to/runbooks.md#the-time-is-wrong
      - alert: MaroonClockJumpWaits
        expr: maroon_alarm{alarm="clock_jump_waits"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A jump of logical time waits for confirmation
          runbook: docs/how-to/runbooks.md#the-time-is-wrong
      - alert: MaroonMembershipJoint
        expr: maroon_alarm{alarm="membership_joint"} == 1
        labels: {severity: critical}
        annotations:
          summary: A change of voters has not finished
          runbook: docs/reference/alarms.md#membership
      - alert: MaroonMemberNotStarted
        expr: maroon_alarm{alarm="member_not_started"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A member has not been started
          runbook: docs/reference/alarms.md#membership
      - alert: MaroonZonePlacement
        expr: maroon_alarm{alarm="zone_placement"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Losing one zone would stop the cluster
          runbook: docs/reference/alarms.md#membership
      - alert: MaroonNoRestartTolerated
        expr: maroon_alarm{alarm="no_restart_tolerated"} == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Restarting any voter would stop the cluster permanently
          runbook: docs/reference/alarms.md#membership
      - alert: MaroonRevocationsNotSaved
        expr: maroon_alarm{alarm="revocations_not_saved"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The revoked names cannot be saved in the data directory
          runbook: docs/reference/alarms.md#revocation
      - alert: MaroonRevocationsNotStored
        expr: maroon_alarm{alarm="revocations_not_stored"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The revoked names cannot be stored beside the dumps
          runbook: docs/reference/alarms.md#revocation
      - alert: MaroonRevocationsOverflow
        expr: maroon_alarm{alarm="revocations_overflow"} == 1
        labels: {severity: critical}
        annotations:
          summary: etcd has more revoked names than a node can hold
          runbook: docs/reference/alarms.md#revocation
      - alert: MaroonIdentityFileUnusable
        expr: maroon_alarm{alarm="identity_file_unusable"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The identity-file cannot be used, so the process would not start again
          runbook: docs/reference/alarms.md#security
      - alert: MaroonCertificateExpires
        expr: maroon_alarm{alarm="certificate_expires"} == 1
        labels: {severity: warning}
        annotations:
          summary: The certificate or its CA is about to expire, or is not valid now
          runbook: docs/reference/alarms.md#security
      - alert: MaroonLinkPlaintext
        expr: maroon_alarm{alarm="link_plaintext"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A link stays on plaintext because its handshake fails
          runbook: docs/reference/alarms.md#security
      - alert: MaroonHandshakesRefused
        expr: maroon_alarm{alarm="handshakes_refused"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Handshakes with a node are refused
          runbook: docs/reference/alarms.md#security
      - alert: MaroonReaderStopped
        expr: maroon_alarm{alarm="reader_stopped"} == 1
        labels: {severity: critical}
        annotations:
          summary: The reader has stopped, and needs an operator
          runbook: docs/reference/alarms.md#reader-alarms
      - alert: MaroonReaderCheckpointsFail
        expr: maroon_alarm{alarm="reader_checkpoints_fail"} == 1 or increase(maroon_reader_checkpoint_failures_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The reader cannot write checkpoints
          runbook: docs/how-to/monitor.md#readers-and-sinks
      - alert: MaroonReaderSpaceLow
        expr: maroon_alarm{alarm="reader_space_low"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The reader is running out of memory or disk space
          runbook: docs/reference/alarms.md#reader-alarms
      - alert: MaroonReaderCompilerFails
        expr: maroon_alarm{alarm="reader_compiler_fails"} == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The reader cannot compile a module
          runbook: docs/reference/alarms.md#reader-alarms

  - name: maroon-availability
    rules:
      - alert: MaroonTargetDown
        expr: up{job=~"maroon.*"} == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Prometheus cannot scrape the process
          runbook: docs/how-to/monitor.md#availability
      - alert: MaroonNoLeader
        expr: sum by (job, cluster) (maroon_is_leader) != 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The cluster has {{ $value }} leaders
          runbook: docs/how-to/monitor.md#availability
      - alert: MaroonNotReady
        expr: maroon_ready == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The process is not ready
          runbook: docs/how-to/monitor.md#availability
      - alert: MaroonCannotLoseServer
        expr: maroon_server_loss_risks > 0 and maroon_voters > 2
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The cluster could not lose a server now; run maroonctl status
          runbook: docs/how-to/monitor.md#can-i-lose-a-server
      - alert: MaroonFrequentFailovers
        expr: sum by (job, cluster) (increase(maroon_takeovers_total[10m])) > 5
        labels: {severity: warning}
        annotations:
          summary: The leader changed more than 5 times in 10 minutes
          runbook: docs/how-to/monitor.md#availability
      - alert: MaroonLeaderUnfit
        expr: increase(maroon_unfit_handovers_total[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: A leader handed over because of its {{ $labels.reason }}
          runbook: docs/reference/alarms.md#nodes
      - alert: MaroonLeaderGapHigh
        expr: |-
          histogram_quantile(0.99, sum by (job, cluster, instance, le) (rate(maroon_leader_gap_seconds_bucket[5m])))
            > 0.8 * max by (job, cluster, instance) (maroon_election_timeout_seconds > 0)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The leader's silences are near the election timeout
          runbook: docs/how-to/monitor.md#availability
      - alert: MaroonSlowFailover
        expr: increase(maroon_takeover_gap_seconds_sum[10m]) / increase(maroon_takeover_gap_seconds_count[10m]) > 1
        labels: {severity: warning}
        annotations:
          summary: Commits paused for {{ $value | humanizeDuration }} at a change of leader
          runbook: docs/how-to/monitor.md#availability

  - name: maroon-latency
    rules:
      - alert: MaroonCommitLatencyHigh
        expr: histogram_quantile(0.99, sum by (job, cluster, instance, le) (rate(maroon_epoch_latency_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 of the commit latency is {{ $value | humanizeDuration }}
          runbook: docs/how-to/monitor.md#latency-and-load
      - alert: MaroonTransactionLatencyHigh
        expr: histogram_quantile(0.99, sum by (job, cluster, instance, le) (rate(maroon_transaction_latency_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 of the gateway's latency is {{ $value | humanizeDuration }}
          runbook: docs/how-to/monitor.md#latency-and-load
      - alert: MaroonSlowDisk
        expr: histogram_quantile(0.99, sum by (job, cluster, instance, le) (rate(maroon_log_sync_seconds_bucket[5m]))) > 0.01
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 of journal syncs is {{ $value | humanizeDuration }}
          runbook: docs/how-to/size.md#disk
      - alert: MaroonExecutionLag
        expr: maroon_commit_seq - maroon_exec_seq > 64
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Execution is {{ $value }} epochs behind the commits
          runbook: docs/how-to/monitor.md#latency-and-load
      - alert: MaroonThreadSaturated
        expr: avg_over_time(maroon_lcore_busy_ratio[5m]) > 0.95
        for: 10m
        labels: {severity: info}
        annotations:
          summary: Thread {{ $labels.lcore }} is saturated, unless the node has poll = busy
          runbook: docs/how-to/size.md#cpus
      - alert: MaroonPacketsDropped
        expr: rate(maroon_rx_dropped_total{reason!~"not_ours|outgoing|stale|duplicate|sealed"}[5m]) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Packets are dropped with the reason {{ $labels.reason }}
          runbook: docs/reference/dropped-packets.md

  - name: maroon-dumps
    rules:
      - alert: MaroonNoRecentDump
        expr: maroon_commit_seq offset 1h > maroon_dump_pointer_seq
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Epochs that were committed an hour ago are in no dump
          runbook: docs/how-to/monitor.md#dumps

  - name: maroon-applications
    rules:
      - alert: MaroonCallsFail
        expr: |-
          max by (job, cluster, method, code)
            (rate(maroon_calls_total{code=~"internal|unknown|data_loss|resource_exhausted"}[5m])) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.method }} fail with {{ $labels.code }}
          runbook: docs/how-to/log.md#reading-the-log
      - alert: MaroonCallsTrap
        expr: max by (job, cluster) (increase(maroon_call_traps_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: A method has a bug or exceeds a limit
          runbook: docs/how-to/log.md#traps-and-background-failures
      - alert: MaroonCallsNearWorkLimit
        expr: max by (job, cluster, method) (increase(maroon_calls_near_work_limit_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Calls of {{ $labels.method }} use more than 80 % of their work limit
          runbook: docs/reference/limits.md#work
      - alert: MaroonBackgroundFailures
        expr: max by (job, cluster, kind) (increase(maroon_background_failures_total{kind!="durable"}[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Work of the kind {{ $labels.kind }} failed with no client to receive the error
          runbook: docs/how-to/log.md#traps-and-background-failures
      - alert: MaroonDurableCallsPileUp
        expr: |-
          max by (job, cluster) (maroon_durable_calls > 1000
            and min_over_time(maroon_durable_calls[15m]) > 2 * max_over_time(maroon_durable_calls[15m] offset 1h))
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The number of durable calls has doubled within an hour, to {{ $value }}
          runbook: docs/how-to/manage-durable-calls.md#find-stuck-calls
      - alert: MaroonCompensationsPileUp
        expr: |-
          max by (job, cluster) (min_over_time(maroon_durable_calls_undoing[30m]) > 0
            and delta(maroon_durable_calls_undoing[30m]) >= 0)
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Compensations are not finishing
          runbook: docs/how-to/manage-durable-calls.md#find-stuck-calls
      - alert: MaroonExternalServiceAway
        expr: maroon_outside_services_away > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: An external service does not respond
          runbook: docs/how-to/monitor.md#applications
      - alert: MaroonExternalCallsQueue
        expr: maroon_outside_backlog_seconds > 600
        labels: {severity: warning}
        annotations:
          summary: External calls have been queuing for ten minutes
          runbook: docs/how-to/call-external-services.md#slow-services

  - name: maroon-security
    rules:
      - alert: MaroonPlaintextAccepted
        expr: maroon_security_mode < 2 and on (cluster) max by (cluster) (max_over_time(maroon_security_mode[1d])) == 2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The process accepts plaintext in a secured cluster
          runbook: docs/how-to/secure.md#secure-a-running-cluster
      - alert: MaroonHandshakesFail
        expr: increase(maroon_security_handshakes_failed_total[10m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A peer with a wrong, expired or revoked certificate keeps trying to connect
          runbook: docs/how-to/monitor.md#security

  - name: maroon-watches
    rules:
      - alert: MaroonWatchesRefused
        expr: increase(maroon_limits_reached_total{limit="watches-max"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: The gateway refuses new watches, because it has watches-max of them
          runbook: docs/how-to/monitor.md#watches
      - alert: MaroonWatchesDelayed
        expr: maroon_watch_queries_delayed > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Watches are updated late, because they need more than watch-reads-per-s
          runbook: docs/how-to/monitor.md#watches

  - name: maroon-readers
    rules:
      - alert: MaroonReaderNotServing
        expr: maroon_reader_serving == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The reader serves no data
          runbook: docs/how-to/monitor.md#readers-and-sinks
      - alert: MaroonReaderLag
        expr: maroon_reader_lag_seconds > 30
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The reader is {{ $value | humanizeDuration }} behind the cluster
          runbook: docs/how-to/monitor.md#readers-and-sinks
      - alert: MaroonSinkLag
        expr: maroon_sink_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: PostgreSQL is {{ $value | humanizeDuration }} behind the change feed
          runbook: docs/how-to/analytics.md#when-the-sink-falls-behind
