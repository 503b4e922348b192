"""Elects one controller among all copies of this program. A replaced controller ends."""

import os
import time

from store import Reader, Writer, unchanged

LOCK = "controller/lock"
HEARTBEAT = "controller/heartbeat"
TIMEOUT_SECONDS = 2


def has_heartbeat(reader):
    """Waits for a heartbeat. Time in which a read waits for the quorum does not count."""
    heartbeat = reader.get(HEARTBEAT)
    for _ in range(10):
        time.sleep(TIMEOUT_SECONDS / 10)
        if reader.get(HEARTBEAT) != heartbeat:
            return True
    return False


def campaign(reader, writer, name):
    """Takes the lock when it is free, or when the heartbeats stop. Returns the fencing token."""
    while True:
        lock = reader.get(LOCK)
        if lock and has_heartbeat(reader):
            continue
        if (token := writer.put(LOCK, name, unchanged(lock))) is not None:
            return token


writer, name = Writer(), f"process-{os.getpid()}"
with Reader("controller/") as reader:
    token = campaign(reader, writer, name)
print("elected with token", token, flush=True)
# Each other write of a controller needs this condition too.
fence = {"quorate.if.other": f"{token}:{LOCK}"}
while writer.put(HEARTBEAT, name, fence) is not None:
    time.sleep(TIMEOUT_SECONDS / 10)
print("fenced")
