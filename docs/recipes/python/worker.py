"""Stays registered under workers/, and prints the live workers after each change."""

import json
import os
import time

from quorate import TRANSIENT, Problem, send

TTL_MS = 3000
lease, shown = None, None
while True:
    try:
        if lease:
            send("PUT", "leases/" + lease, timeout=TTL_MS / 3000)
        else:
            lease = json.load(send("POST", f"members/workers/{os.getpid()}", b"10.0.0.7:80", ttl_ms=TTL_MS))["lease"]
        members = json.load(send("GET", "members", timeout=TTL_MS / 3000, prefix="workers/"))["members"]
        if (ids := [member.get("id") for member in members]) != shown:
            print("workers", *(shown := ids), flush=True)
    except Problem as problem:
        if problem.code == "lease_lost":
            lease = None
        elif problem.code not in {"held", *TRANSIENT}:
            raise
    time.sleep(TTL_MS / 5000)
