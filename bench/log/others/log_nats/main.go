// SPDX-License-Identifier: MIT

// Keeps messages open for the stream "log", with the asynchronous publishing of NATS's own client:
//
//	log_nats OPEN MS HOST:PORT
//
// go.mod also pins the server.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

const (
	warmup     = 200 * time.Millisecond // as in log.h
	entryBytes = 32                     // as in log.h
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// Returns acknowledgements a second. They come in order, so it is enough to wait for the oldest.
func load(stream jetstream.JetStream, open int, duration time.Duration) float64 {
	entry, pending := make([]byte, entryBytes), make(chan jetstream.PubAckFuture, open)
	begin, commits := time.Now().Add(warmup), 0
	for {
		for len(pending) < open {
			pending <- must(stream.PublishAsync("log", entry))
		}
		oldest := <-pending
		select {
		case <-oldest.Ok():
		case err := <-oldest.Err():
			log.Fatal(err)
		}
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
	if len(os.Args) != 4 {
		log.Fatal("usage: log_nats OPEN MS HOST:PORT")
	}
	open, duration := must(strconv.Atoi(os.Args[1])), must(time.ParseDuration(os.Args[2]+"ms"))
	stream := must(jetstream.New(must(nats.Connect(os.Args[3]))))
	fmt.Printf("{\"rate\":%.1f}\n", load(stream, open, duration))
}
