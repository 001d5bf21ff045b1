package redsync

import (
	"context"
	"sync"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/dropin"
)

// A lock is disclosed once the program can know its value, and so can have another process unlock it. Callers of this
// process then wait at the nodes instead of behind its handle. The handle stays, to restore the key after a restart,
// because the program may only have logged the value.

// disclosed has the *redlock.Lock for each lockName that is disclosed, until that lock ends.
var disclosed sync.Map

type lockName struct {
	locker *redlock.Locker
	name   string
}

// disclose does nothing unless the lock is held. It may be called again.
func (h holding) disclose() {
	if h.lock.Err() != nil {
		return
	}
	name := lockName{h.locker, h.lock.Key()}
	if former, _ := disclosed.Swap(name, h.lock); former != h.lock {
		life, cancel := h.lock.Context(context.Background())
		context.AfterFunc(life, func() {
			cancel()
			disclosed.CompareAndDelete(name, h.lock)
		})
	}
	dropin.LeaveLine(h.lock)
}

// endPredecessor follows a grant, which shows that the disclosed lock of this name was unlocked elsewhere. After a restart,
// that handle would store its value again, and keep the new holder from restoring its own.
func (h holding) endPredecessor() {
	former, ok := disclosed.Load(lockName{h.locker, h.lock.Key()})
	if ok && h.lock.Err() == nil { // after a pause of this goroutine, the other lock may be the later one
		former.(*redlock.Lock).Detach()
	}
}
