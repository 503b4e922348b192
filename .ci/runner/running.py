"""Runs test programs, and measures them."""

import os
import re
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path

from .parts import table
from .programs import NOTES, PART, ROOT, Program, all_programs
from .results import Result, all_results

# Tests of real nodes mostly wait, so several of them share a CPU. Long tests need more of it.
CPUS = len(os.sched_getaffinity(0))
QUICK_THREADS = min(3 * CPUS, 12)
LONG_THREADS = min(2 * CPUS, 8)
# The variables that make the testbed start its nodes differently.
VARIANT_VARIABLES = ("CORES", "CLIENT_LOOPS")

SUMMARY = re.compile(r"test result: ok\. (\d+) passed; 0 failed; 0 ignored")
FINISHED_TEST = re.compile(r"test (\S+)(?: - should panic)? +\.\.\. (?:ok|FAILED)")
CARGO_HEADING = re.compile(r" +(?:Running .*\((\S+)\)|Doc-tests (\S+))$")


class Process:
    """A command that writes to a log. A pipe would stay open if a test left a node running."""

    def __init__(self, command: list[str], folder: Path, environment: dict[str, str], name: str) -> None:
        descriptor, self.log = tempfile.mkstemp(".log", f"{name.replace('/', '.')}.", NOTES)
        self.started = time.monotonic()
        self.child = subprocess.Popen(command, cwd=folder, env=environment, stdout=descriptor, stderr=descriptor)
        os.close(descriptor)
        self.cpu_seconds = 0.0

    def lines(self) -> Iterator[str]:
        """Yields each line soon after the command has written it, until the command has ended."""
        unfinished = ""
        with open(self.log, errors="replace") as log:
            while self.child.returncode is None:
                time.sleep(0.05)
                has_ended, status, usage = os.wait4(self.child.pid, os.WNOHANG)
                if has_ended:
                    self.child.returncode = os.waitstatus_to_exitcode(status)
                    self.cpu_seconds = usage.ru_utime + usage.ru_stime
                *lines, unfinished = (unfinished + log.read()).split("\n")
                yield from lines
        yield unfinished

    def times(self) -> tuple[float, float]:
        """Returns the wall time so far, and the CPU time that includes all ended child processes."""
        if self.child.returncode is None:
            fields = Path(f"/proc/{self.child.pid}/stat").read_text().rpartition(")")[2].split()
            self.cpu_seconds = sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK")
        return time.monotonic() - self.started, self.cpu_seconds


def have_all_passed(tests: list[str], log: str) -> bool:
    """Returns whether the harness reports each test as passed. An ignored test has not passed."""
    return SUMMARY.findall(log)[-1:] == [str(len(tests))]


def durations(tests: list[str], ends: dict[str, float], threads: int) -> dict[str, float]:
    """Derives the wall time of each test. A harness starts the next test whenever one has ended."""
    starts = [0.0] * threads + sorted(ends.values())
    return {test: ends[test] - start for test, start in zip(tests, starts) if test in ends}


def run_tests(program: Program, tests: list[str], variant: str | None = None) -> list[str]:
    threads = LONG_THREADS if program.is_long else QUICK_THREADS
    # Quick tests get the variable that Cargo gives them.
    cargo = {} if program.is_long else {"CARGO": "cargo"}
    environment = {**cargo, **os.environ, "RUST_TEST_THREADS": str(threads)}
    # The harness of the privileged tests takes only one filter, but any number of skips.
    skips = [f"--skip={test}" for test in program.tests if test not in tests]
    arguments = ["--exact", *skips] if skips else []
    process = Process([program.executable, *arguments], program.folder, environment, program.name)
    ends = {match[1]: process.times()[0] for match in map(FINISHED_TEST.match, process.lines()) if match}
    wall, cpu = process.times()
    log = Path(process.log).read_text(errors="replace")
    # The output comes at the end, because two programs may run at the same time.
    print(f"--- {program.name}: {wall:.0f} s, {cpu:.0f} s of CPU\n{log}", flush=True)
    # Only a first run must include every test. In a container, those that need io_uring are ignored.
    is_complete = variant is not None or program.is_benchmark or have_all_passed(tests, log)
    has_passed = process.child.returncode == 0 and is_complete
    seconds_by_test = durations(tests, ends, threads)
    Result(program.name, variant, tests, has_passed, wall, cpu, process.log, seconds_by_test).store()
    return [] if has_passed else [f"{program.name} has a test that failed or was ignored"]


