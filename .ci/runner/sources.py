"""Finds the source files that some tests of a program need, without building it."""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache
from itertools import takewhile
from os.path import normpath
from pathlib import Path

MODULE_DECLARATION = re.compile(r'^(?:#\[path = "(.+)"\]\n)?(?:#\[(?!path).*\n)*(?:pub\S* )?mod (\w+);', re.M)


@dataclass(frozen=True)
class Module:
    # The names from the program's root to the module.
    path: tuple[str, ...]
    file: Path


@cache
def code_of(file: Path) -> str:
    """Returns the text of a file without the lines that are only a comment."""
    return re.sub(r"^ *(//|# ).*\n", "", file.read_text(errors="replace"), flags=re.M)


def module_tree(module: Module, directory: Path) -> Iterator[Module]:
    """Yields a module and its descendants. `directory` has the files of its children."""
    yield module
    for explicit, name in MODULE_DECLARATION.findall(code_of(module.file)):
        file = Path(normpath(module.file.parent / explicit)) if explicit else directory / name / "mod.rs"
        children = file.parent
        if not file.exists():
            file = directory / f"{name}.rs"
        yield from module_tree(Module((*module.path, name), file), children)


@cache
def modules_of(root: Path) -> set[Module]:
    return set(module_tree(Module((), root), root.parent))


@cache
def mentioned_modules(module: Module) -> set[str]:
    """Returns each word that the module imports or uses in a path. Some name no module."""
    code = code_of(module.file)
    imports = " ".join(re.findall(r"\buse [^;]+;", code))
    return {*re.findall(r"(\w+)::", code), *re.findall(r"\w+", imports)}


@cache
def function_paths(module: Module) -> list[str]:
    """Returns the paths of all functions, because a custom harness marks no test as such."""
    return ["::".join((*module.path, name)) for name in re.findall(r"\bfn (\w+)", code_of(module.file))]


def path_from(user: Module, module: Module) -> tuple[str, ...]:
    """Returns the names that lead to `module` from the closest ancestor that it shares with `user`."""
    shared = takewhile(lambda names: names[0] == names[1], zip(user.path, module.path))
    return module.path[len(list(shared)) :]


def needed_files(root: Path, is_selected: Callable[[str], bool]) -> set[Path]:
    """Returns the files with the selected tests of the program at `root`, and those that they use.

    Modules are matched by words and not by resolved paths, so the result may have too many files.
    """
    modules = modules_of(root)
    pending = [module for module in modules if any(map(is_selected, function_paths(module)))]
    needed = set(pending)
    while pending:
        user = pending.pop()
        # A glob import brings in the names that an ancestor has imported.
        ancestors = (module for module in modules if user.path[: len(module.path)] == module.path)
        mentioned = set().union(*map(mentioned_modules, ancestors))
        used = {module for module in modules - needed if mentioned.issuperset(path_from(user, module))}
        needed |= used
        pending += used
    return {module.file for module in needed}
