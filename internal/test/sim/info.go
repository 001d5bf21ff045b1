package sim

import (
	"fmt"
	"slices"
	"time"

	words "github.com/redlock-go/redlock/internal/wire"
)

// report is what a node tells about itself after a restart.
type report int

const (
	honest     report = iota
	noRunID           // as behind a proxy
	refused           // its user lost the right to INFO
	longUptime        // an empty server that has run for long took over the address
	reports
)

// info answers INFO, which miniredis does not know. Like a real server it reads its clock
// every 100 ms, and counts its uptime in whole seconds.
func (n *node) info(sections []string) any {
	if slices.Equal(sections, []string{"persistence"}) && n.report != refused {
		return n.persistence()
	}
	started := n.started
	now := started.Add(n.clock.now().Sub(started).Truncate(100 * time.Millisecond))
	if n.report == longUptime {
		started = started.Add(-24 * time.Hour)
	}
	text := fmt.Sprintf("# Server\r\nredis_version:7.0.15\r\nredis_mode:standalone\r\nuptime_in_seconds:%d\r\n",
		now.Unix()-started.Unix())
	if n.modern {
		text += fmt.Sprintf("server_time_usec:%d\r\n", now.UnixMicro())
	}
	if len(sections) == 0 || sections[0] == "default" || sections[0] == "replication" {
		text += n.replication()
	}
	if n.offersTracking && (len(sections) == 0 || sections[0] == "default") {
		text += "tracking_clients:0\r\n"
	}
	switch n.report {
	case noRunID:
		return text
	case refused:
		return words.Error("NOPERM this user has no permissions to run the 'info' command")
	}
	return text + fmt.Sprintf("run_id:%020x%020x\r\n", n.id+1, n.restarts+1)
}

// replication is that section of INFO.
func (n *node) replication() string {
	former := 0
	if n.isPromoted {
		former = n.restarts
	}
	return fmt.Sprintf("role:master\r\nmaster_replid:%s\r\nmaster_replid2:%040x\r\n", n.replicationID(), former)
}

// replicationID is the master_replid. Its first eight digits, the code for a declaration, differ by node and run.
func (n *node) replicationID() string { return fmt.Sprintf("%02x%06x%032x", n.id+1, n.restarts+1, 0) }

// persistence is that section of INFO.
func (n *node) persistence() string {
	text := "# Persistence\r\nloading:0\r\n"
	if n.isLoading() {
		text = "# Persistence\r\nloading:1\r\n"
	}
	if n.modern {
		text += fmt.Sprintf("rdb_last_load_keys_expired:0\r\nrdb_last_load_keys_loaded:%d\r\n", n.loaded)
	}
	return text + "aof_enabled:0\r\n"
}

// reports sets what the node tells from now on.
func (n *node) reports(r report) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.report = r
}
