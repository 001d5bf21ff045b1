// Package e2e holds the tests on real servers: redis-server processes, the library as its users see it, and faults
// made by signals and proxies. It knows no internals of the library, and nothing imports it.
//
// Without a redis-server on PATH the tests are skipped; REDLOCK_REQUIRE_SERVERS=1 makes that a failure.
package e2e
