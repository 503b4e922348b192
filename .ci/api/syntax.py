"""Writes the types, bounds and generics of rustdoc's JSON as Rust that compiles in another crate."""

from dataclasses import dataclass, field, replace

from .documentation import Documentation, Item, Json, RustPath

# The public modules of other crates that are nested deeper than `foreign_path` assumes.
FOREIGN_MODULES = (
    "std::os::fd",
    "std::os::unix::net",
    "std::sync::atomic",
    "std::sync::mpsc",
    "tokio::net",
    "tokio::sync",
)


class HiddenType(Exception):
    """A signature names a type that has no visible path, and may therefore be renamed."""


def foreign_path(definition: RustPath) -> str:
    """Guesses the public path of another crate's item. The compiler checks the guess."""
    crate, *modules, name = definition
    if crate in ("core", "alloc"):
        crate = "std"
    defined_in = "::".join([crate, *modules])
    for module in FOREIGN_MODULES:
        if defined_in.startswith(module):
            return f"{module}::{name}"
    if crate == "rustix" and name in ("Pid", "Signal"):
        return f"rustix::process::{name}"
    if crate.startswith("serde"):
        return f"{crate.removesuffix('_core')}::{name}"
    return f"std::{modules[0]}::{name}" if crate == "std" else f"{crate}::{name}"


def listed(opening: str, parts: list[str], closing: str = "") -> str:
    """Joins `parts` with commas between two delimiters, or returns nothing if there are no parts."""
    return f"{opening}{', '.join(parts)}{closing}" if parts else ""


@dataclass(frozen=True)
class Syntax:
    documentation: Documentation
    item: Item
    # Replacements for generic types, such as `Self`.
    substitutions: dict[str, str] = field(default_factory=dict)
    # The name to give to elided lifetimes, if any.
    elided: str | None = None

    def lifetime(self, name: str | None) -> str | None:
        return self.elided or name if name in (None, "'_") else name

    def path(self, path: Json, constraints: tuple[str, ...] = ()) -> str:
        definition = self.item.definition_of(path["id"])
        if not definition[0].startswith("quorate"):
            name = foreign_path(definition)
        elif definition in self.documentation.names:
            name = "::".join(self.documentation.names[definition])
        else:
            raise HiddenType("::".join(definition))
        return name + self.arguments(path["args"], constraints)

    def arguments(self, arguments: Json, constraints: tuple[str, ...] = ()) -> str:
        match arguments:
            case None:
                return listed("<", list(constraints), ">")
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return self.callable(inputs, output)
            case {"angle_bracketed": {"args": own, "constraints": own_constraints}}:
                parts = [*map(self.argument, own), *map(self.constraint, own_constraints), *constraints]
                return listed("<", parts, ">")
        raise NotImplementedError(arguments)

    def callable(self, inputs: list[Json], output: Json) -> str:
        """Writes the signature of a closure or a function pointer, which has its own elided lifetimes."""
        inner = replace(self, elided=None)
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.type(output)}" if output else "")

    def argument(self, argument: Json) -> str:
        match argument:
            case {"lifetime": name}:
                return self.lifetime(name) or "'_"
            case {"type": value}:
                return self.type(value)
            case {"const": {"expr": expression}}:
                return expression
        raise NotImplementedError(argument)

    def constraint(self, constraint: Json) -> str:
        match constraint["binding"]:
            case {"equality": {"type": value}}:
                return f"{constraint['name']} = {self.type(value)}"
            case {"constraint": bounds}:
                return f"{constraint['name']}: {self.bounds(bounds)}"
        raise NotImplementedError(constraint)

    def bounds(self, bounds: list[Json]) -> str:
        return " + ".join(map(self.bound, bounds))

    def bound(self, bound: Json) -> str:
        match bound:
            case {"trait_bound": {"trait": trait, "generic_params": binder, "modifier": modifier}}:
                return self.binder(binder) + ("?" if modifier == "maybe" else "") + self.path(trait)
            case {"outlives": name}:
                return self.lifetime(name) or "'_"
            case {"use": captures}:
                return f"use<{', '.join(name for capture in captures for name in capture.values())}>"
        raise NotImplementedError(bound)

    def binder(self, parameters: list[Json]) -> str:
        return listed("for<", [parameter["name"] for parameter in parameters], "> ")

    def type(self, value: Json) -> str:
        match value:
            case {"resolved_path": path}:
                return self.path(path)
            case {"generic": name}:
                return self.substitutions.get(name, name)
            case {"primitive": name}:
                return "!" if name == "never" else name
            case {"tuple": [element]}:
                return f"({self.type(element)},)"
            case {"tuple": elements}:
                return f"({', '.join(map(self.type, elements))})"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": {"type": element, "len": length}}:
                return f"[{self.type(element)}; {length}]"
            case {"impl_trait": bounds}:
                return f"impl {self.bounds(bounds)}"
            case {"borrowed_ref": {"lifetime": name, "is_mutable": is_mutable, "type": target}}:
                name = self.lifetime(name)
                return f"&{name + ' ' if name else ''}{'mut ' if is_mutable else ''}{self.pointee(target)}"
            case {"raw_pointer": {"is_mutable": is_mutable, "type": target}}:
                return f"*{'mut' if is_mutable else 'const'} {self.pointee(target)}"
            case {"dyn_trait": {"traits": traits, "lifetime": name}}:
                bounds = [self.binder(trait["generic_params"]) + self.path(trait["trait"]) for trait in traits]
                return "dyn " + " + ".join([*bounds, self.lifetime(name) or name] if name else bounds)
            case {"function_pointer": {"sig": signature, "generic_params": binder}}:
                inputs = [input_type for _, input_type in signature["inputs"]]
                return f"{self.binder(binder)}fn{self.callable(inputs, signature['output'])}"
            case {"qualified_path": {"name": name, "self_type": owner, "trait": trait}}:
                owner = self.type(owner)
                return f"<{owner} as {self.path(trait)}>::{name}" if trait["path"] else f"{owner}::{name}"
        raise NotImplementedError(value)

    def pointee(self, value: Json) -> str:
        text = self.type(value)
        return f"({text})" if text.startswith(("dyn ", "impl ")) and " + " in text else text

    def parameters(self, generics: Json) -> list[str]:
        """Declares the generic parameters, except for those that stand for an `impl Trait` argument."""
        declarations = []
        for parameter in generics["params"]:
            name = parameter["name"]
            match parameter["kind"]:
                case {"lifetime": {"outlives": outlived}}:
                    declarations.append(f"{name}: {' + '.join(outlived)}" if outlived else name)
                case {"type": {"bounds": bounds, "is_synthetic": False}}:
                    declarations.append(f"{name}: {self.bounds(bounds)}" if bounds else name)
                case {"const": {"type": value}}:
                    declarations.append(f"const {name}: {self.type(value)}")
        return declarations

    def predicates(self, generics: Json) -> list[str]:
        predicates = []
        for predicate in generics["where_predicates"]:
            match predicate:
                case {"bound_predicate": {"type": value, "bounds": bounds, "generic_params": binder}}:
                    predicates.append(f"{self.binder(binder)}{self.type(value)}: {self.bounds(bounds)}")
                case {"lifetime_predicate": {"lifetime": name, "outlives": outlived}}:
                    predicates.append(f"{name}: {' + '.join(outlived)}")
                case _:
                    raise NotImplementedError(predicate)
        return predicates
