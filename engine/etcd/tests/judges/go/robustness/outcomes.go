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

// An effect is an entry of the log that has changed the state.
type effect struct {
	request  model.EtcdRequest
	response model.MaybeEtcdResponse
	// deadline is the first time at which a client had the response to this entry or a later one.
	deadline int64
}

// effects replays the log in etcd's model.
func effects(log []model.EtcdRequest) (all []*effect) {
	state := must(model.NewReplay(log).StateForRevision(1))
	for _, request := range log {
		next, response := state.Step(request)
		if !next.Equal(state) {
			all = append(all, &effect{request, response, math.MaxInt64})
		}
		state = next
	}
	return all
}

// unacknowledged returns the effects whose response no client has got, by signature and in log order.
func unacknowledged(reports []report.ClientReport, all []*effect) map[string][]*effect {
	open := map[string][]*effect{}
	for _, one := range all {
		key := signature(one.request)
		open[key] = append(open[key], one)
	}
	for _, client := range reports {
		for _, call := range client.KeyValue {
			key := signature(call.Input.(model.EtcdRequest))
			for index, one := range open[key] {
				if model.Match(one.response, call.Output.(model.MaybeEtcdResponse)) {
					one.deadline = call.Return
					open[key] = slices.Delete(open[key], index, index+1)
					break
				}
			}
		}
	}
	for index := len(all) - 1; index > 0; index-- {
		all[index-1].deadline = min(all[index-1].deadline, all[index].deadline)
	}
	return open
}

// resolveFailedWrites replaces the error of each failed write with its outcome in the log.
//
// The validator must assume that a failed write takes effect at any later time, or never. It
// consults the log only for writes with a unique value, so its search is exponential in the number
// of other failed writes, which grows with every fault. Choosing one of the allowed outcomes
// beforehand removes that search, and can only make the check stricter.
//
// A failed write without an effect is removed from the reports, so the validator must get the
// returned log, which has only the effects. Otherwise it would take the entry of a removed call for
// that of an equal earlier call, and conclude that all entries between them had returned by then.
func resolveFailedWrites(reports []report.ClientReport, log []model.EtcdRequest) (effective []model.EtcdRequest) {
	all := effects(log)
	for _, one := range all {
		effective = append(effective, one.request)
	}

	type place struct{ client, index int }
	var failed []place
	for client, one := range reports {
		for index, call := range one.KeyValue {
			request, response := call.Input.(model.EtcdRequest), call.Output.(model.MaybeEtcdResponse)
			if !request.IsRead() && response.Error != "" {
				failed = append(failed, place{client, index})
			}
		}
	}

	// Of several equal requests, the earliest one can explain the earliest effect.
	calledAt := func(at place) int64 { return reports[at.client].KeyValue[at.index].Call }
	slices.SortFunc(failed, func(a, b place) int { return int(calledAt(a) - calledAt(b)) })
	var lost []place
	unclaimed := unacknowledged(reports, all)
	for _, at := range failed {
		call := &reports[at.client].KeyValue[at.index]
		key := signature(call.Input.(model.EtcdRequest))
		if len(unclaimed[key]) == 0 {
			lost = append(lost, at)
			continue
		}
		call.Output, call.Return = unclaimed[key][0].response, unclaimed[key][0].deadline
		unclaimed[key] = unclaimed[key][1:]
	}

	// A client's calls are in the order of time, so deleting backwards keeps the indexes valid.
	for _, at := range slices.Backward(lost) {
		calls := &reports[at.client].KeyValue
		*calls = slices.Delete(*calls, at.index, at.index+1)
	}
	fmt.Println(len(failed), "failed writes, of which", len(failed)-len(lost), "took effect")
	return effective
}
