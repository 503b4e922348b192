"""Reads .ci/parts, the table that assigns the long tests to the parts of a release's checks."""

import re
import sys
from dataclasses import dataclass
from functools import cache

from .programs import GATE, ROOT, Program

WHOLE_PROGRAM = "*"


@dataclass(frozen=True)
class Rule:
    part: str
    program: str
    # A substring of the tests' names, or WHOLE_PROGRAM.
    tests: str
    place: str


@dataclass
class Table:
    parts: list[str]
    rules: list[Rule]

    def rule_for(self, program: Program, test: str) -> Rule | None:
        own = (rule for rule in self.rules if rule.program == program.name)
        return next((rule for rule in own if rule.tests == WHOLE_PROGRAM or rule.tests in test), None)

    def part_of(self, program: Program, test: str) -> str:
        rule = self.rule_for(program, test)
        return rule.part if rule else GATE


@cache
def table() -> Table:
    parts, rules = [GATE], []
    for number, line in enumerate((ROOT / ".ci/parts").read_text().splitlines(), 1):
        place = f".ci/parts:{number}"
        match line.partition("#")[0].split():
            case []:
                pass
            case [heading] if re.fullmatch(r"\[\w+\]", heading) and heading[1:-1] not in parts:
                parts.append(heading[1:-1])
            case [program, tests] if parts[-1] != GATE:
                rules.append(Rule(parts[-1], program, tests, place))
            case _:
                sys.exit(f"{place}: write a new [PART], or below it a program and a substring of test names")
    return Table(parts, rules)
