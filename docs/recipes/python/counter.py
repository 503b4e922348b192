"""Increments a counter five times with compare-and-set, and prints each new count."""

import quorate


def increment():
    while True:
        value, etag = quorate.get("counter")
        count = int(value or 0) + 1
        if quorate.put_if_unchanged("counter", str(count).encode(), etag):
            return count


for _ in range(5):
    print(increment())
