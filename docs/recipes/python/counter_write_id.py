"""The counter for a producer without idempotence. A value is the count and a write id."""

from uuid import uuid4

from store import Reader, Writer, unchanged

KEY = "counter-with-ids"


def increment(reader, writer):
    while True:
        entry = reader.get(KEY)
        count = int(entry.value.split()[0]) + 1 if entry else 1
        value = f"{count} {uuid4()}"
        headers = {**unchanged(entry), "quorate.writer.checks": ""}
        if writer.put(KEY, value, headers) is not None:
            return count
        if any(change.value == value for change in reader.catch_up()):
            return count  # the first attempt has won, and only its retry was refused
        if not reader.has_all_changes:
            raise RuntimeError("the result is unknown: the log may have lost the first attempt")


with Reader(KEY) as reader:
    writer = Writer(idempotent=False)
    for _ in range(5):
        print(increment(reader, writer))
