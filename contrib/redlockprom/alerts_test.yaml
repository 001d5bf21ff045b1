# promtool test rules alerts_test.yaml
# These are cases of labels, scrapes and long periods. alerts_test.go gives the rules the series of real Lockers.
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: two Lockers in one process, one of which is well
    interval: 30s
    input_series:
      - {series: 'redlock_node_up{job="app",instance="a",locker="jobs",node="n1"}', values: "1x10"}
      - {series: 'redlock_node_up{job="app",instance="a",locker="jobs",node="n2"}', values: "1x10"}
      - {series: 'redlock_node_up{job="app",instance="a",locker="jobs",node="n3"}', values: "1x10"}
      - {series: 'redlock_node_up{job="app",instance="a",locker="orders",node="m1"}', values: "1x10"}
      - {series: 'redlock_node_up{job="app",instance="a",locker="orders",node="m2"}', values: "0x10"}
      - {series: 'redlock_node_up{job="app",instance="a",locker="orders",node="m3"}', values: "0x10"}
    alert_rule_test:
      - eval_time: 2m
        alertname: RedlockNoQuorum
        exp_alerts:
          - exp_labels: {severity: critical, job: app, instance: a, locker: orders}
            exp_annotations: {summary: "a reaches too few nodes (1) for a quorum. It gets no lock."}

  - name: a slow node, and one whose votes are withheld
    interval: 30s
    input_series:
      - {series: 'redlock_node_round_trip_seconds{job="app",instance="a",node="n1"}', values: "0.04x60"}
      - {series: 'redlock_votes_withheld_total{job="app",instance="a",node="n2"}', values: "0+5x60"}
    alert_rule_test:
      - {eval_time: 5m, alertname: RedlockNodeSlow}
      - eval_time: 11m
        alertname: RedlockNodeSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: app, instance: a, node: n1}
            exp_annotations: {summary: "A round trip to n1 takes more than a tenth of the default node timeout."}
      - eval_time: 15m
        alertname: RedlockVotesWithheld
        exp_alerts:
          - exp_labels: {severity: info, job: app, instance: a, node: n2}
            exp_annotations: {summary: "The restart guard does not count the votes of n2. After a restart or failover, this ends by itself within a TTL. Otherwise run redlock check."}

  - name: blips raise no alert
    interval: 30s
    input_series:
      # A busy key with rare failures.
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="cart",result="acquired"}', values: "0+1000x80"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="cart",result="no_quorum"}', values: "0+1x80"}
      # A job that fails on one instance, and runs on another a minute later or earlier.
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="report",result="no_quorum"}', values: "0x39 1x40"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="b",key="report",result="acquired"}', values: "_x42 1x38"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="backup",result="no_quorum"}', values: "0x39 1x40"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="b",key="backup",result="acquired"}', values: "7x37 8x42"}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[40m])', exp_samples: []}

  - name: a missed job is a warning, also at the first run of a process and after a restart
    interval: 30s
    input_series:
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="report",result="acquired"}', values: "7x80"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="report",result="no_quorum"}', values: "0x39 1x40"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="first",result="no_quorum"}', values: "_x40 1x40"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="again",result="acquired"}', values: "7x9 stale"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="again",result="no_quorum"}', values: "1x9 stale _x29 1x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: RedlockRunMissed}
      - eval_time: 23m
        alertname: RedlockRunMissed
        exp_alerts:
          - exp_labels: {severity: warning, job: app, key: report}
            exp_annotations: {summary: "No instance of app could get report, so its work may not have run."}
          - exp_labels: {severity: warning, job: app, key: first}
            exp_annotations: {summary: "No instance of app could get first, so its work may not have run."}
          - exp_labels: {severity: warning, job: app, key: again}
            exp_annotations: {summary: "No instance of app could get again, so its work may not have run."}
      - {eval_time: 31m, alertname: RedlockRunMissed}
    promql_expr_test:
      - {eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing",severity="critical"}[40m])', exp_samples: []}

  - name: a job that readers or a stuck key keep from running is missed, unless another instance runs it
    interval: 30s
    input_series:
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="read",result="held"}', values: "0x39 40x40"}
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="b",key="read",result="acquired"}', values: "0+5x80"}
      - {series: 'redlock_scheduled_total{job="app",instance="a",key="read",result="acquired"}', values: "7x80"}
      - {series: 'redlock_scheduled_total{job="app",instance="a",key="read",result="missed"}', values: "_x40 1x40"}
      - {series: 'redlock_scheduled_total{job="app",instance="a",key="stuck",result="missed"}', values: "1x39 2x40"}
      - {series: 'redlock_scheduled_total{job="app",instance="a",key="ran",result="missed"}', values: "_x40 1x40"}
      - {series: 'redlock_scheduled_total{job="app",instance="b",key="ran",result="acquired"}', values: "_x41 1x39"}
      - {series: 'redlock_scheduled_total{job="app",instance="a",key="seen",result="missed"}', values: "_x40 1x40"}
      - {series: 'redlock_scheduled_total{job="app",instance="b",key="seen",result="held"}', values: "3x39 4x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: RedlockRunMissed}
      - eval_time: 23m
        alertname: RedlockRunMissed
        exp_alerts:
          - exp_labels: {severity: warning, job: app, key: read}
            exp_annotations: {summary: "No instance of app could get read, so its work may not have run."}
          - exp_labels: {severity: warning, job: app, key: stuck}
            exp_annotations: {summary: "No instance of app could get stuck, so its work may not have run."}
      - {eval_time: 31m, alertname: RedlockRunMissed}

  - name: a loss before the first scrape counts, but an old one after a gap does not
    interval: 30s
    input_series:
      - {series: 'redlock_lost_total{job="app",instance="a",key="first"}', values: "_x40 1x40"}
      - {series: 'redlock_lost_total{job="app",instance="a",key="old"}', values: "1x9 stale _x29 1x40"}
    alert_rule_test:
      - eval_time: 21m
        alertname: RedlockLost
        exp_alerts:
          - exp_labels: {severity: warning, job: app, instance: a, key: first}
            exp_annotations: {summary: "a lost locks while it worked. Its work may overlap with that of others."}

  - name: a standby with a wrong password, scraped once a minute
    interval: 1m
    input_series:
      - {series: 'redlock_attempt_duration_seconds_count{job="app",instance="a",key="leader",result="no_quorum"}', values: "5+200x10"}
      - {series: 'redlock_node_error{job="app",instance="a",node="n1",cause="auth"}', values: "1x10"}
      - {series: 'redlock_node_error{job="app",instance="a",node="n2",cause="loading"}', values: "1x10"}
    alert_rule_test:
      - eval_time: 1m
        alertname: RedlockNodeMisconfigured
        exp_alerts:
          - exp_labels: {severity: warning, job: app, instance: a, node: n1, cause: auth}
            exp_annotations: {summary: "a cannot use n1 (cause: auth). Run redlock check."}
      - eval_time: 7m
        alertname: RedlockAcquiresFail
        exp_alerts:
          - exp_labels: {severity: critical, job: app, instance: a, key: leader}
            exp_annotations: {summary: "a cannot acquire locks: too few nodes vote in time. After a restart or failover, this ends by itself within a TTL. Otherwise run redlock check."}

  - name: the scraper has a label node of its own
    interval: 30s
    input_series:
      - {series: 'redlock_node_up{instance="a",node="machine",exported_node="n1"}', values: "1x60"}
      - {series: 'redlock_node_up{instance="a",node="machine",exported_node="n2"}', values: "0x60"}
      - {series: 'redlock_node_up{instance="a",node="machine",exported_node="n3"}', values: "1x29 0x30"}
    alert_rule_test:
      - eval_time: 11m
        alertname: RedlockNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: machine, exported_node: n2}
            exp_annotations: {summary: "a cannot use the node n2."}
    promql_expr_test:
      - eval_time: 11m
        expr: count by (alertname) (ALERTS{alertname=~".*Quorum"})
        exp_samples: [{labels: '{alertname="RedlockBareQuorum"}', value: 1}]
      - eval_time: 20m
        expr: count by (alertname) (ALERTS{alertname=~".*Quorum"})
        exp_samples: [{labels: '{alertname="RedlockNoQuorum"}', value: 1}]

  - name: a Cluster lacks a primary during a failover, and later for good
    interval: 30s
    input_series:
      - {series: 'redlock_node_up{instance="a",node="n1"}', values: "1x30"}
      - {series: 'redlock_node_primaries_down{instance="a",node="n1"}', values: "0x4 1x1 0x10 1x12"}
    alert_rule_test:
      - {eval_time: 3m, alertname: RedlockPrimaryDown}
      - eval_time: 13m
        alertname: RedlockPrimaryDown
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: n1}
            exp_annotations: {summary: "a cannot use 1 primaries of its Cluster, so their keys get no lock. Its log names them."}

  - name: a node restarts every 2 s, and another every 30 s, until both are cured at minute 10
    interval: 30s
    input_series:
      - {series: 'redlock_node_restarts_total{instance="a",node="n1"}', values: "0+15x20 300x10"}
      - {series: 'redlock_node_restarts_total{instance="a",node="machine",exported_node="n2"}', values: "0+1x20 20x10"}
      - {series: 'redlock_node_restarts_total{instance="a",node="n3"}', values: "40x30"}
    alert_rule_test:
      - {eval_time: 5m, alertname: RedlockNodeCrashLooping}
      - eval_time: 7m
        alertname: RedlockNodeCrashLooping
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, node: n1}
            exp_annotations: {summary: "The node n1 keeps restarting or failing over. Read its log."}
          - exp_labels: {severity: warning, instance: a, node: machine, exported_node: n2}
            exp_annotations: {summary: "The node n2 keeps restarting or failing over. Read its log."}
      - {eval_time: 12m, alertname: RedlockNodeCrashLooping}

  - name: rolling restarts are not crash loops, even if each shard of a Cluster fails over twice
    interval: 1m
    input_series:
      - {series: 'redlock_node_restarts_total{node="one of three servers"}', values: "0x5 1x60"}
      - {series: 'redlock_node_restarts_total{node="3 shards in a minute"}', values: "0x5 6x60"}
      - {series: 'redlock_node_restarts_total{node="3 shards in three minutes"}', values: "0x5 2 4 6x60"}
      - {series: 'redlock_node_restarts_total{node="30 shards in three minutes"}', values: "0x5 20 40 60x60"}
      - {series: 'redlock_node_restarts_total{node="30 shards in an hour"}', values: "0x5 1+1x59"}
    promql_expr_test:
      - {eval_time: 65m, expr: 'count_over_time(ALERTS{alertstate="firing"}[65m])', exp_samples: []}

  - name: a twelfth of the attempts fail, on a Cluster that is up (a), beside a node that is down (b), and for four minutes (c)
    interval: 30s
    input_series:
      - {series: 'redlock_node_up{instance="a",node="cluster"}', values: "1x40"}
      - {series: 'redlock_node_up{instance="b",node="n1"}', values: "0x40"}
      - {series: 'redlock_node_up{instance="c",node="cluster"}', values: "1x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="a",key="k",result="acquired"}', values: "0+110x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="a",key="k",result="no_quorum"}', values: "0+10x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="b",result="acquired"}', values: "0+110x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="b",result="no_quorum"}', values: "0+10x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="c",result="acquired"}', values: "0+110x40"}
      - {series: 'redlock_attempt_duration_seconds_count{instance="c",result="no_quorum"}', values: "0+10x8 80x31"}
    promql_expr_test:
      - eval_time: 20m
        expr: group by (alertname, instance) (count_over_time(ALERTS{alertstate="firing",alertname=~".*AcquiresFail"}[20m]))
        exp_samples: [{labels: '{alertname="RedlockSomeAcquiresFail",instance="a"}', value: 1}]

  - name: a hung holder is a warning and a leader is not, without KeyLabel (a, b) and with it (c)
    interval: 30s
    input_series:
      # Instance a leads, and its import hangs from minute 10 until a restart in minute 20.
      - {series: 'redlock_oldest_held_seconds{instance="a",leader="true"}', values: "0+30x40 0x20"}
      - {series: 'redlock_oldest_held_seconds{instance="a",leader="false"}', values: "0x19 0+30x20 0x20"}
      # Instance b leads, and its imports take five minutes each.
      - {series: 'redlock_oldest_held_seconds{instance="b",leader="true"}', values: "86400+30x60"}
      - {series: 'redlock_oldest_held_seconds{instance="b",leader="false"}', values: "0+30x10 0+30x10 0+30x10 0x30"}
      - {series: 'redlock_oldest_held_seconds{instance="c",key="dispatcher",leader="true"}', values: "0+30x60"}
      - {series: 'redlock_oldest_held_seconds{instance="c",key="import",leader="false"}', values: "0x19 0+30x20 0x20"}
    alert_rule_test:
      - {eval_time: 15m, alertname: RedlockHeldTooLong}
      - eval_time: 16m
        alertname: RedlockHeldTooLong
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, leader: "false"}
            exp_annotations: {summary: "a has held a lock for 6m 0s. If its work hangs, restart it, and limit the work with MaxHold."}
          - exp_labels: {severity: warning, instance: c, key: import, leader: "false"}
            exp_annotations: {summary: "c has held import for 6m 0s. If its work hangs, restart it, and limit the work with MaxHold."}
      - {eval_time: 21m, alertname: RedlockHeldTooLong}
    promql_expr_test:
      - {eval_time: 30m, expr: 'count_over_time(ALERTS{instance="b"}[30m])', exp_samples: []}
