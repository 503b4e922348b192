// Runs etcd's robustness traffic and its validator. Usage: robustness etcd|kubernetes URLS LOG
//
// It prints "begun", and sends traffic until its input ends. LOG belongs to the first URL.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

var (
	ctx    = context.Background()
	logger = must(zap.NewDevelopment())
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func send(kind traffic.Traffic, urls []string, clients *client.ClientSet) {
	var loops sync.WaitGroup
	finish, pace := make(chan struct{}), rate.NewLimiter(300, 100)
	keys, storage := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	must(0, traffic.SimulateKeyValueTraffic(ctx, &loops, &traffic.KeyValueMedium, urls, clients, kind,
		traffic.RunTrafficLoopParam{
			QPSLimiter: pace, KeyStore: keys, Storage: storage, Finish: finish,
			IDs: clients.IdentityProvider(), LeaseIDStorage: identity.NewLeaseIDStorage(),
			NonUniqueRequestConcurrencyLimiter: traffic.NewConcurrencyLimiter(3),
		}))
	must(0, traffic.SimulateWatchTraffic(ctx, &loops, &traffic.WatchDefault, urls, clients, kind,
		traffic.RunWatchLoopParam{
			QPSLimiter: pace, KeyStore: keys, Storage: storage, Finish: finish,
			Config: traffic.WatchDefault, Logger: logger,
		}))
	must(0, traffic.SimulateCompactionTraffic(ctx, &loops, &traffic.CompactionDefault, urls, clients, kind,
		traffic.RunCompactLoopParam{Period: 500 * time.Millisecond, Finish: finish}))
	fmt.Println("begun")
	must(io.ReadAll(os.Stdin))
	close(finish)
	loops.Wait()
}

// dropEvent takes one event out of the middle of a watch.
func dropEvent(reports []report.ClientReport) {
	for _, one := range reports {
		for _, watch := range one.Watch {
			for at := 10; at+10 < len(watch.Responses); at++ {
				if response := &watch.Responses[at]; len(response.Events) > 0 {
					response.Events = response.Events[1:]
					return
				}
			}
		}
	}
	panic("no watch has enough events")
}

func main() {
	kind := map[string]traffic.Traffic{"etcd": traffic.EtcdPutDeleteLease, "kubernetes": traffic.Kubernetes}[os.Args[1]]
	urls, ids, start := strings.Split(os.Args[2], ","), identity.NewIDProvider(), time.Now()
	clients, watchers := client.NewSet(ids, start), client.NewSet(ids, start)
	must(0, traffic.CheckEmptyDatabaseAtStart(ctx, logger, urls, clients))
	last := make(chan int64, 1)
	go func() {
		send(kind, urls, clients)
		last <- must(must(clients.NewClient(urls[:1])).Put(ctx, "last", "true")).Header.Revision
	}()
	must(0, client.CollectClusterWatchEvents(ctx, client.CollectClusterWatchEventsParam{
		Lg: logger, Endpoints: urls, MaxRevisionChan: last, ClientSet: watchers,
	}))
	time.Sleep(time.Second) // the first member may still write its log
	reports, requests := slices.Concat(watchers.Reports(), clients.Reports()), committed(os.Args[3])
	fmt.Println(len(requests), "committed requests")
	if stale := findStaleResponse(reports); stale != "" {
		fmt.Println("as seen: linearizable Failure:", stale)
		return
	}
	requests = resolveFailedWrites(reports, requests)
	judge := func(name string) {
		config := validate.Config{ExpectRevisionUnique: kind.ExpectUniqueRevision()}
		result := validate.ValidateAndReturnVisualize(logger, config, reports, requests, 3*time.Minute)
		fmt.Printf("%s: linearizable %s, serializable %s, watch %s %s\n", name,
			result.Linearization.Status, result.Serializable.Status, result.Watch.Status, result.Watch.Message)
		if result.Linearization.Error() != nil {
			explain(result.Linearization, reports)
		}
	}
	judge("as seen")
	dropEvent(reports)
	judge("without one event")
}
