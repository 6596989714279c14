// SPDX-License-Identifier: MIT

// One replica of dragonboat, with the load of log_raft.c if it is elected:
//
//	log_dragonboat INDEX DIRECTORY OPEN MS HOST:PORT...
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/lni/dragonboat/v3"
	"github.com/lni/dragonboat/v3/config"
	"github.com/lni/dragonboat/v3/statemachine"
)

const (
	warmup     = 200 * time.Millisecond // as in log.h
	entryBytes = 32                     // as in log.h
	group      = 1
	timeout    = 10 * time.Second
)

// A state machine without a state. It is of the concurrent kind, which gets its entries in batches.
type empty struct{}

func (empty) Update(entries []statemachine.Entry) ([]statemachine.Entry, error) {
	return entries, nil
}
func (empty) Lookup(any) (any, error)       { return nil, nil }
func (empty) PrepareSnapshot() (any, error) { return nil, nil }
func (empty) Close() error                  { return nil }
func (empty) SaveSnapshot(any, io.Writer, statemachine.ISnapshotFileCollection, <-chan struct{}) error {
	return nil
}
func (empty) RecoverFromSnapshot(io.Reader, []statemachine.SnapshotFile, <-chan struct{}) error {
	return nil
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Returns commits a second. Proposals complete in order, so one goroutine can keep all of them open.
func load(host *dragonboat.NodeHost, open int, duration time.Duration) float64 {
	session, entry := host.GetNoOPSession(group), make([]byte, entryBytes)
	pending := make(chan *dragonboat.RequestState, open)
	begin, commits := time.Now().Add(warmup), 0
	for {
		for len(pending) < open {
			request, err := host.Propose(session, entry, timeout)
			if errors.Is(err, dragonboat.ErrSystemBusy) && len(pending) > 0 {
				break // its queue of proposals is full
			}
			pending <- must(request, err)
		}
		oldest := <-pending
		if result := <-oldest.ResultC(); !result.Completed() {
			log.Fatalf("a proposal has failed: %+v", result)
		}
		oldest.Release()
		elapsed := time.Since(begin)
		if elapsed >= 0 {
			commits++
		}
		if elapsed >= duration {
			return float64(commits) / elapsed.Seconds()
		}
	}
}

func main() {
	if len(os.Args) < 6 {
		log.Fatal("usage: log_dragonboat INDEX DIRECTORY OPEN MS HOST:PORT...")
	}
	id := must(strconv.ParseUint(os.Args[1], 10, 64)) + 1
	open, duration := must(strconv.Atoi(os.Args[3])), must(time.ParseDuration(os.Args[4]+"ms"))
	members := map[uint64]string{}
	for i, address := range os.Args[5:] {
		members[uint64(i)+1] = address
	}

	// RTTMillisecond is the tick of elections and heartbeats, and delays no proposal.
	settings := config.NodeHostConfig{NodeHostDir: os.Args[2], RaftAddress: members[id], RTTMillisecond: 100}
	host := must(dragonboat.NewNodeHost(settings))
	create := func(_, _ uint64) statemachine.IConcurrentStateMachine { return empty{} }
	raft := config.Config{ClusterID: group, NodeID: id, ElectionRTT: 10, HeartbeatRTT: 1, CheckQuorum: true}
	if err := host.StartConcurrentCluster(members, false, create, raft); err != nil {
		log.Fatal(err)
	}
	for range time.Tick(100 * time.Millisecond) {
		if leader, known, _ := host.GetLeaderID(group); known && leader == id {
			break
		}
	}
	fmt.Printf("{\"rate\":%.1f}\n", load(host, open, duration))
}
