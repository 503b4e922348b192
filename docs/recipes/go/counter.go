// Counter increments a counter five times with compare-and-set, and prints each new count.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const topic, key = "__cluster_metadata", "counter"

type counter struct {
	client *kgo.Client
	// The newest known record of the key. An outdated one only causes a refusal.
	newest *kgo.Record
}

func main() {
	nodes := cmp.Or(os.Getenv("QUORATE_BOOTSTRAP_SERVER"), "127.0.0.1:9092")
	// By default, the producer is idempotent and the consumer starts at the earliest offset.
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(nodes, ",")...), kgo.ConsumeTopics(topic))
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	c := counter{client: client, newest: &kgo.Record{Offset: -1}}
	for range 5 {
		count, err := c.increment(context.Background())
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(count)
	}
}

func (c *counter) increment(ctx context.Context) (int, error) {
	for {
		count, condition := 1, kgo.RecordHeader{Key: "quorate.if.absent", Value: []byte("1")}
		if c.newest.Value != nil {
			old, err := strconv.Atoi(string(c.newest.Value))
			if err != nil {
				return 0, err
			}
			count = old + 1
			condition = kgo.RecordHeader{Key: "quorate.if.offset", Value: fmt.Append(nil, c.newest.Offset)}
		}
		record := kgo.KeyStringRecord(key, strconv.Itoa(count))
		record.Topic, record.Headers = topic, []kgo.RecordHeader{condition}
		err := c.client.ProduceSync(ctx, record).FirstErr()
		if err == nil {
			c.newest = record
			return count, nil
		}
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return 0, err
		}
		if err := c.readNewer(ctx); err != nil {
			return 0, err
		}
	}
}

// readNewer reads until the key has a newer record. A refusal proves that there is one.
func (c *counter) readNewer(ctx context.Context) error {
	for known := c.newest; c.newest == known; {
		fetches := c.client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if string(record.Key) == key && record.Offset > c.newest.Offset {
				c.newest = record
			}
		}
	}
	return nil
}
