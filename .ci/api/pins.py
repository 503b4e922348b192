"""Writes a pin for each visible item: one line of Rust that compiles while the item stays compatible."""

import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from functools import partial

from .documentation import Documentation, Item, Json
from .syntax import HiddenType, Syntax, listed

# No program relies on a bound of `Drop`, and stable Rust cannot name the other traits.
IGNORED_TRAITS = ("Drop", "Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin")


@dataclass(frozen=True)
class Pin:
    code: str
    # The documentation does not say whether a future is `Send`. Such a pin is only kept if it compiles.
    is_guess: bool = False


@dataclass(frozen=True)
class Generics:
    parameters: list[str] = field(default_factory=list)
    predicates: list[str] = field(default_factory=list)

    @staticmethod
    def of(syntax: Syntax, generics: Json) -> "Generics":
        return Generics(syntax.parameters(generics), syntax.predicates(generics))

    def __add__(self, other: "Generics") -> "Generics":
        return Generics(self.parameters + other.parameters, self.predicates + other.predicates)

    def names(self) -> list[str]:
        return [parameter.removeprefix("const ").split(":")[0] for parameter in self.parameters]

    def declaration(self) -> str:
        lifetimes_first = sorted(self.parameters, key=lambda parameter: not parameter.startswith("'"))
        return listed("<", lifetimes_first, ">")

    def where_clause(self) -> str:
        return listed(" where ", self.predicates)

    def function(self, inputs: list[str], body: str, output: str = "", start: str = "fn pin") -> str:
        output = f" -> {output}" if output else ""
        return f"{start}{self.declaration()}({', '.join(inputs)}){output}{self.where_clause()} {{ {body} }}"


def scoped(code: str, is_guess: bool = False) -> Pin:
    """Gives `code` a scope of its own, so that all pins can use the same names."""
    return Pin(f"const _: () = {{ {code} }};", is_guess)


def unless_hidden(write: Callable[[], list[Pin]]) -> list[Pin]:
    try:
        return write()
    except HiddenType:
        return []


def path_pins(documentation: Documentation) -> Iterator[Pin]:
    names_by_module = defaultdict(set)
    for (*parents, name), _ in documentation.visible:
        names_by_module["::".join(parents)].add(name)
    for module, names in sorted(names_by_module.items()):
        yield scoped(f"use {module}::{{{', '.join(sorted(names))}}};")


def function_pins(syntax: Syntax, callee: str, function: Json, outer: Generics) -> list[Pin]:
    """Calls the function from one that has its released signature."""
    own = Generics.of(syntax, function["generics"])
    generics, output_syntax, inputs = outer + own, syntax, []
    for index, (name, input_type) in enumerate(function["sig"]["inputs"]):
        input_syntax = syntax
        if name == "self" and input_type.get("borrowed_ref", {"lifetime": True})["lifetime"] is None:
            # Elided lifetimes in the result borrow from `self`, which a free function must spell out.
            generics += Generics(["'receiver"])
            input_syntax = output_syntax = replace(syntax, elided="'receiver")
        inputs.append(f"a{index}: {input_syntax.type(input_type)}")
    output = output_syntax.type(function["sig"]["output"]) if function["sig"]["output"] else ""
    type_arguments = listed("::<", [name for name in own.names() if not name.startswith("'")], ">")
    call = f"{callee}{type_arguments}({', '.join(f'a{index}' for index in range(len(inputs)))})"
    header = function["header"]
    body = f"unsafe {{ {call} }}" if header["is_unsafe"] else call
    start = "const fn pin" if header["is_const"] else "fn pin"
    if header["is_async"]:
        pins = [scoped(generics.function(inputs, f"{body}.await", output, "async fn pin"))]
    else:
        pins = [scoped(generics.function(inputs, body, output, start))]
    if header["is_async"] or output.startswith("impl "):
        pins.append(send_pin(generics, inputs, body))
    return pins


def send_pin(generics: Generics, inputs: list[str], call: str) -> Pin:
    """Checks that an opaque result can move to another thread, if all arguments can."""
    types = [name for name in generics.names() if f"const {name}:" not in generics.declaration()]
    predicates = [f"{name}: Send + Sync" for name in types if not name.startswith("'")]
    inputs = [text.replace("impl ", "impl Send + Sync + ") for text in inputs]
    function = (generics + Generics([], predicates)).function(inputs, f"is_send({call});")
    return scoped(f"fn is_send(_: impl Send) {{}} {function}", is_guess=True)


