// Package e2e holds the tests on real servers: redis-server processes, the library as its users see it, and faults
// made by signals and proxies. Some tests take constants and names of keys from internal packages.
//
// Without a redis-server on PATH the tests are skipped; REDLOCK_REQUIRE_SERVERS=1 makes that a failure.
package e2e
