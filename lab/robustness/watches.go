package main

import (
	"context"
	"fmt"
	"math/rand"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// legMax: so long a short watch stays at one member at most.
	legMax = time.Second
	// pastMax: so many revisions back it may start.
	pastMax = 200
	// askMax: after so long at most it asks how far it is.
	askMax = legMax / 2
)

// shortWatch is a random watch, with all that it saw at one member after the other.
type shortWatch struct {
	span
	prevKv, noPut, noDelete bool
	// It starts at a revision from earliest to start. They differ only for a watch from now: etcd reads the revision that it
	// tells after the watch has begun, and its client asks for that revision again when it has lost the connection.
	earliest, start int64
	events          []*clientv3.Event
	// at: when each of them was seen.
	at []int64
	// resumed: how often it went on behind an event at another member, and saw more there.
	resumed int
	// progress: the last revision up to which a member said that it has had all.
	progress int64
	// canceled: why a member ended it, if not for a compaction. None may.
	canceled string
	// overtaken: a member ended it for a compaction.
	overtaken *overtaken
}

// overtaken is the compact revision that a watch was told, when, and the revision that it needed next.
type overtaken struct{ told, at, needed int64 }

// watch makes one short watch after the other, beside the worker's requests. All workers share the members' clients, so
// that watches come and go on one stream.
func (w *worker) watch(ctx context.Context, members []*clientv3.Client, seed int64) {
	random := rand.New(rand.NewSource(seed - 1 - int64(w.id)))
	for ctx.Err() == nil {
		filter := random.Intn(4)
		s := &shortWatch{span: randomSpan(random), prevKv: random.Intn(2) == 0, noPut: filter == 0, noDelete: filter == 1}
		back := int64(random.Intn(2) * (1 + random.Intn(pastMax)))
		at := random.Intn(len(members))
		for range 2 + random.Intn(3) {
			leg, cancel := context.WithTimeout(ctx, time.Duration(random.Int63n(int64(legMax))))
			member := members[at]
			asking := time.AfterFunc(time.Duration(random.Int63n(int64(askMax))), func() { member.RequestProgress(ctx) })
			s.follow(leg, member, back, 1+random.Intn(20), w.now)
			asking.Stop()
			cancel()
			if s.overtaken != nil {
				break
			}
			at = (at + 1 + random.Intn(max(1, len(members)-1))) % len(members)
		}
		if s.start != 0 {
			w.watches = append(w.watches, s)
		}
		time.Sleep(w.pause)
	}
}

// follow watches at one member until the context ends or it has enough events. It goes on where it was; the first time it
// starts so many revisions back, or from now with 0.
func (s *shortWatch) follow(ctx context.Context, client *clientv3.Client, back int64, enough int, now func() int64) {
	if s.start == 0 {
		response, err := client.Get(ctx, marker)
		if err != nil {
			return
		}
		s.earliest = max(1, response.Header.Revision-back)
		if back > 0 {
			s.start = s.earliest
		}
	}
	from, had := s.start, len(s.events)
	if had > 0 {
		from = s.events[had-1].Kv.ModRevision + 1
	}
	isCreated, needed := false, max(from, s.earliest)
	for response := range client.Watch(ctx, s.key, s.asked(from)...) {
		if response.Created && s.start == 0 {
			s.start = response.Header.Revision + 1
		}
		if response.CompactRevision != 0 {
			s.overtaken = &overtaken{response.CompactRevision, now(), needed}
		} else if response.Canceled && ctx.Err() == nil {
			s.canceled = fmt.Sprint(response.Err())
		}
		// The client gives the answer to a request for progress to all its watches, also to one that no member has yet.
		if isCreated = isCreated || response.Created; isCreated && response.IsProgressNotify() {
			s.progress = max(s.progress, response.Header.Revision)
			needed = max(needed, response.Header.Revision+1)
		}
		for _, event := range response.Events {
			s.events, s.at = append(s.events, event), append(s.at, now())
			needed = event.Kv.ModRevision + 1
		}
		if len(s.events) >= had+enough {
			break
		}
	}
	if had > 0 && len(s.events) > had {
		s.resumed++
	}
}

