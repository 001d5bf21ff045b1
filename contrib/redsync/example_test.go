package redsync_test

import (
	"fmt"

	"github.com/alicebob/miniredis/v2"
	goredislib "github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/contrib/redsync"
	"github.com/redlock-go/redlock/contrib/redsync/redis/goredis/v9"
)

// The example of redsync's README, with other imports and a Close. The lock ends after 8 s unless you call Extend,
// and only Unlock tells you so. For work that may take longer, use Do of package redlock.
func Example() {
	server := miniredis.NewMiniRedis()
	if err := server.Start(); err != nil {
		panic(err)
	}
	defer server.Close()

	client := goredislib.NewClient(&goredislib.Options{Addr: server.Addr()})
	defer client.Close()
	pool := goredis.NewPool(client)
	rs := redsync.New(pool)
	defer rs.Close()

	mutex := rs.NewMutex("my-global-mutex")
	if err := mutex.Lock(); err != nil {
		panic(err)
	}
	fmt.Println("locked")
	if ok, err := mutex.Unlock(); !ok || err != nil {
		panic("unlock failed")
	}
	fmt.Println("unlocked")

	// Output:
	// locked
	// unlocked
}
