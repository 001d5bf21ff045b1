# Alert rules for the metrics of redlockprom. alerts_test.go and alerts_test.yaml test them.
# They need Prometheus 2.40 or later, because earlier versions lack histogram_count.
# A `for` is longer than the range in its expression, unless a single event should raise the alert.
# If the scraper adds a label node of its own, Prometheus renames ours to exported_node.
groups:
  - name: redlock
    rules:
      - record: redlock:attempts:count # of classic or native histograms
        expr: redlock_attempt_duration_seconds_count or histogram_count(redlock_attempt_duration_seconds)
      - alert: RedlockNoQuorum
        expr: sum without (node, exported_node) (redlock_node_up) <= count without (node, exported_node) (redlock_node_up) / 2
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} reaches too few nodes ({{ $value }}) for a quorum. It gets no lock."
      # This also fires for reasons that RedlockNoQuorum does not see: full nodes, withheld votes, and nodes that are
      # slower than the callers' deadlines, whose attempts count as canceled. Waiters make many attempts in a short
      # outage, so `for` outlasts two of those in a row. It also outlasts the pause after a restart, unless the TTL is
      # three minutes or more.
      - alert: RedlockAcquiresFail
        expr: >-
          sum without (result) (rate(redlock:attempts:count{result="no_quorum"}[2m]))
          > 0.1 * sum without (result) (rate(redlock:attempts:count[2m]))
          or sum without (result) (rate(redlock:attempts:count{result="canceled"}[2m]))
          > 0.9 * sum without (result) (rate(redlock:attempts:count[2m]))
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot acquire locks: too few nodes vote in time. After a restart or failover, this ends by itself within a TTL. Otherwise run redlock check."
      # A Cluster counts as up while most of its shards work, and a network that loses packets takes nodes down only briefly.
      - alert: RedlockSomeAcquiresFail
        expr: >-
          sum without (result) (rate(redlock:attempts:count{result="no_quorum"}[2m]))
          > 0.01 * sum without (result) (rate(redlock:attempts:count[2m]))
          and sum without (result) (increase(redlock:attempts:count{result="no_quorum"}[2m])) > 3
          and ignoring (key) min without (node, exported_node) (max_over_time(redlock_node_up[2m])) == 1
        for: 7m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot acquire some locks, although its nodes are up. After a restart or failover, this ends by itself within a TTL. Otherwise look at each shard, and at the network."
      # increase() does not see the first sample of a series, so `unless … offset` adds the new ones.
      # The second half is for Scheduled, whose attempts count as held if readers or a stuck key are in the way.
      # It overlooks a single missed run of a job that starts every seven minutes or more often.
      - alert: RedlockRunMissed
        expr: >-
          sum by (namespace, job, locker, key) (
            increase(redlock:attempts:count{result="no_quorum"}[10m]) > 0
            or (redlock:attempts:count{result="no_quorum"} > 0 unless redlock:attempts:count offset 10m)
          ) unless sum by (namespace, job, locker, key) (
            increase(redlock:attempts:count{result=~"acquired|held"}[12m]) > 0
            or (redlock:attempts:count{result=~"acquired|held"} > 0 unless redlock:attempts:count offset 12m)
          ) or sum by (namespace, job, locker, key) (
            increase(redlock_scheduled_total{result="missed"}[10m]) > 0
            or (redlock_scheduled_total{result="missed"} unless redlock_scheduled_total offset 10m)
          ) unless sum by (namespace, job, locker, key) (
            increase(redlock_scheduled_total{result!="missed"}[12m]) > 0
            or (redlock_scheduled_total{result!="missed"} unless redlock_scheduled_total offset 12m)
          )
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No instance of {{ $labels.job }} could get {{ or $labels.key `a lock` }}, so its work may not have run."
      # A lock that is left to expire counts as lost too, unless it is detached.
      - alert: RedlockLost
        expr: >-
          increase(redlock_lost_total[5m]) > 0
          or (redlock_lost_total > 0 unless last_over_time(redlock_lost_total[1d] offset 5m))
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lost locks while it worked. Its work may overlap with that of others."
      # A holder that hangs keeps its lock, because the renewals go on. Locks of Lead have leader="true", and are left out.
      # To change the threshold, replace 300 with more seconds than your longest work takes. With a KeyLabel, a key
      # can have a threshold of its own:
      #   redlock_oldest_held_seconds{leader="false",key!="backup"} > 300 or redlock_oldest_held_seconds{key="backup"} > 7200
      # If you keep other locks for good, hold them with Lead, or leave out their key labels in the same way.
      - alert: RedlockHeldTooLong
        expr: redlock_oldest_held_seconds{leader="false"} > 300
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has held {{ or $labels.key `a lock` }} for {{ humanizeDuration $value }}. If its work hangs, restart it, and limit the work with MaxHold."
      - alert: RedlockBareQuorum
        expr: >-
          sum without (node, exported_node) (redlock_node_up) == floor(count without (node, exported_node) (redlock_node_up) / 2) + 1
          and count without (node, exported_node) (redlock_node_up) > 2
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reaches {{ $value }} nodes, a bare quorum. After one more failure it gets no lock."
      - alert: RedlockNodeDown
        expr: redlock_node_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use the node {{ or $labels.exported_node $labels.node }}."
      - alert: RedlockPrimaryDown
        expr: redlock_node_primaries_down > 0 and redlock_node_up == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use {{ $value }} primaries of its Cluster, so their keys get no lock. Its log names them."
      # A node in a crash loop is up too often for RedlockNodeDown. A Cluster counts each change of a primary as a restart,
      # so raise `for` if your rolling restarts change two primaries a minute for more than three minutes.
      - alert: RedlockNodeCrashLooping
        expr: increase(redlock_node_restarts_total[2m]) > 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ or $labels.exported_node $labels.node }} keeps restarting or failing over. Read its log."
      - alert: RedlockNodeMisconfigured
        expr: redlock_node_error{cause=~"auth|permission|replica|duplicate|tls"}
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot use {{ or $labels.exported_node $labels.node }} (cause: {{ $labels.cause }}). Run redlock check."
      # A distant node raises this for ever, even if it is marked with gate=last, so exclude it here.
      - alert: RedlockNodeSlow
        expr: redlock_node_round_trip_seconds > 0.03
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A round trip to {{ or $labels.exported_node $labels.node }} takes more than a tenth of the default node timeout."
      - alert: RedlockVotesWithheld
        expr: increase(redlock_votes_withheld_total[5m]) > 0
        for: 10m
        labels: {severity: info}
        annotations:
          summary: "The restart guard does not count the votes of {{ or $labels.exported_node $labels.node }}. After a restart or failover, this ends by itself within a TTL. Otherwise run redlock check."
