//! The settings that all operators share besides those of the descriptor, and their defaults.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use clap::{Arg, ArgMatches};
use zipnet_core::server::MaxAbsent;
use zipnet_facts::variable::{KEY_LIFETIME, MAX_ABSENT, ROUND_PERIOD, SEND_DELAY, SEND_DELAY_MOST};
use zipnet_link::config::tuning::{KEY_LIFETIME_MIN, Tuning};
use zipnet_node::config::parse_duration;

use super::node::Kind;
use crate::flags;

pub(in crate::tool) struct Shared {
    pub(in crate::tool) variable: &'static str,
    pub(super) flag: &'static str,
    /// The nodes that read it.
    pub(super) kinds: &'static [Kind],
    /// Its value in a new deployment.
    pub(in crate::tool) default: &'static str,
    pub(super) parse: fn(&str) -> Result<String, String>,
    value_name: &'static str,
    pub(super) help: &'static str,
}

/// No other variable can be set through the description, so another operator cannot name files or set
/// arbitrary timeouts.
pub(in crate::tool) const SHARED: [Shared; 4] = [
    Shared {
        variable: MAX_ABSENT,
        flag: "max-absent",
        kinds: &[Kind::Server],
        // With 100 independent clients that are each online 90 % of the time, fewer than 1 in 1,000 rounds lacks more.
        default: "20%",
        parse: |text| text.parse::<MaxAbsent>().map(|it| it.to_string()).map_err(|reason| reason.to_string()),
        value_name: "N|N%",
        help: "Number or share of the listed clients that a round may lack",
    },
    Shared {
        variable: SEND_DELAY,
        flag: "send-delay",
        kinds: &[Kind::Client],
        default: "3",
        parse: |text| {
            let rounds = text.parse().ok().filter(|rounds: &u32| *rounds <= SEND_DELAY_MOST);
            rounds
                .map(|it| it.to_string())
                .ok_or_else(|| format!("expected a number from 0 to {SEND_DELAY_MOST}"))
        },
        value_name: "ROUNDS",
        help: "Mean number of rounds that a message waits, at random",
    },
    Shared {
        variable: KEY_LIFETIME,
        flag: "key-lifetime",
        kinds: &[Kind::Server, Kind::Client],
        // The shortest round figure at which key changes cost every role under 5 % of its CPU time, with 1,000 clients.
        // See `docs/reference/performance.md`.
        default: "15m",
        parse: |text| duration(text, KEY_LIFETIME_MIN..=Tuning::default().rekey(), "from 2m to 24h"),
        value_name: "TIME",
        help: "Age at which servers and clients replace a round key",
    },
    Shared {
        variable: ROUND_PERIOD,
        flag: "round-period",
        kinds: &[Kind::Server],
        default: "3s",
        parse: |text| duration(text, Duration::from_secs(1)..=PERIOD_MAX, "from 1s to 30s"),
        value_name: "TIME",
        help: "Interval between rounds, on all servers",
    },
];

/// The default timeouts of `zipnet publish` and `zipnet wait` do not suit a longer period, and it would save little.
const PERIOD_MAX: Duration = Duration::from_secs(30);

fn duration(text: &str, range: RangeInclusive<Duration>, in_words: &str) -> Result<String, String> {
    let valid = parse_duration(text).filter(|time| range.contains(time));
    valid.map(|_| text.split_whitespace().collect()).ok_or_else(|| format!("expected a duration {in_words}"))
}

/// Whether each operator chooses this setting, unless the description has it.
pub(super) fn is_optional(variable: &str) -> bool {
    variable == ROUND_PERIOD
}

impl Shared {
    /// Its name in the description's file.
    pub(super) fn key(&self) -> String {
        self.flag.replace('-', "_")
    }

    pub(super) fn argument(&self) -> Arg {
        flags::option(self.flag, self.value_name).value_parser(self.parse).help(self.help)
    }
}

/// The values of the flags, by variable.
pub(super) fn given(matches: &ArgMatches) -> BTreeMap<&'static str, String> {
    SHARED.iter().filter_map(|it| Some((it.variable, matches.get_one::<String>(it.flag)?.clone()))).collect()
}

/// The floor of a new descriptor. Clients can verify only this one. It is about half of the list, so that members can be
/// removed without a new descriptor.
pub(super) fn lower_bound(listed: u32, max_absent: MaxAbsent) -> u32 {
    listed.div_ceil(2).min(max_absent.floor(listed)).max(2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lower_bound_is_half_of_the_list_between_two_and_the_floor() {
        for (listed, max_absent, bound) in
            [(2, "20%", 2), (5, "20%", 3), (100, "20%", 50), (100, "70", 30), (3, "9", 2)]
        {
            assert_eq!(lower_bound(listed, max_absent.parse().unwrap()), bound);
        }
    }
}
