// Shop is a web service that charges each order once, and each account one order at a time. Give it an address to
// listen on, and one server or three:
//
//	go run ./examples/shop 127.0.0.1:8080 127.0.0.1:6379
//	curl -X POST 127.0.0.1:8080/pay/anna/4711  # in another terminal
//
// A real bank also needs an idempotency key, because a crash or a lost lock can come between a charge and its record.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"
	"net/http"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/redlock-go/redlock"
)

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: shop ADDRESS SERVER...")
	}
	locker, err := redlock.Open(os.Args[2:]) // host:port, or redis://:password@host:port
	if err != nil {
		log.Fatal(err)
	}
	if err := locker.Ping(context.Background()); err != nil { // Open succeeds without servers, or with a wrong password
		log.Fatal(err)
	}
	http.HandleFunc("GET /ready", func(w http.ResponseWriter, r *http.Request) {
		if err := locker.Ping(r.Context()); err != nil {
			log.Print(err)
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	orders := new(ordersInMemory)
	http.HandleFunc("POST /pay/{account}/{order}", func(w http.ResponseWriter, r *http.Request) {
		err := pay(r.Context(), locker, orders, r.PathValue("account"), r.PathValue("order"))
		if err != nil {
			log.Printf("order %q: %v", r.PathValue("order"), err)
		}
		adviseRetry(w.Header(), err)
		status, text := answer(err)
		w.WriteHeader(status)
		_, _ = fmt.Fprintln(w, text) // the client may have hung up
	})
	if err := errors.Join(serve(os.Args[1]), locker.Close()); err != nil {
		log.Fatal(err)
	}
}

// serve returns after SIGTERM or Ctrl-C, once all requests are answered, so that a deploy cuts off no charge.
func serve(address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	server := &http.Server{
		Addr:        address,
		ReadTimeout: 5 * time.Second,  // or a stalled client would hold up Shutdown
		IdleTimeout: 15 * time.Minute, // or ReadTimeout would close connections that a load balancer is about to reuse
	}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		stop() // a second signal ends the process at once
		return server.Shutdown(context.Background())
	}
}

// Orders stands for the bank, and for the database that all instances share. Its methods must return when ctx ends.
type Orders interface {
	IsPaid(ctx context.Context, order string) (bool, error)
	Charge(ctx context.Context, order string) error // also marks the order as paid
}

func pay(ctx context.Context, locker *redlock.Locker, orders Orders, account, order string) error {
	return locker.Do(ctx, "lock:account:"+account, 20*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
		// A client that hangs up ends its wait for the lock. But it must not cut off its charge, because its retry would
		// begin a second one.
		ctx, cancel := lock.Context(context.WithoutCancel(ctx))
		defer cancel()
		if paid, err := orders.IsPaid(ctx, order); paid || err != nil {
			return err // a lock does not remember finished work
		}
		return orders.Charge(ctx, order) // ctx ends if the lock is lost
	}, redlock.Wait(500*time.Millisecond), redlock.MaxHold(time.Minute)) // or a charge that hangs would keep the account locked
}

func answer(err error) (status int, text string) {
	switch {
	case err == nil:
		return 200, "charged"
	case errors.Is(err, redlock.ErrHeld): // the function did not run
		return 409, "the account is busy: try again"
	case errors.Is(err, redlock.ErrNoQuorum): // the function did not run
		return 503, "not charged: try again"
	case errors.Is(err, redlock.ErrLost): // the function has run, at least in part
		return 500, "may have been charged: check before you retry"
	default: // the function has failed, or the call ended before it asked the nodes
		return 500, "failed"
	}
}

// adviseRetry tells the client when locks can be had again, if Redis has just restarted or failed over.
func adviseRetry(header http.Header, err error) {
	failure, ok := errors.AsType[*redlock.QuorumError](err)
	if ok && failure.PauseLeft > 0 {
		header.Set("Retry-After", fmt.Sprint(int(math.Ceil(failure.PauseLeft.Seconds()))))
	}
}

// ordersInMemory is enough for one instance.
type ordersInMemory struct{ paid sync.Map }

func (o *ordersInMemory) IsPaid(_ context.Context, order string) (bool, error) {
	_, paid := o.paid.Load(order)
	return paid, nil
}

func (o *ordersInMemory) Charge(ctx context.Context, order string) error {
	log.Print("charging ", order)
	select {
	case <-time.After(100 * time.Millisecond): // the bank has answered
		o.paid.Store(order, true)
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
