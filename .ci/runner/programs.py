"""Finds the test programs of the workspace, builds them, and lists their tests."""

import json
import os
import re
import subprocess
import sys
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
GATE = "gate"
# The part that is being checked. Each part keeps its logs and results in a directory of its own.
PART = os.environ.get("CI_PART", GATE)
NOTES = ROOT / "target/ci" / PART


def output(*command: str, environment: dict[str, str] | None = None) -> str:
    done = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True)
    if done.returncode:
        sys.exit(f"failed: {' '.join(command)}")
    return done.stdout


@dataclass
class Program:
    # The name has the form PACKAGE/TARGET.
    name: str
    folder: Path
    source: str
    is_long: bool
    is_benchmark: bool

    def note(self, kind: str) -> Path:
        return NOTES / f"{self.name.replace('/', '.')}.{kind}"

    @property
    def executable(self) -> str:
        if not self.note("path").exists():
            sys.exit(f"{self.name} was not built. Add it to `all_targets` in .ci/steps")
        return self.note("path").read_text()

    @cached_property
    def tests(self) -> list[str]:
        """The tests in the order in which they start. A benchmark counts as one test."""
        if self.is_benchmark:
            return ["benchmarks"]
        return re.findall(r"^(.+): test$", output(self.executable, "--list"), re.M)


@cache
def all_programs() -> list[Program]:
    programs = {}
    metadata = json.loads(output("cargo", "metadata", "--no-deps", "--format-version=1"))
    for package in metadata["packages"]:
        for target in package["targets"]:
            kind = target["kind"][0]
            if kind not in ("example", "custom-build"):
                name = f"{package['name']}/{kind if kind in ('lib', 'bin') else target['name']}"
                assert name not in programs, f"two programs are named {name}"
                folder = Path(package["manifest_path"]).parent
                is_long = not target["test"]
                programs[name] = Program(name, folder, target["src_path"], is_long, kind == "bench")
    return list(programs.values())


def build(arguments: list[str]) -> list[str]:
    by_source = {program.source: program for program in all_programs()}
    lines = output("cargo", "test", "--no-run", "--message-format=json-render-diagnostics", *arguments)
    for message in map(json.loads, lines.splitlines()):
        if message.get("executable") and message["profile"]["test"]:
            by_source[message["target"]["src_path"]].note("path").write_text(message["executable"])
    return []
