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
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const topic, key = "__cluster_metadata", "counter"

// A quorum sends the next records sooner, unless it has no leader.
const patience = 3 * time.Second

type counter struct {
	client *kgo.Client
	// The newest known record of the key. An outdated one only causes a refusal.
	newest *kgo.Record
}

// connect returns a counter that knows no record yet.
func connect() (counter, error) {
	nodes := cmp.Or(os.Getenv("QUORATE_BOOTSTRAP_SERVER"), "127.0.0.1:9092")
	// By default, the producer is idempotent and the consumer starts at the earliest offset.
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(nodes, ",")...),
		kgo.ConsumeTopics(topic),
		// With these, a client leaves a leader that hangs within seconds.
		kgo.DialTimeout(500*time.Millisecond),
		kgo.ProduceRequestTimeout(500*time.Millisecond),
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.FetchMaxWait(100*time.Millisecond),
		kgo.MetadataMinAge(100*time.Millisecond),
	)
	return counter{client: client, newest: &kgo.Record{Offset: -1}}, err
}

func main() {
	c, err := connect()
	if err != nil {
		log.Fatal(err)
	}
	defer func() { c.client.Close() }()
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

// readNewer reads until the key has a newer record. If the log ends without one, a restore has lost
// the known record, or its tombstone has expired. Then the counter begins again.
func (c *counter) readNewer(ctx context.Context) error {
	// Records of other keys may keep coming, so those that are written from now on do not count.
	begun, deadline := time.Now(), time.Now().Add(patience)
	for known := c.newest; c.newest == known; {
		limited, cancel := context.WithDeadline(ctx, deadline)
		fetches := c.client.PollFetches(limited)
		cancel()
		var lost *kgo.ErrDataLoss
		err := fetches.Err()
		if time.Now().After(deadline) || errors.As(err, &lost) {
			c.client.Close()
			*c, err = connect()
			return err
		}
		if err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if record.Timestamp.Before(begun) {
				deadline = time.Now().Add(patience)
			}
			if string(record.Key) == key && record.Offset > c.newest.Offset {
				c.newest = record
			}
		}
	}
	return nil
}
