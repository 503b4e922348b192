"""Proves that each test runs in some part, and that the tests of the current part have passed."""

import re
from collections import Counter

from .parts import table
from .programs import PART, ROOT, all_programs, output
from .results import all_results

TEST_IN_SOURCE = re.compile(r"^ *#\[(?:tokio::)?test\b.*\n(?: *[#/].*\n)*[ a-z]*fn (\w+)", re.M)


def audit_sources() -> list[str]:
    """Checks that no feature, `cfg` or forgotten `mod` line keeps a test out of all programs."""
    built = Counter(test.split("::")[-1] for program in all_programs() for test in program.tests)
    faults = []
    for file in output("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.rs").splitlines():
        path = ROOT / file
        if path.exists():
            for name in TEST_IN_SOURCE.findall(path.read_text()):
                built[name] -= 1
                if built[name] < 0:
                    faults.append(f"{file}: no program has the test {name}. Add its module to a test program")
    return faults


def audit_table() -> list[str]:
    """Checks that each line of .ci/parts assigns a long test, or names paths that exist."""
    long_programs = [program for program in all_programs() if program.is_long]
    used = {table().rule_for(program, test) for program in long_programs for test in program.tests}
    unused = [rule for rule in table().rules if rule not in used]
    missing = [path for path in table().all_used_paths() if not (ROOT / path).exists()]
    return [
        *(f"{rule.place} assigns no long test. Correct the line, or remove it" for rule in unused),
        *(f".ci/parts says that a part uses {path}, which does not exist" for path in missing),
    ]


def audit_results() -> list[str]:
    """Checks that each test of the current part has passed."""
    results = [result for result in all_results() if result.has_passed and not result.variant]
    passed = {(result.program, test) for result in results for test in result.tests}
    faults = []
    for program in all_programs():
        due = [test for test in program.tests if table().part_of(program, test) == PART]
        if any((program.name, test) not in passed for test in due):
            faults.append(f"{program.name}: a test failed, was ignored or never ran")
    return faults


def audit(_: list[str]) -> list[str]:
    return [*audit_sources(), *audit_table(), *audit_results()]
