"""Keeps a local copy of the keys with a prefix, and prints it after each change."""

import sys
import time

from store import Reader

PREFIX = "config/"


def show(event, cache):
    print(event, *(f"{key}={cache[key].value}" for key in sorted(cache)), flush=True)


sys.stdout.reconfigure(errors="backslashreplace")
with Reader(PREFIX) as reader:
    while True:
        changes = reader.catch_up()
        if reader.has_listed:
            show("listed", reader.entries)
        elif changes:
            show("changed", reader.entries)
        time.sleep(0.1)
