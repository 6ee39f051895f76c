//! The state that is shared while a file is read: line positions, the names declared so far, and the errors.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use toml::Spanned;
use toml::de::DeValue;

use crate::diagnostic::{Diagnostic, Kind, nearest};
use crate::node::Role;
use crate::scenario::Schema;

/// The most alternatives that a message lists.
pub(crate) const LISTED_MAX: usize = 24;

/// A place in the file, counted from one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The line.
    pub line: u32,
    /// The column in characters.
    pub column: u32,
}

pub(crate) type Value<'t> = Spanned<DeValue<'t>>;

/// The most nodes of a role.
pub(crate) const NODES_MAX: u32 = 10_000;

/// The maximum number of errors reported for a file.
const DIAGNOSTICS_MAX: usize = 200;

/// How many nodes of each role a deployment has.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sizes(pub(crate) BTreeMap<Role, u32>);

impl Sizes {
    /// A count that could not be read allows every node, so that the error is not repeated wherever a node is named.
    pub(crate) fn new(servers: Option<u32>, aggregators: Option<u32>, clients: Option<u32>) -> Self {
        let counts = [(Role::Server, servers), (Role::Aggregator, aggregators), (Role::Client, clients)];
        Self(counts.map(|(role, count)| (role, count.unwrap_or(NODES_MAX))).into())
    }

    pub(crate) fn of(&self, role: Role) -> u32 {
        self.0.get(&role).copied().unwrap_or(0)
    }
}

pub(crate) struct Reader<'t> {
    file: &'t str,
    text: &'t str,
    /// Where each line begins.
    lines: Vec<usize>,
    /// The version of the format.
    pub(crate) schema: Schema,
    /// Whether the defaults are those of a deployment, as in schema 2 without `open`.
    pub(crate) is_deployment: bool,
    /// Per deployment; the main one has the empty name.
    pub(crate) sizes: BTreeMap<String, Sizes>,
    /// The steps' ids in the order of the file.
    pub(crate) steps: Vec<String>,
    /// The faults' ids.
    pub(crate) faults: Vec<String>,
    /// The TDX images that nodes boot; none if no node runs in a guest.
    pub(crate) images: Vec<String>,
    /// The role that the enclosing `for_each` iterates over, if there is one.
    pub(crate) each: Option<Role>,
    /// Whether `each` is unknown because of an error that was already reported.
    pub(crate) each_unknown: bool,
    /// The roles whose variables are allowed in the current table.
    pub(crate) env_of: Vec<Role>,
    pub(crate) diagnostics: Vec<Diagnostic>,
    /// The literal secrets in the file, which diagnostics must not show.
    secrets: Vec<String>,
}

impl<'t> Reader<'t> {
    pub(crate) fn new(file: &'t str, text: &'t str) -> Self {
        Self {
            file,
            text,
            lines: [0].into_iter().chain(text.match_indices('\n').map(|(end, _)| end + 1)).collect(),
            schema: Schema::Two,
            is_deployment: false,
            sizes: BTreeMap::new(),
            steps: Vec::new(),
            faults: Vec::new(),
            images: Vec::new(),
            each: None,
            each_unknown: false,
            env_of: Role::ALL.to_vec(),
            diagnostics: Vec::new(),
            secrets: Vec::new(),
        }
    }

    pub(crate) fn place(&self, offset: usize) -> Place {
        let mut offset = offset.min(self.text.len());
        while !self.text.is_char_boundary(offset) {
            offset -= 1;
        }
        let line = self.lines.partition_point(|start| *start <= offset) - 1;
        let count = |n: usize| u32::try_from(n + 1).unwrap_or(u32::MAX);
        Place { line: count(line), column: count(self.text[self.lines[line]..offset].chars().count()) }
    }

    /// The span of the key or table header that begins at this place.
    pub(crate) fn word_at(&self, place: Place) -> Range<usize> {
        let index = |count: u32| usize::try_from(count - 1).unwrap_or(0);
        let line = self.lines[index(place.line)];
        let start = line + self.text[line..].char_indices().nth(index(place.column)).map_or(0, |(at, _)| at);
        start..start + self.text[start..].find([' ', '=', '.', '\r', '\n']).unwrap_or(1)
    }

    /// The span of the first string with exactly this text.
    pub(crate) fn string_at(&self, text: &str) -> Range<usize> {
        let starts =
            ['"', '\''].into_iter().filter_map(|quote| self.text.find(&format!("{quote}{text}{quote}")));
        starts.min().map_or(0..0, |start| start..start + text.len() + 2)
    }

    /// The span of this text, if it is in that part of the file without escapes.
    pub(crate) fn text_within(&self, text: &str, part: Range<usize>) -> Option<Range<usize>> {
        let start = part.start + self.text.get(part)?.find(text)?;
        Some(start..start + text.len())
    }

