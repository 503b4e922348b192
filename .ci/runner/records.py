"""Keeps .ci/passed, which records the tree on which each part last passed.

The file is committed, so that the parts of one release can run on different machines and days. The
recorded tree has all files of the working directory that Git does not ignore, except for that file.
"""

import os
import tempfile

from .parts import table
from .programs import PART, ROOT, output

PASSED = ".ci/passed"
HEADER = "# .ci/release writes the tree on which each part last passed. The tree excludes this file."


def current_tree() -> str:
    with tempfile.TemporaryDirectory() as directory:
        environment = {**os.environ, "GIT_INDEX_FILE": f"{directory}/index"}
        output("git", "read-tree", "HEAD", environment=environment)
        output("git", "add", "--all", environment=environment)
        output("git", "update-index", "--force-remove", PASSED, environment=environment)
        return output("git", "write-tree", environment=environment).strip()


def recorded_trees() -> dict[str, str]:
    path = ROOT / PASSED
    lines = path.read_text().splitlines() if path.exists() else []
    return {words[0]: words[1] for words in map(str.split, lines) if len(words) == 2}


def store(trees: dict[str, str]) -> None:
    lines = [f"{part:<10} {trees[part]}" for part in table().parts if part in trees]
    (ROOT / PASSED).write_text("\n".join([HEADER, *lines, ""]))


def begin(_: list[str]) -> list[str]:
    """Prints the tree. A part that fails on it must be due again, even if it has passed before."""
    tree, trees = current_tree(), recorded_trees()
    if trees.get(PART) == tree:
        del trees[PART]
        store(trees)
    print(tree)
    return []


def record(arguments: list[str]) -> list[str]:
    tree = current_tree()
    if tree != arguments[0]:
        changed = output("git", "diff", "--name-only", arguments[0], tree).split()
        return [f"The part {PART} is not recorded, because files changed while it ran: {', '.join(changed)}"]
    store({**recorded_trees(), PART: tree})
    return []


def due_parts() -> list[str]:
    tree, trees = current_tree(), recorded_trees()
    return [part for part in table().parts if trees.get(part) != tree]


def status(_: list[str]) -> list[str]:
    due, trees = due_parts(), recorded_trees()
    for part in table().parts:
        reason = "it passed on another tree" if part in trees else "no pass is recorded"
        print(f"{part:<10} {f'due: {reason}' if part in due else 'passed'}")
    return [f"To run what is due: .ci/release {' '.join(due)}"] if due else []
