//! The random decisions of a run, one per line: `fault cut #3 at_ms=4120 node=2`. A scenario lists them in `choices` to
//! pin a run.

use core::fmt;
use core::str::FromStr;

use crate::words::{Aspect, Concern, Word};

/// One random decision. Each [`Aspect`] that it omits has its default value.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Choice {
    /// The kind of decision.
    pub concern: Concern,
    /// What the decision applies to: space-separated names, as described for each [`Concern`].
    pub subject: String,
    /// The number of earlier decisions with the same concern and subject.
    pub index: u64,
    /// The decided values. Each aspect occurs at most once.
    pub values: Vec<(Aspect, u64)>,
}

impl Choice {
    /// The subject of the mild faults. They have no time, because each begins before a step.
    pub const MILD: &str = "mild";

    /// The value of an aspect, or `None` if it has its default.
    #[must_use]
    pub fn value(&self, aspect: Aspect) -> Option<u64> {
        self.values.iter().find(|(other, _)| *other == aspect).map(|(_, value)| *value)
    }
}

/// What error messages give as the expected value.
pub const EXAMPLE: &str = "a choice such as \"fault cut #0 at_ms=4120 node=2\"";

impl Concern {
    /// The aspects that a choice of this kind may set.
    const fn aspects(self) -> &'static [Aspect] {
        match self {
            Self::Run => &[Aspect::Lingers, Aspect::Node, Aspect::For],
            Self::Step => &[Aspect::Node, Aspect::Operations],
            Self::Fault => &[Aspect::At, Aspect::Node, Aspect::For, Aspect::Operations, Aspect::Kind],
            Self::Workload => &[Aspect::Bytes, Aspect::For, Aspect::Node, Aspect::Withdrawn],
            Self::Power => &[Aspect::Remains],
            Self::Link => &[Aspect::Takes, Aspect::Lost, Aspect::Again, Aspect::Overtaken],
            Self::Disk => &[Aspect::Takes],
        }
    }
}

impl FromStr for Choice {
    /// What was expected instead.
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let (head, tail) = line.split_once(" #").ok_or(EXAMPLE)?;
        let (concern, subject) = head.split_once(' ').ok_or(EXAMPLE)?;
        let concern = Concern::parse(concern).ok_or_else(|| {
            format!("a choice that begins with {}", one_of(Concern::ALL.iter().map(|(word, ..)| *word)))
        })?;
        let is_name = |name: &str| !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic());
        if !subject.split(' ').all(is_name) {
            return Err(EXAMPLE.to_owned());
        }
        let mut words = tail.split_whitespace();
        let index = words.next().and_then(|index| index.parse::<u32>().ok()).ok_or(EXAMPLE)?.into();
        let mut choice = Self { concern, subject: subject.to_owned(), index, values: Vec::new() };
        for word in words {
            let (name, value) = word.split_once('=').ok_or(EXAMPLE)?;
            let aspect = Aspect::parse(name)
                .filter(|aspect| concern.aspects().contains(aspect) && choice.value(*aspect).is_none())
                .ok_or_else(|| format!("{}, each at most once", one_of(concern.aspects().iter().copied())))?;
            let value = value.parse().ok().filter(|value| *value <= aspect.max_value());
            let expected = || format!("a whole number from 0 to {} for `{aspect}`", aspect.max_value());
            choice.values.push((aspect, value.ok_or_else(expected)?));
        }
        if concern == Concern::Fault && subject != Self::MILD && choice.value(Aspect::At).is_none() {
            return Err(format!("`{}`: when the fault is injected", Aspect::At));
        }
        Ok(choice)
    }
}

impl Aspect {
    /// The greatest value that a choice may have.
    #[must_use]
    pub const fn max_value(self) -> u64 {
        match self {
            Self::Lingers | Self::Overtaken => 1,
            Self::Lost => 16,
            Self::Takes | Self::Again => 999,
            Self::At
            | Self::For
            | Self::Withdrawn
            | Self::Node
            | Self::Operations
            | Self::Bytes
            | Self::Kind
            | Self::Remains => (1 << 32) - 1,
        }
    }
}

fn one_of(words: impl Iterator<Item = impl Word>) -> String {
    words.map(|word| format!("`{}`", word.name())).collect::<Vec<_>>().join(" or ")
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} #{}", self.concern, self.subject, self.index)?;
        self.values.iter().try_for_each(|(aspect, value)| write!(f, " {aspect}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_choice_reads_back() {
        for line in
            ["fault cut #3 at_ms=4120 node=2", "link client-2 aggregator-1 envelope #17 takes=999 lost=2"]
        {
            assert_eq!(line.parse::<Choice>().map(|choice| choice.to_string()).as_deref(), Ok(line));
        }
    }

    #[test]
    fn what_is_no_choice_is_told_what_it_lacks() {
        for (line, expected) in [
            ("", "such as"),
            ("fault #0 at_ms=1", "such as"),
            ("disk a\u{1b} #0", "such as"),
            ("disk server-1 #-1", "such as"),
            ("faults cut #0 at_ms=1", "`step` or `fault`"),
            ("fault cut #0 node=1", "when the fault is injected"),
            ("disk server-1 #0 lost=1", "`takes`, each at most once"),
            ("disk server-1 #0 takes=1 takes=2", "at most once"),
            ("disk server-1 #0 takes=1000", "from 0 to 999"),
        ] {
            let said = line.parse::<Choice>().expect_err(line);
            assert!(said.contains(expected), "{line}: {said}");
        }
    }
}
