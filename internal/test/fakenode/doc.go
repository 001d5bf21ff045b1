// Package fakenode runs Redis nodes in memory for tests, and breaks them on request. They work in
// real time and in a testing/synctest bubble. Package redlocktest offers them to users. Tests of
// this module use them directly if they need more faults.
package fakenode
