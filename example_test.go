package redlock_test

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/check"
	"github.com/redlock-go/redlock/internal/test/world"
)

// Open succeeds without servers, so a service calls Ping when it starts, and in its readiness probe.
func ExampleLocker_Ping() {
	nodes := startNodes(3) // yours: redis://10.0.0.1:6379 and so on
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()
	fmt.Println("at the start:", locker.Ping(context.Background()))

	nodes.stop()
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond) // Ping itself gives up after a second
	defer cancel()
	err = locker.Ping(ctx) // its text names each node, and what is wrong with it
	fmt.Println("in an outage, no quorum:", errors.Is(err, redlock.ErrNoQuorum))

	// Output:
	// at the start: <nil>
	// in an outage, no quorum: true
}

// A queue's handler charges an order once, although its message may be retried or arrive twice. It returns nil
// only if the order is paid, because nil acknowledges the message, and a worker that holds the lock may still die.
// So let the queue retry for longer than a charge and the TTL together. A lock does not remember finished work, so
// the handler looks at the order's own record, under the lock.
//
// The charge needs a time limit of its own, because the lock is renewed while it hangs. A real bank also needs an
// idempotency key, because a crash or a lost lock can come between a charge and its record.
func ExampleLocker_TryAcquire() {
	nodes := startNodes(3) // yours: redis://10.0.0.1:6379 and so on
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	charged := make(map[string]bool) // in your database
	handle := func(ctx context.Context, worker, order string, charge func(context.Context)) error {
		lock, err := locker.TryAcquire(ctx, "lock:order:"+order, 20*time.Second, redlock.AutoRenew())
		if err != nil {
			return err // also ErrHeld, so that the queue retries
		}
		defer lock.Release(ctx)
		// A deploy must not cancel the record of a charge, because the retry would charge again.
		ctx, cancel := lock.Context(context.WithoutCancel(ctx))
		defer cancel()

		if charged[order] {
			fmt.Println(worker, "skips: the order is paid")
			return nil
		}
		charge(ctx) // if yours fails, return its error here
		charged[order] = true
		return nil
	}

	deliver := func(worker string, charge func(context.Context)) { // stands for your queue
		if err := handle(context.Background(), worker, "4711", charge); err != nil {
			fmt.Println(worker, "asks for a retry; held:", errors.Is(err, redlock.ErrHeld))
		}
	}
	chargeAgain := func(context.Context) { fmt.Println("charged twice") }
	deliver("first worker", func(context.Context) {
		fmt.Println("first worker charges")
		deliver("second worker", chargeAgain) // a duplicate arrives meanwhile
	})
	deliver("second worker", chargeAgain) // and is retried

	// Output:
	// first worker charges
	// second worker asks for a retry; held: true
	// second worker skips: the order is paid
}

// A job that every instance of a service starts by the same schedule runs once.
//
// The key is kept for a minute, so an instance that starts late skips the job too, even if it has failed or SIGTERM has
// stopped it. After an hour, the ctx of a job that hangs ends. A crash keeps the key only for the TTL, so a late instance
// can then repeat the job.
//
// The instances come at the same moment, and may split the votes so that none of them has a
// quorum. Such a tie is settled: one of them gets the lock.
func ExampleScheduled() {
	nodes := startNodes(3)
	defer nodes.stop()

	instance := func(ctx context.Context, job func(context.Context) error) error {
		locker, err := redlock.Open(nodes.urls)
		if err != nil {
			return err
		}
		defer locker.Close()
		run := func(ctx context.Context, _ *redlock.Lock) error { return job(ctx) }
		return locker.TryDo(ctx, "lock:daily-report", 20*time.Second, run, redlock.Scheduled(time.Minute, time.Hour))
	}

	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM) // or a deploy would be like a crash
	defer stop()
	var instances sync.WaitGroup
	for range 3 {
		instances.Go(func() {
			err := instance(ctx, func(context.Context) error {
				fmt.Println("the report of the day")
				return nil
			})
			if errors.Is(err, redlock.ErrHeld) {
				fmt.Println("skipped: another instance has it")
			} else if err != nil {
				fmt.Println("alert:", err) // the job has failed here, or may have run nowhere
			}
		})
	}
	instances.Wait()

	// Unordered output:
	// the report of the day
	// skipped: another instance has it
	// skipped: another instance has it
}

