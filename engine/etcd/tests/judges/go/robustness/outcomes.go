package main

import (
	"fmt"
	"math"
	"slices"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// signature returns a text that is the same for a client's request and for its entry in the log.
func signature(request model.EtcdRequest) string {
	return fmt.Sprint(request.Txn, request.LeaseGrant, request.LeaseRevoke, request.Compact)
}

// effects replays the log in etcd's model, and returns the responses of the requests that changed
// the state, by signature and in log order.
func effects(log []model.EtcdRequest) map[string][]model.MaybeEtcdResponse {
	responses := map[string][]model.MaybeEtcdResponse{}
	state := must(model.NewReplay(log).StateForRevision(1))
	for _, request := range log {
		next, response := state.Step(request)
		if !next.Equal(state) {
			responses[signature(request)] = append(responses[signature(request)], response)
		}
		state = next
	}
	return responses
}

// resolveFailedWrites replaces the error of each failed write with its outcome in the log.
//
// The validator must assume that a failed write takes effect at any later time, or never. It
// consults the log only for writes with a unique value, so its search is exponential in the number
// of other failed writes, which grows with every fault. Choosing one of the allowed outcomes
// beforehand removes that search, and can only make the check stricter.
func resolveFailedWrites(reports []report.ClientReport, log []model.EtcdRequest) {
	type place struct{ client, index int }
	var failed []place
	unclaimed := effects(log)
	for client, one := range reports {
		for index, call := range one.KeyValue {
			request, response := call.Input.(model.EtcdRequest), call.Output.(model.MaybeEtcdResponse)
			if request.IsRead() {
				continue
			}
			if response.Error != "" {
				failed = append(failed, place{client, index})
				continue
			}
			key := signature(request)
			unclaimed[key] = slices.DeleteFunc(unclaimed[key], func(logged model.MaybeEtcdResponse) bool {
				return model.Match(logged, response)
			})
		}
	}

	// Of several equal requests, the earliest one can explain the earliest effect.
	calledAt := func(at place) int64 { return reports[at.client].KeyValue[at.index].Call }
	slices.SortFunc(failed, func(a, b place) int { return int(calledAt(a) - calledAt(b)) })
	var lost []place
	for _, at := range failed {
		call := &reports[at.client].KeyValue[at.index]
		key := signature(call.Input.(model.EtcdRequest))
		if len(unclaimed[key]) == 0 {
			lost = append(lost, at)
			continue
		}
		call.Output, call.Return = unclaimed[key][0], math.MaxInt64
		unclaimed[key] = unclaimed[key][1:]
	}

	// A client's calls are in the order of time, so deleting backwards keeps the indexes valid.
	for _, at := range slices.Backward(lost) {
		calls := &reports[at.client].KeyValue
		*calls = slices.Delete(*calls, at.index, at.index+1)
	}
	fmt.Println(len(failed), "failed writes, of which", len(failed)-len(lost), "took effect")
}
