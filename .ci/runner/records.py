"""Keeps .ci/passed, which records the inputs with which each part last passed.

The file is committed, so that the parts of one release can run on different machines and days. A
record is a hash of the files that the part depends on, including their uncommitted changes.
"""

import hashlib
import os
import tempfile

from .inputs import inputs_of
from .parts import table
from .programs import PART, ROOT, output

PASSED = ".ci/passed"
HEADER = "# .ci/release writes a hash of the inputs with which each part last passed."


def current_tree() -> str:
    """Returns a Git tree with all files that Git does not ignore, except for the records."""
    with tempfile.TemporaryDirectory() as directory:
        environment = {**os.environ, "GIT_INDEX_FILE": f"{directory}/index"}
        output("git", "read-tree", "HEAD", environment=environment)
        output("git", "add", "--all", environment=environment)
        output("git", "update-index", "--force-remove", PASSED, environment=environment)
        return output("git", "write-tree", environment=environment).strip()


def input_objects(part: str, tree: str) -> dict[str, str]:
    """Returns the mode and the object id of each of the part's inputs in a Git tree."""
    entries = (entry.split("\t") for entry in output("git", "ls-tree", "-rz", tree).split("\0") if entry)
    objects = {name: description for description, name in entries}
    return {name: objects[name] for name in inputs_of(part, list(objects))}


def hash_of_inputs(part: str, tree: str) -> str:
    text = table().description_of(part) + repr(input_objects(part, tree))
    return hashlib.sha256(text.encode()).hexdigest()[:40]


def recorded_hashes() -> dict[str, str]:
    path = ROOT / PASSED
    lines = path.read_text().splitlines() if path.exists() else []
    return {words[0]: words[1] for words in map(str.split, lines) if len(words) == 2}


def store(hashes: dict[str, str]) -> None:
    lines = [f"{part:<10} {hashes[part]}" for part in table().parts if part in hashes]
    (ROOT / PASSED).write_text("\n".join([HEADER, *lines, ""]))


def print_inputs(_: list[str]) -> list[str]:
    print(*input_objects(PART, current_tree()), sep="\n")
    return []


def begin(_: list[str]) -> list[str]:
    """Prints the tree. A part that fails on it must be due again, even if it has passed before."""
    tree, hashes = current_tree(), recorded_hashes()
    if hashes.get(PART) == hash_of_inputs(PART, tree):
        del hashes[PART]
        store(hashes)
    print(tree)
    return []


def record(arguments: list[str]) -> list[str]:
    tree = current_tree()
    before, after = input_objects(PART, arguments[0]), input_objects(PART, tree)
    if changed := sorted({name for name, _ in before.items() ^ after.items()}):
        return [f"The part {PART} is not recorded, because its inputs changed while it ran: {', '.join(changed)}"]
    store({**recorded_hashes(), PART: hash_of_inputs(PART, tree)})
    return []


def status(_: list[str]) -> list[str]:
    tree, hashes = current_tree(), recorded_hashes()
    due = [part for part in table().parts if hashes.get(part) != hash_of_inputs(part, tree)]
    for part in table().parts:
        reason = "its inputs have changed" if part in hashes else "no pass is recorded"
        print(f"{part:<10} {f'due: {reason}' if part in due else 'passed'}")
    return [f"To run what is due: .ci/release {' '.join(due)}"] if due else []
