// SPDX-License-Identifier: MIT

// Has Porcupine check histories of the key-value store, as tests/support/linear.py saves them:
//
//	porcupine [-timeout DURATION] DIRECTORY
//
// It succeeds only if the directory has histories, and each is shown to be linearizable.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

// The empty string stands for a name without a value.
type operation struct {
	Begin  int64 // nanoseconds
	End    int64 // not given if the outcome is unknown
	Verb   string
	Name   string
	Args   []string
	Result *string // "ok", "refused", or what a get has read; nil if the outcome is unknown
}

func (op operation) allows(result string) bool {
	return op.Result == nil || *op.Result == result
}

// The model is one compare-and-swap register for each name.
func step(state, input, _ any) (bool, any) {
	value, op := state.(string), input.(operation)
	switch op.Verb {
	case "get":
		return op.allows(value), value
	case "put":
		return op.allows("ok"), op.Args[0]
	case "delete":
		return op.allows("ok"), ""
	case "swap":
		if value == op.Args[0] {
			return op.allows("ok"), op.Args[1]
		}
		return op.allows("refused"), value
	}
	return false, value
}

func byName(history []porcupine.Operation) (partitions [][]porcupine.Operation) {
	names := map[string][]porcupine.Operation{}
	for _, op := range history {
		name := op.Input.(operation).Name
		names[name] = append(names[name], op)
	}
	for _, ops := range names {
		partitions = append(partitions, ops)
	}
	return partitions
}

var model = porcupine.Model{Partition: byName, Init: func() any { return "" }, Step: step}

func read(path string) (history []porcupine.Operation, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var ops []operation
	if err := json.Unmarshal(text, &ops); err != nil {
		return nil, err
	}
	completed := 0
	for _, op := range ops {
		if op.Result != nil {
			completed++
		} else if op.Verb == "get" {
			continue // it constrains nothing, and would double the search
		} else {
			// It may take effect at any later time. After all others is as good as never.
			op.End = math.MaxInt64
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Begin, Return: op.End})
	}
	if completed == 0 {
		return nil, errors.New("no completed operation")
	}
	return history, nil
}

func check(history []porcupine.Operation, timeout time.Duration) error {
	switch porcupine.CheckOperationsTimeout(model, history, timeout) {
	case porcupine.Ok:
		return nil
	case porcupine.Illegal:
		return errors.New("not linearizable")
	default:
		return fmt.Errorf("undecided after %v", timeout)
	}
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("porcupine: ")
	timeout := flag.Duration("timeout", time.Minute, "for each history")
	flag.Parse()
	if flag.NArg() != 1 {
		log.Fatal("usage: porcupine [-timeout DURATION] DIRECTORY")
	}
	files, err := os.ReadDir(flag.Arg(0))
	if err != nil {
		log.Fatal(err)
	}
	if len(files) == 0 {
		log.Fatalf("%s: no histories", flag.Arg(0))
	}
	operations, failed := 0, 0
	for _, file := range files {
		path := filepath.Join(flag.Arg(0), file.Name())
		history, err := read(path)
		if err == nil {
			err = check(history, *timeout)
		}
		if err != nil {
			log.Printf("%s: %v", path, err)
			failed++
		}
		operations += len(history)
	}
	if failed > 0 {
		log.Fatalf("%d of %d histories failed", failed, len(files))
	}
	fmt.Printf("porcupine: %d histories with %d operations are linearizable\n", len(files), operations)
}
