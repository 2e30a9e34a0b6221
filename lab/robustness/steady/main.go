// Command steady writes with etcd's own client, and tries nothing again that the client does not (lab/operations/writers.ts).
//
// Each line on its input names the endpoints from then on. An empty line is answered by a line of JSON about the writes
// since the last one. So is the end of the input, once all writes have ended.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

type tally struct {
	sync.Mutex
	since    time.Time
	tookMs   []float64
	failures map[string]int
}

func (t *tally) note(took time.Duration, err error) {
	t.Lock()
	defer t.Unlock()
	if err != nil {
		t.failures[err.Error()]++
	} else {
		t.tookMs = append(t.tookMs, took.Seconds()*1000)
	}
}

func (t *tally) report() {
	t.Lock()
	defer t.Unlock()
	sorted := append(t.tookMs, 0)
	slices.Sort(sorted)
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"written": len(t.tookMs), "failures": t.failures, "seconds": time.Since(t.since).Seconds(),
		"medianMs": sorted[len(sorted)/2], "longestMs": sorted[len(sorted)-1],
	})
	t.since, t.tookMs, t.failures = time.Now(), nil, map[string]int{}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	endpoints := flag.String("endpoints", "", "client addresses, with commas between")
	cacert := flag.String("cacert", "", "authority of the servers")
	cert := flag.String("cert", "", "client certificate")
	key := flag.String("key", "", "its key")
	prefix := flag.String("prefix", "", "of the keys: each write makes a new one")
	rate := flag.Int("rate", 0, "writes a second, whether the earlier ones have ended or not")
	busy := flag.Int("busy", 0, "writers that write again as soon as they have an answer")
	flag.Parse()
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(must(os.ReadFile(*cacert)))
	client := must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(*endpoints, ","),
		TLS:       &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(*cert, *key))}},
		Logger:    zap.NewNop(),
	}))
	must(client.Get(context.Background(), *prefix))

	seen := tally{since: time.Now(), failures: map[string]int{}}
	value := strings.Repeat("v", 256)
	var count atomic.Int64
	write := func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		began := time.Now()
		_, err := client.Put(ctx, fmt.Sprint(*prefix, count.Add(1)), value)
		seen.note(time.Since(began), err)
	}
	var ended atomic.Bool
	var writing sync.WaitGroup
	for range *busy {
		writing.Go(func() {
			for !ended.Load() {
				write()
			}
		})
	}
	writing.Go(func() {
		for next := time.Now(); *rate > 0 && !ended.Load(); next = next.Add(time.Second / time.Duration(*rate)) {
			time.Sleep(time.Until(next))
			writing.Go(write)
		}
	})
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "" {
			seen.report()
		} else {
			client.SetEndpoints(strings.Split(lines.Text(), ",")...)
		}
	}
	ended.Store(true)
	writing.Wait()
	seen.report()
}
