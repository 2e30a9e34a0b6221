package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const a, b = ours + "a", ours + "b"

var onlyA, all = span{a, false}, span{ours, true}

// story is what one client and one watcher saw of a store that a test plays. Each request takes a second.
type story struct {
	worker      worker
	watcher     watcher
	others      []*watcher
	compactions compactions
	keys        map[string]*mvccpb.KeyValue
	revision    int64
	now         int64
}

// change: a deletion has no value.
type change struct {
	key, value string
	lease      int64
}

// store makes a revision of these changes.
func (s *story) store(changes ...change) {
	s.revision++
	for _, c := range changes {
		before := s.keys[c.key]
		kv := &mvccpb.KeyValue{Key: []byte(c.key), ModRevision: s.revision}
		event := &clientv3.Event{Type: clientv3.EventTypeDelete, Kv: kv, PrevKv: before}
		delete(s.keys, c.key)
		if c.value != "" {
			event.Type, s.keys[c.key] = clientv3.EventTypePut, kv
			kv.Value, kv.Lease, kv.Version, kv.CreateRevision = []byte(c.value), c.lease, 1, s.revision
			if before != nil {
				kv.Version, kv.CreateRevision = before.Version+1, before.CreateRevision
			}
		}
		s.watcher.events = append(s.watcher.events, event)
		s.watcher.at = append(s.watcher.at, s.now+int64(time.Second)/2)
	}
}

// ask notes a request, for which the store makes these changes.
func (s *story) ask(op operation, changes ...change) {
	if len(changes) > 0 {
		s.store(changes...)
	}
	if op.revision == 0 && !op.refused {
		op.revision, op.wrote = s.revision, op.name != ""
	}
	op.call, op.back = s.now+1, s.now+int64(time.Second)
	s.now = op.back
	s.worker.done = append(s.worker.done, op)
}

// threePuts changes a at the revisions 3 to 5, and gives all events: those of a and b at 2, and these.
func (s *story) threePuts() []*clientv3.Event {
	for _, name := range []string{"1", "2", "3"} {
		s.ask(operation{name: name, puts: []string{a}}, change{a, name, 0})
	}
	return s.watcher.events
}

// watched notes a short watch that saw these of the events so far.
func (s *story) watched(watch shortWatch, seen ...int) *shortWatch {
	if watch.earliest == 0 {
		watch.earliest = watch.start
	}
	for _, i := range seen {
		event := s.watcher.events[i]
		watch.events = append(watch.events, &clientv3.Event{Type: event.Type, Kv: event.Kv})
		watch.at = append(watch.at, s.now)
		if watch.prevKv {
			watch.events[len(watch.events)-1].PrevKv = event.PrevKv
		}
	}
	s.worker.watches = append(s.worker.watches, &watch)
	return &watch
}

// answer is that of a range read, or with deletes of a DeleteRange.
func answer(of span, deletes bool, kvs ...*mvccpb.KeyValue) operation {
	return operation{ranged: &ranged{span: of, deletes: deletes, kvs: kvs, count: int64(len(kvs))}}
}

// deleted notes a DeleteRange that was answered with these keys, and for which the store makes these changes.
func (s *story) deleted(of span, kvs []*mvccpb.KeyValue, changes ...change) {
	op := answer(of, true, kvs...)
	op.wrote, op.revision = true, s.revision+1
	s.ask(op, changes...)
}

// unanswered notes a DeleteRange that got no answer.
func (s *story) unanswered(of span) {
	op := answer(of, true)
	op.call, op.back = s.now, s.now
	s.worker.done = append(s.worker.done, op)
}

// judge begins with a and b, of revision 2 and with the lease 7.
func judge(play func(s *story)) report {
	s := &story{keys: map[string]*mvccpb.KeyValue{}, revision: 1}
	s.ask(operation{name: "0", puts: []string{a, b}, lease: 7}, change{a, "0", 7}, change{b, "0", 7})
	play(s)
	return check([]*worker{&s.worker}, append([]*watcher{&s.watcher}, s.others...), s.compactions, s.revision, s.now)
}

func TestRightHistoryPasses(t *testing.T) {
	result := judge(func(s *story) {
		s.ask(operation{key: a, found: s.keys[a], compared: new(int64(0))})
		s.store(change{key: a}, change{key: b})
		s.worker.ended = []revocation{{7, s.revision}}
		s.ask(operation{name: "1", key: a, puts: []string{a}, compared: new(int64(0))}, change{a, "1", 0})
		s.ask(operation{name: "2", puts: []string{marker}, deletes: b}, change{marker, "2", 0})
		s.ask(operation{name: "3", puts: []string{marker}, deletes: a}, change{key: a}, change{marker, "3", 0})
		s.now += int64(9 * time.Second)
	})
	if len(result.Violations) > 0 || result.Expired != 1 || result.LongestMs != 9000 {
		t.Fatalf("%+v", result)
	}
}

