"""confluent-kafka as a client of the interop tests; how it is driven: tests/interop/program.rs."""

import os
import sys
import time
from collections import defaultdict
from threading import Thread

import access
from confluent_kafka import Consumer, Producer, TopicPartition

RECORDS_PER_STEP = 5
STEP_SECONDS = 0.005
DEBUG = "feature,protocol,broker,eos"


ACCESS = {
    "security.protocol": access.PROTOCOL,
    "ssl.ca.location": access.CA,
    "ssl.certificate.location": access.CERT,
    "ssl.key.location": access.CERT,
    "sasl.mechanisms": access.USER and access.MECHANISM,
    "sasl.username": access.USER,
    "sasl.password": access.PASSWORD,
}
ACCESS = {key: value for key, value in ACCESS.items() if value is not None}


def produce(bootstrap, topic, count, idempotent):
    settings = {"bootstrap.servers": bootstrap, "debug": DEBUG, **ACCESS}
    if idempotent:
        settings["enable.idempotence"] = True
    producer = Producer(settings)

    def delivered(error, message):
        if error is not None:
            print("given up", message.value().decode(), error, file=sys.stderr)
        else:
            print("acked", message.value().decode(), message.offset(), flush=True)

    for number in range(count):
        producer.produce(topic, f"value-{number}", partition=0, on_delivery=delivered)
        if number % RECORDS_PER_STEP == 0:
            producer.poll(STEP_SECONDS)
            time.sleep(STEP_SECONDS)
    sys.exit(producer.flush(60))


def follow(bootstrap, topic, steps):
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "linger.ms": 0}
    producer = Producer({"bootstrap.servers": bootstrap, **settings})

    def delivered(error, message):
        value = message.value().decode()
        print(f"failed {value}" if error else f"acked {value} {message.offset()}", flush=True)

    for number, step in enumerate(steps):
        value = f"value-{number}"
        if step == ".":
            producer.flush(60)
        else:
            key = value if step == "k" else None
            producer.produce(topic, value, key, partition=0, on_delivery=delivered)


def write(bootstrap, topic, idempotent):
    def connect():
        producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": idempotent})
        Thread(target=poll, args=[producer]).start()
        return producer

    def poll(producer):
        while True:
            producer.poll(1)

    def delivered(error, message):
        result = f"failed KafkaError.{error.name()}" if error else f"acked {message.offset()}"
        os.write(1, f"{message.value().decode()} {result}\n".encode())

    producers = defaultdict(connect)
    for writer, key, value, header, argument in map(str.split, sys.stdin):
        headers = {header: argument}
        if not idempotent:
            headers["quorate.writer.checks"] = ""
        producers[writer].produce(topic, value, key, 0, headers=headers, on_delivery=delivered)


def consume(bootstrap, topic):
    # librdkafka wants the name of a group even where none is joined.
    settings = {
        "bootstrap.servers": bootstrap,
        "group.id": "unused",
        "enable.auto.commit": False,
        "client.id": os.environ.get("QUORATE_CLIENT_ID", "rdkafka"),
        "client.rack": os.environ.get("QUORATE_CLIENT_RACK", ""),
        "debug": DEBUG,
        **ACCESS,
    }
    consumer = Consumer(settings)
    consumer.assign([TopicPartition(topic, 0, 0)])
    show(consumer)


def show(consumer):
    while True:
        message = consumer.poll(1.0)
        if message is None:
            continue
        if message.error() is not None:
            print("error", message.error(), file=sys.stderr)
        else:
            print(message.offset(), message.value().decode(), flush=True)


def subscribe(bootstrap, topic, more):
    settings = {
        "bootstrap.servers": bootstrap,
        "group.id": "readers",
        "auto.offset.reset": "earliest",
        "auto.commit.interval.ms": 200,
        "debug": DEBUG,
        **ACCESS,
        **dict(setting.split("=") for setting in more),
    }
    consumer = Consumer(settings)
    consumer.subscribe([topic])
    show(consumer)


def find(bootstrap, topic, time_ms):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", **ACCESS})
    print(consumer.offsets_for_times([TopicPartition(topic, 0, time_ms)], 60)[0].offset)
    consumer.close()


if __name__ == "__main__":
    mode, servers, name = sys.argv[1:4]
    if mode == "produce":
        produce(servers, name, int(sys.argv[4]), sys.argv[5] == "idempotent")
    elif mode == "steps":
        follow(servers, name, sys.argv[4])
    elif mode == "write":
        write(servers, name, sys.argv[4] == "idempotent")
    elif mode == "subscribe":
        subscribe(servers, name, sys.argv[4:])
    elif mode == "time":
        find(servers, name, int(sys.argv[4]))
    else:
        consume(servers, name)
