# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 30s
tests:
  - interval: 1m
    input_series:
      - { series: 'up{job="monitoring/ledger",instance="a"}', values: "1x10 0x600" }
      - { series: 'cairn_consensus_height{job="monitoring/ledger",instance="a"}', values: "7x10 stale" }
      - { series: 'up{job="database",instance="b"}', values: "1x10 0x600" }
    alert_rule_test:
      - eval_time: 10h
        alertname: CairnNodeDown
        exp_alerts:
          - exp_labels: { job: monitoring/ledger, instance: a, severity: critical }
            exp_annotations:
              summary: a does not answer
              action: Start it again. The chain goes on while enough producers are up.
  - interval: 30s
    input_series:
      - { series: 'cairn_mempool_size{instance="a"}', values: "5x20" }
      - { series: 'cairn_consensus_height{instance="a"}', values: "7x20" }
      - { series: 'cairn_mempool_size{instance="b"}', values: "5x20" }
      - { series: 'cairn_consensus_height{instance="b"}', values: "7+1x20" }
      - { series: 'cairn_mempool_size{instance="c"}', values: "5x20" }
      - { series: 'cairn_consensus_height{instance="c"}', values: "7x20" }
      - { series: 'cairn_problem{instance="c",code="MIGRATION_STOPS_WRITES",severity="warning"}', values: "1x20" }
      - { series: 'cairn_problem{instance="a",code="SCHEDULED_CALL_FAILED",severity="warning"}', values: "1x20" }
      - { series: 'cairn_problem{instance="b",code="SCHEDULED_CALL_FAILED",severity="warning"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 1m
        alertname: CairnScheduledCallFailed
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: A scheduled call or a job of the application has failed
              action: cairn status names it. See "A call or job has failed" in monitoring.md.
      - eval_time: 5m
        alertname: CairnStandsStill
        exp_alerts:
          - exp_labels: { instance: a, severity: critical }
            exp_annotations:
              summary: Transactions are waiting at a, and no block becomes irreversible
              action: cairn status says how many producers are needed and up.
  - interval: 30s
    input_series:
      - { series: 'cairn_consensus_clock_ahead_seconds{instance="a"}', values: "-2x20" }
      - { series: 'cairn_problem{instance="a",code="CLOCK_WRONG",severity="warning"}', values: "1x20" }
      - { series: 'cairn_consensus_clock_ahead_seconds{instance="b"}', values: "0.2x20" }
    alert_rule_test:
      - eval_time: 6m
        alertname: CairnClockWrong
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: The clock of a is 2s off the other producers'
              action: Set the clock, and check that NTP is running. If it is right, have the producers set theirs.
  - interval: 30s
    input_series:
      - { series: 'cairn_problem{instance="a",code="NO_SPARE_PRODUCER",severity="warning"}', values: "1x20" }
      - { series: 'cairn_problem{instance="b",code="NO_SPARE_PRODUCER",severity="warning"}', values: "1x20" }
      - { series: 'cairn_problem{instance="c",code="NOT_VOTING",severity="warning"}', values: "1x20" }
    alert_rule_test:
      - eval_time: 7m
        alertname: CairnNoSpareProducer
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations:
              summary: One more failure of a producer stops the chain
              action: cairn status --all shows which producers are missing or do not vote. Bring them back, or replace them.
      - eval_time: 7m
        alertname: CairnNotVoting
        exp_alerts:
          - exp_labels: { instance: c, severity: warning }
            exp_annotations:
              summary: Producer c runs, but does not vote
              action: Its vote record may be lost. See "A lost vote record" in recovery.md.
  - interval: 30s
    input_series:
      - { series: 'cairn_consensus_proposals_awaiting{instance="a"}', values: "1x20" }
      - { series: 'cairn_consensus_proposals_awaiting{instance="b"}', values: "1x4 0x15" }
    alert_rule_test:
      - { eval_time: 1m, alertname: CairnProposalAwaits, exp_alerts: [] }
      - eval_time: 6m
        alertname: CairnProposalAwaits
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: A proposal awaits the decision of the member that runs a
              action: cairn producers lists it. Approve it, or ask its proposer to withdraw it.
  # The chain of b is idle. That of c wakes after a day, and its snapshot takes ten minutes.
  - interval: 1m
    input_series:
      - { series: 'cairn_snapshot_overdue_seconds{instance="a"}', values: "0+60x100" }
      - { series: 'cairn_snapshot_overdue_seconds{instance="b"}', values: "0x100" }
      - { series: 'cairn_snapshot_overdue_seconds{instance="c"}', values: "0x50 86400x10 0x38" }
    alert_rule_test:
      - { eval_time: 60m, alertname: CairnSnapshotOld, exp_alerts: [] }
      - eval_time: 95m
        alertname: CairnSnapshotOld
        exp_alerts:
          - exp_labels: { instance: a, severity: warning }
            exp_annotations:
              summary: The newest signed snapshot of a is old, which holds up pruning, joins and restores
              action: Check the free space of the disk, and that a quorum of producers has the same storage.snapshotSeconds.
  - interval: 30s
    input_series:
      - { series: 'cairn_problem{instance="a",code="CHAIN_TIME_AHEAD",severity="warning"}', values: "1x20" }
      - { series: 'cairn_problem{instance="b",code="CHAIN_TIME_AHEAD",severity="warning"}', values: "0x20" }
    alert_rule_test:
      - eval_time: 2m
        alertname: CairnChainTimeAhead
        exp_alerts:
          - exp_labels: { instance: a, code: CHAIN_TIME_AHEAD, severity: warning }
            exp_annotations:
              summary: The time of the chain of a is ahead of the producers' clocks, and almost stands still
              action: cairn status has both times. If the clocks are right, see "A chain that is ahead of the clocks" in recovery.md.
