package settings

import (
	"flag"
	"fmt"
	"time"

	"github.com/redlock-go/redlock/bench/internal/units"
)

// maxHold keeps a full cycle below the longest recorded latency.
const maxHold = 30 * time.Second

// lockFlags adds the flags for asking for and keeping a lock. Call the returned function after parsing: it
// checks them.
func lockFlags(flags *flag.FlagSet, s *Settings) (check func() error) {
	flags.Func("hold", "", duration(&s.Hold, 0, maxHold))
	flags.BoolFunc("fencing", "", boolean(&s.Fencing))
	return func() error {
		if s.Hold >= s.TTL {
			return fmt.Errorf("-hold %s is not shorter than the ttl of %s, and nothing renews a lock meanwhile: "+
				"hold it for less or give a longer -ttl", units.Short(s.Hold), units.Short(s.TTL))
		}
		return nil
	}
}
