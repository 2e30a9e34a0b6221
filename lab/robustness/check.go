package main

import (
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// check finds out what became of requests without an answer, and whether all answers fit one order. The workers stopped at endedAt.
func check(workers []*worker, watchers []*watcher, asked compactions, last, endedAt int64) report {
	wrong := complaints{}
	h := readHistory(watchers, last, &wrong)
	h.compactions = asked
	result := report{Revisions: last}
	for _, c := range asked {
		if c.acknowledged {
			result.Compactions++
		}
	}
	owners := map[int64]bool{}
	var operations []porcupine.Operation
	var acknowledged []int64
	var open openDeletes
	for _, w := range workers {
		for _, ended := range w.ended {
			checkRevocation(h, ended, &wrong)
		}
		for _, s := range w.watches {
			checkWatch(h, s, &wrong)
			result.countWatch(s)
		}
		for _, op := range w.done {
			result.Asked++
			if w.roams {
				result.RoamingLongestMs = max(result.RoamingLongestMs, (op.back-op.call)/int64(time.Millisecond))
			}
			revision, written := h.names[op.name]
			if op.ranged != nil {
				// It has no name to be found by; checkRange looks at its revision.
				revision, written = op.revision, op.wrote
				checkReadable(h, op, &wrong)
				result.countRead(op)
			}
			switch {
			case op.wrote && !written:
				wrong.add("the write %s was acknowledged at revision %d and is not there", op.name, op.revision)
				continue
			case op.wrote && revision != op.revision:
				wrong.add("the write %s was acknowledged at revision %d and is at %d", op.name, op.revision, revision)
				continue
			case op.wrote:
				acknowledged = append(acknowledged, op.back)
			case op.refused && written:
				wrong.add("the write %s was refused and is at revision %d", op.name, revision)
				continue
			case op.name != "" && written:
				// Without an answer, and done: at the latest when somebody saw it.
				result.Unknown++
				op.wrote, op.revision, op.back = true, revision, h.seenAt[revision]
			case op.refused, op.ranged != nil && op.ranged.isCompacted():
				continue
			case op.revision == 0:
				result.Failed++
				if w.roams {
					result.RoamingFailed++
				}
				if op.ranged != nil && op.ranged.deletes {
					open = append(open, op)
				}
				continue
			}
			if op.wrote {
				owners[revision] = true
			}
			if op.ranged != nil {
				checkRange(h, op, &wrong)
			} else if op.wrote {
				checkEffects(h, op, &wrong)
			}
			checkCompare(h, op, &wrong)
			operations = append(operations, porcupine.Operation{
				ClientId: op.client, Input: op, Call: op.call, Output: op, Return: max(op.back, op.call)})
		}
	}
	operations = append(operations, unowned(h, owners, open, &result, &wrong)...)
	if answer := porcupine.CheckOperationsTimeout(modelOf(h, operations), operations, 5*time.Minute); answer != porcupine.Ok {
		wrong.add("the answers fit no order of the requests (porcupine: %s)", answer)
	}
	if len(acknowledged) == 0 {
		wrong.add("no write was acknowledged")
	}
	result.LongestMs = longestGap(append(acknowledged, 0, endedAt))
	result.Violations = wrong
	return result
}

// unowned gives an operation for each change that nobody of us has asked for in this way: the ends of leases, plain deletes
// without an answer, and the writes behind the end.
func unowned(h *history, owners map[int64]bool, open openDeletes, result *report, wrong *complaints) []porcupine.Operation {
	var operations []porcupine.Operation
	for revision := h.first; revision <= h.last; revision++ {
		if owners[revision] {
			continue
		}
		isEnd := h.at(marker, revision) != nil && h.at(marker, revision).ModRevision == revision
		if endsLease(h, revision) {
			result.Expired++
		} else if !isEnd && !h.foreign[revision] && !open.take(h, revision) {
			wrong.add("nobody has asked for the change at revision %d", revision)
		}
		op := operation{client: -1, revision: revision, wrote: true}
		operations = append(operations, porcupine.Operation{
			ClientId: int(1_000_000 + revision), Input: op, Call: 0, Output: op, Return: h.seenAt[revision]})
	}
	return operations
}

// place is the state of the model: the revision of the store, and how many have read it. What is in it then, the watchers have told.
type place struct {
	revision int64
	reads    int
}

// modelOf lets a write come only when all reads of the revision before are done, as they are in any order that fits. Else porcupine
// tries the write first, and all orders of what follows before it takes that back: with 24 clients that took more than 22 GB.
func modelOf(h *history, operations []porcupine.Operation) porcupine.Model {
	reads := map[int64]int{}
	for _, each := range operations {
		if op := each.Input.(operation); !op.wrote {
			reads[op.revision]++
		}
	}
	return porcupine.Model{
		Init: func() any { return place{revision: h.first - 1} },
		Step: func(state, input, _ any) (bool, any) {
			at, op := state.(place), input.(operation)
			if op.wrote {
				return op.revision == at.revision+1 && at.reads == reads[at.revision], place{revision: op.revision}
			}
			isRight := op.ranged != nil || sameKv(op.found, h.at(op.key, at.revision))
			return op.revision == at.revision && isRight, place{at.revision, at.reads + 1}
		},
	}
}

// longestGap is the longest time in milliseconds without an acknowledged write.
func longestGap(times []int64) int64 {
	slices.Sort(times)
	longest := int64(0)
	for i := 1; i < len(times); i++ {
		longest = max(longest, times[i]-times[i-1])
	}
	return longest / int64(time.Millisecond)
}