func TestRightRangesAndWatchesPass(t *testing.T) {
	result := judge(func(s *story) {
		s.threePuts()
		s.ask(answer(all, false, s.keys[a], s.keys[b]))
		s.deleted(all, []*mvccpb.KeyValue{s.keys[a], s.keys[b]}, change{key: a}, change{key: b})
		s.ask(answer(all, true))
		s.watched(shortWatch{span: all, start: 1, prevKv: true, resumed: 1}, 0, 1, 2, 3, 4, 5, 6)
		s.watched(shortWatch{span: onlyA, start: 4, noDelete: true}, 3)
		s.watched(shortWatch{span: onlyA, start: 2, noPut: true}, 5)
		s.watched(shortWatch{span: onlyA, earliest: 3, start: 5}, 3, 4)
		s.watched(shortWatch{span: onlyA, start: 7, progress: 7})
	})
	if len(result.Violations) > 0 || result.Resumed != 1 || result.Progressed != 1 || result.Watches != 5 || result.WatchEvents != 11 {
		t.Fatalf("%+v", result)
	}
}

func TestDeletesWithoutAnAnswerMayBeDone(t *testing.T) {
	result := judge(func(s *story) {
		s.deleted(span{b, false}, []*mvccpb.KeyValue{s.keys[b]}, change{key: b})
		s.threePuts()
		s.unanswered(all)
		s.unanswered(onlyA)
		s.store(change{key: a})
		s.ask(operation{name: "4", puts: []string{a, b}}, change{a, "4", 0}, change{b, "4", 0})
		s.store(change{key: a}, change{key: b})
	})
	if len(result.Violations) > 0 {
		t.Fatal(result.Violations)
	}
}

func TestARunThatTriedTooLittleFails(t *testing.T) {
	if said := untried(report{Watches: 1}); len(said) != 8 {
		t.Error(said)
	}
	result := report{WatchEvents: 1, Progressed: 1, Compactions: 1, CompactedWatches: 1, CompactedReads: 1, PastReads: 1, Streams: 1}
	if said := untried(result); !slices.Equal(said, complaints{"no watch was resumed"}) {
		t.Error(said)
	}
}

func TestWhatComesAfterTheEndDoesNotCount(t *testing.T) {
	s := &story{keys: map[string]*mvccpb.KeyValue{}, revision: 1}
	s.ask(operation{name: "0", puts: []string{a}}, change{a, "0", 0})
	slow := &watcher{events: s.watcher.events, at: s.watcher.at}
	s.store(change{"of a liar", "1", 0})
	if result := check([]*worker{&s.worker}, []*watcher{&s.watcher, slow}, nil, 2, s.now); len(result.Violations) > 0 {
		t.Fatal(result.Violations)
	}
}

func TestManyRequestsAtOnceAreJudgedSoon(t *testing.T) {
	result := judge(func(s *story) {
		old := s.keys[a]
		s.ask(operation{name: "1", key: a, puts: []string{a}}, change{a, "1", 0})
		for range 40 {
			s.ask(operation{key: a, found: s.keys[a]})
		}
		s.ask(operation{key: a, found: old, revision: 2})
		for i := range s.worker.done {
			s.worker.done[i].back = s.now
		}
	})
	if len(result.Violations) > 0 {
		t.Fatal(result.Violations)
	}
}

func TestAStoreThatNeverAnswersFails(t *testing.T) {
	result := check(nil, []*watcher{{}}, nil, 1, int64(25*time.Second))
	if len(result.Violations) != 1 || result.LongestMs != 25_000 {
		t.Fatalf("%+v", result)
	}
}