// A long job runs under a short ttl: Do renews the lock while the job runs. The job looks at
// its context between two steps, and stops when the service shuts down or the lock is lost.
// Either way Do releases. A step that hangs would keep the lock, so add MaxHold if that can happen.
func ExampleLocker_Do() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx, shutDown := context.WithCancel(context.Background())
	defer shutDown()
	err = locker.Do(ctx, "lock:import", 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		for batch := 1; batch <= 1000; batch++ {
			if ctx.Err() != nil {
				return fmt.Errorf("stopped before batch %d: %w", batch, context.Cause(ctx))
			}
			fmt.Println("batch", batch)
			if batch == 2 {
				shutDown() // as a signal handler would
			}
		}
		return nil
	})
	fmt.Println(err)

	// The key is free again, long before its ttl.
	next, err := locker.TryAcquire(context.Background(), "lock:import", 20*time.Second)
	fmt.Println("free again:", err == nil)
	if err == nil {
		_ = next.Release(context.Background())
	}

	// Output:
	// batch 1
	// batch 2
	// stopped before batch 3: context canceled
	// free again: true
}

// When a majority of the nodes fails, no renewal succeeds, and the job is told before
// anyone else can have the key: its context ends with ErrLost as the cause.
func ExampleLocker_Do_lost() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	err = locker.Do(context.Background(), "lock:import", time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		for _, server := range nodes.servers[:2] {
			server.SetError("LOADING the data after a restart")
		}
		<-ctx.Done()
		fmt.Println("stopped because of the loss:", errors.Is(context.Cause(ctx), redlock.ErrLost))
		return nil
	})
	fmt.Println("Do says so too:", errors.Is(err, redlock.ErrLost))

	// Output:
	// stopped because of the loss: true
	// Do says so too: true
}

// A database transaction begins and commits inside Do, with the context that Do provides. If the
// lock is lost before the commit, database/sql rolls back. Never commit after Do has returned:
// the lock is released by then, and the next holder would read the old rows.
//
// A commit can still succeed after a loss, if it is already under way or if the process was paused
// just before it. ErrLost therefore does not prove a rollback, so if the call can be retried, let the
// transaction check whether its invoice exists. Lock.Fence shows how the database can refuse a late holder.
func ExampleLocker_Do_transaction() {
	db, err := sql.Open("pgx", "postgres:///shop") // import your database's driver
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = db.Close() }()
	locker, err := redlock.Open([]string{"127.0.0.1:6379"})
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	err = locker.Do(context.Background(), "lock:invoices", 20*time.Second, func(ctx context.Context, _ *redlock.Lock) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // does nothing after the commit

		var last int
		if err := tx.QueryRowContext(ctx, "SELECT COALESCE(MAX(number), 0) FROM invoices").Scan(&last); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO invoices (number) VALUES ($1)", last+1); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil {
		fmt.Println(err)
	}
}

// At most five exports run at a time, however many pods there are. Here the sixth is turned away.
// With Acquire or Do, it would wait for a free permit. A real export must stop when its Lock.Context ends.
func ExamplePermits() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	ctx := context.Background()
	for export := 1; export <= 6; export++ {
		lock, err := locker.TryAcquire(ctx, "lock:exports", 20*time.Second, redlock.Permits(5), redlock.AutoRenew())
		switch {
		case errors.Is(err, redlock.ErrHeld):
			fmt.Println("export", export, "is turned away")
		case err != nil:
			fmt.Println(err)
		default:
			defer func() { _ = lock.Release(ctx) }()
			fmt.Println("export", export, "runs")
		}
	}

	// Output:
	// export 1 runs
	// export 2 runs
	// export 3 runs
	// export 4 runs
	// export 5 runs
	// export 6 is turned away
}

