package redlockgocron

import (
	"context"
	"errors"
	"strings"
	"sync"
)

// ErrNoName refuses a job without a name, because all jobs made with Task would share one lock.
var ErrNoName = errors.New("redlockgocron: the job has no name: give it one with gocron.WithName")

// unnamed is the end of the default name of a job: gocron takes the name of the function.
const unnamed = "/redlockgocron.(*task).run-fm"

// names knows which jobs have asked for each key. gocron does not identify a job to a Locker, but each job has a
// ctx of its own, which ends when the job is removed or updated, or the scheduler stops.
type names struct {
	mu sync.Mutex // guards jobs

	// jobs has the ctx of each job, by name. No inner map is empty. A job is removed only shortly after its ctx is
	// cancelled, so some may have ended.
	jobs map[string]map[jobID]context.Context
}

// jobID is the Done channel of a job's ctx, which stays the same if a wrapper of the Locker adds values.
type jobID <-chan struct{}

// add records a job until its ctx ends.
func (n *names) add(job context.Context, name string) {
	id := jobID(job.Done())
	n.mu.Lock()
	defer n.mu.Unlock()
	if id == nil || n.jobs[name][id] != nil {
		return
	}
	name = strings.Clone(name)
	if n.jobs[name] == nil {
		n.jobs[name] = make(map[jobID]context.Context)
	}
	n.jobs[name][id] = job
	context.AfterFunc(job, func() { n.remove(id, name) })
}

func (n *names) remove(id jobID, name string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.jobs[name], id)
	if len(n.jobs[name]) == 0 {
		delete(n.jobs, name)
	}
}

// isShared reports whether another job has the name of this one.
func (n *names) isShared(job context.Context, name string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, other := range n.jobs[name] {
		if id != job.Done() && other.Err() == nil {
			return true
		}
	}
	return false
}
