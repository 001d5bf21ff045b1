// Peer is a Locker driven over standard input. The tests build it with this checkout and with the latest
// release, so it may use only the API that both have.
//
//	peer [-ttl D] [-permits N] [-min-hold D] [-shared] BACKOFF URL…
//	peer -cluster [-ttl D] [-permits N] [-min-hold D] [-shared] BACKOFF ADDRESS…
//
// A request is a line "try|acquire|resume|err|release KEY [TOKEN]". The reply is a line "ok FENCE TOKEN",
// "held", or the text of another error.
//
// By default, no lock expires and no call times out during a test. With -ttl, the peer is fit for nodes
// that fail: it has that TTL, and the usual node timeout and restart guard.
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
)

func main() {
	ctx := context.Background()
	var ttl time.Duration
	flag.DurationVar(&ttl, "ttl", 0, "of every lock")
	cluster := flag.Bool("cluster", false, "the servers are one Cluster")
	var options []redlock.AcquireOption // of every acquire
	flag.Func("permits", "of every key", func(text string) error {
		n, err := strconv.Atoi(text)
		options = append(options, redlock.Permits(n))
		return err
	})
	flag.Func("min-hold", "of every lock", func(text string) error {
		d, err := time.ParseDuration(text)
		options = append(options, redlock.MinHold(d))
		return err
	})
	flag.BoolFunc("shared", "be a reader", func(string) error {
		options = append(options, redlock.Shared())
		return nil
	})
	flag.Parse()
	backoff, err := time.ParseDuration(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	settings := []redlock.Option{redlock.WithFencing(), redlock.WithBackoff(time.Millisecond, backoff)}
	if ttl == 0 {
		ttl = time.Hour
		settings = append(settings, redlock.WithNodeTimeout(30*time.Second), redlock.WithRestartGuard(redlock.GuardOff))
	}
	locker, err := open(*cluster, flag.Args()[1:], settings)
	if err != nil {
		log.Fatal(err)
	}
	// Lockers agree on the gate only after they have met all nodes.
	if _, err := locker.Check(ctx); err != nil {
		log.Fatal(err)
	}
	var lock *redlock.Lock
	for requests := bufio.NewScanner(os.Stdin); requests.Scan(); {
		switch words := strings.Fields(requests.Text()); words[0] {
		case "try":
			lock, err = locker.TryAcquire(ctx, words[1], ttl, options...)
		case "acquire":
			lock, err = locker.Acquire(ctx, words[1], ttl, append(options, redlock.Wait(time.Hour))...)
		case "resume":
			lock, err = locker.Resume(ctx, words[1], words[2], ttl)
		case "err":
			err = lock.Err()
		case "release":
			err = lock.Release(ctx)
		}
		switch {
		case err == nil:
			fmt.Println("ok", lock.Fence(), lock.Token())
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("held")
		default:
			fmt.Println(err)
		}
	}
}

func open(cluster bool, servers []string, settings []redlock.Option) (*redlock.Locker, error) {
	if !cluster {
		return redlock.Open(servers, settings...)
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: servers})
	return redlock.New([]redis.UniversalClient{client}, settings...)
}
