// Six clients count to 120 under a mutex, as elected leaders, and in transactional memory.
package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func next(text string) string { return strconv.Itoa(must(strconv.Atoi("0"+text)) + 1) }

func count(ctx context.Context, endpoint string) {
	client := must(etcd.New(etcd.Config{Endpoints: []string{endpoint}, RejectOldCluster: true}))
	session := must(concurrency.NewSession(client))
	add := func(key string) {
		old := ""
		for _, found := range must(client.Get(ctx, key)).Kvs {
			old = string(found.Value)
		}
		must(client.Put(ctx, key, next(old)))
	}
	for range 20 {
		mutex, election := concurrency.NewMutex(session, "m"), concurrency.NewElection(session, "e")
		must(0, mutex.Lock(ctx))
		add("count/mutex")
		must(0, mutex.Unlock(ctx))
		must(0, election.Campaign(ctx, endpoint))
		add("count/election")
		must(0, election.Resign(ctx))
		must(concurrency.NewSTM(client, func(memory concurrency.STM) error {
			memory.Put("count/stm", next(memory.Get("count/stm")))
			return nil
		}))
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	endpoints := strings.Split(os.Args[1], ",")
	var clients sync.WaitGroup
	for number := range 6 {
		clients.Go(func() { count(ctx, endpoints[number%len(endpoints)]) })
	}
	clients.Wait()
	fmt.Println("done")
}