def pattern(syntax: Syntax, name: str, owner: Item) -> str:
    """Writes a match arm that checks the fields of a struct or a variant. The arm has `..` only if a
    user cannot list all fields either."""
    match owner.inner["kind"]:
        case "plain" | "unit":
            return f"{name} {{ .. }} => {{}}" if owner.is_non_exhaustive else f"{name} => {{}}"
        case {"tuple": field_ids}:
            has_private_fields = None in field_ids
        case {"plain": shape} | {"struct": shape}:
            field_ids, has_private_fields = shape["fields"], shape["has_stripped_fields"]
    is_open = has_private_fields or owner.is_non_exhaustive
    bindings, checks = [], ""
    for index, field_id in enumerate(field_ids):
        if field_id is None:
            continue
        member = owner.child(field_id)
        if member.is_hidden:
            is_open = True
            continue
        bindings.append(f"{member.name}: f{index}")
        try:
            checks += f" let _: &{syntax.pointee(member.inner)} = f{index};"
        except HiddenType:
            pass
    if "tuple" in owner.inner["kind"] and not is_open:
        return f"{name}({', '.join(f'f{index}' for index in range(len(bindings)))}) => {{{checks} }}"
    return f"{name} {{ {', '.join([*bindings, '..'] if is_open else bindings)} }} => {{{checks} }}"


def shape_pins(syntax: Syntax, path: str, item: Item) -> list[Pin]:
    """Matches a struct or an enum as exhaustively as a user can."""
    generics = Generics.of(syntax, item.inner["generics"])
    if item.kind == "struct":
        arms = [pattern(syntax, "It", item)]
    else:
        variants = [variant for variant in map(item.child, item.inner["variants"]) if not variant.is_hidden]
        arms = [pattern(syntax, f"It::{variant.name}", variant) for variant in variants]
        if item.is_non_exhaustive or len(variants) < len(item.inner["variants"]):
            arms.append("_ => {}")
    if arms == ["It { .. } => { }"]:
        return []
    inputs = [f"it: &{path}{listed('<', generics.names(), '>')}"]
    return [scoped(generics.function(inputs, f"use {path} as It; match it {{ {' '.join(arms)} }}"))]


def impl_context(syntax: Syntax, block: Json) -> tuple[Syntax, str, Generics]:
    """Returns the syntax inside an impl block, its type and its generics."""
    owner = replace(syntax, elided="'this").type(block["for"])
    syntax = replace(syntax, substitutions={"Self": owner})
    return syntax, owner, Generics(["'this"] if "'this" in owner else []) + Generics.of(syntax, block["generics"])


def member_pins(syntax: Syntax, block: Item) -> list[Pin]:
    syntax, owner, generics = impl_context(syntax, block.inner)
    pins = []
    for member in map(block.child, block.inner["items"]):
        if member.is_hidden:
            continue
        path = f"<{owner}>::{member.name}"
        if member.kind == "function":
            pins += unless_hidden(partial(function_pins, syntax, path, member.inner, generics))
        else:
            pins += unless_hidden(partial(constant_pins, syntax, path, member.inner, generics))
    return pins


def constant_pins(syntax: Syntax, path: str, constant: Json, generics: Generics) -> list[Pin]:
    return [scoped(generics.function([], f"let _: &{syntax.type(constant['type'])} = &{path};"))]


def implemented_trait_pins(syntax: Syntax, item: Item, blocks: list[Item]) -> list[Pin]:
    """Checks the traits of a type, with one pin for all traits that have the same conditions."""
    bounds_by_function = defaultdict(set)
    for block in blocks:
        if block.definition_of(block.inner["trait"]["id"])[-1] in IGNORED_TRAITS:
            continue
        try:
            inner, owner, generics = impl_context(syntax, block.inner)
            if block.inner["is_synthetic"]:
                # rustdoc omits the type's own bounds from the impl of an auto trait.
                declared = Generics.of(syntax, item.inner["generics"])
                bounded = [parameter for parameter in declared.parameters if re.match(r"\w+: ", parameter)]
                generics += Generics([], bounded + declared.predicates)
            types = [member for member in map(block.child, block.inner["items"]) if member.kind == "assoc_type"]
            constraints = tuple(f"{member.name} = {inner.type(member.inner['type'])}" for member in types)
            bound = replace(inner, elided="'argument").path(block.inner["trait"], constraints)
        except HiddenType:
            continue
        if "'argument" in bound:
            bound = f"for<'argument> {bound}"
        bounds_by_function[generics.function([f"it: {owner}"], "it", "impl BOUNDS")].add(bound)
    return [
        scoped(function.replace("BOUNDS", " + ".join(sorted(bounds))))
        for function, bounds in bounds_by_function.items()
    ]


