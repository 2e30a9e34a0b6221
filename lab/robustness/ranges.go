package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// span is one key, or all that begin with it.
type span struct {
	key    string
	prefix bool
}

func (s span) has(key string) bool { return key == s.key || s.prefix && strings.HasPrefix(key, s.key) }

func (s span) options(more ...clientv3.OpOption) []clientv3.OpOption {
	if s.prefix {
		return append(more, clientv3.WithPrefix())
	}
	return more
}

// ranged is a range read or a plain DeleteRange, with the keys that it found or deleted, and how many it said they are.
type ranged struct {
	span
	deletes bool
	kvs     []*mvccpb.KeyValue
	count   int64
	// Of a read. past: the revision that it asked for, or 0. known: the store had got so far before it began.
	past, known int64
	streamed    bool
	err         error
}

func (r *ranged) String() string {
	return fmt.Sprintf("%+v (revision %d, streamed %v)", r.span, r.past, r.streamed)
}

// deleteRange is a read where there is nothing to delete.
func (w *worker) deleteRange(ctx context.Context, of span) {
	op := operation{client: w.id, call: w.now(), ranged: &ranged{span: of, deletes: true}}
	response, err := w.client.Delete(ctx, of.key, of.options(clientv3.WithPrevKV())...)
	op.back = w.now()
	if err == nil {
		op.revision, op.ranged.kvs, op.ranged.count = response.Header.Revision, response.PrevKvs, response.Deleted
		op.wrote = response.Deleted > 0
	}
	w.done = append(w.done, op)
}

// within is all of a span as it was at a revision, in the order of the keys.
func (h *history) within(of span, revision int64) []*mvccpb.KeyValue {
	var kvs []*mvccpb.KeyValue
	for key := range h.versions {
		if !of.has(key) {
			continue
		}
		if kv := h.at(key, revision); kv != nil {
			kvs = append(kvs, kv)
		}
	}
	slices.SortFunc(kvs, func(a, b *mvccpb.KeyValue) int { return slices.Compare(a.Key, b.Key) })
	return kvs
}

// checkRange holds the answer against the keys as they were at its revision, or the one that it asked for, or just before it deleted them.
func checkRange(h *history, op operation, wrong *complaints) {
	r, revision := op.ranged, op.revision
	if op.wrote {
		revision--
	} else if r.past > 0 {
		revision = r.past
	}
	if was := h.within(r.span, revision); r.count != int64(len(was)) || !slices.EqualFunc(r.kvs, was, sameKv) {
		wrong.add("the range %v at revision %d was answered with %d keys, %v, and held %v", r, revision, r.count, r.kvs, was)
	}
	if op.wrote && !empties(h, r.span, op.revision) {
		wrong.add("revision %d was asked to delete %+v and did %v", op.revision, r.span, h.changes[op.revision])
	}
}

// empties tells whether a revision deletes all keys of a span, and does nothing else.
func empties(h *history, of span, revision int64) bool {
	isOther := func(e *clientv3.Event) bool { return e.Type != clientv3.EventTypeDelete || !of.has(string(e.Kv.Key)) }
	changes := h.changes[revision]
	return len(changes) > 0 && !slices.ContainsFunc(changes, isOther) && len(h.within(of, revision)) == 0
}

// openDeletes got no answer. They leave no name in the history, so each may stand for one revision that looks like it.
type openDeletes []operation

// take uses one up for the revision, if one fits. Those of one key go first: a prefix may be all that fits a later revision.
func (open *openDeletes) take(h *history, revision int64) bool {
	for _, prefix := range []bool{false, true} {
		for i, op := range *open {
			if op.ranged.prefix == prefix && op.call <= h.seenAt[revision] && empties(h, op.ranged.span, revision) {
				*open = slices.Delete(*open, i, i+1)
				return true
			}
		}
	}
	return false
}