// Any number of jobs may run, but none during the migration. Here the migration is turned away.
// With Do it would wait for the running jobs, and later jobs would wait for it. A real job must stop
// when its Lock.Context ends.
func ExampleShared() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	ctx := context.Background()
	for job := 1; job <= 2; job++ {
		lock, err := locker.TryAcquire(ctx, "lock:schema", 20*time.Second, redlock.Shared(), redlock.AutoRenew())
		if err != nil {
			fmt.Println(err)
			return
		}
		defer func() { _ = lock.Release(ctx) }()
		fmt.Println("job", job, "runs")
	}
	if _, err := locker.TryAcquire(ctx, "lock:schema", 20*time.Second); errors.Is(err, redlock.ErrHeld) {
		fmt.Println("the migration is turned away")
	}

	// Output:
	// job 1 runs
	// job 2 runs
	// the migration is turned away
}

// Identical workers divide three shards among themselves: each serves the shard with the number of
// its permit. A fourth worker would wait, and take over the shard of the first one that stops.
func ExampleLock_Permit() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	const shards = 3
	served := make(chan int, shards)
	serve := func(ctx context.Context, lock *redlock.Lock) error {
		served <- lock.Permit()
		<-ctx.Done() // until then, process the rows with id % shards == lock.Permit()
		return nil
	}
	ctx, shutDown := context.WithCancel(context.Background())
	tell := redlock.OnWait(func(reason error) { log.Println("serving no shard:", reason) })
	var workers sync.WaitGroup
	for range shards {
		workers.Go(func() {
			if err := locker.Lead(ctx, "lock:shards", 20*time.Second, serve, redlock.Permits(shards), tell); err != nil {
				fmt.Println(err)
			}
		})
	}
	for range shards {
		fmt.Println("serving shard", <-served)
	}
	shutDown()
	workers.Wait()

	// Unordered output:
	// serving shard 0
	// serving shard 1
	// serving shard 2
}

// A lease that its holder renews by hand. Every renewal sets the ttl anew, and is true or false
// for the caller; after a false one, Err tells a loss from an outage.
func ExampleLock_Renew() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx := context.Background()
	lock, err := locker.TryAcquire(ctx, "lock:leader", 30*time.Second)
	if err != nil {
		fmt.Println("not the leader:", err)
		return
	}
	defer lock.Release(ctx)

	renew := func() bool { return lock.Renew(ctx, 30*time.Second) == nil }
	fmt.Println("renewed:", renew())

	// An operator deletes the key by hand, and somebody else takes it on two nodes.
	for _, server := range nodes.servers[:2] {
		_ = server.Set("lock:leader", "somebody/else")
	}
	fmt.Println("renewed:", renew())
	if err := lock.Err(); err != nil {
		fmt.Println("lost:", errors.Is(err, redlock.ErrLost))
	} else {
		// Only an outage: the lock is held until lock.Until(), so renew again before that.
		fmt.Println("held for another", lock.Validity())
	}

	// Output:
	// renewed: true
	// renewed: false
	// lost: true
}