def run_selected(is_selected: Callable[[Program, str], bool], variant: str | None = None) -> list[str]:
    faults = []
    for program in all_programs():
        if tests := [test for test in program.tests if is_selected(program, test)]:
            faults += run_tests(program, tests, variant)
    return faults


def matches(patterns: list[str], program: Program, test: str) -> bool:
    return any(pattern in f"{program.name} {test}" for pattern in patterns)


def run_due(is_selected: Callable[[Program, str], bool]) -> list[str]:
    """Runs the selected long tests of the current part. A test that has run never runs again."""
    have_run = {(result.program, test) for result in all_results() if not result.variant for test in result.tests}

    def is_due(program: Program, test: str) -> bool:
        return program.is_long and table().part_of(program, test) == PART and (program.name, test) not in have_run

    return run_selected(lambda program, test: is_due(program, test) and is_selected(program, test))


def run(patterns: list[str]) -> list[str]:
    return run_due(lambda program, test: matches(patterns, program, test))


def run_except(patterns: list[str]) -> list[str]:
    return run_due(lambda program, test: not matches(patterns, program, test))


def again(_: list[str]) -> list[str]:
    patterns = table().repeated[PART]
    tests = [(program, test) for program in all_programs() if program.is_long for test in program.tests]
    unused = [pattern for pattern in patterns if not any(matches([pattern], *entry) for entry in tests)]
    variant = " ".join(f"{name}={os.environ[name]}" for name in VARIANT_VARIABLES if name in os.environ)
    variant = variant or "again"
    faults = run_selected(lambda program, test: program.is_long and matches(patterns, program, test), variant)
    return [*faults, *(f"no long test matches {pattern}" for pattern in unused)]


def quick_except(patterns: list[str]) -> list[str]:
    return run_selected(lambda program, test: not program.is_long and not matches(patterns, program, test), "again")


@dataclass
class Section:
    """The output of one test program within that of `cargo test`."""

    heading: re.Match[str] | None
    start: tuple[float, float]
    text: str = ""
    ends: dict[str, float] = field(default_factory=dict)

    def add(self, line: str, process: Process) -> None:
        self.text += f"{line}\n"
        if match := FINISHED_TEST.match(line):
            self.ends[match[1]] = process.times()[0] - self.start[0]

    def store(self, process: Process) -> None:
        if not self.heading:
            return
        wall, cpu = (end - start for end, start in zip(process.times(), self.start))
        executable, documented_crate = self.heading.groups()
        if documented_crate:
            name, tests = f"{documented_crate.replace('_', '-')}/doc", []
            has_passed = "test result: FAILED" not in self.text
        else:
            program = next(program for program in all_programs() if program.executable.endswith(executable))
            name, tests = program.name, program.tests
            has_passed = have_all_passed(tests, self.text)
        seconds_by_test = durations(tests, self.ends, QUICK_THREADS)
        Result(name, None, tests, has_passed, wall, cpu, process.log, seconds_by_test).store()


def watch_cargo(command: list[str]) -> list[str]:
    environment = {**os.environ, "RUST_TEST_THREADS": str(QUICK_THREADS), "CARGO_TERM_COLOR": "never"}
    process = Process(command, ROOT, environment, "quick")
    section = Section(None, process.times())
    for line in process.lines():
        print(line, flush=True)
        if heading := CARGO_HEADING.match(line):
            section.store(process)
            section = Section(heading, process.times())
        section.add(line, process)
    section.store(process)
    return [f"failed: {' '.join(command)}"] if process.child.returncode else []
