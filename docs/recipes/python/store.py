"""Conditional writes and reads by key with confluent-kafka. The recipes share this module."""

import os
import time
from collections import namedtuple

from confluent_kafka import (
    OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition,
)

TOPIC = "__cluster_metadata"
QUORUM = {"bootstrap.servers": os.environ.get("QUORATE_BOOTSTRAP_SERVER", "127.0.0.1:9092")}

Entry = namedtuple("Entry", "key value offset")


def unchanged(entry):
    """The condition that a key is still as it was read."""
    return {"quorate.if.offset": str(entry.offset)} if entry else {"quorate.if.absent": "1"}


class Writer:
    """Sends one write at a time, because a failed condition refuses its whole batch."""

    def __init__(self, idempotent=True):
        self.producer = Producer({**QUORUM, "enable.idempotence": idempotent})

    def put(self, key, value, conditions):
        """Returns the offset of the record, or None if a condition does not hold."""
        results = []
        self.producer.produce(
            TOPIC, value, key, headers=conditions, on_delivery=lambda *result: results.append(result)
        )
        self.producer.flush()
        error, message = results[0]
        if error is None:
            return message.offset()
        if error.code() == KafkaError.OFFSET_OUT_OF_RANGE:
            return None
        raise KafkaException(error)


class Reader:
    """Reads the log, and keeps the newest entry of each key with a prefix."""

    def __init__(self, prefix):
        self.prefix, self.entries, self.position = prefix.encode(), {}, 0
        self.consumer = Consumer({
            **QUORUM,
            "group.id": "unused",  # librdkafka needs a name, although it joins no group
            "enable.auto.commit": False,
            "enable.partition.eof": True,
            "auto.offset.reset": "error",
            "fetch.wait.max.ms": 50,  # a query for the latest offset waits behind a Fetch
        })
        self.consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])

    def get(self, key):
        """Returns the newest entry of a key, or None."""
        self.catch_up()
        return self.entries.get(key)

    def catch_up(self):
        """Reads all writes that were acknowledged before the call. Returns the new changes."""
        changes, latest = [], self.latest_offset()
        while self.position < latest:
            if change := self.poll():
                changes.append(change)
        return changes

    def latest_offset(self, retries=30):
        try:
            return self.consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), timeout=10)[1]
        except KafkaException:  # the query can fail during an election
            if retries == 0:
                raise
            time.sleep(1)
            return self.latest_offset(retries - 1)

    def poll(self):
        """Reads at most one record. Returns it if its key has the prefix."""
        message = self.consumer.poll(1)
        if message is None:
            return None
        if error := message.error():
            if error.code() != KafkaError._PARTITION_EOF:
                raise KafkaException(error)
            self.position = message.offset()  # compaction may have removed the last records
            return None
        self.position = message.offset() + 1
        if message.key() is None or not message.key().startswith(self.prefix):
            return None
        key = message.key().decode()
        if message.value() is None:
            self.entries.pop(key, None)
            return Entry(key, None, message.offset())
        self.entries[key] = Entry(key, message.value().decode(), message.offset())
        return self.entries[key]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.consumer.close()
