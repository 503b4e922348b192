// Judges a history of reads and writes by key with porcupine. tests/interop/linearizable.rs writes
// it to standard input. Prints Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// Each write has a value of its own. 0 stands for an absent key.
type call struct {
	Key          string
	Value        int64
	Expected     *int64
	Result       string
	Began, Ended int64
}

func step(state, input, _ any) (bool, any) {
	call := input.(call)
	holds := call.Expected == nil || *call.Expected == state
	switch call.Result {
	case "locked":
		// The state of a lock is its newest fencing token.
		return call.Value > state.(int64), call.Value
	case "read", "owned":
		return call.Value == state, state
	case "stored":
		return holds, call.Value
	case "refused":
		return !holds, state
	}
	// A write without a result never ends, so it can also take effect after all others.
	if holds {
		return true, call.Value
	}
	return true, state
}

func byKey(history []porcupine.Operation) [][]porcupine.Operation {
	keys := map[string][]porcupine.Operation{}
	for _, operation := range history {
		key := operation.Input.(call).Key
		keys[key] = append(keys[key], operation)
	}
	return slices.Collect(maps.Values(keys))
}

func main() {
	var calls []call
	if err := json.NewDecoder(os.Stdin).Decode(&calls); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, one := range calls {
		history = append(history, porcupine.Operation{Input: one, Call: one.Began, Return: one.Ended})
	}
	model := porcupine.Model{Partition: byKey, Init: func() any { return int64(0) }, Step: step}
	fmt.Print(porcupine.CheckOperationsTimeout(model, history, 2*time.Minute))
}
