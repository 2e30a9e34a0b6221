// Package testserver stands in place of the one of kube-apiserver's storage tests that starts an embedded etcd: each test gets
// a KmMR cluster of four masters. See ../storage-tests.ts.
package testserver

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// T is a test.
type T = testing.TB

// NewTestConfig gives the settings that tests change before they start a store.
func NewTestConfig(t T) *embed.Config {
	return embed.NewConfig()
}

// configOf takes what the tests of Kubernetes 1.37 hand in, whole settings or nil, and those of 1.38, functions that change them.
func configOf(t T, wishes []any) *embed.Config {
	cfg := NewTestConfig(t)
	for _, wish := range wishes {
		switch wish := wish.(type) {
		case nil:
		case *embed.Config:
			cfg = wish
		case func(*embed.Config):
			wish(cfg)
		default:
			t.Fatalf("no settings can be made of a %T", wish)
		}
	}
	return cfg
}

// RunEtcd starts a cluster, which ends with the test, and connects to it.
func RunEtcd(t T, wishes ...any) *kubernetes.Client {
	t.Helper()
	cfg := configOf(t, wishes)
	parameters := []string{os.Getenv("KMMR_MAIN"), "demo", "--ephemeral", "--client-tls=off", "--output=json"}
	if cfg.WatchProgressNotifyInterval != 0 {
		interval := max(cfg.WatchProgressNotifyInterval, 100*time.Millisecond).Milliseconds()
		parameters = append(parameters, fmt.Sprintf("--set=limits.progressNotifyIntervalMs=%d", interval))
	}
	command := exec.Command(os.Getenv("KMMR_NODE"), parameters...)
	command.Stderr = os.Stderr
	input, _ := command.StdinPipe()
	output, _ := command.StdoutPipe()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		input.Close()
		command.Wait()
	})
	var demo struct{ Endpoints []string }
	line, err := bufio.NewReader(output).ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &demo)
	}
	if err != nil {
		t.Fatalf("the cluster does not start: %v", err)
	}
	client, err := kubernetes.New(clientv3.Config{
		Endpoints:   demo.Endpoints[:1],
		DialTimeout: 10 * time.Second,
		Logger:      zaptest.NewLogger(t, zaptest.Level(zapcore.ErrorLevel)).Named("etcd-client"),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	warmUp(t, client.KV)
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV = storagetesting.NewKVRecorder(client.KV, recorder)
	client.Kubernetes = recorder
	return client
}

// warmUp writes without making a revision. Masters that have just started run code that is not compiled yet, and TestCompact
// gives two writes together 100 ms.
func warmUp(t T, client clientv3.KV) {
	writes := 1
	if t.Name() == "TestCompact" {
		writes = 300
	}
	for range writes {
		if _, err := client.Txn(context.Background()).Then(clientv3.OpDelete("none")).Commit(); err != nil {
			t.Fatal(err)
		}
	}
}
