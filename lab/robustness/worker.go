package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	keys = 8
	// marker gets the name of each write that would else leave none in the history: so it is found out whether a
	// write without an answer was done.
	marker = ours + "marker"
	// ours: what begins so is written by nobody else; a master that lies writes elsewhere, too.
	ours     = "robustness/"
	patience = 5 * time.Second
)

// operation is one request with its answer. Times are nanoseconds since the start.
type operation struct {
	client int
	call   int64
	back   int64
	// name is in the history once the operation has written; empty for what does not write.
	name string
	// puts are the keys that get the name, with this lease; deletes is a key that goes.
	puts    []string
	lease   int64
	deletes string
	// compared: it is to write if and only if its key has this mod revision; nil where it writes in any case.
	compared *int64
	// key and found: what a read saw; found is nil where there was nothing.
	key   string
	found *mvccpb.KeyValue
	// ranged: of a range read or a plain DeleteRange, which have neither name nor key.
	ranged *ranged
	// revision of the store at the answer; 0 without one.
	revision int64
	// wrote: what it wrote is in the history at its revision.
	wrote bool
	// refused: the answer was that its lease has ended, as leases do.
	refused bool
}

// revocation is a lease that was ended, with the revision of the answer.
type revocation struct{ lease, revision int64 }

type worker struct {
	id     int
	client *clientv3.Client
	// roams: it knows all members, and goes on at another one.
	roams  bool
	now    func() int64
	random *rand.Rand
	pause  time.Duration
	writes int
	seen   map[string]int64
	lease  clientv3.LeaseID
	done   []operation
	ended  []revocation
	// watches are written by watch alone, which runs beside work.
	watches []*shortWatch
	// compactor is shared by all.
	compactor *compactor
}

func newWorker(id int, client *clientv3.Client, now func() int64, c *compactor, s settings) *worker {
	random := rand.New(rand.NewSource(s.seed + int64(id)))
	return &worker{id: id, client: client, now: now, compactor: c, random: random, pause: s.pause, seen: map[string]int64{}}
}

func (w *worker) work(ctx context.Context) {
	defer w.client.Close()
	for ctx.Err() == nil {
		w.one()
		time.Sleep(time.Duration(w.random.Int63n(int64(w.pause))))
	}
}

func randomKey(random *rand.Rand) string { return fmt.Sprintf("%skey%d", ours, random.Intn(keys)) }

// randomSpan is a key, a key with those below it, or all of ours.
func randomSpan(random *rand.Rand) span {
	key := randomKey(random)
	return []span{{key, false}, {key, true}, {ours, true}}[random.Intn(3)]
}

func (w *worker) newName() string {
	w.writes++
	return fmt.Sprintf("%d.%d", w.id, w.writes)
}

func (w *worker) one() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	key := randomKey(w.random)
	switch choice := w.random.Intn(100); {
	case choice < 18:
		w.read(ctx, key)
	case choice < 27:
		w.readRange(ctx, span{randomSpan(w.random).key, true}, 0)
	case choice < 35:
		w.readRange(ctx, randomSpan(w.random), w.pastRevision())
	case choice < 60:
		name := w.newName()
		w.write(operation{name: name, puts: []string{key}}, func() (int64, error) {
			response, err := w.client.Put(ctx, key, name)
			return revisionOf(response, err), err
		})
	case choice < 75:
		w.compareAndPut(ctx, key)
	case choice < 80:
		w.deleteRange(ctx, span{key, w.random.Intn(2) == 0})
	case choice < 85:
		name := w.newName()
		w.write(operation{name: name, puts: []string{marker}, deletes: key}, func() (int64, error) {
			txn := w.client.Txn(ctx).Then(clientv3.OpDelete(key), clientv3.OpPut(marker, name))
			response, err := txn.Commit()
			return revisionOf(response, err), err
		})
	case choice < 92:
		name, other := w.newName(), key+"/other"
		w.write(operation{name: name, puts: []string{key, other}}, func() (int64, error) {
			txn := w.client.Txn(ctx).Then(clientv3.OpPut(key, name), clientv3.OpPut(other, name))
			response, err := txn.Commit()
			return revisionOf(response, err), err
		})
	default:
		w.leased(ctx)
	}
}

func revisionOf(response any, err error) int64 {
	if err != nil {
		return 0
	}
	switch r := response.(type) {
	case *clientv3.PutResponse:
		return r.Header.Revision
	case *clientv3.TxnResponse:
		return r.Header.Revision
	}
	panic("no response of a write")
}

func (w *worker) write(op operation, ask func() (int64, error)) {
	op.client, op.call = w.id, w.now()
	revision, err := ask()
	op.back = w.now()
	op.revision = revision
	op.wrote = err == nil
	op.refused = errors.Is(err, rpctypes.ErrLeaseNotFound)
	w.done = append(w.done, op)
}

func (w *worker) read(ctx context.Context, key string) {
	op := operation{client: w.id, call: w.now(), key: key}
	response, err := w.client.Get(ctx, key)
	op.back = w.now()
	if err == nil {
		op.revision = response.Header.Revision
		w.see(&op, response.Kvs)
	}
	w.done = append(w.done, op)
}

func (w *worker) see(op *operation, kvs []*mvccpb.KeyValue) {
	w.seen[op.key] = 0
	if len(kvs) > 0 {
		op.found = kvs[0]
		w.seen[op.key] = kvs[0].ModRevision
	}
}

// compareAndPut writes if the key is as this client saw it last, and else reads it.
func (w *worker) compareAndPut(ctx context.Context, key string) {
	seen := w.seen[key]
	op := operation{client: w.id, call: w.now(), name: w.newName(), key: key, puts: []string{key}, compared: &seen}
	response, err := w.client.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", seen)).
		Then(clientv3.OpPut(key, op.name)).
		Else(clientv3.OpGet(key)).
		Commit()
	op.back = w.now()
	if err == nil {
		op.revision = response.Header.Revision
		op.wrote = response.Succeeded
		if response.Succeeded {
			w.seen[key] = op.revision
		} else {
			op.name = ""
			w.see(&op, response.Responses[0].GetResponseRange().Kvs)
		}
	}
	w.done = append(w.done, op)
}

// leased writes a key that ends with a short lease, and now and then keeps that alive or ends it.
func (w *worker) leased(ctx context.Context) {
	switch {
	case w.lease == 0:
		if grant, err := w.client.Grant(ctx, 2+w.random.Int63n(4)); err == nil {
			w.lease = grant.ID
		}
	case w.random.Intn(3) == 0:
		if response, err := w.client.Revoke(ctx, w.lease); err == nil {
			w.ended = append(w.ended, revocation{int64(w.lease), response.Header.Revision})
		}
		w.lease = 0
	case w.random.Intn(2) == 0:
		if _, err := w.client.KeepAliveOnce(ctx, w.lease); err != nil {
			w.lease = 0
		}
	default:
		name, key, lease := w.newName(), randomKey(w.random)+"/leased", w.lease
		w.write(operation{name: name, puts: []string{key}, lease: int64(lease)}, func() (int64, error) {
			response, err := w.client.Put(ctx, key, name, clientv3.WithLease(lease))
			if err != nil {
				w.lease = 0
			}
			return revisionOf(response, err), err
		})
	}
}
