"""Finds the places in Rust source that get a probe, and the mutants of each.

A probe owns consecutive slots. A run sets a slot when it enters that function, or when the mutant with that number
would have computed something else. probe.rs has the other half of each probe.
"""

import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

from . import Failure, digest

PARSER = Parser(Language(tree_sitter_rust.language()))
# The simulator's hooks, and calls of functions that only assert invariants.
HOOK = re.compile(r"\benforce\(|\bOBSERVES\b|\bFOLLOWS &&|\bcfg!|\bchecks(\(\))?\s*\.(mixed|signed|opening)\(")
ONLY_ASSERTS = re.compile(r"check(_indexes|_state\w*)?")
NO_EFFECT = re.compile(rf"([\w.]+\.{ONLY_ASSERTS.pattern}\(.*\)|drop\(\w+\));", re.DOTALL)
PREDICATES = {"all", "any", "filter", "find", "is_none_or", "is_ok_and", "is_some_and", "position", "retain"}
PREDICATES |= {"next_if", "skip_while", "take_if", "take_while"}
DELETABLE = {"assignment_expression", "await_expression", "call_expression", "compound_assignment_expr"}
DELETABLE |= {"try_expression"}
BOUNDARY = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}
CONSTANT = {"const_item", "static_item", "const_block", "type_arguments", "array_type"}


@dataclass(frozen=True)
class Edit:
    start: int
    end: int
    # `@` stands for the probe's module, and `#` for its first slot.
    text: str
    is_closing: bool = False


@dataclass(frozen=True)
class Slot:
    # The kind of its mutant, and the code that the mutant amounts to.
    change: str = ""
    replacement: str = ""


# The slot at the start of a function, which has no mutant.
ENTRY = Slot()


@dataclass
class Site:
    file: str
    function: str
    line: int
    code: str
    # Distinguishes equal code in equally named functions of one file.
    occurrence: int
    slots: list[Slot]
    edits: list[Edit] = field(repr=False)
    first: int = 0

    def name(self, slot: Slot) -> str:
        """Identifies a slot for as long as its own code is unchanged."""
        return digest(self.file, self.function, self.code, str(self.occurrence), slot.change)[:8]


def text(node: Node | None) -> str:
    return node.text.decode() if node and node.text else ""


def one_line(code: str) -> str:
    return re.sub(r"\s+", " ", re.sub(r"\n\s*(?=\.)", "", code))


def child(node: Node, name: str) -> Node:
    found = node.child_by_field_name(name)
    assert found, f"the grammar gives each {node.type} a {name}"
    return found


def parts(node: Node) -> list[Node]:
    return [part for part in node.named_children if not part.type.endswith("comment")]


def around(node: Node, before: str, after: str) -> list[Edit]:
    return [Edit(node.start_byte, node.start_byte, before), Edit(node.end_byte, node.end_byte, after, True)]


def at_start(block: Node) -> list[Edit]:
    return [Edit(block.start_byte, block.start_byte + 1, "{ @::hit(#);")]


def outside_tests(node: Node) -> Iterator[Node]:
    is_test = False
    for part in parts(node):
        if part.type == "attribute_item":
            is_test |= text(part) == "#[cfg(test)]"
        else:
            if not is_test:
                yield part
            is_test = False


def modules(source: bytes) -> list[str]:
    """The modules that a file declares outside tests, and that have files of their own."""
    items = [item for item in outside_tests(PARSER.parse(source).root_node) if item.type == "mod_item"]
    return [text(child(item, "name")) for item in items if not item.child_by_field_name("body")]


def find(file: str, source: bytes) -> list[Site]:
    """The sites of a file. A site comes before those that it contains."""
    root = PARSER.parse(source).root_node
    if root.has_error:
        raise Failure(f"failed to parse {file}; if it compiles, update tree-sitter-rust")
    finder = Finder(file)
    finder.items(root)
    return finder.sites