// Acquire waits for a held key until its context's deadline, or for the duration of Wait where
// there is none. When it gives up, the error says both that the key was held and that the
// context ended.
func ExampleLocker_Acquire() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx := context.Background()
	first, err := locker.Acquire(ctx, "lock:migration", 30*time.Second, redlock.AutoRenew())
	if err != nil {
		fmt.Println(err)
		return
	}

	impatient, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	_, err = locker.Acquire(impatient, "lock:migration", 30*time.Second, redlock.AutoRenew())
	fmt.Println("held:", errors.Is(err, redlock.ErrHeld))
	fmt.Println("out of time:", errors.Is(err, context.DeadlineExceeded))

	time.AfterFunc(50*time.Millisecond, func() { _ = first.Release(ctx) })
	second, err := locker.Acquire(ctx, "lock:migration", 30*time.Second, redlock.AutoRenew(), redlock.Wait(10*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer second.Release(ctx)
	fmt.Println("acquired after the release")

	// Output:
	// held: true
	// out of time: true
	// acquired after the release
}

// errors.Is tells what to do, errors.As (here errors.AsType) what each node said. Two of these
// nodes are replicas by mistake.
func ExampleQuorumError() {
	nodes := startNodes(3)
	defer nodes.stop()
	for _, server := range nodes.servers[1:] {
		server.SetError("READONLY You can't write against a read only replica.")
	}
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	_, err = locker.TryAcquire(context.Background(), "lock:orders", 10*time.Second)
	switch {
	case errors.Is(err, redlock.ErrHeld):
		fmt.Println("somebody else is at it: try again later")
	case errors.Is(err, redlock.ErrNoQuorum):
		fmt.Println("too few nodes: tell the operator")
	}
	if failure, ok := errors.AsType[*redlock.QuorumError](err); ok {
		fmt.Println("votes needed:", failure.Quorum, "failed:", failure.Failed)
		for i, node := range failure.Nodes { // node.Node is its host:port
			if answer, ok := errors.AsType[redis.Error](node.Err); ok { // it answered, but with an error
				fmt.Printf("node %d: %v\n", i+1, answer)
			}
		}
	}

	// Output:
	// too few nodes: tell the operator
	// votes needed: 2 failed: 2
	// node 2: READONLY You can't write against a read only replica.
	// node 3: READONLY You can't write against a read only replica.
}

// embedded nodes let the examples run without a server.
type embedded struct {
	servers []*miniredis.Miniredis
	urls    []string
}

func startNodes(n int) *embedded {
	e := new(embedded)
	for range n {
		server, err := miniredis.Run()
		if err != nil {
			panic(err)
		}
		server.ClockTTL(true) // keys expire by the clock, as they do on a real node
		e.servers = append(e.servers, server)
		e.urls = append(e.urls, "redis://"+server.Addr())
	}
	return e
}

func (e *embedded) stop() {
	for _, server := range e.servers {
		server.Close()
	}
}

// A deployment asks whether the nodes are fit for locks before it goes on.
func ExampleLocker_Check() {
	nodes := startNodes(1)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithNodeTimeout(2*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	report, err := locker.Check(context.Background())
	if err != nil {
		fmt.Println(err) // ctx ended, or the locker was closed
		return
	}
	critical := false
	for _, finding := range report.Findings { // the worst first
		critical = critical || finding.Severity == check.Critical
		fmt.Println(finding.Severity, finding.Code)
		log.Println(finding.Node, finding.Text) // where, and what to do
	}
	fmt.Println("fit for locks:", !critical) // this node reports no run_id, so a restart would go unnoticed

	// Output:
	// critical no-run-id
	// info single-node
	// info misses-flushes
	// fit for locks: false
}

// An operator asks who has a key and for how long, before anything is done about it. That changes
// nothing on the nodes; whether the key can be had, only an acquire tells.
func ExampleLocker_Inspect() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx := context.Background()
	who := func(key string) {
		state, err := locker.Inspect(ctx, key)
		switch {
		case errors.Is(err, redlock.ErrNoQuorum):
			fmt.Println(key, "is a riddle; what is known of it:")
			for i, node := range state.Nodes { // node.Node is its host:port
				fmt.Println("  node", i+1, "token:", node.Token != "", "error:", node.Err != nil)
			}
		case err != nil:
			fmt.Println(err)
		case state.Held:
			fmt.Println(key, "is held by", state.Owner, "for", state.TTL.Round(time.Minute))
		default:
			fmt.Println(key, "is not known to be held")
		}
	}

	who("lock:migration")
	lock, err := locker.TryAcquire(ctx, "lock:migration", 5*time.Minute, redlock.Owner("worker-7"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer lock.Release(ctx)
	who("lock:migration")

	for _, server := range nodes.servers[1:] {
		server.SetError("LOADING the data after a restart")
	}
	who("lock:migration")

	// Output:
	// lock:migration is not known to be held
	// lock:migration is held by worker-7 for 5m0s
	// lock:migration is a riddle; what is known of it:
	//   node 1 token: true error: false
	//   node 2 token: false error: true
	//   node 3 token: false error: true
}

// One replica of a Deployment does the work, the others are ready to follow. In Kubernetes no Lease
// object and no rights are needed. When a pod is deleted it gets SIGTERM: its ctx ends, it
// releases, and the next one leads a round trip later. When a node of Kubernetes dies, the next one
// leads after the TTL. A leader that hangs keeps the lock, so give each step a time limit.
//
// Three settings of the Deployment fit to this: terminationGracePeriodSeconds longer than a step of
// the work takes; a readiness probe that does not ask who leads; and the name of the pod as owner,
// for whoever looks at the key:
//
//	env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
func ExampleLocker_Lead() {
	nodes := startNodes(3) // yours: redis://redis-0.redis:6379 and so on
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithOwner("worker-7d9f-x2x4z")) // os.Getenv("POD")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx, shutDown := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer shutDown()
	err = locker.Lead(ctx, "lock:dispatcher", 15*time.Second, func(ctx context.Context, lock *redlock.Lock) error {
		fmt.Println(lock.Owner(), "leads")
		for step := 1; ctx.Err() == nil; step++ {
			fmt.Println("step", step)
			if step == 2 {
				shutDown() // as SIGTERM does
			}
		}
		return ctx.Err()
	}, redlock.OnWait(func(reason error) { log.Println("not leading:", reason) })) // Lead also waits through a wrong password
	fmt.Println("shut down:", err == nil)

	next, err := locker.TryAcquire(context.Background(), "lock:dispatcher", 15*time.Second)
	fmt.Println("free for the next leader:", err == nil)
	if err == nil {
		_ = next.Release(context.Background())
	}

	// Output:
	// worker-7d9f-x2x4z leads
	// step 1
	// step 2
	// shut down: true
	// free for the next leader: true
}

// A holder that was paused longer than its lock lasted writes when another one has written already.
// The resource, here a hash in Redis, refuses it: it compares fences in the same step as it writes. In SQL
// this step is
//
//	UPDATE account SET balance = ?, fence = ? WHERE id = ? AND fence <= ?
//
// which changes no row for a stale holder. If the new value depends on the old one, also store the fence when you
// read the row, as in docs/recipes.md.
func ExampleLock_Fence() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithFencing())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	store := startNodes(1) // where the guarded data are; any store that can compare and write in one step
	defer store.stop()
	options, _ := redis.ParseURL(store.urls[0])
	data := redis.NewClient(options)
	defer data.Close()
	write := redis.NewScript(`
		local seen = tonumber(redis.call('HGET', KEYS[1], 'fence') or '0')
		if tonumber(ARGV[1]) < seen then
			return 'refused'
		end
		redis.call('HSET', KEYS[1], 'fence', ARGV[1], 'balance', ARGV[2])
		return 'written'`)

	ctx := context.Background()
	late, err := locker.Acquire(ctx, "lock:account:1", 300*time.Millisecond)
	if err != nil {
		fmt.Println(err)
		return
	}
	<-late.Done() // as if this process had been paused here, and did not know

	next, err := locker.Acquire(ctx, "lock:account:1", 10*time.Second)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer next.Release(ctx)
	fmt.Println("next holder:", write.Run(ctx, data, []string{"account:1"}, next.Fence(), 200).Val())
	fmt.Println("late holder:", write.Run(ctx, data, []string{"account:1"}, late.Fence(), 100).Val())
	fmt.Println("balance:", data.HGet(ctx, "account:1", "balance").Val())

	// Output:
	// next holder: written
	// late holder: refused
	// balance: 200
}

