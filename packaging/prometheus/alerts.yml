# Alerting rules for a node's /metrics. `promtool check rules alerts.yml` checks them, and alerts.test.yml tests them.
groups:
  - name: cairn
    rules:
      - alert: CairnNodeDown
        # A target is a node if it has had a node's metrics in the last week, whatever its job is called.
        expr: up{job="cairn"} == 0 or (up == 0 and on (job, instance) last_over_time(cairn_consensus_height[1w]))
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          action: Start it again. The chain goes on while enough producers are up.

      - alert: CairnStandsStill
        expr: cairn_mempool_size > 0 and changes(cairn_consensus_height[2m]) == 0 unless on (job, instance) cairn_problem{code="MIGRATION_STOPS_WRITES"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Transactions are waiting at {{ $labels.instance }}, and no block becomes irreversible"
          action: cairn status says how many producers are needed and up.

      - alert: CairnUndecided
        expr: max by (job, instance) (cairn_problem{code=~"QUORUM_UNREACHABLE|QUORUM_NOT_VOTING|NO_LEADER|UNDECIDED"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} sees too few producers to commit blocks"
          action: See "The chain is stalled" in monitoring.md. If only some nodes say so, the network is partitioned.

      - alert: CairnNoSpareProducer
        expr: max(cairn_problem{code="NO_SPARE_PRODUCER"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "One more failure of a producer stops the chain"
          action: cairn status --all shows which producers are missing or do not vote. Bring them back, or replace them.

      - alert: CairnNotVoting
        expr: max by (job, instance) (cairn_problem{code="NOT_VOTING"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Producer {{ $labels.instance }} runs, but does not vote"
          action: Its vote record may be lost. See "A lost vote record" in recovery.md.

      - alert: CairnProducerFaulty
        expr: max by (about) (cairn_problem{code=~"PRODUCER_SILENT|PRODUCER_LIED|PRODUCER_NOT_VOTING"}) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "Producer {{ $labels.about }} is silent, does not vote, or is Byzantine"
          action: cairn producers show says which. Restart it, or replace it.

      - alert: CairnEvidence
        expr: max by (kind) (cairn_consensus_evidence) > 0
        labels: { severity: critical }
        annotations:
          summary: "There is evidence of a Byzantine producer ({{ $labels.kind }})"
          action: cairn inspect URL evidence names the producer and prints the proof.

      - alert: CairnHalted
        expr: max by (job, instance) (cairn_problem{code="HALTED"}) == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has halted"
          action: Keep its directory. cairn status says why.

      - alert: CairnBehind
        expr: max by (job, instance) (cairn_problem{code=~"BEHIND|TOO_SLOW|STALLED|SEARCHING|NO_NEWS"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has been behind the chain for 15 minutes"
          action: cairn status shows the progress, or why the node has stalled.

      - alert: CairnNoPeers
        expr: cairn_problem{code="NO_PEERS"} == 1
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} has no connected peer"
          action: cairn peers lists addresses and why they fail.

      - alert: CairnLinkRefused
        expr: max by (job, instance) (cairn_problem{code=~"LINK_REFUSED|LOCKED_OUT"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A connection between {{ $labels.instance }} and a producer or a configured peer is refused"
          action: cairn peers says who refuses it, why, and what to do.

      - alert: CairnApplicationCode
        expr: max by (job, instance) (cairn_problem{code=~"CODE_MISSING|CODE_NOT_INSTALLED|CODE_DIFFERS"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} runs different application code from the chain or a producer"
          action: cairn status says what the node waits for, and cairn status --all which code each node runs.

      - alert: CairnAccess
        expr: max by (job, instance) (cairn_problem{code=~"PEER_PORT_OPEN|HTTP_OPEN|FOLLOWERS_DIFFER"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} might allow access that its operator does not intend"
          action: cairn status of that node says what is open, and what to do.

      - alert: CairnClockWrong
        expr: abs(cairn_consensus_clock_ahead_seconds) and on (job, instance) cairn_problem{code="CLOCK_WRONG"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is {{ $value | humanizeDuration }} off the other producers'"
          action: Set the clock, and check that NTP is running. If it is right, have the producers set theirs.

      - alert: CairnChainTimeAhead
        expr: cairn_problem{code="CHAIN_TIME_AHEAD"} == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The time of the chain of {{ $labels.instance }} is ahead of the producers' clocks, and almost stands still"
          action: cairn status has both times. If the clocks are right, see "A chain that is ahead of the clocks" in recovery.md.

      - alert: CairnCertificate
        expr: max by (job, instance) (cairn_problem{code=~"CERTIFICATE_.*"}) == 1
        labels: { severity: warning }
        annotations:
          summary: "The TLS certificate of {{ $labels.instance }} has expired, expires soon, or cannot be reloaded"
          action: cairn status says which. Renew the files of http.certificate and http.certificateKey.

      - alert: CairnMemoryHigh
        expr: cairn_problem{code="MEMORY_HIGH"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} holds more memory than its setting allows for"
          action: Raise node.memoryMegabytes, and give the machine or container a third more than that.

      - alert: CairnDiskFull
        expr: max by (job, instance) (cairn_problem{code=~"DISK_FAULT|DISK_NEARLY_FULL"}) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full, or cannot be written"
          action: Free some space, or enlarge the disk. Do not delete anything in the node's directory.

      - alert: CairnDiskSlow
        expr: cairn_problem{code="DISK_SLOW"} == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Writes to the disk of {{ $labels.instance }} take more than 0.1 s"
          action: Every write waits for the disks of a quorum of producers. Give the node a faster disk.

      - alert: CairnCpuStarved
        expr: cairn_problem{code="CPU_STARVED"} == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} waits for a CPU for a quarter of the time or more"
          action: Move other programs away, raise the node's CPU limit, or give it more cores or a higher CPU weight.

      - alert: CairnSaturated
        expr: max by (job) (cairn_problem{code="SATURATED"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "More is submitted to {{ $labels.job }} than the chain can take"
          action: cairn status names the heaviest members, authors and operations.

      - alert: CairnMigrationStopsWrites
        expr: max by (job) (cairn_problem{code="MIGRATION_STOPS_WRITES"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Writes have waited for a migration for 15 minutes"
          action: cairn status shows its progress. Restart no node.

      - alert: CairnMigrationFailed
        expr: max by (job) (cairn_problem{code="MIGRATION_FAILED"}) == 1
        labels: { severity: warning }
        annotations:
          summary: "The migration to a new version of the application has failed"
          action: cairn status says why. Propose corrected code.

      - alert: CairnScheduledCallFailed
        expr: max by (job) (cairn_problem{code="SCHEDULED_CALL_FAILED"}) == 1
        labels: { severity: warning }
        annotations:
          summary: "A scheduled call or a job of the application has failed"
          action: cairn status names it. See "A call or job has failed" in monitoring.md.

      - alert: CairnScheduledCallOverdue
        expr: max by (job) (cairn_problem{code="SCHEDULED_CALL_OVERDUE"}) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A scheduled call or a job of the application is overdue"
          action: cairn status names the cause. See "A call is overdue" in monitoring.md.

      - alert: CairnHistoryGap
        expr: cairn_problem{code="HISTORY_GAP"} == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has skipped blocks that it should keep"
          action: cairn status names them. Save them from another node before it prunes them.

      - alert: CairnDocumentsFault
        expr: cairn_problem{code="DOCUMENTS_FAULT"} == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot store or erase private documents"
          action: cairn status has the reason. Repair the disk, and restart the node.

      - alert: CairnDocumentsRevived
        expr: cairn_problem{code="DOCUMENTS_REVIVED"} == 1
        labels: { severity: warning }
        annotations:
          summary: "A recovery has brought back private documents that {{ $labels.instance }} had erased"
          action: cairn status names the list of them. Have the application erase them again.

      - alert: CairnDocumentsDiskLow
        expr: cairn_problem{code="DOCUMENTS_DISK_LOW"} == 1
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has little room for private documents"
          action: Enlarge the disk of the folder documents, discard uploads, or have documents erased.

      - alert: CairnProposalAwaits
        expr: cairn_consensus_proposals_awaiting > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A proposal awaits the decision of the member that runs {{ $labels.instance }}"
          action: cairn producers lists it. Approve it, or ask its proposer to withdraw it.

      - alert: CairnSnapshotOld
        expr: cairn_snapshot_overdue_seconds > 3600
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The newest signed snapshot of {{ $labels.instance }} is old, which holds up pruning, joins and restores"
          action: Check the free space of the disk, and that a quorum of producers has the same storage.snapshotSeconds.

      - alert: CairnLogLost
        expr: increase(cairn_log_dropped_lines_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot write its log"
          action: Its disk is full, or nothing reads its output.

      - alert: CairnFewFiles
        expr: cairn_process_open_fds / cairn_process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is close to its limit of open files"
          action: Raise LimitNOFILE, or find the clients that keep connections open.

      - alert: CairnWebhookHeldUp
        expr: cairn_gateway_webhook_held_up == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The webhook {{ $labels.webhook }} of the gateway {{ $labels.instance }} delivers no events"
          action: The gateway's log says why. No event is skipped meanwhile.
