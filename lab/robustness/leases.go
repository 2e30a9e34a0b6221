package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	heldSeconds = 20
	// tooSoon: by so much a faulty leader can shorten a lease (docs/protocol.md, "Time and leases").
	tooSoon = 4 * time.Second
)

// holdLease renews a lease until the context ends. No clock that jumps ahead may end it before its time, or say so.
func holdLease(working context.Context, client *clientv3.Client) complaints {
	defer client.Close()
	var wrong complaints
	var renewed time.Time
	wasShort := false
	lease := clientv3.NoLease
	for ; working.Err() == nil; time.Sleep(time.Second) {
		ctx, cancel := context.WithTimeout(working, patience)
		asked := time.Now()
		if lease == clientv3.NoLease {
			if grant, err := client.Grant(ctx, heldSeconds); err == nil {
				lease, renewed = grant.ID, asked
			}
		} else if _, err := client.KeepAliveOnce(ctx, lease); err == nil {
			renewed = asked
			left, err := client.TimeToLive(ctx, lease)
			// One more second, for what is left is rounded down.
			isShort := err == nil && time.Duration(heldSeconds-left.TTL-1)*time.Second > time.Since(asked)+tooSoon
			// Once is no fault: a member learns from the next heartbeats that it was its own clock that jumped.
			if isShort && wasShort {
				wrong.add("a lease of %d s had %d s left %v after it was renewed", heldSeconds, left.TTL, time.Since(asked))
			}
			wasShort = isShort
		} else if errors.Is(err, rpctypes.ErrLeaseNotFound) {
			if lived := time.Since(renewed); lived < heldSeconds*time.Second-tooSoon {
				wrong.add("a lease of %d s was gone %v after it was renewed", heldSeconds, lived)
			}
			lease = clientv3.NoLease
		}
		cancel()
	}
	return wrong
}

// leasesStillEnd sees a short lease go: no clock that has jumped may have left the cluster's time standing.
func leasesStillEnd(client *clientv3.Client) complaints {
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var grant *clientv3.LeaseGrantResponse
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		if grant == nil {
			grant, _ = client.Grant(ctx, 2)
		} else if left, err := client.TimeToLive(ctx, grant.ID); err == nil && left.GrantedTTL == 0 {
			return nil
		}
	}
	return complaints{fmt.Sprintf("a lease of 2 s did not end within a minute after all trouble: %v", grant)}
}
