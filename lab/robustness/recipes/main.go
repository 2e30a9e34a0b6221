// Command recipes uses what etcd's client in Go builds on keys, leases and watches, with one client at each member:
// `recipes CACERT CERT KEY ENDPOINT...`. It prints a line for each recipe that goes wrong, and exits with 1 then.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
	"go.uber.org/zap"
)

const (
	turns    = 10
	patience = time.Minute
	// Whoever holds something keeps it for so long, so that another one would be seen beside it.
	held = 5 * time.Millisecond
)

type sessions []*concurrency.Session

// each does the same in all sessions at once, so many times.
func (all sessions) each(times int, do func(s *concurrency.Session) error) error {
	failures := make([]error, len(all))
	var done sync.WaitGroup
	for i, s := range all {
		done.Go(func() {
			for turn := 0; turn < times && failures[i] == nil; turn++ {
				failures[i] = do(s)
			}
		})
	}
	done.Wait()
	return errors.Join(failures...)
}

// room tells of two that hold what only one may.
type room struct{ inside atomic.Int32 }

func (r *room) hold(take, release func() error) error {
	if err := take(); err != nil {
		return err
	}
	isAlone := r.inside.Add(1) == 1
	time.Sleep(held)
	r.inside.Add(-1)
	if !isAlone {
		return errors.Join(errors.New("two hold it at once"), release())
	}
	return release()
}

func mutex(ctx context.Context, all sessions) error {
	var r room
	return all.each(turns, func(s *concurrency.Session) error {
		m := concurrency.NewMutex(s, "mutex")
		return r.hold(func() error { return m.Lock(ctx) }, func() error { return m.Unlock(ctx) })
	})
}

// abandonedMutex: a lock goes with the lease of a holder that says nothing more, and not before.
func abandonedMutex(ctx context.Context, all sessions) error {
	dying, err := concurrency.NewSession(all[0].Client(), concurrency.WithTTL(5))
	if err != nil {
		return err
	}
	if err := concurrency.NewMutex(dying, "abandoned").Lock(ctx); err != nil {
		return err
	}
	dying.Orphan()
	next := concurrency.NewMutex(all[1], "abandoned")
	if err := next.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		return fmt.Errorf("a lock that is held was tried: %v", err)
	}
	return next.Lock(ctx)
}

func election(ctx context.Context, all sessions) error {
	var r room
	return all.each(turns, func(s *concurrency.Session) error {
		e, name := concurrency.NewElection(s, "election"), fmt.Sprint(s.Lease())
		lead := func() error {
			if err := errors.Join(e.Campaign(ctx, ""), e.Proclaim(ctx, name)); err != nil {
				return err
			}
			looking, stop := context.WithCancel(ctx)
			defer stop()
			seen := <-concurrency.NewElection(all[0], "election").Observe(looking)
			if seen == nil || string(seen.Kvs[0].Value) != name {
				return errors.New("another leader is observed")
			}
			return nil
		}
		return r.hold(lead, func() error { return e.Resign(ctx) })
	})
}

// stm: all add to one number, and nothing is lost.
func stm(ctx context.Context, all sessions) error {
	err := all.each(turns, func(s *concurrency.Session) error {
		_, err := concurrency.NewSTM(s.Client(), func(memory concurrency.STM) error {
			sum, _ := strconv.Atoi(memory.Get("sum"))
			memory.Put("sum", strconv.Itoa(sum+1))
			return nil
		}, concurrency.WithAbortContext(ctx))
		return err
	})
	sum, unread := all[0].Client().Get(ctx, "sum")
	if err = errors.Join(err, unread); err == nil && string(sum.Kvs[0].Value) != strconv.Itoa(turns*len(all)) {
		return fmt.Errorf("the sum is %s", sum.Kvs[0].Value)
	}
	return err
}

func readersAndWriters(_ context.Context, all sessions) error {
	var writers room
	return all.each(turns, func(s *concurrency.Session) error {
		m := recipe.NewRWMutex(s, "rw")
		if err := errors.Join(writers.hold(m.Lock, m.Unlock), m.RLock()); err != nil {
			return err
		}
		time.Sleep(held)
		if writers.inside.Load() > 0 {
			return errors.New("a reader is beside a writer")
		}
		return m.RUnlock()
	})
}

// queue: what all put in comes out once.
func queue(_ context.Context, all sessions) error {
	var next atomic.Int32
	var lock sync.Mutex
	var taken []string
	err := all.each(turns, func(s *concurrency.Session) error {
		q := recipe.NewQueue(s.Client(), "queue")
		if err := q.Enqueue(fmt.Sprint(next.Add(1))); err != nil {
			return err
		}
		item, err := q.Dequeue()
		lock.Lock()
		defer lock.Unlock()
		taken = append(taken, item)
		return err
	})
	slices.Sort(taken)
	if err == nil && len(slices.Compact(taken)) != turns*len(all) {
		return errors.New("something came out twice")
	}
	return err
}

// barrier: nobody goes on before all have come.
func barrier(_ context.Context, all sessions) error {
	var called, come atomic.Int32
	return all.each(1, func(s *concurrency.Session) error {
		b := recipe.NewDoubleBarrier(s, "barrier", len(all))
		time.Sleep(time.Duration(called.Add(1)) * 20 * held)
		come.Add(1)
		if err := b.Enter(); err != nil {
			return err
		}
		if int(come.Load()) < len(all) {
			return errors.New("one went on too soon")
		}
		return b.Leave()
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	files := transport.TLSInfo{TrustedCAFile: os.Args[1], CertFile: os.Args[2], KeyFile: os.Args[3]}
	var all sessions
	for _, endpoint := range os.Args[4:] {
		config := clientv3.Config{Endpoints: []string{endpoint}, TLS: must(files.ClientConfig()), Logger: zap.NewNop()}
		all = append(all, must(concurrency.NewSession(must(clientv3.New(config)))))
	}
	exit := 0
	for name, use := range map[string]func(context.Context, sessions) error{
		"Mutex": mutex, "Mutex of a session that ends": abandonedMutex, "Election": election, "STM": stm,
		"RWMutex": readersAndWriters, "Queue": queue, "DoubleBarrier": barrier,
	} {
		// Not by a context: etcd's recipes take none.
		watchdog := time.AfterFunc(patience, func() {
			fmt.Printf("%s: not done within %v\n", name, patience)
			os.Exit(1)
		})
		if err := use(context.Background(), all); err != nil {
			fmt.Printf("%s: %v\n", name, err)
			exit = 1
		}
		watchdog.Stop()
	}
	os.Exit(exit)
}
