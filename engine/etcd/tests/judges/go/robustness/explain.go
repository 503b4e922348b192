package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/anishathalye/porcupine"
	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

const callsShown = 4

// explain prints where the longest linearization ends, and the first calls that are not part of it.
func explain(result validate.LinearizationResult, reports []report.ClientReport) {
	var longest, others []porcupine.Operation
	for _, order := range result.Info.PartialLinearizationsOperations()[0] {
		if len(order) > len(longest) {
			longest = order
		}
	}
	isOrdered := map[int64]bool{}
	for _, call := range longest {
		isOrdered[call.Call] = true
	}
	for _, client := range reports {
		for _, call := range client.KeyValue {
			if !isOrdered[call.Call] && call.Output.(model.MaybeEtcdResponse).Error == "" {
				others = append(others, call)
			}
		}
	}
	slices.SortFunc(others, func(a, b porcupine.Operation) int { return cmp.Compare(a.Return, b.Return) })
	show := func(label string, calls []porcupine.Operation) {
		for _, call := range calls {
			text := result.Model.DescribeOperation(call.Input, call.Output)
			fmt.Printf("call: %s, from %d to %d ns: %s\n", label, call.Call, call.Return, text)
		}
	}
	show("ordered", longest[max(0, len(longest)-callsShown):])
	show("left over", others[:min(len(others), callsShown)])
}
