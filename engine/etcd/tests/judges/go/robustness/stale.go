package main

import (
	"fmt"

	"go.etcd.io/etcd/tests/v3/robustness/model"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// findStaleResponse describes a call that got a lower revision than one which had already returned,
// or returns "". The validator rejects such a history too, but only by trying every order of the
// calls, so it tends to report a timeout and not the cause.
func findStaleResponse(reports []report.ClientReport) string {
	type timing struct{ Called, Returned, Revision int64 }
	var calls []timing
	for _, client := range reports {
		for _, call := range client.KeyValue {
			if revision := call.Output.(model.MaybeEtcdResponse).Revision; revision > 0 {
				calls = append(calls, timing{call.Call, call.Return, revision})
			}
		}
	}
	for _, earlier := range calls {
		for _, later := range calls {
			if earlier.Returned < later.Called && earlier.Revision > later.Revision {
				return fmt.Sprintf("%+v is stale after %+v", later, earlier)
			}
		}
	}
	return ""
}