    /// Records an error. Reading continues, so that all errors in a file are found in one pass.
    pub(crate) fn error(
        &mut self,
        kind: Kind,
        span: Range<usize>,
        expected: impl Into<String>,
        found: impl Into<String>,
    ) {
        self.error_suggesting(kind, span, expected, found, None);
    }

    /// Like [`Self::error`], with the name that was probably meant.
    pub(crate) fn error_suggesting(
        &mut self,
        kind: Kind,
        span: Range<usize>,
        expected: impl Into<String>,
        found: impl Into<String>,
        suggestion: Option<String>,
    ) {
        if self.diagnostics.len() == DIAGNOSTICS_MAX {
            return;
        }
        let place = self.place(span.start);
        let index = usize::try_from(place.line - 1).unwrap_or(0);
        let snippet = self.text[self.lines[index]..].lines().next().unwrap_or("").replace('\t', " ");
        let rest = snippet.chars().count() + 1;
        let column = usize::try_from(place.column).unwrap_or(1);
        let wanted = self.text.get(span.start..span.end).map_or(1, |meant| meant.chars().count());
        let len = wanted.min(rest.saturating_sub(column)).max(1);
        self.diagnostics.push(Diagnostic {
            file: self.file.to_owned(),
            line: place.line,
            column: place.column,
            kind,
            expected: expected.into(),
            found: found.into(),
            suggestion,
            snippet,
            len: u32::try_from(len).unwrap_or(1),
        });
    }

    /// Keeps the text of this span out of all diagnostics.
    pub(crate) fn conceal(&mut self, span: Range<usize>) {
        let secrets = self.text.get(span).unwrap_or("").lines();
        let secrets = secrets.map(|line| line.replace('\t', " ").trim_matches(['"', '\'', ' ']).to_owned());
        self.secrets.extend(secrets.filter(|secret| !secret.is_empty()));
    }

    /// All errors, in file order.
    pub(crate) fn into_diagnostics(self) -> Vec<Diagnostic> {
        let mut diagnostics = self.diagnostics;
        diagnostics.sort_by_key(|diagnostic| (diagnostic.line, diagnostic.column, diagnostic.kind));
        // One mistake can break two rules. Keep only the first of equal errors at a position.
        diagnostics.dedup_by(|later, first| {
            (later.line, later.column, later.kind) == (first.line, first.column, first.kind)
                && later.expected == first.expected
        });
        for diagnostic in &mut diagnostics {
            for secret in &self.secrets {
                let stars = "*".repeat(secret.chars().count());
                diagnostic.snippet = diagnostic.snippet.replace(secret, &stars);
                diagnostic.found = diagnostic.found.replace(secret, &stars);
            }
            // Invalid TOML was not parsed, so the position of a secret in the line is unknown.
            if diagnostic.kind == Kind::Syntax && diagnostic.snippet.contains("_SECRET") {
                diagnostic.snippet = "(a line with a secret)".to_owned();
                diagnostic.len = 1;
            }
        }
        diagnostics
    }

    pub(crate) fn wrong_type(&mut self, value: &Value<'_>, expected: impl Into<String>) {
        let found = found(value.get_ref());
        self.error(Kind::WrongType, value.span(), expected, found);
    }

    /// Reports a name that is not one of those allowed here.
    pub(crate) fn unknown<'a>(
        &mut self,
        kind: Kind,
        span: Range<usize>,
        what: &str,
        written: &str,
        known: impl IntoIterator<Item = &'a str>,
    ) {
        let mut seen = BTreeSet::new();
        let known: Vec<&str> = known.into_iter().filter(|name| seen.insert(*name)).collect();
        let expected = if known.is_empty() {
            format!("{what}, of which there are none here")
        } else if known.len() <= LISTED_MAX {
            format!("{what}: {}", known.join(", "))
        } else {
            what.to_owned()
        };
        let suggestion = nearest(written, known);
        self.error_suggesting(kind, span, expected, format!("`{written}`"), suggestion);
    }
}

/// Describes a value for an error message.
pub(crate) fn found(value: &DeValue<'_>) -> String {
    match value {
        DeValue::String(text) => format!("the text \"{}\"", text.escape_debug()),
        DeValue::Integer(number) => format!("the number {number}"),
        DeValue::Float(number) => format!("the fraction {number}"),
        DeValue::Boolean(truth) => format!("{truth}"),
        DeValue::Datetime(_) => "a date".to_owned(),
        DeValue::Array(_) => "a list".to_owned(),
        DeValue::Table(_) => "a table".to_owned(),
    }
}
