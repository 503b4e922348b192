"""Reads rustdoc's JSON for the crates of a release, and finds the paths that users can see."""

import json
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = Any
RustPath = tuple[str, ...]

# rustdoc's JSON is unstable. This is the version that Rust 1.100 writes.
FORMAT_VERSION = 61
# An item with several paths is named by a path in one of these crates, if it has one.
PREFERRED_CRATES = ("quorate_client", "quorate_engine")


@dataclass
class Item:
    """An item, with the documentation of its crate, to which all ids inside the item refer."""

    crate: Json
    data: Json

    @property
    def name(self) -> str:
        return self.data["name"]

    @property
    def kind(self) -> str:
        return next(iter(self.data["inner"]))

    @property
    def inner(self) -> Json:
        return self.data["inner"][self.kind]

    @property
    def is_non_exhaustive(self) -> bool:
        return "non_exhaustive" in self.data["attrs"]

    @property
    def is_hidden(self) -> bool:
        """Returns whether the item is hidden, or exists only in the simulator's builds."""
        attributes = str(self.data["attrs"])
        return "#[doc(hidden)]" in attributes or '"mutants"' in attributes

    def child(self, item_id: int) -> "Item":
        return Item(self.crate, self.crate["index"][str(item_id)])

    def definition_of(self, item_id: int) -> RustPath:
        """Returns the path at which an item is defined, which may lead through private modules."""
        return tuple(self.crate["paths"][str(item_id)]["path"])


class Documentation:
    """The items of all crates, and their visible paths."""

    def __init__(self, files: list[Path]) -> None:
        self.items: dict[tuple[RustPath, str], Item] = {}
        self.roots: list[Item] = []
        for file in files:
            self.load(file)
        self.visible: list[tuple[RustPath, Item | None]] = [
            entry for root in self.roots if not root.is_hidden for entry in self.walk(root, (root.name,))
        ]
        self.visible.sort(key=lambda entry: (entry[0][0] not in PREFERRED_CRATES, len(entry[0]), entry[0]))
        self.names: dict[RustPath, RustPath] = {}
        for path, item in self.visible:
            if item and item.kind not in ("module", "variant"):
                self.names.setdefault(item.definition_of(item.data["id"]), path)

    def load(self, file: Path) -> None:
        crate = json.loads(file.read_text())
        if crate["format_version"] != FORMAT_VERSION:
            sys.exit(
                f"{file} has the format {crate['format_version']}, but {__file__} reads {FORMAT_VERSION}. "
                "Set RUSTUP_TOOLCHAIN to the rust-version of Cargo.toml, or adapt the script"
            )
        self.roots.append(Item(crate, crate["index"][str(crate["root"])]))
        for item_id, summary in crate["paths"].items():
            if summary["crate_id"] == 0 and item_id in crate["index"]:
                self.items[tuple(summary["path"]), summary["kind"]] = Item(crate, crate["index"][item_id])

    def target_of(self, use: Item) -> Item | None:
        """Returns the item that a `pub use` exports, or None if it is not one of ours."""
        item_id = str(use.inner["id"])
        if use.crate["index"].get(item_id, {}).get("crate_id") == 0:
            return use.child(use.inner["id"])
        summary = use.crate["paths"][item_id]
        return self.items.get((tuple(summary["path"]), summary["kind"]))

    def walk(self, module: Item, path: RustPath) -> Iterator[tuple[RustPath, Item | None]]:
        for item in map(module.child, module.inner["items"]):
            if item.is_hidden or item.kind == "impl":
                continue
            target: Item | None = item
            name = item.name
            if item.kind == "use":
                target, name = self.target_of(item), item.inner["name"]
                if target and item.inner["is_glob"]:
                    yield from self.walk(target, path)
                    continue
            if target and target.is_hidden:
                continue
            yield (*path, name), target
            if target and target.kind == "module":
                yield from self.walk(target, (*path, name))

    def named_items(self) -> Iterator[tuple[str, Item]]:
        """Yields each visible item once, with its preferred path."""
        for path, item in self.visible:
            if item and item.kind not in ("module", "variant"):
                if self.names[item.definition_of(item.data["id"])] == path:
                    yield "::".join(path), item
