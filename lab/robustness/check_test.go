package main

import (
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const a, b = ours + "a", ours + "b"

// story is what one client and one watcher saw of a store that a test plays. Each request takes a second.
type story struct {
	worker   worker
	watcher  watcher
	keys     map[string]*mvccpb.KeyValue
	revision int64
	now      int64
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

// judge begins with a and b, of revision 2 and with the lease 7.
func judge(play func(s *story)) report {
	s := &story{keys: map[string]*mvccpb.KeyValue{}, revision: 1}
	s.ask(operation{name: "0", puts: []string{a, b}, lease: 7}, change{a, "0", 7}, change{b, "0", 7})
	play(s)
	return check([]*worker{&s.worker}, []*watcher{&s.watcher}, s.revision, s.now)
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

func TestWhatComesAfterTheEndDoesNotCount(t *testing.T) {
	s := &story{keys: map[string]*mvccpb.KeyValue{}, revision: 1}
	s.ask(operation{name: "0", puts: []string{a}}, change{a, "0", 0})
	slow := &watcher{events: s.watcher.events, at: s.watcher.at}
	s.store(change{"of a liar", "1", 0})
	if result := check([]*worker{&s.worker}, []*watcher{&s.watcher, slow}, 2, s.now); len(result.Violations) > 0 {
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
	result := check(nil, []*watcher{{}}, 1, int64(25*time.Second))
	if len(result.Violations) != 1 || result.LongestMs != 25_000 {
		t.Fatalf("%+v", result)
	}
}

func TestEachMistakeIsFound(t *testing.T) {
	put := operation{name: "1", key: a, puts: []string{a}}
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
	} {
		if said := strings.Join(judge(mistake.play).Violations, "\n"); !strings.Contains(said, mistake.said) {
			t.Errorf("%s: wanted %q, got %q", name, mistake.said, said)
		}
	}
}
