"""Reads .ci/parts, the table that assigns the long tests to the parts of a release's checks."""

import re
import sys
from collections import defaultdict
from dataclasses import dataclass
from functools import cache

from .programs import GATE, ROOT, Program

TABLE = ".ci/parts"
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
    # For each part, substrings of the tests of other parts that it runs again under other settings.
    repeated: dict[str, list[str]]
    # For each part, the paths that it depends on although most parts do not.
    used_paths: dict[str, list[str]]

    def all_used_paths(self) -> tuple[str, ...]:
        return tuple(path for paths in self.used_paths.values() for path in paths)

    def description_of(self, part: str) -> str:
        """Returns a text that changes whenever the part's own lines do."""
        rules = [(rule.program, rule.tests) for rule in self.rules if rule.part == part]
        return repr((rules, self.repeated[part], self.used_paths[part]))

    def rule_for(self, program: Program, test: str) -> Rule | None:
        own = (rule for rule in self.rules if rule.program == program.name)
        matching = (rule for rule in own if rule.tests == WHOLE_PROGRAM or rule.tests in test)
        return max(matching, key=lambda rule: len(rule.tests), default=None)

    def part_of(self, program: Program, test: str) -> str:
        rule = self.rule_for(program, test)
        return rule.part if rule else GATE


@cache
def table() -> Table:
    found = Table([], [], defaultdict(list), defaultdict(list))
    for number, line in enumerate((ROOT / TABLE).read_text().splitlines(), 1):
        place = f"{TABLE}:{number}"
        match line.partition("#")[0].split():
            case []:
                pass
            case [heading] if re.fullmatch(r"\[\w+\]", heading) and heading[1:-1] not in found.parts:
                found.parts.append(heading[1:-1])
            case ["repeats", *patterns] if found.parts:
                found.repeated[found.parts[-1]] += patterns
            case ["uses", *paths] if found.parts:
                found.used_paths[found.parts[-1]] += paths
            case [program, tests] if found.parts:
                found.rules.append(Rule(found.parts[-1], program, tests, place))
            case _:
                sys.exit(f"{place}: write a new [PART], or below it a program and a substring of test names")
    return found
