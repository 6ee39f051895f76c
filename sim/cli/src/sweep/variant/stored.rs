//! The prefixes that only the results and traces of releases up to 0.1.4 have in their paths.

use zipnet_scenarios_format::read_recorded;
use zipnet_scenarios_format::scenario::Profile;

const STRICT: &str = "strict";
const SEND_AS_JOIN: &str = "send-as-join";
const METERED: &str = "metered";
const HARDENED: &str = "hardened";

/// Which of them a path has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct FormerPrefixes {
    strict: bool,
    send_as_join: bool,
    metered: bool,
    hardened: bool,
}

impl FormerPrefixes {
    /// Returns whether this is one of them.
    pub(super) fn add(&mut self, prefix: &str) -> bool {
        match prefix {
            STRICT => self.strict = true,
            SEND_AS_JOIN => self.send_as_join = true,
            METERED => self.metered = true,
            HARDENED => self.hardened = true,
            _ => return false,
        }
        true
    }

    pub(super) const fn or(self, other: Self) -> Self {
        Self {
            strict: self.strict || other.strict,
            send_as_join: self.send_as_join || other.send_as_join,
            metered: self.metered || other.metered,
            hardened: self.hardened || other.hardened,
        }
    }

    /// The beginning of the path. It is no part of a scenario's name.
    pub(super) const fn level(self) -> &'static str {
        if self.strict { "strict:" } else { "" }
    }

    pub(super) fn configurations(self) -> impl Iterator<Item = &'static str> {
        let all = [(self.send_as_join, SEND_AS_JOIN), (self.metered, METERED), (self.hardened, HARDENED)];
        all.into_iter().filter_map(|(is_set, name)| is_set.then_some(name))
    }

    /// A file's text with the tables that these prefixes and `recommended` added.
    pub(super) fn text(self, is_recommended: bool, mut text: String) -> String {
        let Ok(scenario) = read_recorded("", &text) else { return text };
        let lacks = |table: &str| !text.lines().any(|line| line.trim_start().starts_with(table));
        let table = scenario.recommended.as_ref();
        let is_recommended = is_recommended || self.send_as_join || self.metered;

        let additions = [
            (self.strict && lacks("[strict]"), "[strict]"),
            (is_recommended && table.is_none(), "[recommended]\nreplace = true"),
            (
                self.send_as_join && table.is_none_or(|it| it.send_as_join.is_none()),
                "[recommended.send_as_join]",
            ),
            (self.metered && table.is_none_or(|it| it.profile != Profile::Metered), "[recommended.metered]"),
            (self.hardened && lacks("[hardened]"), "[hardened]"),
        ];
        for (_, addition) in additions.into_iter().filter(|(is_added, _)| *is_added) {
            text = format!("{text}\n{addition}\n");
        }
        text
    }
}
