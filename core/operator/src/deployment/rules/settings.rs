//! The description's settings.

use std::ops::RangeInclusive;
use std::time::Duration;

use zipnet_core::server::MaxAbsent;
use zipnet_facts::deployment::ROUND_PERIOD_MAX;
use zipnet_facts::duration::Ambiguity;
use zipnet_facts::variable::{
    GroupSize, KEY_LIFETIME, MAX_ABSENT, ROUND_PERIOD, SEND_DELAY, SEND_DELAY_MOST,
};
use zipnet_facts::{Variable, pasted};
use zipnet_link::config::descriptor::ClientSettings;
use zipnet_link::config::parse_duration;
use zipnet_link::config::tuning::{KEY_LIFETIME_MIN, Tuning};

use super::node::Kind;

pub(crate) struct Shared {
    pub(crate) variable: &'static str,
    pub(crate) parse: fn(&str) -> Result<String, String>,
    pub(crate) help: &'static str,
}

/// The syntax of each setting with [`Origin::Description`](zipnet_facts::variable::Origin), in the order of the description's file.
pub(crate) const SHARED: [Shared; 4] = [
    Shared {
        variable: MAX_ABSENT,
        parse: |text| text.parse::<MaxAbsent>().map(|it| it.to_string()).map_err(|reason| reason.to_string()),
        help: "Number or share of the listed clients that a round may lack",
    },
    Shared {
        variable: SEND_DELAY,
        parse: |text| {
            let rounds = text.parse().ok().filter(|rounds: &u32| *rounds <= SEND_DELAY_MOST);
            rounds
                .map(|it| it.to_string())
                .ok_or_else(|| format!("expected a number from 0 to {SEND_DELAY_MOST}"))
        },
        help: "Mean number of rounds that a message waits, at random",
    },
    Shared {
        variable: KEY_LIFETIME,
        parse: |text| duration(text, KEY_LIFETIME_MIN..=Tuning::default().rekey(), "from 2m to 24h"),
        help: "Age at which servers and clients replace a round key",
    },
    Shared {
        variable: ROUND_PERIOD,
        parse: |text| duration(text, Duration::from_secs(1)..=ROUND_PERIOD_MAX, "from 1s to 30s"),
        help: "Interval between rounds, on all servers",
    },
];

fn duration(text: &str, range: RangeInclusive<Duration>, in_words: &str) -> Result<String, String> {
    if let Some(ambiguity) = Ambiguity::of(text) {
        return Err(format!("expected a duration {in_words}; {}", ambiguity.advice()));
    }
    if !parse_duration(text).is_some_and(|time| range.contains(&time)) {
        return Err(format!("expected a duration {in_words}"));
    }
    // A settings file would need quotes around spaces.
    Ok(pasted::plain(text).split_whitespace().collect())
}

/// Whether each operator chooses this setting, unless the description has it.
pub(crate) fn is_optional(variable: &str) -> bool {
    variable == ROUND_PERIOD
}

impl Shared {
    pub(crate) fn entry(&self) -> &'static Variable {
        Variable::named(self.variable).expect("the table has every variable")
    }

    /// Its value in a new deployment.
    pub(crate) fn recommended(&self) -> &'static str {
        self.entry().policy().recommended.fixed().or(self.entry().default()).unwrap_or_default()
    }

    /// Whether the description sets it on this kind of node.
    pub(crate) fn is_for(&self, kind: Kind) -> bool {
        kind != Kind::Archive && self.entry().roles.contains(&kind.role())
    }

    /// Whether the new value protects an instance with this many clients less.
    pub(crate) fn weakens(&self, old: Option<&str>, new: Option<&str>, size: GroupSize) -> bool {
        Kind::ALL.into_iter().any(|kind| self.is_for(kind) && weakens(kind, self.variable, old, new, size))
    }

    /// Its name in the description's file.
    pub(crate) fn key(&self) -> String {
        ClientSettings::key(self.variable)
    }
}

/// Whether a node with a list of this many clients is less protected by the new value of a setting.
pub(crate) fn weakens(
    kind: Kind,
    variable: &str,
    old: Option<&str>,
    new: Option<&str>,
    size: GroupSize,
) -> bool {
    Variable::named(variable).is_some_and(|variable| variable.is_weakened(kind.role(), old, new, size))
}

#[cfg(test)]
mod tests {
    use zipnet_facts::variable::Origin;

    use super::*;

    #[test]
    fn the_description_has_the_settings_of_the_table() {
        for variable in zipnet_facts::VARIABLES {
            let (policy, shared) =
                (variable.policy(), SHARED.iter().find(|shared| shared.variable == variable.name));
            assert_eq!(shared.is_some(), policy.origin == Origin::Description, "{}", variable.name);
            let is_written = shared.is_some() || variable.name == zipnet_facts::variable::HISTORY_DAYS;
            assert!(is_written || policy.recommended.fixed().is_none(), "init omits {}", variable.name);
            assert!(shared.is_none_or(|shared| (shared.parse)(shared.recommended()).is_ok()));
        }
    }
}