// A resource inside the service, such as a file that all its workers write, asks a FenceGuard.
func ExampleFenceGuard() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls, redlock.WithFencing())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	var guard redlock.FenceGuard
	ctx := context.Background()
	var locks []*redlock.Lock
	for range 2 {
		lock, err := locker.TryAcquire(ctx, "report.csv", 10*time.Second)
		if err != nil {
			fmt.Println(err)
			return
		}
		locks = append(locks, lock)
		lock.Release(ctx)
	}
	fmt.Println(guard.Admit("report.csv", locks[1].Fence()))
	fmt.Println(guard.Admit("report.csv", locks[0].Fence())) // came first, and is late
	// Output:
	// true
	// false
}

// Money goes from one account to another under one lock on both. In whatever order two transfers name
// the accounts, they never wait for each other for good. A real transfer must stop when its Lock.Context ends, and
// check under the lock that it has not been made before.
func ExampleLocker_AcquireAll() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locker.Close()

	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	balance := map[string]int{"anna": 10, "bert": 10}
	transfer := func(from, to string, amount int) error {
		lock, err := locker.AcquireAll(ctx, []string{"lock:account:" + from, "lock:account:" + to}, 10*time.Second,
			redlock.AutoRenew(), redlock.Wait(2*time.Second)) // leaves the transfer most of ctx's time
		if err != nil {
			return err
		}
		defer lock.Release(ctx)
		balance[from] -= amount
		balance[to] += amount
		return nil
	}
	done := make(chan error)
	go func() { done <- transfer("anna", "bert", 3) }()
	go func() { done <- transfer("bert", "anna", 5) }()
	fmt.Println(<-done, <-done, balance["anna"], balance["bert"])
	// Output: <nil> <nil> 12 8
}