func (s *shortWatch) asked(from int64) []clientv3.OpOption {
	options := s.options(clientv3.WithRev(from), clientv3.WithCreatedNotify())
	if s.prevKv {
		options = append(options, clientv3.WithPrevKV())
	}
	if s.noPut {
		options = append(options, clientv3.WithFilterPut())
	}
	if s.noDelete {
		options = append(options, clientv3.WithFilterDelete())
	}
	return options
}

// checkEnd: only a compaction ends a watch, one that was asked for and took what the watch needed.
func checkEnd(h *history, s *shortWatch, wrong *complaints) {
	switch o := s.overtaken; {
	case s.canceled != "":
		wrong.add("the watch of %+v was canceled: %s", s.span, s.canceled)
	case o == nil:
	case !h.compactions.wereAsked(o.told, o.at):
		wrong.add("the watch of %+v was told of a compaction at %d, and nobody had asked for that", s.span, o.told)
	case o.told <= o.needed:
		wrong.add("the watch of %+v was ended by the compaction at %d, and needed nothing before %d", s.span, o.told, o.needed)
	}
}

// checkWatch: it saw exactly the changes that it asked for, from its start to the last one that it saw or was told of.
func checkWatch(h *history, s *shortWatch, wrong *complaints) {
	checkEnd(h, s, wrong)
	start, end := s.start, s.progress
	if len(s.events) > 0 {
		start = max(s.earliest, min(s.start, s.events[0].Kv.ModRevision))
		end = max(end, s.events[len(s.events)-1].Kv.ModRevision)
	}
	due := s.due(h, start, min(h.last, end))
	if slices.EqualFunc(s.events, due, sameEvent) {
		return
	}
	same := 0
	for same < min(len(s.events), len(due)) && sameEvent(s.events[same], due[same]) {
		same++
	}
	next := func(events []*clientv3.Event) []*clientv3.Event { return events[same:min(same+1, len(events))] }
	wrong.add("the watch of %+v from revision %d (prev_kv %v, no puts %v, no deletes %v, resumed %d times) saw %v as change %d, not %v",
		s.span, start, s.prevKv, s.noPut, s.noDelete, s.resumed, next(s.events), same, next(due))
}

// due is what the watch has to see of these revisions.
func (s *shortWatch) due(h *history, first, last int64) []*clientv3.Event {
	var events []*clientv3.Event
	for revision := first; revision <= last; revision++ {
		for _, event := range h.changes[revision] {
			isDelete := event.Type == clientv3.EventTypeDelete
			if !s.has(string(event.Kv.Key)) || isDelete && s.noDelete || !isDelete && s.noPut {
				continue
			}
			var before *mvccpb.KeyValue
			if s.prevKv && !s.lostPrevKv(h, len(events)) {
				before = event.PrevKv
			}
			events = append(events, &clientv3.Event{Type: event.Type, Kv: event.Kv, PrevKv: before})
		}
	}
	return events
}

// lostPrevKv tells whether an event came without its previous value, and may: etcd reads that at the revision before the
// event when it sends it, so a compaction at the event's own revision is enough to take it.
func (s *shortWatch) lostPrevKv(h *history, i int) bool {
	return i < len(s.events) && s.events[i].PrevKv == nil && h.compactions.mayHaveTaken(s.events[i].Kv.ModRevision-1, s.at[i])
}

func (result *report) countWatch(s *shortWatch) {
	result.Watches++
	result.WatchEvents += len(s.events)
	result.Resumed += s.resumed
	if s.progress > 0 {
		result.Progressed++
	}
	if s.overtaken != nil {
		result.CompactedWatches++
	}
}

// untried complains of a run that has shown nothing about short watches, compactions or streams.
func untried(result report) complaints {
	var wrong complaints
	need := func(count int, complaint string) {
		if count == 0 {
			wrong = append(wrong, complaint)
		}
	}
	need(result.WatchEvents, "no random watch saw an event")
	need(result.Progressed, "no watch was told how far it is")
	need(result.Resumed, "no watch was resumed")
	need(result.Compactions, "nothing was compacted")
	need(result.CompactedWatches, "no watch met a compaction")
	need(result.CompactedReads, "no read met a compaction")
	need(result.PastReads, "no read at a past revision was answered")
	need(result.Streams, "no stream was answered")
	return wrong
}
