// Peer is a Locker driven over standard input. The tests build it with each version of the library,
// so it may use only the API that all of them have.
//
//	peer BACKOFF URL…
//
// A request is a line "try|acquire|resume|release KEY [TOKEN]". The reply is a line "ok FENCE TOKEN",
// "held", or the text of another error.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

const ttl = time.Hour // no lock expires during a test

var options []redlock.AcquireOption // of every acquire

func main() {
	ctx := context.Background()
	backoff, err := time.ParseDuration(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	locker, err := redlock.Open(os.Args[2:], redlock.WithFencing(), redlock.WithBackoff(time.Millisecond, backoff),
		redlock.WithNodeTimeout(30*time.Second), redlock.WithRestartGuard(redlock.GuardOff))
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
			lock, err = locker.Acquire(ctx, words[1], ttl, append(options, redlock.Wait(ttl))...)
		case "resume":
			lock, err = locker.Resume(ctx, words[1], words[2], ttl)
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
