"""Keeps a local copy of the keys with a prefix, and prints it after each change."""

import json
from http.client import HTTPException

from quorate import Problem, repeat

PREFIX = "config/"


def field(entry, name):
    """Returns a key or a value: text if it is UTF-8, otherwise bytes, and None for a deletion."""
    return bytes.fromhex(entry[name + "_hex"]) if name + "_hex" in entry else entry[name]


def show(event, cache):
    print(event, *sorted(f"{key}={value}" for key, value in cache.items()), flush=True)


def list_keys():
    cache, query = {}, {}
    while True:
        page = json.load(repeat("GET", "keys", prefix=PREFIX, **query))
        cache.update((field(entry, "key"), field(entry, "value")) for entry in page["entries"])
        if not page["next_page"]:
            show("listed", cache)
            return cache, page["position"]
        query = {"page": page["next_page"]}


cache, position = list_keys()
while True:
    try:
        for line in map(json.loads, repeat("GET", "watch", prefix=PREFIX, **{"from": position})):
            for change in line.get("changes", []):
                cache[field(change, "key")] = field(change, "value")
                if cache[field(change, "key")] is None:
                    del cache[field(change, "key")]
            if line.get("changes"):
                show("changed", cache)
            position = line.get("position", position)
    except OSError, HTTPException, json.JSONDecodeError:
        pass  # The stream has broken. The next one continues after the last whole line.
    except Problem as problem:
        if problem.code != "gone":
            raise
        cache, position = list_keys()
