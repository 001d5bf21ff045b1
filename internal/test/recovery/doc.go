// Package recovery has only tests, of two rules. The first: once the faults are over, an old Locker is as good as a new one.
//
// A Locker lives through random events while it acquires, holds and waits. After a calm minute it is examined,
// and so is a new Locker. The old one must get the same free keys, hand locks over and follow a failover as promptly, keep
// the same subscriptions, report the same health, and cost no more, whether idle or for each lock.
// The test does not judge what happens during the events, which is the job of package sim.
//
// The second: one sick node among three costs no more than a dead one. sick_trial_test.go carries out a random plan with
// each of the two, and sick_test.go compares the results and lists the exceptions.
//
// The servers are in memory, and time is virtual. A goroutine that waits for a mutex stops that time, and a failover client
// holds a mutex while it asks the Sentinels. So its Sentinels answer immediately, and have no faults.
//
// recovery_test.go has the set-ups and the comparison, events_test.go what happens, traffic_test.go what the Locker does
// meanwhile, and exam_test.go the measurements. site_test.go adapts the servers of package fakesite.
package recovery
