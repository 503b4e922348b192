// IBM/sarama as a client of the interop tests; how it is driven: tests/interop/program.rs.
//
// `topics BOOTSTRAP TOPIC` prints each topic with its numbers of partitions and replicas.
package main

import (
	"context"
	"fmt"
	"log"
	"quorate-interop/driver"
	"sync"
	"time"

	"github.com/IBM/sarama"
	"github.com/xdg-go/scram"
)

func main() {
	sarama.Logger = log.Default()
	client := driver.Must(sarama.NewClient(driver.Brokers, settings()))
	switch driver.Mode {
	case "produce":
		produce(driver.Must(sarama.NewAsyncProducerFromClient(client)))
	case "write":
		driver.WriteAll(newWriter)
	case "consume":
		consumer := driver.Must(sarama.NewConsumerFromClient(client))
		partition := driver.Must(consumer.ConsumePartition(driver.Topic, 0, sarama.OffsetOldest))
		for message := range partition.Messages() {
			fmt.Println(message.Offset, string(message.Value))
		}
	case "subscribe":
		group := driver.Must(sarama.NewConsumerGroupFromClient(driver.Group, client))
		for {
			err := group.Consume(context.Background(), []string{driver.Topic}, member{})
			log.Println("the generation has ended:", err)
			time.Sleep(100 * time.Millisecond)
		}
	case "time":
		fmt.Println(driver.Must(client.GetOffset(driver.Topic, 0, driver.Number())))
	case "topics":
		admin := driver.Must(sarama.NewClusterAdminFromClient(client))
		for name, topic := range driver.Must(admin.ListTopics()) {
			fmt.Println(name, topic.NumPartitions, topic.ReplicationFactor)
		}
	}
}

func settings() *sarama.Config {
	config := sarama.NewConfig()
	config.Producer.Return.Successes = true
	config.Producer.Retry.Max = 100
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = driver.CommitInterval
	config.Net.TLS.Config = driver.TLS()
	config.Net.TLS.Enable = config.Net.TLS.Config != nil
	if driver.User != "" {
		sasl := &config.Net.SASL
		sasl.Enable, sasl.User, sasl.Password = true, driver.User, driver.Password
		sasl.Mechanism = sarama.SASLTypeSCRAMSHA256
		sasl.SCRAMClientGeneratorFunc = func() sarama.SCRAMClient { return &login{} }
	}
	return config
}

type login struct{ *scram.ClientConversation }

func (l *login) Begin(user, password, role string) error {
	client := driver.Must(scram.SHA256.NewClient(user, password, role))
	l.ClientConversation = client.NewConversation()
	return nil
}

func produce(producer sarama.AsyncProducer) {
	var results sync.WaitGroup
	results.Go(func() {
		for range driver.Number() {
			select {
			case message := <-producer.Successes():
				driver.Report(driver.Must(message.Value.Encode()), message.Offset, nil)
			case err := <-producer.Errors():
				driver.Check(err)
			}
		}
	})
	driver.SendAll(func(value []byte) {
		message := sarama.ProducerMessage{Topic: driver.Topic, Value: sarama.ByteEncoder(value)}
		producer.Input() <- &message
	})
	results.Wait()
}

func newWriter() driver.Send {
	config := settings()
	config.Metadata.Retry.Max = 100 // an election may take longer than the default of three retries
	producer := driver.Must(sarama.NewSyncProducer(driver.Brokers, config))
	return func(write driver.Write) (int64, error) {
		_, offset, err := producer.SendMessage(&sarama.ProducerMessage{
			Topic:   driver.Topic,
			Key:     sarama.ByteEncoder(write.Key),
			Value:   sarama.ByteEncoder(write.Value),
			Headers: []sarama.RecordHeader{{Key: write.Header, Value: write.Argument}, {Key: []byte("quorate.writer.checks")}},
		})
		return offset, driver.Named(err, sarama.ErrOffsetOutOfRange, "sarama.ErrOffsetOutOfRange")
	}
}

type member struct{}

func (member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (member) ConsumeClaim(own sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for message := range claim.Messages() {
		fmt.Println(message.Offset, string(message.Value))
		own.MarkMessage(message, "")
	}
	return nil
}
