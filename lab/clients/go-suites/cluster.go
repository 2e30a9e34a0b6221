// Package integration gets this file in place of the one that starts etcd's servers inside the process of a test. It has the
// names that the tests of the client use, and asks main.ts for masters of KmMR.
package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/testutil"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/config"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3rpc"
	"go.etcd.io/etcd/tests/v3/framework/testutils"
)

const RequestWaitTimeout = 5 * time.Second

// GRPCAPI is filled by upstream's ToGRPC, in this order.
type GRPCAPI struct {
	Cluster     pb.ClusterClient
	KV          pb.KVClient
	Lease       pb.LeaseClient
	Watch       pb.WatchClient
	Maintenance pb.MaintenanceClient
	Auth        pb.AuthClient
	Lock        v3lockpb.LockClient
	Election    v3electionpb.ElectionClient
}

// ClusterConfig is what a test asks for.
type ClusterConfig struct {
	Size, ClientMaxCallSendMsgSize, ClientMaxCallRecvMsgSize int
	GRPCKeepAliveMinTime, WatchProgressNotifyInterval        time.Duration
	ClientTLS                                                *transport.TLSInfo
	MaxRequestBytes                                          uint
	QuotaBackendBytes                                        int64
	UseBridge                                                bool

	// These mean nothing to KmMR.
	PeerTLS                               *transport.TLSInfo
	SnapshotCount, SnapshotCatchUpEntries uint64
	MaxLearners                           int
	DisableStrictReconfigCheck            bool
}

// Cluster has as many members as the test wants. stage.ts says which masters stand for each.
type Cluster struct {
	Members []*Member
	wanted  *ClusterConfig
}

// Member is reached at the first of its masters, by upstream's bridge if the test wants to cut connections.
type Member struct {
	config.ServerConfig
	GRPCURL string
	Client  *clientv3.Client
	// Tests ask it for the id alone.
	Server *Member
	// Never set: the tests that use them are not run.
	ServerClient *clientv3.Client
	LogObserver  *testutils.LogObserver

	index                  int
	id                     types.ID
	address, bridgeAddress string
	bridge                 Bridge
	stopped                chan struct{}
}

type object = map[string]any

// Upstream takes a connection that is kept for a leak.
var web = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// Each test has a process of its own, so a panic fails no other.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func bodyOf(response *http.Response) []byte {
	defer response.Body.Close()
	body := must(io.ReadAll(response.Body))
	if response.StatusCode != http.StatusOK {
		panic(string(body))
	}
	return body
}

// ask calls a method of the Stage.
func ask[Answer any](method string, argument any) (answer Answer) {
	request := bytes.NewReader(must(json.Marshal(argument)))
	body := bodyOf(must(web.Post(os.Getenv("KMMR_STAGE")+"/"+method, "application/json", request)))
	must(0, json.Unmarshal(body, &answer))
	return answer
}

func (wanted *ClusterConfig) settings() object {
	progress := wanted.WatchProgressNotifyInterval
	if progress == 0 {
		// Some tests set it by a variable of etcd's server.
		progress = v3rpc.GetProgressReportInterval()
	}
	settings := object{"bcryptCost": 4, "limits.progressNotifyIntervalMs": progress.Milliseconds()}
	if wanted.MaxRequestBytes != 0 {
		settings["limits.maxRequestBytes"] = wanted.MaxRequestBytes
	}
	if wanted.GRPCKeepAliveMinTime != 0 {
		settings["limits.keepAliveMinTimeMs"] = wanted.GRPCKeepAliveMinTime.Milliseconds()
	}
	return settings
}

// NewCluster returns when all masters serve.
func NewCluster(_ testutil.TB, wanted *ClusterConfig) *Cluster {
	wish := object{"size": wanted.Size, "quotaBytes": wanted.QuotaBackendBytes, "settings": wanted.settings()}
	scheme := "http://"
	if files := wanted.ClientTLS; files != nil {
		wish["tls"] = object{"cacert": files.TrustedCAFile, "cert": files.CertFile, "key": files.KeyFile}
		scheme = "https://"
	}
	cluster := &Cluster{wanted: wanted}
	for index, told := range ask[[]struct{ ID, Address, SpareAddress, PeerURL string }]("begin", wish) {
		member := &Member{index: index, id: must(types.IDFromString(told.ID)), address: told.Address}
		member.Server = member
		member.PeerURLs = types.MustNewURLs([]string{told.PeerURL})
		// Tests reckon their patience from these: a second, as in an etcd that is deployed.
		member.ElectionTicks, member.TickMs = 100, 10
		member.GRPCURL = scheme + told.Address
		if wanted.UseBridge {
			member.bridgeAddress = told.SpareAddress
			member.GRPCURL = scheme + told.SpareAddress
		}
		member.open()
		member.Client = cluster.connect(member)
		cluster.Members = append(cluster.Members, member)
	}
	return cluster
}

func (cluster *Cluster) connect(members ...*Member) *clientv3.Client {
	options := clientv3.Config{DialTimeout: RequestWaitTimeout}
	options.MaxCallSendMsgSize = cluster.wanted.ClientMaxCallSendMsgSize
	options.MaxCallRecvMsgSize = cluster.wanted.ClientMaxCallRecvMsgSize
	for _, member := range members {
		options.Endpoints = append(options.Endpoints, member.GRPCURL)
	}
	if files := cluster.wanted.ClientTLS; files != nil {
		options.TLS = must(files.ClientConfig())
	}
	return must(clientv3.New(options))
}

