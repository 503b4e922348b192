"""Conditional writes and reads by key with confluent-kafka. The recipes share this module.

Keys and values are text. Bytes that are not UTF-8 come back unchanged, as surrogate escapes.
"""

import os
import time
from collections import namedtuple

from confluent_kafka import (
    OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition,
)
from confluent_kafka.admin import AdminClient, ConfigResource

TOPIC = "__cluster_metadata"
QUORUM = {
    "bootstrap.servers": os.environ.get("QUORATE_BOOTSTRAP_SERVER", "127.0.0.1:9092"),
    # With these two, a client leaves a leader that hangs within seconds.
    "socket.timeout.ms": 500,
    "enable.sparse.connections": False,
}
# Compaction hides a record 2 s after it was replaced, at the earliest. A faster read misses none.
QUICK_SECONDS = 1
# A restore or a recovery begins a new epoch, and leaves out so many epochs or so many offsets.
RESTORE_EPOCHS, RESTORE_OFFSETS = 100_000, 1_000_000
# The log does not reach the position of the consumer any more.
LOST_POSITION = (
    KafkaError.OFFSET_OUT_OF_RANGE, KafkaError._AUTO_OFFSET_RESET, KafkaError._LOG_TRUNCATION,
)

Entry = namedtuple("Entry", "key value offset")


def to_bytes(text):
    return text.encode(errors="surrogateescape") if isinstance(text, str) else text


def to_text(data):
    return None if data is None else data.decode(errors="surrogateescape")


def unchanged(entry):
    """The condition that a key is still as it was read."""
    return {"quorate.if.offset": str(entry.offset)} if entry else {"quorate.if.absent": "1"}


def patiently(query, tries=30):
    """A query can fail during an election."""
    for _ in range(tries - 1):
        try:
            return query()
        except KafkaException:
            time.sleep(0.2)
    return query()


class Writer:
    """Sends one write at a time, because a failed condition refuses its whole batch."""

    def __init__(self, idempotent=True):
        self.producer = Producer({**QUORUM, "enable.idempotence": idempotent})

    def put(self, key, value, conditions):
        """Returns the offset of the record, or None if a condition does not hold."""
        results = []
        self.producer.produce(
            TOPIC, to_bytes(value), to_bytes(key),
            headers={name: to_bytes(text) for name, text in conditions.items()},
            on_delivery=lambda *result: results.append(result),
        )
        self.producer.flush()
        error, message = results[0]
        if error is None:
            return message.offset()
        if error.code() == KafkaError.OFFSET_OUT_OF_RANGE:
            return None
        raise KafkaException(error)


class ListAgain(Exception):
    """The entries may have a key that is deleted, or a value that a restore has lost."""


class Reader:
    """Reads the log, and keeps the newest entry of each key with a prefix.

    After catch_up, has_listed says that it has read the log from its start, and has_all_changes
    that compaction has hidden none of the returned changes.
    """

    def __init__(self, prefix):
        self.prefix = to_bytes(prefix)
        self.begin_list()

    def begin_list(self):
        self.entries, self.position, self.epoch, self.listed_end = {}, 0, None, None
        self.earliest, self.awaited = None, 0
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
        return self.entries.get(to_text(to_bytes(key)))

    def catch_up(self, lists=10):
        """Reads all writes that were acknowledged before the call. Returns the new changes."""
        self.has_listed = self.listed_end is None
        self.has_all_changes = not self.has_listed
        try:
            return self.read_to_end()
        except ListAgain:
            if lists == 0:
                raise
            self.consumer.close()
            self.begin_list()
            return self.catch_up(lists - 1)

    def read_to_end(self):
        changes = []
        while True:
            begun, latest = time.monotonic(), self.latest_offset()
            if self.listed_end is None:
                self.listed_end, self.current_at = latest, begun
            if latest < self.position:
                raise ListAgain("the log was restored")
            self.has_skipped, self.awaited = False, latest
            while self.position < latest:
                if change := self.poll():
                    changes.append(change)
            lag, self.current_at = time.monotonic() - self.current_at, begun
            if self.has_skipped and lag > QUICK_SECONDS:
                tombstone_seconds = self.tombstone_seconds()
                self.has_all_changes &= tombstone_seconds is None
                if tombstone_seconds is not None and lag > tombstone_seconds and self.entries:
                    raise ListAgain("a tombstone may have expired. Raise delete.retention.ms")
            # A skipped record may have been replaced after `latest`. The next round finds that.
            if not self.has_skipped or time.monotonic() - begun <= QUICK_SECONDS:
                return changes

    def latest_offset(self):
        log = TopicPartition(TOPIC, 0)
        earliest, latest = patiently(lambda: self.consumer.get_watermark_offsets(log, timeout=1))
        before, self.earliest = self.earliest, earliest
        if before is not None and earliest > before and self.entries:
            raise ListAgain("cleanup.policy=delete has removed keys without a tombstone")
        return latest

    def tombstone_seconds(self):
        """How long the log keeps a deletion. None if it keeps all records."""

        def settings():
            admin, log = AdminClient(QUORUM), ConfigResource("topic", TOPIC)
            return admin.describe_configs([log], request_timeout=1)[log].result()

        found = patiently(settings)
        is_compacted = found["cleanup.policy"].value == "compact"
        return int(found["delete.retention.ms"].value) / 1000 if is_compacted else None

    def poll(self):
        """Reads at most one record. Returns it if its key has the prefix."""
        message = self.consumer.poll(1)
        if message is None:
            if self.latest_offset() < max(self.position, self.awaited):
                raise ListAgain("the log was restored")
            return None
        error = message.error()
        if error and error.code() in LOST_POSITION:
            raise ListAgain("the log was restored")
        if error and error.code() != KafkaError._PARTITION_EOF:
            raise KafkaException(error)
        self.has_skipped |= message.offset() > self.position
        if error:
            self.position = message.offset()  # compaction may have removed the last records
            return None
        before, self.epoch = self.epoch, message.leader_epoch()
        is_new = message.offset() >= self.listed_end
        if is_new and before not in (None, self.epoch):
            skipped = message.offset() - self.position
            if self.epoch - before >= RESTORE_EPOCHS or skipped >= RESTORE_OFFSETS:
                raise ListAgain("the log was restored")
        self.position = message.offset() + 1
        if message.key() is None or not message.key().startswith(self.prefix):
            return None
        entry = Entry(to_text(message.key()), to_text(message.value()), message.offset())
        if entry.value is None:
            self.entries.pop(entry.key, None)
        else:
            self.entries[entry.key] = entry
        return entry

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.consumer.close()
