package quiet

// Cost is what a client does in one minute, at all servers together.
type Cost struct {
	Connections int // new ones
	Commands    int
	Bytes       int // of the commands, without the name of the machine and the process in tokens
	LookUps     int
	WakeUps     int // times that the client runs after a pause, including those for its caller's locks
}

// Costs has the cost of each load: no lock, one lock that renews itself, and one brief lock a second.
type Costs struct{ Idle, Holding, OneASecond Cost }

// server is the cost of a connection of the Locker's own.
//
//   - Idle, it asks for the server's run and role every 10 s, and looks the name up every 5 s.
//   - Holding, it asks for the run twice a second, and renews about seven times. Another timer compares the clocks as
//     often as it asks.
//   - A brief lock takes a SET and a script. The script's write also asks for the run, unless that was done in the last
//     500 ms. Nothing wakes the process after the lock.
var server = Costs{
	Idle:       Cost{0, 12, 240, 12, 12},
	Holding:    Cost{0, 133, 4_400, 12, 254},
	OneASecond: Cost{0, 186, 16_900, 12, 72},
}

// table has the costs by set-up. "Traffic" in docs/nodes.md repeats its commands, and has the costs that it leaves out. Each shard
// also sends a holder about 2 kB a second. A look-up makes two queries, and about eight with Kubernetes' search domains.
var table = map[string]Costs{
	"one server":          server,
	"TLS and an ACL user": server,
	"a given client":      server,

	// The nodes share their wake-ups, and only a release at the key's gate names the waiting list.
	"three servers": {
		Idle:       Cost{0, 36, 720, 36, 12},
		Holding:    Cost{0, 399, 13_200, 36, 254},
		OneASecond: Cost{0, 558, 44_600, 36, 72},
	},

	// The client's connections may end unseen, so an idle Locker asks for the run every 5 s. Only the client looks the name up.
	"a wrapped client": {
		Idle:       Cost{0, 18, 390, 0, 12},
		Holding:    Cost{0, 140, 4_600, 0, 254},
		OneASecond: Cost{0, 192, 17_100, 0, 66},
	},

	// It is like a wrapped client, but closes its Locker after 10 s without a lock.
	"the redsync adapter": {
		Idle:       Cost{0, 0, 0, 0, 0},
		Holding:    Cost{0, 140, 4_600, 0, 254},
		OneASecond: Cost{0, 186, 16_900, 0, 60},
	},

	// Each write to the primary also asks the three Sentinels, but at most every 400 ms.
	"a Sentinel URL": {
		Idle:       Cost{0, 36, 1_540, 12, 18},
		Holding:    Cost{0, 499, 25_900, 12, 254},
		OneASecond: Cost{0, 372, 27_800, 12, 78},
	},

	// A holder asks all three primaries for their runs, and an acquire only its own, with two commands. Every 30 s, each primary
	// gets the three commands of a discovery.
	"a Cluster's URL": {
		Idle:       Cost{0, 36, 700, 0, 22},
		Holding:    Cost{0, 385, 16_850, 0, 385},
		OneASecond: Cost{0, 258, 18_200, 0, 66},
	},
}

// Idle returns what a client without locks may cost in a set-up of the table.
func Idle(setUp string) Cost { return table[setUp].Idle }
