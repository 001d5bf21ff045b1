// Package test has no code. It is the map of the tests that are not beside their package, and of their rigs.
//
//	api, e2e        the public API in virtual time, and on real servers; files by subject
//	sim             the simulator and its negative controls; sim/topology is its part for Clusters and Sentinel sets
//	recovery        an old Locker is as good as a new one once the faults are over; a sick node is no worse than a dead one
//	quiet           what a client costs when nothing fails
//	kernel          lost packets between network namespaces, and the rig for that (.ci/run kernel)
//	promises        comparisons with the latest release (.ci/run promises)
//	docs            links, listings, the table of claims, and the walls between the layers
//	powershell      the Windows script and the PowerShell examples, with stand-ins
//
//	world           the harness of api; it gets behind the API through package seam
//	fakenode        nodes in memory with faults; luascript runs their scripts
//	fakesite        such nodes as a Cluster or a Sentinel set
//	fakesocket      the kernel's buffer and TLS for a connection in memory, so that a Locker lends it
//	redistest       real servers, Sentinel sets and Clusters to start, secure, pause and kill
//	resp, hook      the server's side of the protocol; a go-redis hook from a function
//	dns, tempfile   a name server in memory; files that end with a test
//	printing        prints a value while it is in use
//	borrow          strings whose bytes are reused
//	seeded, long    seeds for virtual time; the switch for long tests
//	need            skips a test without the program that it needs
//	cleanenv        keeps the user's variables and locale from tests and servers
//
// # Environment
//
// Tests in virtual time get a new seed in each run, except in .ci/run, and a failure prints the command that repeats it. These
// variables change what the tests do. A new one must also be listed in package cleanenv, which removes all others:
//
//	REDLOCK_LONG_TESTS=1       adds the long tests and gives the others their full size (.ci/run long)
//	REDLOCK_SEED=n             the seed for those tests
//	REDLOCK_SEEDS_FROM=n       derives their seeds from n and their names, as RAPID_SEED=n does for property tests
//	REDLOCK_SERVER_TESTS=FILE  gets the name of each test that starts a server
//	REDLOCK_REQUIRE_SERVERS=1  fails tests instead of skipping them if redis-server is missing, or on Linux TLS or another program
//	REDIS_SERVER=PATH:PATH     the server binaries to use, even unsupported ones; several mix versions; they get cleanenv's variables
//	SOAK_FOR=10m               the length of the soak test, and of other tests that keep real servers busy
//	LIMITS=1                   adds the tests that need a quiet machine and minutes (.ci/run limits)
//	SIM_FROM=n, SIM_SEEDS=n    the simulator's first seed, and how many it runs
//	SIM_PART=name, SIM_CONTROL=name the only episode to simulate; the negative control to switch on
//	SIM_LOG=1                  prints the log of each simulated run
//	RECOVERY_SEEDS=n           how many seeds each test of package recovery runs
//	REDSYNC_SEEDS=n            how many sequences compare the adapter with redsync
//	REDLOCK_SCREENSHOTS=DIR    keeps the pictures from the long test of the benchmark's report in a browser
//
// # Coverage
//
// Most tests of the library are outside its packages, so measure their coverage with -coverpkg:
//
//	go test -coverprofile=cover.out -coverpkg=.,./internal/lock/... . ./internal/lock/... ./internal/test/api
package test