// Each case comes after threePuts and these compactions: at 3 acknowledged, at 4 without an answer, at 5 only later.
func TestWhatCompactionsExcuseAndWhatNot(t *testing.T) {
	refused := func(r ranged) func(s *story) {
		return func(s *story) { s.worker.done = append(s.worker.done, operation{call: s.now, back: s.now, ranged: &r}) }
	}
	finds := func(past int64, event int) func(s *story) {
		return func(s *story) {
			op := answer(onlyA, false, s.watcher.events[event].Kv)
			op.ranged.past = past
			s.ask(op)
		}
	}
	ended := func(start, told, needed int64, seen ...int) func(s *story) {
		return func(s *story) {
			s.watched(shortWatch{span: onlyA, start: start, overtaken: &overtaken{told, s.now, needed}}, seen...)
		}
	}
	prevKv := func(of int, kv *mvccpb.KeyValue) func(s *story) {
		return func(s *story) {
			s.watched(shortWatch{span: onlyA, start: 4, prevKv: true}, 3, 4).events[of].PrevKv = kv
		}
	}
	gone := rpctypes.ErrCompacted
	for name, each := range map[string]struct {
		play func(s *story)
		// said is empty where all is right.
		said string
	}{
		"a read at the compact revision":            {finds(3, 2), ""},
		"a read of what is compacted":               {finds(2, 0), "was answered after"},
		"a read of the past that finds the present": {finds(4, 4), "and held"},
		"a refusal of what may be compacted":        {refused(ranged{past: 3, err: gone}), ""},
		"a refusal too soon":                        {refused(ranged{past: 4, err: gone}), "refused as compacted"},
		"a refusal of the present":                  {refused(ranged{known: 3, err: gone}), "refused as compacted"},
		"a stream that is overtaken":                {refused(ranged{known: 3, streamed: true, err: gone}), ""},
		"a stream that nothing overtook":            {refused(ranged{known: 4, streamed: true, err: gone}), "refused as compacted"},
		"a stream without a header":                 {refused(ranged{streamed: true, err: errNoHeader}), "without a revision"},
		"a past that is called future":              {refused(ranged{past: 4, err: rpctypes.ErrFutureRev}), "future revision"},
		"a watch that is overtaken":                 {ended(2, 4, 3, 0), ""},
		"a watch ended at the compact revision":     {ended(4, 4, 4), "needed nothing before"},
		"a watch ended too soon":                    {ended(4, 5, 4), "nobody had asked"},
		"a compact revision that is made up":        {ended(1, 2, 1), "nobody had asked"},
		"a watch that skips what is compacted":      {ended(2, 4, 2, 2), "as change 0"},
		"no prev_kv at the compact revision":        {prevKv(0, nil), ""},
		"no prev_kv above it":                       {prevKv(1, nil), "as change 1"},
		"a wrong prev_kv at the compact revision":   {prevKv(0, &mvccpb.KeyValue{}), "as change 0"},
	} {
		said := strings.Join(judge(func(s *story) {
			s.threePuts()
			later := s.now + int64(time.Minute)
			s.compactions = compactions{{3, s.now, s.now, true}, {4, s.now, s.now, false}, {5, later, later, true}}
			each.play(s)
		}).Violations, "\n")
		if !strings.Contains(said, each.said) || each.said == "" && said != "" {
			t.Errorf("%s: wanted %q, got %q", name, each.said, said)
		}
	}
}

func TestHashesAreComparedAtOneCompaction(t *testing.T) {
	for other, wanted := range map[hashed]string{{"b", 1, 3}: "", {"b", 2, 3}: "states of members", {"b", 2, 4}: "stay compacted"} {
		said := strings.Join(checkHashes([]hashed{{"a", 1, 3}, other}, 5), "")
		if !strings.Contains(said, wanted) || wanted == "" && said != "" {
			t.Errorf("wanted %q, got %q", wanted, said)
		}
	}
}

