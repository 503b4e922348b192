"""Prints the times of the steps and test programs, and the causes of any failures."""

import re
from dataclasses import dataclass
from pathlib import Path

from .parts import table
from .programs import NOTES, PART, all_programs
from .results import Result, all_results

SLOWEST_TESTS = 10
FAILURE = re.compile(r"^(?:---- .* ----|.*panicked at .*tests/|Error: |test .* \.\.\. ignored).*(?:\n.*){0,4}", re.M)


@dataclass
class Step:
    name: str
    has_passed: bool
    wall_seconds: float
    cpu_seconds: float


def all_steps() -> list[Step]:
    """Reads the lines that the function `step` of .ci/steps has written."""
    steps = []
    for line in (NOTES / "steps").read_text().splitlines():
        status, wall, user, system, name = line.split(" ", 4)
        steps.append(Step(name, status == "0", float(wall), float(user) + float(system)))
    return steps


def print_row(name: str, run: Step | Result) -> None:
    print(f"{run.wall_seconds:7.0f} {run.cpu_seconds:7.0f}  {name}{'' if run.has_passed else '  FAILED'}")


def print_times(steps: list[Step], results: list[Result]) -> None:
    print(f"\n wall s   CPU s  steps of the part {PART}")
    for step in steps:
        print_row(step.name, step)
    print("\n wall s   CPU s  test programs")
    for result in sorted(results, key=lambda result: -result.wall_seconds):
        details = [f"{len(result.tests)} tests" if result.tests else None, result.variant]
        print_row(", ".join([result.program, *filter(None, details)]), result)
    tests = [(seconds, result.program, test) for result in results for test, seconds in result.seconds_by_test.items()]
    if tests:
        print("\n wall s          slowest tests")
    for seconds, program, test in sorted(tests, reverse=True)[:SLOWEST_TESTS]:
        print(f"{seconds:7.0f}          {program} {test}")
    print()


def report(arguments: list[str]) -> list[str]:
    steps, results = all_steps(), all_results()
    for log in dict.fromkeys(result.log for result in results if not result.has_passed):
        print(f"\n=== the failures in {log}")
        for line in "\n".join(FAILURE.findall(Path(log).read_text(errors="replace"))).splitlines():
            print(line[:900])
    print_times(steps, results)
    minutes = int(arguments[0]) / 60
    if faults := [f"FAILED: {step.name}" for step in steps if not step.has_passed]:
        return [*faults, f"The part {PART} has failed after {minutes:.1f} minutes."]
    parts = [table().part_of(program, test) for program in all_programs() for test in program.tests]
    print(f"The part {PART} has passed in {minutes:.1f} minutes. The skipped tests belong to other parts.")
    print(f"{parts.count(PART)} passed, 0 failed, {len(parts) - parts.count(PART)} skipped")
    return []
