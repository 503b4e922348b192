"""Decides which files a part depends on, so that a change voids only the parts that it can affect.

The gate depends on every file. Any other part does too, with three exceptions:

- A test file counts only if the part runs one of its tests, or a test that uses it. The other files
  in a directory of tests count if one of that directory's Rust files does.
- A path that a `uses` line of .ci/parts names counts only for the parts that name it.
- A Markdown page counts only if a long test or a script of the part names it outside a comment.
"""

import os
from collections.abc import Callable
from functools import cache, partial
from pathlib import Path

from .parts import TABLE, table
from .programs import GATE, ROOT, Program, all_programs
from .sources import code_of, needed_files


def runs_long_test(part: str, program: Program, test: str) -> bool:
    is_repeated = any(pattern in test for pattern in table().repeated[part])
    return program.is_long and (is_repeated or table().part_of(program, test) == part)


def test_sources(is_selected: Callable[[Program, str], bool]) -> set[Path]:
    """Returns the Rust files that the selected tests of all programs need."""
    files = (needed_files(Path(program.source), partial(is_selected, program)) for program in all_programs())
    return set().union(*files)


@cache
def compiled_sources() -> set[Path]:
    """Returns the Rust files of all programs. Any others are data, such as a program that a test builds."""
    return test_sources(lambda _program, _test: True)


@cache
def is_test_file(file: Path) -> bool:
    is_test = file.stem == "tests" or not {"tests", "testdata"}.isdisjoint(file.relative_to(ROOT).parts)
    return is_test and str(file).startswith(tuple(f"{program.folder}/" for program in all_programs()))


def names_page(code: str, page: str) -> bool:
    """Returns whether `code` has the path of a page. A page of the manual may lack its directory."""
    short = page.removeprefix("docs/")
    return page in code or (short != "README.md" and f'{short}"' in code)


def inputs_of(part: str, names: list[str]) -> list[str]:
    """Returns those of the repository's files `names` that the part depends on."""
    if part == GATE:
        return names
    tests = test_sources(partial(runs_long_test, part))
    test_directories = {file.parent for file in tests}
    rust_directories = {file.parent for file in compiled_sources()}

    def is_input(name: str) -> bool:
        file = ROOT / name
        if name.startswith(tuple(table().used_paths[part])):
            return True
        if not is_test_file(file):
            return not name.startswith(table().all_used_paths())
        if file in compiled_sources():
            return file in tests
        return next((parent for parent in file.parents if parent in rust_directories), None) in test_directories

    inputs = [name for name in names if not name.endswith(".md") and name != TABLE and is_input(name)]
    scripts = [ROOT / name for name in inputs if name.endswith((".py", ".sh")) or os.access(ROOT / name, os.X_OK)]
    code = "".join(code_of(file) for file in [*filter(is_test_file, tests), *scripts])
    return sorted([*inputs, *(name for name in names if name.endswith(".md") and names_page(code, name))])
