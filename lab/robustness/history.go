package main

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// history is what all watchers saw.
type history struct {
	first, last int64
	// versions of each key, oldest first; a deletion has no value and its revision.
	versions map[string][]*mvccpb.KeyValue
	// seenAt: when the first watcher saw the revision.
	seenAt map[int64]int64
	// revisions by the names of what was written there.
	names map[string]int64
	// changes of each revision.
	changes map[int64][]*clientv3.Event
	// foreign: revisions at which somebody else wrote keys that are not ours.
	foreign map[int64]bool
	// compactions that were asked for. No watcher sees them.
	compactions compactions
}

type complaints []string

func (c *complaints) add(format string, values ...any) {
	// The first ones say it all.
	if len(*c) < 20 {
		*c = append(*c, fmt.Sprintf(format, values...))
	}
}

// readHistory takes the events of one watcher apart, and compares all others with them.
func readHistory(watchers []*watcher, last int64, wrong *complaints) *history {
	h := &history{first: 2, last: last, versions: map[string][]*mvccpb.KeyValue{}, seenAt: map[int64]int64{},
		names: map[string]int64{}, changes: map[int64][]*clientv3.Event{}, foreign: map[int64]bool{}}
	// Leases end and a liar writes after the end, too, and not every watcher has waited for that.
	for _, w := range watchers {
		if beyond := slices.IndexFunc(w.events, func(e *clientv3.Event) bool { return e.Kv.ModRevision > last }); beyond >= 0 {
			w.events = w.events[:beyond]
		}
	}
	reference := watchers[0]
	for _, w := range watchers {
		checkOrder(w, last, wrong)
		if len(w.events) != len(reference.events) {
			wrong.add("%s saw %d changes, %s %d", w.name, len(w.events), reference.name, len(reference.events))
		}
		for i, event := range w.events {
			revision := event.Kv.ModRevision
			if at, ok := h.seenAt[revision]; !ok || w.at[i] < at {
				h.seenAt[revision] = w.at[i]
			}
			if i < len(reference.events) && !sameEvent(event, reference.events[i]) {
				wrong.add("change %d of %s is %v, of %s %v", i, w.name, event, reference.name, reference.events[i])
				break
			}
		}
	}
	for _, event := range reference.events {
		h.add(event, wrong)
	}
	return h
}

func checkOrder(w *watcher, last int64, wrong *complaints) {
	revision := int64(1)
	keys := map[string]bool{}
	for _, event := range w.events {
		next := event.Kv.ModRevision
		key := string(event.Kv.Key)
		switch {
		case next == revision && keys[key]:
			wrong.add("%s saw %s twice at revision %d", w.name, key, next)
		case next < revision || next > revision+1:
			wrong.add("%s saw revision %d after %d", w.name, next, revision)
		}
		if next != revision {
			keys = map[string]bool{}
		}
		keys[key] = true
		revision = next
	}
	if revision < last {
		wrong.add("%s saw changes up to revision %d of %d", w.name, revision, last)
	}
}

func sameEvent(a, b *clientv3.Event) bool {
	return a.Type == b.Type && sameKv(a.Kv, b.Kv) && sameKv(a.PrevKv, b.PrevKv)
}

func sameKv(a, b *mvccpb.KeyValue) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value) && a.ModRevision == b.ModRevision &&
		a.CreateRevision == b.CreateRevision && a.Version == b.Version && a.Lease == b.Lease
}

func (h *history) add(event *clientv3.Event, wrong *complaints) {
	kv := event.Kv
	key := string(kv.Key)
	if !strings.HasPrefix(key, ours) {
		h.foreign[kv.ModRevision] = true
	}
	before := h.at(key, kv.ModRevision-1)
	if !sameKv(before, event.PrevKv) {
		wrong.add("the change of %s at %d came with %v as what was there before, and that was %v", key, kv.ModRevision,
			event.PrevKv, before)
	}
	if event.Type == clientv3.EventTypeDelete {
		if before == nil {
			wrong.add("%s was deleted at %d and was not there", key, kv.ModRevision)
		}
	} else {
		version, created := int64(1), kv.ModRevision
		if before != nil {
			version, created = before.Version+1, before.CreateRevision
		}
		if kv.Version != version || kv.CreateRevision != created {
			wrong.add("%s at %d has version %d and was created at %d, not %d and %d", key, kv.ModRevision, kv.Version,
				kv.CreateRevision, version, created)
		}
		name := string(kv.Value)
		if at, ok := h.names[name]; ok && at != kv.ModRevision && !h.foreign[kv.ModRevision] {
			wrong.add("%s was written at %d and again at %d", name, at, kv.ModRevision)
		}
		if !h.foreign[kv.ModRevision] {
			h.names[name] = kv.ModRevision
		}
	}
	h.versions[key] = append(h.versions[key], kv)
	h.changes[kv.ModRevision] = append(h.changes[kv.ModRevision], event)
}

// at is the key as it was at a revision, or nil.
func (h *history) at(key string, revision int64) *mvccpb.KeyValue {
	versions := h.versions[key]
	after := sort.Search(len(versions), func(i int) bool { return versions[i].ModRevision > revision })
	if after == 0 || versions[after-1].Version == 0 {
		return nil
	}
	return versions[after-1]
}
