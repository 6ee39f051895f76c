//! Whether the things that a scenario asks for have had an effect.

use core::fmt;

use serde::{Deserialize, Serialize};

/// An action, loop, check, named property or declaration of a scenario, and whether it had an effect or a case.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Item {
    /// The id of the step, expectation or table that contains it.
    pub id: String,
    /// What is written there, such as `do.start`. With `id` and `line`, it identifies the item in all runs.
    pub what: String,
    /// Its line in the scenario file.
    pub line: u32,
    /// Whether it is a precaution, which need not have an effect.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub precautionary: bool,
    /// Why it had no effect or case. Missing if it had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub why_not: Option<String>,
}

impl Item {
    /// An item that is not precautionary.
    #[must_use]
    pub fn new(id: &str, what: &str, line: u32, why_not: Option<String>) -> Self {
        Self { id: id.to_owned(), what: what.to_owned(), line, precautionary: false, why_not }
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = self.why_not.as_deref().unwrap_or("it had an effect");
        write!(f, "`{}` in {}, line {}: {why}", self.what, self.id, self.line)
    }
}

/// The items of one or more runs, each listed once, in the order in which they were first noted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Items(Vec<Item>);

impl Items {
    /// Notes one use of an item. One use with an effect is enough. Until then, the latest reason is kept.
    pub fn note(&mut self, item: Item) {
        let is_same =
            |known: &&mut Item| (known.line, &known.id, &known.what) == (item.line, &item.id, &item.what);
        match self.0.iter_mut().find(is_same) {
            Some(known) if known.why_not.is_some() => *known = item,
            Some(_) => {}
            None => self.0.push(item),
        }
    }

    /// Whether nothing was noted.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// All items.
    pub fn all(&self) -> impl Iterator<Item = &Item> {
        self.0.iter()
    }

    /// The items that never had an effect or a case.
    pub fn without_effect(&self) -> impl Iterator<Item = &Item> {
        self.all().filter(|item| item.why_not.is_some())
    }
}

impl FromIterator<Item> for Items {
    fn from_iter<T: IntoIterator<Item = Item>>(uses: T) -> Self {
        let mut items = Self::default();
        uses.into_iter().for_each(|item| items.note(item));
        items
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_use_with_an_effect_is_enough() {
        let item =
            |(line, why): (u32, Option<&str>)| Item::new("step", "do.start", line, why.map(Into::into));
        let uses = [(1, Some("a")), (1, None), (1, Some("b")), (2, Some("c")), (2, Some("d"))];
        let items = Items::from_iter(uses.map(item));
        assert_eq!(Vec::from_iter(items.without_effect()), [&item((2, Some("d")))]);
    }
}
