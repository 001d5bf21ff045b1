package load

import (
	"errors"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/bench/internal/settings"
	"github.com/redlock-go/redlock/internal/config"
)

// fenceLife makes the nodes forget the fences of a run soon, even if it is killed. No other run uses its keys.
const fenceLife = time.Minute

// openLockers opens as many as the settings ask for: each stands for a process of its own.
func openLockers(nodes config.Settings, s settings.Settings, options ...redlock.Option) ([]*redlock.Locker, error) {
	if s.Fencing {
		options = append([]redlock.Option{redlock.WithFencing(), redlock.WithFenceLife(fenceLife)}, options...)
	}
	var lockers []*redlock.Locker
	for range max(s.Lockers, 1) {
		locker, err := nodes.Open(options...)
		if err != nil {
			return nil, errors.Join(err, closeLockers(lockers))
		}
		lockers = append(lockers, locker)
	}
	return lockers, nil
}

func closeLockers(lockers []*redlock.Locker) error {
	var errs []error
	for _, locker := range lockers {
		errs = append(errs, locker.Close())
	}
	return errors.Join(errs...)
}
