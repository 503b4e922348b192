"""A client that writes throughout a scenario, and checks after each step that nothing is lost."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from releases import Release, wait_until

UPGRADE_PAUSE_SECONDS_MAX = 5


class Writer(threading.Thread):
    """Writes new keys, and remembers the acknowledged ones."""

    def __init__(self, release: Release) -> None:
        super().__init__(daemon=True)
        self.release = release
        self.acknowledged: dict[str, str] = {}
        self.write_times: list[float] = []
        self.should_stop = threading.Event()
        self.write_lock = threading.Lock()

    def run(self) -> None:
        while not self.should_stop.wait(0.5):
            key, value = f"key/{time.monotonic_ns()}", str(len(self.acknowledged))
            with self.write_lock:
                if self.release.put(key, value):
                    self.acknowledged[key] = value
                    self.write_times.append(time.monotonic())

    @contextmanager
    def paused(self) -> Iterator[None]:
        with self.write_lock:
            yield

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
