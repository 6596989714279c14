// SPDX-License-Identifier: MIT

// The client of log_offered.c for etcd, on etcd's own gRPC client:
//
//	log_etcd rate|open HOST:PORT LOAD MS BYTES
//
// It puts values of BYTES under one key.
package main

import (
	"context"
	"encoding/json"
	"log"
	"os"
	"runtime"
	"sort"
	"strconv"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const warmup = 200 * time.Millisecond // as in log.h

type load struct {
	client *clientv3.Client
	value  string
	start  time.Time // of the warm-up

	// Of the puts that have ended after the warm-up.
	lock      sync.Mutex
	latencies []time.Duration
	failed    int
}

// A put has no timeout, which would cost a timer here and one at the server.
func (l *load) put(due time.Time) {
	_, err := l.client.Put(context.Background(), "name", l.value)
	now := time.Now()
	if now.Sub(l.start) < warmup {
		return
	}
	l.lock.Lock()
	defer l.lock.Unlock()
	if err == nil {
		l.latencies = append(l.latencies, now.Sub(due))
	} else {
		l.failed++
	}
}

func (l *load) keepOpen(open int, end time.Time) {
	for i := 0; i < open; i++ {
		go func() {
			for {
				l.put(time.Now())
			}
		}()
	}
	time.Sleep(time.Until(end))
}

// time.Sleep can wake a millisecond late, which would count as latency of etcd.
func (l *load) offer(perSecond int, end time.Time) {
	runtime.LockOSThread()
	syscall.Syscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, 1, 0)
	for i := 0; time.Now().Before(end); i++ {
		due := l.start.Add(time.Duration(i) * time.Second / time.Duration(perSecond))
		for wait := time.Until(due); wait > 0; wait = time.Until(due) {
			span := syscall.NsecToTimespec(wait.Nanoseconds())
			syscall.Nanosleep(&span, nil)
		}
		go l.put(due)
	}
}

func (l *load) printResult() {
	l.lock.Lock()
	defer l.lock.Unlock()
	seconds, n := (time.Since(l.start) - warmup).Seconds(), len(l.latencies)
	if n == 0 {
		log.Fatal("no put has succeeded")
	}
	sort.Slice(l.latencies, func(i, j int) bool { return l.latencies[i] < l.latencies[j] })
	json.NewEncoder(os.Stdout).Encode(map[string]any{
		"rate":   float64(n) / seconds,
		"failed": float64(l.failed) / seconds,
		"p50_us": l.latencies[n/2].Microseconds(),
		"p99_us": l.latencies[n*99/100].Microseconds(),
	})
}

func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil || n <= 0 {
		log.Fatalf("%s: not a positive number", text)
	}
	return n
}

func main() {
	if len(os.Args) != 6 {
		log.Fatal("usage: log_etcd rate|open HOST:PORT LOAD MS BYTES")
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{os.Args[2]}})
	if err == nil {
		_, err = client.Put(context.Background(), "name", "") // connects
	}
	if err != nil {
		log.Fatal(err)
	}
	l := &load{client: client, value: string(make([]byte, number(os.Args[5]))), start: time.Now()}
	end := l.start.Add(warmup + time.Duration(number(os.Args[4]))*time.Millisecond)
	if os.Args[1] == "open" {
		l.keepOpen(number(os.Args[3]), end)
	} else {
		l.offer(number(os.Args[3]), end)
	}
	l.printResult()
}
