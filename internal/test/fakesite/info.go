package fakesite

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// The callers of the functions in this file hold site.mu.

const noHistory = "0000000000000000000000000000000000000000"

// info returns these sections of INFO, or the default sections, with the fields that Lockers read.
func (v *Server) info(sections []string) string {
	if len(sections) == 0 || sections[0] == "default" {
		sections = []string{"server", "clients", "persistence", "replication", "errorstats"}
	}
	mode := "standalone"
	if v.site.Kind == Cluster {
		mode = "cluster"
	}
	var b strings.Builder
	count := func(format string, n int) {
		if n > 0 {
			fmt.Fprintf(&b, format+"\r\n", n)
		}
	}
	for _, section := range sections {
		switch section {
		case "server":
			fmt.Fprintf(&b, "# Server\r\nredis_mode:%s\r\nrun_id:%s\r\nserver_time_usec:%d\r\nuptime_in_seconds:%d\r\n",
				mode, v.RunID(), time.Now().UnixMicro(), time.Now().Unix()-v.Started().Unix())
		case "clients":
			fmt.Fprintf(&b, "# Clients\r\ntracking_clients:%d\r\n", len(v.tracking))
		case "persistence":
			b.WriteString("# Persistence\r\nloading:0\r\nrdb_last_load_keys_expired:0\r\n")
			fmt.Fprintf(&b, "rdb_last_load_keys_loaded:%d\r\naof_enabled:%d\r\n", v.syncedKeys, oneIf(v.keptKeys))
		case "replication":
			fmt.Fprintf(&b, "# Replication\r\nrole:%s\r\nconnected_slaves:%d\r\nmaster_replid:%s\r\nmaster_replid2:%s\r\n",
				v.Role, oneIf(v.linkedReplica() != nil), v.History, cmp.Or(v.formerHistory, noHistory))
		case "errorstats":
			b.WriteString("# Errorstats\r\n")
			count("errorstat_ASK:count=%d", v.asks)
		case "commandstats":
			b.WriteString("# Commandstats\r\n")
			count("cmdstat_slaveof:calls=%d,usec=1", v.Promotions)
			count("cmdstat_migrate:calls=%d,usec=1", v.Exports)
		}
	}
	return b.String()
}

func oneIf(is bool) int {
	if is {
		return 1
	}
	return 0
}

// linkedReplica returns the replica that is connected to v, or nil.
func (v *Server) linkedReplica() *Server {
	sh := v.site.shardOf(v)
	if sh == nil || sh.Primary != v || sh.Replica.Role != Replica || sh.Replica.isStopped {
		return nil
	}
	return sh.Replica
}

// listReplicas returns the reply to CLIENT LIST TYPE slave.
func (v *Server) listReplicas() string {
	replica := v.linkedReplica()
	if replica == nil {
		return ""
	}
	return fmt.Sprintf("id=1 age=%d flags=S cmd=replconf\n", time.Now().Unix()-replica.linkedAt.Unix())
}
