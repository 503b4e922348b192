"""Reads one key with the recipes' Reader. Its first read pauses until a file exists."""

import os
import sys
import time

folder, go = sys.argv[1:]
sys.path.insert(0, folder)

from store import Reader, to_bytes

KEY = "config/color"


def pause_once():
    """It has fetched nothing yet, as a reader at the start of a long log."""
    del reader.poll
    reader.consumer.close()
    print("knows the latest offset", flush=True)
    while not os.path.exists(go):
        time.sleep(0.1)
    listed_end = reader.listed_end
    reader.begin_list()
    reader.listed_end = listed_end


with Reader("config/") as reader:
    reader.poll = pause_once
    print("after the compaction:", reader.get(KEY).value, flush=True)
    while reader.get(KEY).value != "lost":
        time.sleep(0.1)
    print("has the lost value", flush=True)
    while reader.get(KEY).value == "lost":
        time.sleep(0.1)
    print("after the restore:", reader.get(KEY).value)
    print("bytes:", to_bytes(reader.get(b"config/\xff").value).hex(), flush=True)
