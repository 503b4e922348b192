"""Proves that each test runs in some part, and that the tests of the current part have passed."""

import re
from collections import Counter

from .parts import table
from .programs import PART, ROOT, all_programs, built_programs, output
from .results import all_results

TEST_IN_SOURCE = re.compile(r"^ *#\[(?:tokio::)?test\b.*\n(?: *[#/].*\n)*[ a-z]*fn (\w+)", re.M)


def audit_sources() -> list[str]:
    """Checks that no feature, `cfg` or forgotten `mod` line keeps a test out of all programs."""
    built = Counter(test.split("::")[-1] for program in built_programs() for test in program.tests)
    # The part that runs these programs builds them, and checks their sources.
    unbuilt = {program.folder for program in all_programs().values() if not program.is_built}
    faults = []
    for file in output("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.rs").splitlines():
        path = ROOT / file
        if path.exists() and not unbuilt.intersection(path.parents):
            for name in TEST_IN_SOURCE.findall(path.read_text()):
                built[name] -= 1
                if built[name] < 0:
                    faults.append(f"{file}: no program has the test {name}. Add its module to a test program")
    return faults


def audit_table() -> list[str]:
    """Checks that each line of .ci/parts assigns a long test."""
    used = {table().rule_for(program, test) for program in built_programs() for test in program.tests}
    faults = []
    for rule in table().rules:
        program = all_programs().get(rule.program)
        if not program or not program.is_long:
            faults.append(f"{rule.place}: {rule.program} is not a program with long tests. Correct the line")
        elif program.is_built and rule not in used:
            faults.append(f"{rule.place}: {rule.program} has no further test {rule.tests}. Remove the line")
    return faults


def audit_results() -> list[str]:
    """Checks that each test of the current part has passed."""
    results = [result for result in all_results() if result.has_passed and not result.variant]
    passed = {(result.program, test) for result in results for test in result.tests}
    faults = []
    for program in all_programs().values():
        if program.is_built:
            due = [test for test in program.tests if table().part_of(program, test) == PART]
            if any((program.name, test) not in passed for test in due):
                faults.append(f"{program.name}: a test failed, was ignored or never ran")
        elif table().may_have_tests(PART, program):
            faults.append(f"{program.name} was not built. Add it to the build, or assign it in .ci/parts")
    return faults


def audit(_: list[str]) -> list[str]:
    return [*audit_sources(), *audit_table(), *audit_results()]
