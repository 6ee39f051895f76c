"""Shows on two small crates that each kind of break is reported, and that additions are not."""

import subprocess
import tempfile
import unittest
from pathlib import Path

from . import ROOT, Entry, check, listing
from .workspace import Library, externs

SOURCES = """
mod private {
    pub struct Table<T> { pub rows: T, secret: u8 }
    impl<T: Clone> Table<T> {
        pub const SIZE: u8 = 1;
        pub fn insert(&self, row: impl Into<T>) {}
    }
}
pub use private::Table;
pub mod shapes {
    pub enum Shape { Point, Circle { radius: u8 }, Timed { r#for: u8 } }
    pub trait Draw { type Canvas; fn draw(&self) {} }
    pub fn area() {}
}
// top
pub use base::Table;
pub mod figures { pub use base::shapes::*; }
#[doc(hidden)]
pub use base::shapes as old;
pub fn old() {}
"""

# An edit of the sources, and a name that it breaks.
BREAKS = [
    ("pub fn area() {}", "", "top::figures::area(0)"),
    ("pub fn area() {}", "pub mod moved { pub fn area() {} }", "base::shapes::area(0)"),
    ("pub fn area()", "pub fn area(unit: u8)", "top::old::area(0)"),
    ("pub use base::shapes as old;", "", "top::old"),
    ("pub use base::Table;", "use base::Table;", "top::Table"),
    ("pub rows", "pub(crate) rows", "top::Table.rows"),
    ("pub const SIZE", "pub const LEN", "base::Table::SIZE"),
    ("pub fn insert", "pub(crate) fn insert", "base::Table::insert(2)"),
    ("row: impl Into<T>", "", "base::Table::insert(2)"),
    ("Point, ", "", "top::old::Shape::Point{}"),
    ("radius", "diameter", "base::shapes::Shape::Circle{radius}"),
    ("type Canvas;", "", "base::shapes::Draw::type:Canvas"),
    ("fn draw(&self) {}", "", "base::shapes::Draw::draw(1)"),
]


class Breaks(unittest.TestCase):
    def setUp(self) -> None:
        self.scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        lists = listing.entries(self.compile(SOURCES), self.scratch)
        self.entries = [Entry.parse(entry.line()) for entries in lists.values() for entry in entries]

    def test_each_break_is_named(self) -> None:
        for old, new, name in BREAKS:
            with self.subTest(name):
                self.assertIn(name, self.breaks(SOURCES.replace(old, new)))

    def test_additions_and_private_changes_pass(self) -> None:
        added = SOURCES.replace("Point,", "Point, Line,").replace("secret", "pub columns").replace("private", "inner")
        self.assertEqual(self.breaks(added), {})

    def breaks(self, sources: str) -> dict[str, str]:
        return check.breaks(self.entries, self.compile(sources), self.scratch)

    def compile(self, sources: str) -> list[Library]:
        libraries: list[Library] = []
        for name, text in zip(("base", "top"), sources.split("// top"), strict=True):
            source, compiled = self.scratch / f"{name}.rs", self.scratch / f"lib{name}.rmeta"
            source.write_text(text, encoding="utf-8")
            library = Library(name, source, compiled, {it.name: it.compiled for it in libraries}, ["--edition=2024"])
            command = ["rustc", str(source), "--crate-type=lib", f"--emit=metadata={compiled}", "--cap-lints=allow"]
            subprocess.run([*command, *library.flags, *externs(library.dependencies)], cwd=ROOT, check=True)
            libraries.append(library)
        return libraries
