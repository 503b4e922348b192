#!/usr/bin/python3 -B
"""Runs both charts through routine maintenance, under a writer that checks each acknowledged record.

Usage: .ci/in-kubernetes packaging/helm/tests/operations.py [NAMESPACE..]
"""

import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

from releases import EtcdRelease, QuorateRelease, Release, attempt, wait_until

UPGRADE_PAUSE_SECONDS_MAX = 5


class Writer(threading.Thread):
    """Writes new keys, and remembers the acknowledged ones."""

    def __init__(self, release: Release) -> None:
        super().__init__(daemon=True)
        self.release = release
        self.acknowledged: dict[str, str] = {}
        self.write_times: list[float] = []
        self.should_stop = threading.Event()

    def run(self) -> None:
        while not self.should_stop.wait(0.5):
            key, value = f"key/{time.monotonic_ns()}", str(len(self.acknowledged))
            if self.release.put(key, value):
                self.acknowledged[key] = value
                self.write_times.append(time.monotonic())

    def wait_for_write(self) -> None:
        count = len(self.write_times)
        wait_until("a write is acknowledged", lambda: len(self.write_times) > count)

    @contextmanager
    def step(self, name: str, pause_seconds_max: float = float("inf")) -> Iterator[None]:
        """Checks that a step loses no record, and does not pause the writes for too long."""
        self.wait_for_write()
        first = len(self.write_times) - 1
        yield
        self.wait_for_write()
        times = self.write_times[first:]
        pause = max(later - earlier for earlier, later in zip(times, times[1:]))
        expected = dict(self.acknowledged)
        lost = expected.items() - self.release.stored_values().items()
        summary = f"{times[-1] - times[0]:.0f} s, longest pause {pause:.1f} s, {len(lost)} of {len(expected)} lost"
        print(f"{self.release.namespace}: {name}: {summary}", flush=True)
        assert not lost and pause <= pause_seconds_max


def upgrade(release: Release) -> None:
    before = release.ready_pods()
    release.upgrade("seccompProfile=quorate.json")
    after = release.ready_pods()
    assert after.keys() == before.keys() and not after.items() & before.items()


def upgrade_with_a_voter_down(release: Release) -> None:
    """Keeps pod 0 from starting with a volume that it cannot use, and repairs the volume later."""
    volume = release.kubectl("get", "pvc", "data-db-0", "--output=jsonpath={.spec.volumeName}")
    path = release.kubectl("get", "pv", volume, "--output=jsonpath={.spec.local.path}")
    subprocess.run(["mv", path, path + ".away"], check=True)
    release.kubectl("delete", "pod", "db-0")
    release.wait_until_ready(2)
    survivors = release.ready_pods()
    with subprocess.Popen(release.helm_command("upgrade", "seccompProfile="), stdout=subprocess.DEVNULL) as helm:
        time.sleep(45)
        assert helm.poll() is None and release.ready_pods() == survivors
        subprocess.run(["mv", path + ".away", path], check=True)
    assert helm.returncode == 0 and not release.ready_pods().items() & survivors.items()


def replace_volumes(release: Release) -> None:
    for index in range(3):
        release.kubectl("delete", "pvc", f"data-db-{index}", "--wait=false")
        release.kubectl("delete", "pod", f"db-{index}")
        release.wait_until_ready(3)
        assert release.metric(index, "quorate_uncounted_voters") == 0


def archive(release: Release) -> None:
    """Turns the CronJob on, and waits for a run that continues the archive."""
    release.upgrade("archive.enabled=true", "archive.size=1Gi")
    logs = "--namespace", release.namespace, "logs", "--selector=batch.kubernetes.io/job-name", "--tail=1"
    wait_until("the archive gets a piece", lambda: ".piece" in attempt("kubectl", *logs).stdout)


def shrink(release: Release) -> None:
    refused = attempt(*release.helm_command("upgrade", "replicas=3"))
    assert refused.returncode != 0 and len(release.ready_pods()) == 5
    if isinstance(release, QuorateRelease):
        release.reassign("0,1,4")
        assert attempt(*release.helm_command("upgrade", "replicas=3")).returncode != 0
    release.remove_last_voters()
    release.upgrade("replicas=3")
    release.kubectl("delete", "pvc", "data-db-3", "data-db-4")
    assert release.metric(0, "quorate_voters") == 3


def maintain(release: Release, writer: Writer) -> None:
    with writer.step("upgrade", UPGRADE_PAUSE_SECONDS_MAX):
        upgrade(release)
    # The secured releases grow and shrink, while the others suffer the faults.
    if release.is_secured:
        with writer.step("grow", UPGRADE_PAUSE_SECONDS_MAX):
            release.grow()
            wait_until("five voters", lambda: release.metric(0, "quorate_voters") == 5)
        with writer.step("shrink", UPGRADE_PAUSE_SECONDS_MAX):
            shrink(release)
        return
    with writer.step("upgrade with a voter down", UPGRADE_PAUSE_SECONDS_MAX):
        upgrade_with_a_voter_down(release)
    with writer.step("delete one pod"):
        release.kubectl("delete", "pod", "db-1")
        release.wait_until_ready(3)
    with writer.step("delete all pods"):
        release.kubectl("delete", "pods", "db-0", "db-1", "db-2")
        release.wait_until_ready(3)
    with writer.step("replace each volume"):
        replace_volumes(release)
    with writer.step("archive", UPGRADE_PAUSE_SECONDS_MAX):
        archive(release)


def passes(release: Release) -> bool:
    writer = Writer(release)
    try:
        release.install()
        writer.start()
        maintain(release, writer)
        return True
    except AssertionError:
        pods = release.kubectl("get", "pods", "--output=wide")
        print(f"{release.namespace}: {traceback.format_exc()}{pods}", flush=True)
        return False
    finally:
        writer.should_stop.set()


def main() -> None:
    releases = [kind(is_secured) for kind in (QuorateRelease, EtcdRelease) for is_secured in (False, True)]
    chosen = [release for release in releases if release.namespace in sys.argv[1:]] or releases
    with ThreadPoolExecutor(len(chosen)) as pool:
        results = list(pool.map(passes, chosen))
    sys.exit(0 if all(results) else 1)


if __name__ == "__main__":
    main()
