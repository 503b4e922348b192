"""Keeps a local copy of the keys with a prefix, and prints it after each change.

A consumer gets no error when it has missed an expired tombstone. So the program lists the keys
again each hour, or after the seconds in its argument.
"""

import sys
import time

from store import Reader

PREFIX = "config/"
LIST_SECONDS = float(sys.argv[1]) if len(sys.argv) > 1 else 3600


def show(event, cache):
    print(event, *(f"{key}={cache[key].value}" for key in sorted(cache)), flush=True)


while True:
    list_again = time.time() + LIST_SECONDS
    with Reader(PREFIX) as reader:
        reader.catch_up()
        show("listed", reader.entries)
        while time.time() < list_again:
            if reader.poll():
                show("changed", reader.entries)
