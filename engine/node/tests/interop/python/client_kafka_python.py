"""kafka-python as a client of the interop tests; how it is driven: tests/interop/program.rs."""

import logging
import os
import sys
import time
from collections import defaultdict

import access
from kafka import KafkaConsumer, KafkaProducer, TopicPartition

RECORDS_PER_STEP = 5
STEP_SECONDS = 0.005


ACCESS = {
    "security_protocol": access.PROTOCOL,
    "ssl_cafile": access.CA,
    "ssl_certfile": access.CERT,
    "sasl_mechanism": access.USER and access.MECHANISM,
    "sasl_plain_username": access.USER,
    "sasl_plain_password": access.PASSWORD,
}


def produce(bootstrap, topic, count):
    producer = KafkaProducer(bootstrap_servers=bootstrap, **ACCESS)

    def send(number):
        value = f"value-{number}"

        def acked(metadata):
            print("acked", value, metadata.offset, flush=True)

        def given_up(error):
            print("given up", value, repr(error), file=sys.stderr)

        sent = producer.send(topic, value.encode(), partition=0)
        sent.add_callback(acked).add_errback(given_up)

    for number in range(count):
        send(number)
        if number % RECORDS_PER_STEP == 0:
            time.sleep(STEP_SECONDS)
    producer.flush(60)
    producer.close(5)


def follow(bootstrap, topic, steps):
    producer = KafkaProducer(bootstrap_servers=bootstrap, batch_size=1)
    for number, step in enumerate(steps):
        value = f"value-{number}"
        if step == ".":
            producer.flush(60)
        else:
            key = value.encode() if step == "k" else None
            sent = producer.send(topic, value.encode(), key, partition=0)
            sent.add_callback(lambda value, at: print("acked", value, at.offset), value)
            sent.add_errback(lambda value, _: print("failed", value), value)
    producer.close(5)


def write(bootstrap, topic):
    def acked(value, at):
        os.write(1, f"{value} acked {at.offset}\n".encode())

    def failed(value, error):
        os.write(1, f"{value} failed {error}\n".encode())

    producers = defaultdict(lambda: KafkaProducer(bootstrap_servers=bootstrap))
    for writer, key, value, header, argument in map(str.split, sys.stdin):
        headers = [(header, argument.encode())]
        sent = producers[writer].send(topic, value.encode(), key.encode(), headers, partition=0)
        sent.add_callback(acked, value).add_errback(failed, value)


def consume(bootstrap, topic):
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest", **ACCESS)
    consumer.assign([TopicPartition(topic, 0)])
    show(consumer)


def show(consumer):
    for record in consumer:
        print(record.offset, record.value.decode(), flush=True)


def subscribe(bootstrap, topic):
    settings = {
        "group_id": "readers",
        "auto_offset_reset": "earliest",
        "auto_commit_interval_ms": 200,
        **ACCESS,
    }
    show(KafkaConsumer(topic, bootstrap_servers=bootstrap, **settings))


def find(bootstrap, topic, time_ms):
    partition = TopicPartition(topic, 0)
    consumer = KafkaConsumer(bootstrap_servers=bootstrap, **ACCESS)
    print(consumer.offsets_for_times({partition: time_ms})[partition].offset)
    consumer.close()


if __name__ == "__main__":
    logging.basicConfig(level=logging.DEBUG, stream=sys.stderr)
    mode, servers, name = sys.argv[1:4]
    servers = servers.split(",")
    if mode == "produce":
        produce(servers, name, int(sys.argv[4]))
    elif mode == "steps":
        follow(servers, name, sys.argv[4])
    elif mode == "write":
        write(servers, name)
    elif mode == "subscribe":
        subscribe(servers, name)
    elif mode == "time":
        find(servers, name, int(sys.argv[4]))
    else:
        consume(servers, name)