func (cluster *Cluster) Terminate(testutil.TB) {
	for _, member := range cluster.Members {
		if member.Client != nil {
			member.Client.Close()
		}
		member.closeBridge()
	}
	ask[any]("end", nil)
}

func (cluster *Cluster) anyIndex() int                     { return rand.Intn(len(cluster.Members)) }
func (cluster *Cluster) Client(index int) *clientv3.Client { return cluster.Members[index].Client }
func (cluster *Cluster) RandClient() *clientv3.Client      { return cluster.Client(cluster.anyIndex()) }
func (cluster *Cluster) TakeClient(index int)              { cluster.Members[index].Client = nil }

func (cluster *Cluster) ClusterClient(t testutil.TB) (*clientv3.Client, error) {
	client := cluster.connect(cluster.Members...)
	t.Cleanup(func() { client.Close() })
	return client, nil
}

func (cluster *Cluster) WaitLeader(t testutil.TB) int {
	return cluster.WaitMembersForLeader(t, cluster.Members)
}

func (cluster *Cluster) WaitMembersForLeader(_ testutil.TB, members []*Member) int {
	var indexes []int
	for _, member := range members {
		indexes = append(indexes, member.index)
	}
	return ask[int]("leader", indexes)
}

func (member *Member) ID() types.ID                { return member.id }
func (member *Member) MemberID() types.ID          { return member.id }
func (member *Member) URL() string                 { return "http://" + member.address }
func (member *Member) Bridge() Bridge              { return member.bridge }
func (member *Member) Dial() (net.Conn, error)     { return net.Dial("tcp", member.address) }
func (member *Member) StopNotify() <-chan struct{} { return member.stopped }
func (member *Member) Terminate(t testutil.TB)     { member.Stop(t) }
func (member *Member) WaitOK(t testutil.TB)        { WaitClientV3(t, member.Client) }
func (member *Member) WaitStarted(t testutil.TB) {
	WaitClientV3(t, member.Client, clientv3.WithSerializable())
}

// InjectPartition cuts a member off from all others: no test of the client asks for less.
func (member *Member) InjectPartition(testutil.TB, ...*Member)  { ask[any]("cut", member.index) }
func (member *Member) RecoverPartition(testutil.TB, ...*Member) { ask[any]("mend", member.index) }

func (member *Member) open() {
	member.stopped = make(chan struct{})
	if member.bridgeAddress != "" {
		member.bridge = newBridge(member, must(net.Listen("tcp", member.bridgeAddress)))
	}
}

func (member *Member) closeBridge() {
	if member.bridge != nil {
		member.bridge.Close()
	}
}

func (member *Member) Stop(testutil.TB) {
	member.closeBridge()
	if hasRun := ask[bool]("stop", member.index); hasRun {
		close(member.stopped)
	}
}

func (member *Member) Restart(testutil.TB) error {
	ask[any]("restart", member.index)
	member.open()
	return nil
}

// Metric gives the value of the first series with that name and all these labels, or nothing.
func (member *Member) Metric(name string, labels ...string) (string, error) {
	for line := range strings.Lines(string(bodyOf(must(web.Get(member.URL() + "/metrics"))))) {
		isMissing := func(label string) bool { return !strings.Contains(line, label) }
		if strings.HasPrefix(line, name) && !slices.ContainsFunc(labels, isMissing) {
			return strings.Fields(line)[1], nil
		}
	}
	return "", nil
}

// WaitClientV3 returns once a read is answered.
func WaitClientV3(t testutil.TB, store clientv3.KV, options ...clientv3.OpOption) {
	patience, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for ; patience.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if _, err := store.Get(patience, "/", options...); err == nil {
			return
		}
	}
	t.Fatal("no read is answered")
}

var madeLock sync.Mutex

func (cluster *Cluster) connectInto(made *[]*clientv3.Client, index int) *clientv3.Client {
	madeLock.Lock()
	defer madeLock.Unlock()
	client := cluster.connect(cluster.Members[index])
	*made = append(*made, client)
	return client
}

func MakeSingleNodeClients(_ testutil.TB, cluster *Cluster, made *[]*clientv3.Client) func() *clientv3.Client {
	return func() *clientv3.Client { return cluster.connectInto(made, 0) }
}

func MakeMultiNodeClients(_ testutil.TB, cluster *Cluster, made *[]*clientv3.Client) func() *clientv3.Client {
	return func() *clientv3.Client { return cluster.connectInto(made, cluster.anyIndex()) }
}

func CloseClients(_ testutil.TB, made []*clientv3.Client) {
	for _, client := range made {
		must(0, client.Close())
	}
}

// Tests that add a member come as far as KmMR's refusal. What they would do then only has to compile.

const newPeerURL = "https://127.0.0.1:1"

var errAdded = errors.New("a client has added a member")

func (cluster *Cluster) MustNewMember(testutil.TB) *Member {
	return &Member{ServerConfig: config.ServerConfig{PeerURLs: types.MustNewURLs([]string{newPeerURL})}}
}

func (cluster *Cluster) AddAndLaunchLearnerMember(t testutil.TB) {
	_, err := cluster.Client(0).MemberAddAsLearner(context.Background(), []string{newPeerURL})
	t.Fatal(fmt.Sprint("no learner is started: ", err))
}

func (*Cluster) GetLearnerMembers() ([]*pb.Member, error) { panic(errAdded) }
func (*Cluster) InitializeMemberWithResponse(...any)      { panic(errAdded) }
func (*Member) Launch() error                             { panic(errAdded) }
func (*Member) ReadyNotify() <-chan struct{}              { panic(errAdded) }