def type_pins(syntax: Syntax, path: str, item: Item) -> list[Pin]:
    pins = unless_hidden(partial(shape_pins, syntax, path, item))
    trait_blocks = []
    for block in map(item.child, item.inner["impls"]):
        if block.is_hidden or block.inner["is_negative"] or block.inner["blanket_impl"]:
            continue
        if block.inner["trait"]:
            trait_blocks.append(block)
        else:
            pins += unless_hidden(partial(member_pins, syntax, block))
    return pins + implemented_trait_pins(syntax, item, trait_blocks)


def trait_member(syntax: Syntax, member: Item) -> str:
    if member.kind == "assoc_type":
        return f"type {member.name} = {member.name};"
    if member.kind == "assoc_const":
        return f"const {member.name}: {syntax.type(member.inner['type'])} = loop {{}};"
    signature = member.inner["sig"]
    inputs = [f"{'self' if name == 'self' else '_'}: {syntax.type(value)}" for name, value in signature["inputs"]]
    output = syntax.type(signature["output"]) if signature["output"] else ""
    start = f"{'async ' if member.inner['header']['is_async'] else ''}fn {member.name}"
    return Generics.of(syntax, member.inner["generics"]).function(inputs, "loop {}", output, start)


def is_required(member: Item) -> bool:
    default = {"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]
    return not member.inner[default]


def trait_pins(syntax: Syntax, path: str, item: Item) -> list[Pin]:
    """Implements a trait with only its required members, and again with all of them."""
    members = list(map(item.child, item.inner["items"]))
    if any(member.is_hidden and is_required(member) for member in members):
        return []
    members = [member for member in members if not member.is_hidden]
    own = Generics.of(syntax, item.inner["generics"])
    types = [member for member in members if member.kind == "assoc_type"]
    declarations = [f"{member.name}: {syntax.bounds(member.inner['bounds'])}" for member in types]
    generics = own + Generics(["Any", *declarations], [f"Self: {syntax.bounds(item.inner['bounds'])}"])
    implementor = f"Own<({''.join(f'{member.name}, ' for member in types)}Any,)>"
    start = (
        f"struct Own<T>(T); impl{generics.declaration()} {path}{listed('<', own.names(), '>')} "
        f"for {implementor}{generics.where_clause()}"
    )
    pins = [
        scoped(f"{start} {{ {' '.join(trait_member(syntax, member) for member in chosen)} }}")
        for chosen in (filter(is_required, members), members)
    ]
    if item.inner["is_dyn_compatible"] and not types and not own.parameters:
        pins.append(scoped(f"fn pin(_: &dyn {path}) {{}}"))
    return pins


def alias_pins(syntax: Syntax, path: str, item: Item) -> list[Pin]:
    generics = Generics.of(syntax, item.inner["generics"])
    inputs = [f"it: Box<{path}{listed('<', generics.names(), '>')}>"]
    return [scoped(generics.function(inputs, "it", f"Box<{syntax.type(item.inner['type'])}>"))]


def item_pins(syntax: Syntax, path: str, item: Item) -> list[Pin]:
    match item.kind:
        case "function":
            return function_pins(syntax, path, item.inner, Generics())
        case "constant" | "static":
            return constant_pins(syntax, path, item.inner, Generics())
        case "struct" | "enum":
            return type_pins(syntax, path, item)
        case "trait":
            return trait_pins(syntax, path, item)
        case "type_alias":
            return alias_pins(syntax, path, item)
        case "macro":
            return []  # A macro has a path, but no signature.
    raise NotImplementedError(f"{path} is a {item.kind}")


def all_pins(documentation: Documentation) -> list[Pin]:
    pins = list(path_pins(documentation))
    for path, item in sorted(documentation.named_items(), key=lambda entry: entry[0]):
        pins += unless_hidden(partial(item_pins, Syntax(documentation, item), path, item))
    return list(dict.fromkeys(pins))
