// segmentio/kafka-go as a client of the interop tests; how it is driven: tests/interop/program.rs.
//
// `idle BOOTSTRAP TOPIC COUNT` prints COUNT records and all that follow in the next three seconds.
// Its last line is the number of Fetch requests in those seconds.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"quorate-interop/driver"
	"time"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/protocol"
	"github.com/segmentio/kafka-go/sasl"
	"github.com/segmentio/kafka-go/sasl/scram"
)

var always = context.Background()

func main() {
	config := kafka.ReaderConfig{
		Brokers: driver.Brokers,
		Topic:   driver.Topic,
		Dialer:  &kafka.Dialer{TLS: driver.TLS(), SASLMechanism: login()},
		Logger:  log.Default(),
	}
	switch driver.Mode {
	case "produce":
		produce()
	case "write":
		driver.WriteAll(newWriter)
	case "consume":
		consume(always, kafka.NewReader(config))
	case "subscribe":
		config.GroupID, config.CommitInterval = driver.Group, driver.CommitInterval
		consume(always, kafka.NewReader(config))
	case "time":
		reader := kafka.NewReader(config)
		driver.Check(reader.SetOffsetAt(always, time.UnixMilli(driver.Number())))
		fmt.Println(reader.Offset())
	case "idle":
		config.MaxWait = time.Second
		idle(kafka.NewReader(config))
	}
}

func login() sasl.Mechanism {
	if driver.User == "" {
		return nil
	}
	return driver.Must(scram.Mechanism(scram.SHA256, driver.User, driver.Password))
}

func produce() {
	writer := &kafka.Writer{
		Addr:         kafka.TCP(driver.Brokers...),
		Topic:        driver.Topic,
		Transport:    &kafka.Transport{TLS: driver.TLS(), SASL: login()},
		Logger:       log.Default(),
		RequiredAcks: kafka.RequireAll,
		MaxAttempts:  100,
		Async:        true,
		Completion: func(messages []kafka.Message, err error) {
			for _, message := range messages {
				driver.Report(message.Value, message.Offset, err)
			}
		},
	}
	driver.SendAll(func(value []byte) {
		driver.Check(writer.WriteMessages(always, kafka.Message{Value: value}))
	})
	driver.Check(writer.Close())
}

func newWriter() driver.Send {
	var offset int64
	writer := &kafka.Writer{
		Addr:  kafka.TCP(driver.Brokers...),
		Topic: driver.Topic,
		// By default, it looks for a new leader only every six seconds.
		Transport:    &kafka.Transport{MetadataTTL: 500 * time.Millisecond},
		Logger:       log.Default(),
		RequiredAcks: kafka.RequireAll,
		MaxAttempts:  100,
		BatchSize:    1,
		Completion:   func(messages []kafka.Message, _ error) { offset = messages[0].Offset },
	}
	return func(write driver.Write) (int64, error) {
		message := kafka.Message{Key: write.Key, Value: write.Value}
		message.Headers = []kafka.Header{{Key: string(write.Header), Value: write.Argument}, {Key: "quorate.writer.checks"}}
		for {
			err := writer.WriteMessages(always, message)
			if each, found := errors.AsType[kafka.WriteErrors](err); found {
				err = each[0]
			}
			// The Writer gives up if it gets metadata during an election: see docs/clients.md.
			if !errors.Is(err, protocol.ErrNoLeader) {
				return offset, driver.Named(err, kafka.OffsetOutOfRange, "kafka.OffsetOutOfRange")
			}
			time.Sleep(100 * time.Millisecond)
		}
	}
}

func consume(until context.Context, reader *kafka.Reader) {
	for until.Err() == nil {
		if message, err := reader.ReadMessage(until); err != nil {
			log.Println("error", err)
		} else {
			fmt.Println(message.Offset, string(message.Value))
		}
	}
}

func idle(reader *kafka.Reader) {
	for range driver.Number() {
		message := driver.Must(reader.ReadMessage(always))
		fmt.Println(message.Offset, string(message.Value))
	}
	reader.Stats() // resets the counters
	until, cancel := context.WithTimeout(always, 3*time.Second)
	defer cancel()
	consume(until, reader)
	fmt.Println(reader.Stats().Fetches)
}
