"""Elects one controller among all copies of this program. A replaced controller ends."""

import json
import os
import time

from quorate import TRANSIENT, Problem, send

TTL_MS = 2000
NAME = f"process-{os.getpid()}".encode()


def campaign():
    """Waits for the lock. A lease whose response is lost expires by itself, so a retry is safe."""
    while True:
        try:
            return json.load(send("POST", "locks/controller", NAME, ttl_ms=TTL_MS, wait_ms=10_000))
        except Problem as problem:
            if problem.code not in {"held", *TRANSIENT}:
                raise
            time.sleep(0.1)


def lead(lease):
    """Renews the lease and works, until another process has taken the lock."""
    while True:
        try:
            sent_at = time.monotonic()
            renewed = json.load(send("PUT", "leases/" + lease, timeout=TTL_MS / 3000))
            # Work outside of the quorum must end by this time. Writes to it need only the fence.
            if time.monotonic() < sent_at + renewed["valid_ms"] / 1000:
                send("PUT", "keys/controller/decision", NAME, {"Quorate-Lease": lease}, timeout=TTL_MS / 3000)
        except Problem as problem:
            if problem.code == "lease_lost":
                return
            if problem.code not in TRANSIENT:
                raise
        time.sleep(TTL_MS / 5000)


granted = campaign()
print("elected with token", granted["token"], flush=True)
lead(granted["lease"])
print("fenced")
