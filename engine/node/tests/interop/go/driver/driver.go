// Package driver has what the Go clients share; how they are driven: tests/interop/program.rs.
package driver

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	Group          = "readers"
	CommitInterval = 200 * time.Millisecond
	recordsPerStep = 5
	step           = 5 * time.Millisecond
)

var (
	Mode     = os.Args[1]
	Brokers  = strings.Split(os.Args[2], ",")
	Topic    = os.Args[3]
	User     = os.Getenv("QUORATE_USER")
	Password = os.Getenv("QUORATE_PASSWORD")
)

// Check ends the program at an error.
func Check(err error) {
	if err != nil {
		log.Fatalln("failed:", err)
	}
}

// Must returns the value, or ends the program.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}

// Number is the argument after the topic.
func Number() int64 {
	return Must(strconv.ParseInt(os.Args[4], 10, 64))
}

// SendAll passes each value to send, at the pace of all producers.
func SendAll(send func(value []byte)) {
	for number := range Number() {
		send(fmt.Appendf(nil, "value-%d", number))
		if number%recordsPerStep == 0 {
			time.Sleep(step)
		}
	}
}

// Report prints the result of an append.
func Report(value []byte, offset int64, err error) {
	Check(err)
	fmt.Println("acked", string(value), offset)
}

// Write is a record with one header.
type Write struct{ Key, Value, Header, Argument []byte }

// Send appends a record, and returns its offset.
type Send func(Write) (int64, error)

// WriteAll sends the writes of standard input. It calls connect once for each writer.
func WriteAll(connect func() Send) {
	writers := map[string]Send{}
	for {
		var writer string
		var write Write
		Must(fmt.Scanln(&writer, &write.Key, &write.Value, &write.Header, &write.Argument))
		if writers[writer] == nil {
			writers[writer] = connect()
		}
		go func(send Send) {
			if offset, err := send(write); err != nil {
				fmt.Println(string(write.Value), "failed", err)
			} else {
				fmt.Println(string(write.Value), "acked", offset)
			}
		}(writers[writer])
	}
}

// Named puts name before the text of err, if err is target.
func Named(err, target error, name string) error {
	if errors.Is(err, target) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return err
}

// TLS is nil for a listener without encryption.
func TLS() *tls.Config {
	ca := os.Getenv("QUORATE_CA")
	if ca == "" {
		return nil
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(Must(os.ReadFile(ca)))
	if cert := os.Getenv("QUORATE_CERT"); cert != "" {
		config.Certificates = []tls.Certificate{Must(tls.LoadX509KeyPair(cert, cert))}
	}
	return config
}
