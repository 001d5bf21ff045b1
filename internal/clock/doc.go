// Package clock measures elapsed time for locks. Its clock goes on while the machine is suspended,
// and ignores changes to the wall clock.
//
// On most systems, Go's own monotonic clock stops during a suspension. A lock measured by it looks
// valid after the machine has slept, although its keys have long expired. The wall clock goes on,
// but NTP and operators set it, forwards and backwards.
//
//   - Linux: the clock is Go's monotonic clock plus the time slept. This is the lead of
//     CLOCK_BOOTTIME over CLOCK_MONOTONIC.
//   - Windows: Go's monotonic clock is the interrupt time there, and counts suspensions. It moves in
//     steps, so [Instant.Latency] and [Precise] also read the performance counter.
//   - Elsewhere: if the wall clock gets ahead of the monotonic clock, this counts as a suspension.
//     So if somebody sets the wall clock forward, locks end too early, never too late.
//
// # Cost
//
// Reading CLOCK_BOOTTIME takes a system call of about 0.25 µs, and two such calls are needed. So
// Now first compares the wall clock with the monotonic clock. Their difference changes in a
// suspension, and when somebody sets the wall clock. Only after such a change does Now read the
// other clocks. Now takes about 50 ns, 45 of them for time.Now.
//
// One kind of suspension goes unnoticed: between two readings, somebody also sets the wall clock
// back by the time slept, to the millisecond.
//
// Go's timers run on the monotonic clock. They are late after a suspension.
//
//	start := clock.Now()
//	until := start.Add(9 * time.Second)
//	fmt.Println(until.Left(clock.Now()))
//
// In a bubble of testing/synctest the clock is the virtual one: nothing is suspended there.
package clock
