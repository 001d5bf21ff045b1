// Package contend decides when and how a caller asks again for a key that others want too. It never runs a round or changes
// a lock. Its types are advisers: the root package asks one for a route, which is the order in which to ask the nodes,
// runs the round, and hands back the failure. The adviser answers with another route, or with the failure that ends the call.
//
//	Waiter   plans the attempts of a call that waits (waiter.go, sleep.go)
//	Tie      plans the attempts after rivals have split the votes (tie.go)
//	Attempt  plans the rounds of a waiter (gate.go), a permit (search.go) or a reader (reader.go)
//
// A plain first attempt needs no adviser. If nodes are too young to vote, any attempt may wait for them (pause.go).
//
// # Why an audit may skip this package
//
// Whatever the route, a lock needs the votes of a quorum, which package round counts. So a mistake here costs speed or
// fairness, but not exclusion. The one exception is the number of a permit, which must be below the caller's limit. Only
// Attempt.sample and Attempt.shuffled draw these numbers, and the gate wakes a waiter only for such a permit (turns.lua).
package contend
