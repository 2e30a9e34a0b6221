package main

import (
	"context"
	"math/rand"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// compactMax: so long at most from one compaction to the next.
const compactMax = 500 * time.Millisecond

// compaction is one that was asked for. Without an answer it may be done at any time after its call.
type compaction struct {
	revision     int64
	call, back   int64
	acknowledged bool
}

type compactions []compaction

// mayHaveTaken tells whether a compaction above the revision had been asked for by then.
func (all compactions) mayHaveTaken(revision, by int64) bool {
	return slices.ContainsFunc(all, func(c compaction) bool { return c.revision > revision && c.call <= by })
}

// haveTaken tells whether a compaction above the revision had been acknowledged before then.
func (all compactions) haveTaken(revision, before int64) bool {
	return slices.ContainsFunc(all, func(c compaction) bool { return c.revision > revision && c.acknowledged && c.back < before })
}

// wereAsked tells whether a compaction at just this revision had been asked for by then.
func (all compactions) wereAsked(revision, by int64) bool {
	return slices.ContainsFunc(all, func(c compaction) bool { return c.revision == revision && c.call <= by })
}

type compactor struct {
	now func() int64
	// latest is the revision that it asked for last: reads aim at it.
	latest atomic.Int64
	done   compactions
}

// work compacts now and then, through any member. It never goes beyond what all watchers have seen: the history has to stay whole.
func (c *compactor) work(working context.Context, members []*clientv3.Client, watchers []*watcher, seed int64) {
	random := rand.New(rand.NewSource(seed))
	for ; working.Err() == nil; time.Sleep(time.Duration(random.Int63n(int64(compactMax)))) {
		// Half of them as close as can be, to overtake watches that are on their way.
		revision := seenByAll(watchers) - random.Int63n(2)*random.Int63n(pastMax)
		if revision <= max(1, c.latest.Load()) {
			continue
		}
		var options []clientv3.CompactOption
		if random.Intn(3) == 0 {
			options = append(options, clientv3.WithCompactPhysical())
		}
		c.compact(members[random.Intn(len(members))], revision, options)
	}
}

func (c *compactor) compact(client *clientv3.Client, revision int64, options []clientv3.CompactOption) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	c.latest.Store(revision)
	call := c.now()
	_, err := client.Compact(ctx, revision, options...)
	c.done = append(c.done, compaction{revision, call, c.now(), err == nil})
}

func seenByAll(watchers []*watcher) int64 {
	seen := watchers[0].last()
	for _, w := range watchers {
		seen = min(seen, w.last())
	}
	return seen
}
