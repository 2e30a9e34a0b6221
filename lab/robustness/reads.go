package main

import (
	"context"
	"errors"
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

var errNoHeader = errors.New("an answer without a revision")

// readRange reads at a past revision, or with 0 what is there now; half of the time by RangeStream.
func (w *worker) readRange(ctx context.Context, of span, past int64) {
	r := &ranged{span: of, past: past, known: w.known(), streamed: w.random.Intn(2) == 0}
	op := operation{client: w.id, call: w.now(), ranged: r}
	response, err := r.get(ctx, w.client)
	op.back = w.now()
	if r.err = err; err == nil && response.Header.GetRevision() == 0 {
		r.err = errNoHeader
	} else if err == nil {
		op.revision, r.kvs, r.count = response.Header.Revision, response.Kvs, response.Count
	}
	w.done = append(w.done, op)
}

func (r *ranged) get(ctx context.Context, client *clientv3.Client) (*clientv3.GetResponse, error) {
	options := r.options(clientv3.WithRev(r.past))
	if !r.streamed {
		return client.Get(ctx, r.key, options...)
	}
	stream, err := client.GetStream(ctx, r.key, options...)
	if err != nil {
		return nil, err
	}
	return clientv3.GetStreamToGetResponse(stream)
}

// known is the revision of the last answer that this client got.
func (w *worker) known() int64 {
	for _, op := range slices.Backward(w.done) {
		if op.revision > 0 {
			return op.revision
		}
	}
	return 1
}

// pastRevision is a recent one, or one at the edge of the latest compaction: a member that comes back must still know that edge.
func (w *worker) pastRevision() int64 {
	if w.random.Intn(2) == 0 {
		return max(1, w.known()-w.random.Int63n(pastMax))
	}
	return max(1, w.compactor.latest.Load()-w.random.Int63n(2))
}

func (r *ranged) isCompacted() bool { return errors.Is(r.err, rpctypes.ErrCompacted) }

// checkReadable: a read is refused if its revision is surely compacted, and only if it may be. What it found, checkRange looks at.
func checkReadable(h *history, op operation, wrong *complaints) {
	r := op.ranged
	needed := r.past
	if r.past == 0 && r.streamed {
		// A stream keeps to the revision at which it began, and a compaction may overtake that.
		needed = r.known
	}
	switch {
	case r.isCompacted() && (needed == 0 || !h.compactions.mayHaveTaken(needed, op.back)):
		wrong.add("the read of %v was refused as compacted, and nobody had asked for that", r)
	case op.revision > 0 && r.past > 0 && h.compactions.haveTaken(r.past, op.call):
		wrong.add("the read of %v was answered after a compaction above it was acknowledged", r)
	case errors.Is(r.err, rpctypes.ErrFutureRev), errors.Is(r.err, errNoHeader):
		// Only revisions that were there are asked for.
		wrong.add("the read of %v got: %v", r, r.err)
	}
}

func (result *report) countRead(op operation) {
	if op.ranged.isCompacted() {
		result.CompactedReads++
	}
	if op.revision > 0 && op.ranged.past > 0 {
		result.PastReads++
	}
	if op.revision > 0 && op.ranged.streamed {
		result.Streams++
	}
}
