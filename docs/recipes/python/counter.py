"""Increments a counter five times with compare-and-set, and prints each new count."""

from store import Reader, Writer, unchanged

KEY = "counter"


def increment(reader, writer):
    while True:
        entry = reader.get(KEY)
        count = int(entry.value) + 1 if entry else 1
        if writer.put(KEY, str(count), unchanged(entry)) is not None:
            return count


with Reader(KEY) as reader:
    writer = Writer()
    for _ in range(5):
        print(increment(reader, writer))
