// Command robustness drives a cluster with etcd's own client while others disturb it, and then checks all that it saw.
//
// Clients put, get, delete, compare and write, and use leases, each through one member; watchers follow all changes, one on
// each member. At the end every acknowledged write must be there and have done what it asked, all answers must fit one order that keeps to real time
// (porcupine), and all watchers must have seen the same changes, each once, in order, with what was there before.
// Short random watches go from member to member, and must have seen their part of these changes.
// One client compacts close behind: watches and reads of the past may fail for that, and for nothing else.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type settings struct {
	endpoints       []string
	tls             *tls.Config
	clientsPerPoint int
	seed            int64
	pause           time.Duration
}

// report is what is printed, as one line of JSON.
type report struct {
	Asked     int   `json:"asked"`
	Failed    int   `json:"failed"`
	Unknown   int   `json:"unknownDone"`
	Revisions int64 `json:"revisions"`
	Expired   int   `json:"expired"`
	LongestMs int64 `json:"longestWithoutWriteMs"`
	// Of short random watches: how many began, the events that they saw, how often one saw more at another member, and how
	// many were told how far they are.
	Watches     int `json:"watches"`
	WatchEvents int `json:"watchEvents"`
	Resumed     int `json:"resumed"`
	Progressed  int `json:"progressed"`
	// Compactions that were acknowledged, and the watches and reads that were told of one.
	Compactions      int `json:"compactions"`
	CompactedWatches int `json:"compactedWatches"`
	CompactedReads   int `json:"compactedReads"`
	// Reads that were answered: at a past revision, and by RangeStream.
	PastReads int `json:"pastReads"`
	Streams   int `json:"streams"`
	// Of clients that know all members: requests that failed, and the longest that one took.
	RoamingFailed    int      `json:"roamingFailed"`
	RoamingLongestMs int64    `json:"roamingLongestMs"`
	Violations       []string `json:"violations"`
}

func main() {
	endpoints := flag.String("endpoints", "", "client addresses, with commas between")
	cacert := flag.String("cacert", "", "authority of the servers")
	cert := flag.String("cert", "", "client certificate")
	key := flag.String("key", "", "its key")
	clients := flag.Int("clients", 3, "clients of each member")
	seed := flag.Int64("seed", 1, "of what the clients do")
	pause := flag.Duration("pause", 40*time.Millisecond, "longest pause of a client between two requests")
	flag.Parse()
	config, err := tlsConfig(*cacert, *cert, *key)
	if err != nil {
		fail(err)
	}
	run(settings{strings.Split(*endpoints, ","), config, *clients, *seed, *pause})
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, err)
	os.Exit(2)
}

func tlsConfig(cacert, cert, key string) (*tls.Config, error) {
	if cacert == "" {
		return nil, nil
	}
	authority, err := os.ReadFile(cacert)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(authority)
	pair, err := tls.LoadX509KeyPair(cert, key)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}}, err
}

func connect(s settings, endpoints ...string) *clientv3.Client {
	client, err := clientv3.New(clientv3.Config{
		Endpoints:            endpoints,
		TLS:                  s.tls,
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
		Logger:               zap.NewNop(),
	})
	if err != nil {
		fail(err)
	}
	return client
}

// run works until standard input is closed, then lets the cluster come to rest and checks.
func run(s settings) {
	started := time.Now()
	now := func() int64 { return time.Since(started).Nanoseconds() }
	watching, stopWatching := context.WithCancel(context.Background())
	watchers := make([]*watcher, len(s.endpoints))
	members := make([]*clientv3.Client, len(s.endpoints))
	var watched sync.WaitGroup
	for i, endpoint := range s.endpoints {
		members[i] = connect(s, endpoint)
		defer members[i].Close()
		watchers[i] = &watcher{name: endpoint, now: now}
		watched.Go(func() { watchers[i].follow(watching, connect(s, endpoint)) })
	}
	working, stopWorking := context.WithCancel(context.Background())
	var done sync.WaitGroup
	compacting := &compactor{now: now}
	done.Go(func() { compacting.work(working, members, watchers, s.seed) })
	workers := make([]*worker, 0, len(s.endpoints)*s.clientsPerPoint)
	begin := func(endpoints ...string) *worker {
		w := newWorker(len(workers), connect(s, endpoints...), now, compacting, s)
		workers = append(workers, w)
		done.Go(func() { w.work(working) })
		done.Go(func() { w.watch(working, members, s.seed) })
		return w
	}
	for _, endpoint := range s.endpoints {
		for range s.clientsPerPoint {
			begin(endpoint)
		}
	}
	for range s.clientsPerPoint {
		begin(s.endpoints...).roams = true
	}
	ofLeases := make([]complaints, len(s.endpoints))
	for i, endpoint := range s.endpoints {
		done.Go(func() { ofLeases[i] = holdLease(working, connect(s, endpoint)) })
	}
	fmt.Fprintln(os.Stderr, "working")
	io.Copy(io.Discard, os.Stdin)
	stopWorking()
	endedAt := now()
	done.Wait()
	last, err := settle(s)
	if err != nil {
		fail(err)
	}
	for _, w := range watchers {
		w.waitFor(last, time.Minute)
	}
	stopWatching()
	watched.Wait()
	result := check(workers, watchers, compacting.done, last, endedAt)
	result.Violations = append(result.Violations, untried(result)...)
	result.Violations = append(result.Violations, compareHashes(s, last)...)
	result.Violations = append(result.Violations, slices.Concat(ofLeases...)...)
	result.Violations = append(result.Violations, leasesStillEnd(connect(s, s.endpoints...))...)
	line, _ := json.Marshal(result)
	fmt.Println(string(line))
	if len(result.Violations) > 0 {
		os.Exit(1)
	}
}

// settle writes once through each member, so that each has to be there again; returns the last revision.
func settle(s settings) (int64, error) {
	var last int64
	for i, endpoint := range s.endpoints {
		client := connect(s, endpoint)
		deadline := time.Now().Add(time.Minute)
		for {
			ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
			response, err := client.Put(ctx, marker, fmt.Sprintf("end %d %d", i, time.Now().UnixNano()))
			cancel()
			if err == nil {
				last = response.Header.Revision
				break
			}
			if time.Now().After(deadline) {
				return 0, fmt.Errorf("%s does not take writes a minute after all trouble: %w", endpoint, err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		client.Close()
	}
	return last, nil
}