// A web service locks a video, and a queue's worker converts and unlocks it. A token serves once, so the worker
// acquires the key anew for a job that is retried, arrives twice, or has been queued for longer than the TTL. Other
// jobs may have run meanwhile, so it checks under the lock that neither this job nor a newer one is done.
//
// Let the queue retry for longer than a conversion and the TTL together. A crash or a lost lock can come between a
// conversion and its record, so converting again must do no harm.
func ExampleLock_Detach() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls) // the worker usually has its own, in another process
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	type job struct {
		Video, Token string
		Version      int
	}
	uploaded, converted := make(map[string]int), make(map[string]int) // versions, in your database
	submit := func(ctx context.Context, video string, enqueue func(job) error) error {
		lock, err := locker.TryAcquire(ctx, "lock:video:"+video, time.Minute)
		if err != nil {
			return err
		}
		defer func() { _ = lock.Release(ctx) }() // frees the key if the job could not be queued
		uploaded[video]++
		if err := enqueue(job{video, lock.Token(), uploaded[video]}); err != nil {
			return err
		}
		lock.Detach()
		return nil
	}
	work := func(ctx context.Context, j job, convert func(context.Context) error) error {
		key := "lock:video:" + j.Video
		options := []redlock.AcquireOption{redlock.AutoRenew(), redlock.MaxHold(time.Hour)}
		lock, err := locker.Resume(ctx, key, j.Token, time.Minute, options...)
		if errors.Is(err, redlock.ErrLost) {
			lock, err = locker.TryAcquire(ctx, key, time.Minute, options...)
		}
		if err != nil {
			return err // also ErrHeld, so that the queue retries
		}
		defer func() { _ = lock.Release(ctx) }()
		ctx, cancel := lock.Context(ctx)
		defer cancel()

		if converted[j.Video] >= j.Version {
			return nil
		}
		if err := convert(ctx); err != nil {
			return err
		}
		converted[j.Video] = j.Version
		return nil
	}

	ctx := context.Background()
	var queued job
	enqueue := func(j job) error { queued = j; return nil }
	if err := submit(ctx, "7", enqueue); err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("a second request is refused:", errors.Is(submit(ctx, "7", enqueue), redlock.ErrHeld))
	fail := func(context.Context) error { return errors.New("the disk is full") }
	convert := func(context.Context) error { fmt.Println("converting"); return nil }
	fmt.Println("first try:", work(ctx, queued, fail))
	fmt.Println("retry:", work(ctx, queued, convert))
	fmt.Println("duplicate:", work(ctx, queued, convert))
	// Output:
	// a second request is refused: true
	// first try: the disk is full
	// converting
	// retry: <nil>
	// duplicate: <nil>
}

// A reminder is sent at most once an hour. A TTL of an hour would also keep a restarted node from voting for that long.
// A reminder that fails is not repeated within the hour either, but one whose process crashes can be.
func ExampleMinHold() {
	nodes := startNodes(3)
	defer nodes.stop()
	locker, err := redlock.Open(nodes.urls)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer func() { _ = locker.Close() }()

	remind := func(context.Context, *redlock.Lock) error {
		fmt.Println("reminded")
		return nil
	}
	for range 2 {
		err := locker.TryDo(context.Background(), "lock:remind:anna", 20*time.Second, remind, redlock.MinHold(time.Hour))
		if errors.Is(err, redlock.ErrHeld) {
			fmt.Println("too soon")
		} else if err != nil {
			fmt.Println(err)
		}
	}
	// Output:
	// reminded
	// too soon
}

func TestMain(m *testing.M) {
	if strconv.IntSize < 64 {
		flag.Parse()
		_ = flag.Set("test.skip", "^Example.*Fence") // see world.SkipOn32Bits
	}
	world.Main(m)
}
