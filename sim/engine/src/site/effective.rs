//! The value that a variable has for a node, however the scenario spells it.

use core::fmt;
use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_facts::{Variable, duration};

/// A variable's value, or else its default. Two that are equal mean the same to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Effective<'a> {
    Unset,
    Time(Duration),
    Text(&'a str),
}

impl fmt::Display for Effective<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unset => f.write_str("unset"),
            Self::Time(time) => f.write_str(&duration::canonical(*time)),
            Self::Text(text) => f.write_str(text),
        }
    }
}

impl<'a> Effective<'a> {
    /// The value of a variable among these settings. An empty text unsets it.
    pub(crate) fn of(settings: &'a BTreeMap<&'static str, String>, name: &str) -> Self {
        let set = settings.get(name).map(String::as_str).filter(|text| !text.is_empty());
        match set.or_else(|| Variable::named(name)?.default()) {
            None => Self::Unset,
            Some(text) if text.bytes().all(|byte| byte.is_ascii_digit()) => Self::Text(text),
            Some(text) => duration::parse(text).map_or(Self::Text(text), Self::Time),
        }
    }

    pub(crate) const fn time(self) -> Option<Duration> {
        if let Self::Time(time) = self { Some(time) } else { None }
    }

    pub(crate) fn number(self) -> Option<u32> {
        if let Self::Text(text) = self { text.parse().ok() } else { None }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_facts::variable::{CADENCE, ROUND_PERIOD};

    use super::*;

    #[test]
    fn spellings_of_one_value_are_equal() {
        let settings = |name, text: &str| BTreeMap::from([(name, text.to_owned())]);
        for (name, one, other, is_equal) in [
            (ROUND_PERIOD, "2s", "2000ms", true),
            (ROUND_PERIOD, "2s", "3s", false),
            (CADENCE, "1", "", true),
            (CADENCE, "2", "", false),
        ] {
            let (one, other) = (settings(name, one), settings(name, other));
            assert_eq!(
                Effective::of(&one, name) == Effective::of(&other, name),
                is_equal,
                "{one:?} {other:?}"
            );
        }
    }
}
