// franz-go as a client of the interop tests; how it is driven: tests/interop/program.rs.
package main

import (
	"context"
	"fmt"
	"os"
	"quorate-interop/driver"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	switch driver.Mode {
	case "produce":
		produce(connect(kgo.RecordPartitioner(kgo.ManualPartitioner())))
	case "steps":
		follow(connect(kgo.RecordPartitioner(kgo.ManualPartitioner())), os.Args[4])
	case "write":
		driver.WriteAll(newWriter)
	case "consume":
		consume(assign(kgo.NewOffset().AtStart()))
	case "subscribe":
		commits := kgo.AutoCommitInterval(driver.CommitInterval)
		consume(connect(kgo.ConsumerGroup(driver.Group), kgo.ConsumeTopics(driver.Topic), commits))
	case "time":
		client := assign(kgo.NewOffset().AfterMilli(driver.Number()))
		fetches := client.PollRecords(context.Background(), 1)
		driver.Check(fetches.Err())
		fmt.Println(fetches.Records()[0].Offset)
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	logger := kgo.BasicLogger(os.Stderr, kgo.LogLevelDebug, nil)
	options = append(options, kgo.SeedBrokers(driver.Brokers...), kgo.WithLogger(logger))
	if id := os.Getenv("QUORATE_CLIENT_ID"); id != "" {
		options = append(options, kgo.ClientID(id))
	}
	options = append(options, kgo.Rack(os.Getenv("QUORATE_CLIENT_RACK")))
	if config := driver.TLS(); config != nil {
		options = append(options, kgo.DialTLSConfig(config))
	}
	if driver.User != "" {
		auth := scram.Auth{User: driver.User, Pass: driver.Password}
		options = append(options, kgo.SASL(auth.AsSha256Mechanism()))
	}
	return driver.Must(kgo.NewClient(options...))
}

func assign(from kgo.Offset) *kgo.Client {
	return connect(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{driver.Topic: {0: from}}))
}

func produce(client *kgo.Client) {
	defer client.Close()
	driver.SendAll(func(value []byte) {
		record := &kgo.Record{Topic: driver.Topic, Value: value}
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			driver.Report(record.Value, record.Offset, err)
		})
	})
	driver.Check(client.Flush(context.Background()))
}

func follow(client *kgo.Client, steps string) {
	defer client.Close()
	for number, step := range steps {
		if step == '.' {
			driver.Check(client.Flush(context.Background()))
			continue
		}
		record := &kgo.Record{Topic: driver.Topic, Value: fmt.Appendf(nil, "value-%d", number)}
		if step == 'k' {
			record.Key = record.Value
		}
		client.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				fmt.Println("failed", string(record.Value))
			} else {
				driver.Report(record.Value, record.Offset, nil)
			}
		})
	}
}

func newWriter() driver.Send {
	// By default, it looks for a new leader only every five seconds.
	client := connect(kgo.MetadataMinAge(100 * time.Millisecond))
	return func(write driver.Write) (int64, error) {
		record := &kgo.Record{Topic: driver.Topic, Key: write.Key, Value: write.Value}
		record.Headers = []kgo.RecordHeader{{Key: string(write.Header), Value: write.Argument}}
		err := client.ProduceSync(context.Background(), record).FirstErr()
		return record.Offset, driver.Named(err, kerr.OffsetOutOfRange, "kerr.OffsetOutOfRange")
	}
}

func consume(client *kgo.Client) {
	for {
		fetches := client.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) {
			fmt.Fprintln(os.Stderr, "error", err)
		})
		fetches.EachRecord(func(record *kgo.Record) {
			fmt.Println(record.Offset, string(record.Value))
		})
	}
}