func TestEachMistakeIsFound(t *testing.T) {
	put := operation{name: "1", key: a, puts: []string{a}}
	watchSees := func(watch shortWatch, seen ...int) func(s *story) {
		return func(s *story) {
			s.threePuts()
			s.watched(watch, seen...)
		}
	}
	resumed := shortWatch{span: onlyA, start: 3, resumed: 1}
	for name, mistake := range map[string]struct {
		play func(s *story)
		said string
	}{
		"a lost write":    {func(s *story) { s.ask(put) }, "is not there"},
		"the wrong key":   {func(s *story) { s.ask(put, change{b, "1", 0}) }, "was asked to do"},
		"the wrong lease": {func(s *story) { s.ask(put, change{a, "1", 7}) }, "was asked to do"},
		"half a transaction": {func(s *story) {
			s.ask(operation{name: "1", puts: []string{a, b}}, change{a, "1", 0})
		}, "was asked to do"},
		"a deletion of nothing": {func(s *story) {
			s.ask(operation{name: "1", puts: []string{marker}, deletes: a}, change{marker, "1", 0})
		}, "was asked to do"},
		"a lost update": {func(s *story) {
			s.ask(operation{name: "1", key: a, puts: []string{a}, compared: new(int64(0))}, change{a, "1", 0})
		}, "came out true"},
		"a compare that should hold": {func(s *story) {
			s.ask(operation{key: a, found: s.keys[a], compared: new(int64(2))})
		}, "came out false"},
		"a refused write that is done": {func(s *story) {
			s.ask(operation{name: "1", refused: true}, change{a, "1", 0})
		}, "was refused"},
		"a stale read": {func(s *story) {
			old := s.keys[a]
			s.ask(put, change{a, "1", 0})
			s.ask(operation{key: a, found: old, revision: 2})
		}, "fit no order"},
		"half a lease ends":  {func(s *story) { s.store(change{key: a}) }, "nobody has asked"},
		"a revoked key left": {func(s *story) { s.worker.ended = []revocation{{7, 2}} }, "was revoked"},
		"a gap in a watch": {func(s *story) {
			s.revision++
			s.ask(put, change{a, "1", 0})
		}, "saw revision 4 after 2"},
		"a double in a watch": {func(s *story) {
			s.watcher.events, s.watcher.at = append(s.watcher.events, s.watcher.events[1]), append(s.watcher.at, s.now)
		}, "twice at revision 2"},
		"a watch in the wrong order": {func(s *story) { slices.Reverse(s.threePuts()[2:4]) }, "saw revision 3 after 4"},
		"a wrong prev_kv": {func(s *story) {
			events := s.threePuts()
			events[4].PrevKv = events[2].Kv
		}, "as what was there before"},
		"watchers that differ": {func(s *story) {
			other := &watcher{name: "another", events: slices.Clone(s.watcher.events), at: s.watcher.at}
			slices.Reverse(other.events)
			s.others = append(s.others, other)
		}, "change 0 of another"},
		"a resumed watch that skips":        {watchSees(resumed, 2, 4), "as change 1"},
		"a resumed watch that repeats":      {watchSees(resumed, 2, 3, 3, 4), "as change 2"},
		"a short watch in the wrong order":  {watchSees(resumed, 3, 2, 4), "as change 0"},
		"a watch that starts late":          {watchSees(resumed, 3, 4), "as change 0"},
		"a watch that starts early":         {watchSees(resumed, 0, 2), "as change 0"},
		"a watch from now that starts late": {watchSees(shortWatch{span: onlyA, earliest: 2, start: 3}, 3), "as change 0"},
		"progress before an event":          {watchSees(shortWatch{span: onlyA, start: 3, progress: 4}, 2), "as change 1"},
		"progress of a silent watch":        {watchSees(shortWatch{span: onlyA, start: 3, progress: 3}), "as change 0"},
		"a watch that is canceled":          {watchSees(shortWatch{span: onlyA, start: 3, canceled: "no"}), "was canceled"},
		"a watch of another key":            {watchSees(shortWatch{span: onlyA, start: 2}, 0, 1), "as change 1"},
		"half a revision in a watch":        {watchSees(shortWatch{span: all, start: 2}, 0), "as change 1"},
		"a filter that lets through":        {watchSees(shortWatch{span: onlyA, start: 3, noPut: true}, 2), "as change 0"},
		"a prev_kv that is missing": {func(s *story) {
			s.threePuts()
			s.watched(resumed, 2).prevKv = true
		}, "as change 0"},
		"a prev_kv that nobody asked for": {func(s *story) {
			s.threePuts()
			s.watched(shortWatch{span: onlyA, start: 3, prevKv: true}, 2).prevKv = false
		}, "as change 0"},
		"a range without a key":     {func(s *story) { s.ask(answer(all, false, s.keys[a])) }, "and held"},
		"a range with an old value": {func(s *story) { s.ask(answer(all, false, s.threePuts()[3].Kv, s.keys[b])) }, "and held"},
		"a stale range": {func(s *story) {
			op := answer(all, false, s.keys[a], s.keys[b])
			op.revision = 2
			s.threePuts()
			s.ask(op)
		}, "fit no order"},
		"a DeleteRange that finds nothing": {func(s *story) { s.ask(answer(onlyA, true)) }, "and held"},
		"a DeleteRange that leaves a key": {func(s *story) {
			s.deleted(all, []*mvccpb.KeyValue{s.keys[a], s.keys[b]}, change{key: a})
		}, "was asked to delete"},
		"a DeleteRange that takes too much": {func(s *story) {
			s.deleted(onlyA, []*mvccpb.KeyValue{s.keys[a]}, change{key: a}, change{key: b})
		}, "was asked to delete"},
		"a DeleteRange that is done twice": {func(s *story) {
			s.unanswered(onlyA)
			s.store(change{key: a})
			s.threePuts()
			s.store(change{key: a})
		}, "nobody has asked for the change at revision 7"},
	} {
		if said := strings.Join(judge(mistake.play).Violations, "\n"); !strings.Contains(said, mistake.said) {
			t.Errorf("%s: wanted %q, got %q", name, mistake.said, said)
		}
	}
}
