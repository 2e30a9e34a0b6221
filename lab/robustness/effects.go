package main

import (
	"fmt"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// checkEffects holds the changes at a write's revision against what it asked for: all of that, and nothing else.
func checkEffects(h *history, op operation, wrong *complaints) {
	put := func(key, value string, lease int64) string {
		return fmt.Sprintf("put %s %s, lease %x", key, value, lease)
	}
	var asked, done []string
	for _, key := range op.puts {
		asked = append(asked, put(key, op.name, op.lease))
	}
	if h.at(op.deletes, op.revision-1) != nil {
		asked = append(asked, "delete "+op.deletes)
	}
	for _, event := range h.changes[op.revision] {
		if event.Type == clientv3.EventTypeDelete {
			done = append(done, "delete "+string(event.Kv.Key))
		} else {
			done = append(done, put(string(event.Kv.Key), string(event.Kv.Value), event.Kv.Lease))
		}
	}
	slices.Sort(asked)
	slices.Sort(done)
	if !slices.Equal(asked, done) {
		wrong.add("revision %d was asked to do %q and did %q", op.revision, asked, done)
	}
}

// checkCompare holds the branch that a transaction took against the key as it was just before.
func checkCompare(h *history, op operation, wrong *complaints) {
	if op.compared == nil {
		return
	}
	before := op.revision
	if op.wrote {
		before--
	}
	was := int64(0)
	if kv := h.at(op.key, before); kv != nil {
		was = kv.ModRevision
	}
	if op.wrote != (was == *op.compared) {
		wrong.add("at revision %d %s was of revision %d, and its compare with %d came out %v", before, op.key, was,
			*op.compared, op.wrote)
	}
}

// endsLease tells whether a revision deletes all keys of one lease, and does nothing else.
func endsLease(h *history, revision int64) bool {
	leases := map[int64]bool{}
	for _, event := range h.changes[revision] {
		before := h.at(string(event.Kv.Key), revision-1)
		if event.Type != clientv3.EventTypeDelete || before == nil || before.Lease == 0 {
			return false
		}
		if _, isLeft := keyOfLease(h, before.Lease, revision); isLeft {
			return false
		}
		leases[before.Lease] = true
	}
	return len(leases) == 1
}

// checkRevocation: no key has the lease when that is answered, nor in the end.
func checkRevocation(h *history, ended revocation, wrong *complaints) {
	for _, revision := range []int64{ended.revision, h.last} {
		if key, isLeft := keyOfLease(h, ended.lease, revision); isLeft {
			wrong.add("the lease %x was revoked by revision %d, and %s has it at %d", ended.lease, ended.revision, key, revision)
			return
		}
	}
}

func keyOfLease(h *history, lease, revision int64) (string, bool) {
	for key := range h.versions {
		if kv := h.at(key, revision); kv != nil && kv.Lease == lease {
			return key, true
		}
	}
	return "", false
}
