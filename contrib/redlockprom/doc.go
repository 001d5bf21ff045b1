// Package redlockprom exports the metrics of a redlock.Locker to Prometheus.
//
//	metrics := redlockprom.New()
//	prometheus.MustRegister(metrics)
//	locker, err := redlock.Open(urls, redlock.WithTrace(metrics.Trace()))
//	…
//	metrics.Watch(locker)
//
// Histograms in seconds, native and classic:
//
//	redlock_attempt_duration_seconds{result,key}   an attempt to acquire: acquired, held, no_quorum, canceled
//	redlock_wait_duration_seconds{result,key}      an Acquire that had to wait: the same results
//	redlock_hold_duration_seconds{result,key}      from acquire to release: released, lost, unconfirmed
//
// Counters:
//
//	redlock_renewals_total{result,key}             renewed, failed
//	redlock_scheduled_total{result,key}            a start with redlock.Scheduled: acquired, held, missed
//	redlock_lost_total{key}                        lost locks
//	redlock_votes_withheld_total{node}             votes that the restart guard did not count
//	redlock_debts_paid_total{node}                 releases delivered late
//	redlock_node_restarts_total{node}              restarts and failovers; in a Cluster, those of any primary
//
// Gauges:
//
//	redlock_held, redlock_waiting                  locks held, callers waiting
//	redlock_key_held{key}                          locks held: 1 on a leader, 0 on its standbys; needs KeyLabel
//	redlock_oldest_held_seconds{key,leader}        age of the oldest held lock, or 0; leader is true for those of Lead
//	redlock_node_up{node}                          1 or 0
//	redlock_node_error{node,cause}                 1, only while the node is not up
//	redlock_node_polling{node}                     1 if the node cannot wake waiters, so they poll
//	redlock_node_unguarded{node}                   1 if it votes without telling a run_id, as with GuardOff
//	redlock_node_no_sentinel{node}                 1 if no Sentinel of its URL names the primary
//	redlock_node_primaries_down{node}              primaries of a Cluster that are not up; the log names them
//	redlock_node_round_trip_seconds{node}
//	redlock_node_queued{node}, redlock_node_debts{node}
//
// The label key is missing unless you give KeyLabel. The causes are those of
// [redlock.NodeStats.Cause], such as auth for a wrong password. [redlock.AttemptInfo] says which attempts are
// counted, and a Resume is not one. An attempt that its ctx or Close cuts short counts as canceled.
//
// # Alerts and dashboard
//
// The files alerts.yaml and dashboard.json beside this one are ready to use: the first as a
// rule_file of Prometheus, the second as an import in Grafana. The rules need Prometheus 2.40 or
// later, and a scrape and an evaluation at least once a minute.
//
// Critical alerts mean that too few nodes have been up for a minute, or that attempts have kept failing for
// about five. The comments in alerts.yaml say where a rule needs your help. RedlockSomeAcquiresFail warns if over
// 1 % fail for minutes although all nodes are up, as with one dead shard. RedlockRunMissed warns if an attempt
// found no quorum, and no instance got the key or found it held in the minutes around it. It also
// warns if redlock.Scheduled reports that a job may have run nowhere, and no instance has seen it run. Give each
// scheduled job a KeyLabel of its own, or other locks will hide a missed run. For a key that must
// always have a leader, add a rule like this:
//
//	{alert: NoDispatcher, for: 2m, expr: 'absent(redlock_key_held{key="dispatcher"} > 0)'}
//
// RedlockHeldTooLong warns if a lock has been held for more than five minutes, because its holder may hang while the
// renewals go on. It leaves out the locks of [redlock.Locker.Lead]. To change the threshold, replace the 300 seconds in
// its rule. The comment above the rule shows how to give one key a threshold of its own.
//
// After a lone server or a majority has restarted or failed over, the nodes are up but do not vote for one TTL.
// Attempts then count as no_quorum, and redlock_votes_withheld_total rises. With a TTL of up to a minute, that raises
// no critical alert. If a new Locker waits for nodes that have just started or failed over, each call counts as one
// slow attempt, which has not failed. Such a call of TryAcquire shows in redlock_waiting, but not in
// redlock_wait_duration_seconds.
//
// # Several Lockers
//
// Each Locker needs a Collector of its own. Give their metrics different labels:
//
//	prometheus.WrapRegistererWith(prometheus.Labels{"locker": "orders"}, registry).MustRegister(orders)
//	prometheus.WrapRegistererWith(prometheus.Labels{"locker": "jobs"}, registry).MustRegister(jobs)
package redlockprom
