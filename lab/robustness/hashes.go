package main

import (
	"context"
	"fmt"
	"time"
)

// hashed is what a member says of its state. The hash depends on how far it has compacted.
type hashed struct {
	member    string
	hash      uint32
	compacted int64
}

// compareHashes asks each member for the hash of all that it keeps up to a revision. A compaction without an answer may
// still come between two of them, so it asks again until all have compacted as far.
func compareHashes(s settings, revision int64) complaints {
	deadline := time.Now().Add(10 * time.Second)
	for ; ; time.Sleep(200 * time.Millisecond) {
		hashes, err := askHashes(s, revision)
		isLate := time.Now().After(deadline)
		if err != nil && isLate {
			return complaints{err.Error()}
		}
		if err == nil && (isLate || compactedAlike(hashes)) {
			return checkHashes(hashes, revision)
		}
	}
}

func askHashes(s settings, revision int64) ([]hashed, error) {
	var hashes []hashed
	for _, endpoint := range s.endpoints {
		client := connect(s, endpoint)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		response, err := client.HashKV(ctx, endpoint, revision)
		cancel()
		client.Close()
		if err != nil {
			return nil, fmt.Errorf("%s gives no hash of its state: %w", endpoint, err)
		}
		hashes = append(hashes, hashed{endpoint, response.Hash, response.CompactRevision})
	}
	return hashes, nil
}

func compactedAlike(hashes []hashed) bool {
	for _, each := range hashes {
		if each.compacted != hashes[0].compacted {
			return false
		}
	}
	return true
}

func checkHashes(hashes []hashed, revision int64) complaints {
	if !compactedAlike(hashes) {
		return complaints{fmt.Sprintf("members stay compacted at different revisions: %+v", hashes)}
	}
	for _, each := range hashes {
		if each.hash != hashes[0].hash {
			return complaints{fmt.Sprintf("the states of members differ at revision %d: %+v", revision, hashes)}
		}
	}
	return nil
}
