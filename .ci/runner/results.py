"""Stores the result of each run of a test program, for the audit and for the table of times."""

import json
from dataclasses import asdict, dataclass, field

from .programs import NOTES

RESULTS = NOTES / "results.jsonl"


@dataclass
class Result:
    program: str
    # The settings of a second run, such as `CORES=split`. Only a first run counts for the audit.
    variant: str | None
    tests: list[str]
    has_passed: bool
    wall_seconds: float
    cpu_seconds: float
    log: str
    seconds_by_test: dict[str, float] = field(default_factory=dict)

    def store(self) -> None:
        # One write in append mode keeps the lines of concurrent jobs apart.
        with RESULTS.open("ab", buffering=0) as file:
            file.write(f"{json.dumps(asdict(self))}\n".encode())


def all_results() -> list[Result]:
    lines = RESULTS.read_text().splitlines() if RESULTS.exists() else []
    return [Result(**json.loads(line)) for line in lines]