class Finder:
    def __init__(self, file: str) -> None:
        self.file = file
        self.function = ""
        self.sites: list[Site] = []
        self.seen: Counter[tuple[str, str, Slot]] = Counter()

    def add(self, node: Node, slots: list[Slot], edits: list[Edit], code: str = "") -> None:
        code = one_line(code or text(node))
        key = (self.function, code, slots[0])
        self.sites.append(Site(self.file, self.function, node.start_point[0] + 1, code, self.seen[key], slots, edits))
        self.seen[key] += 1

    def items(self, node: Node) -> None:
        for item in outside_tests(node):
            if item.type == "function_item":
                self.enter(item)
            elif item.type in ("impl_item", "trait_item", "mod_item", "declaration_list"):
                self.items(item)

    def enter(self, function: Node) -> None:
        name, body = text(child(function, "name")), child(function, "body")
        modifiers = [text(part) for part in function.children if part.type == "function_modifiers"]
        if name == "fmt" or "const" in "".join(modifiers):
            return
        outer, self.function = self.function, name
        self.add(function, [ENTRY], at_start(body), f"fn {name}")
        result = text(function.child_by_field_name("return_type"))
        only_asserts = not result and bool(ONLY_ASSERTS.fullmatch(name))
        if not only_asserts and result != "String":
            self.visit(body, result == "bool")
        self.function = outer

    def visit(self, node: Node, is_boolean: bool = False) -> None:
        operator = text(node.child_by_field_name("operator")) if node.type == "binary_expression" else ""
        if node.type in CONSTANT:
            return
        if node.type == "function_item":
            self.enter(node)
        elif operator in ("&&", "||"):
            self.connective(node, operator)
        elif node.type in ("block", "parenthesized_expression"):
            for part in outside_tests(node):
                self.visit(part, is_boolean and part == parts(node)[-1] and part.type != "expression_statement")
        elif node.type == "let_chain":
            for part in parts(node):
                self.visit(part, True)
        else:
            if is_boolean and node.type != "let_condition" or operator in ("==", "!=", *BOUNDARY):
                self.condition(node)
            if operator in BOUNDARY:
                self.comparison(node, operator)
            self.statement(node)
            for part in outside_tests(node):
                self.visit(part, self.is_condition(node, part))

    @staticmethod
    def is_condition(node: Node, part: Node) -> bool:
        if node.type != "closure_expression":
            return part == node.child_by_field_name("condition")
        call = node.parent.parent if node.parent else None
        method = text(call.child_by_field_name("function")).rpartition(".")[2] if call else ""
        return method in PREDICATES and part == child(node, "body") and not node.child_by_field_name("return_type")

    def condition(self, node: Node) -> None:
        code = one_line(text(node))
        if node.type != "boolean_literal" and not HOOK.search(code):
            # The condition is still evaluated, so its side effects remain.
            slots = [Slot("true", f"{code} || true"), Slot("false", f"{code} && false")]
            self.add(node, [*slots, Slot("negated", f"!({code})")], around(node, "@::decide(#, ", ")"))

    def connective(self, node: Node, operator: str) -> None:
        left, sign, right = child(node, "left"), child(node, "operator"), child(node, "right")
        if not HOOK.search(text(node)):
            other, is_or = ("||", "false") if operator == "&&" else ("&&", "true")
            edits = around(node, f"(if @::continues(#, {is_or}, ", f" }} else {{ {is_or} != @::is_active(#) }})")
            edits.insert(1, Edit(sign.start_byte, sign.end_byte, ") {"))
            self.add(node, [Slot("operator", one_line(f"({text(left)}) {other} ({text(right)})"))], edits)
        self.visit(left, True)
        self.visit(right, True)

    def comparison(self, node: Node, operator: str) -> None:
        left, sign, right = child(node, "left"), child(node, "operator"), child(node, "right")
        arguments = f"::core::cmp::Ordering::{'Less' if '<' in operator else 'Greater'}, {str('=' in operator).lower()}"
        edits = around(node, f"@::compare(#, {arguments}, PartialOrd::partial_cmp(&(", ")))")
        edits.insert(1, Edit(sign.start_byte, sign.end_byte, "), &("))
        self.add(node, [Slot("boundary", one_line(f"{text(left)} {BOUNDARY[operator]} {text(right)}"))], edits)

    def statement(self, node: Node) -> None:
        if node.type == "expression_statement" and parts(node)[0].type in DELETABLE:
            code = one_line(text(node))
            if not HOOK.search(code) and not NO_EFFECT.fullmatch(code):
                self.add(node, [Slot("deleted")], around(node, "if @::keeps(#) { ", " }"))


def instrument(source: bytes, sites: list[Site], module: str) -> tuple[bytes, list[range]]:
    """The source with these probes, on its own lines, and the bytes that each probe spans in it."""
    edits = [(index, edit) for index, site in enumerate(sites) for edit in site.edits]
    # At one position, inner probes close first and outer probes open first.
    edits.sort(key=lambda it: (it[1].start, not it[1].is_closing, it[1].end, -it[0] if it[1].is_closing else it[0]))
    output, done = bytearray(), 0
    spans: dict[int, range] = {}
    for index, edit in edits:
        output += source[done : edit.start]
        start = spans[index].start if index in spans else len(output)
        output += edit.text.replace("@", module).replace("#", str(sites[index].first)).encode()
        spans[index], done = range(start, len(output)), edit.end
    return bytes(output + source[done:]), [spans[index] for index in range(len(sites))]
