//! Estimates a client's traffic, its uplink and a message's delay, and sizes rounds for a daily budget.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_facts::Variable;
use zipnet_facts::deployment::{BUSY_HOURS, Load, send_delay_at};
use zipnet_facts::plural::counted_len;
use zipnet_facts::variable::{KEY_LIFETIME, ROUND_PERIOD, SEND_DELAY};
use zipnet_link::config::parse_duration;
use zipnet_link::config::tuning::Tuning;

use super::description::Description;
use super::node::Kind;

const DAY_S: f64 = 86_400.0;

// A client's IP bytes, fitted to the measurements in `docs/reference/performance.md`.
/// For each byte of a vector, with its share of packet headers and acknowledgements.
const PER_VECTOR_BYTE: f64 = 1.045;
const PER_ROUND: f64 = 1_010.0;
const PER_SERVER_AND_ROUND: f64 = 169.0;
/// Keep-alives, and the renewals of the nodes' addresses.
const PER_SECOND: f64 = 73.0;
const PER_SERVER_AND_SECOND: f64 = 5.7;
/// While a client repeats its next key, which it does for up to a period.
const PER_SECOND_OF_A_KEY_CHANGE: f64 = 290.0;

/// An envelope's fields besides the vector, and its framing, rounded up.
const ENVELOPE_FIELD_BYTES: f64 = 200.0;
/// The share of the fold deadline that sending an envelope may take. The rest is for latency and retransmissions.
const SENDING_SHARE: f64 = 0.6;
/// An uplink is rounded up to a multiple of this.
const UPLINK_STEP_KBIT_S: f64 = 16.0;

/// The periods from which a budget chooses, in seconds.
const PERIODS_S: [f64; 7] = [3.0, 5.0, 7.5, 10.0, 15.0, 20.0, 30.0];

/// The share of messages that may collide in the slot layout.
const COLLISIONS_MAX: f64 = 0.05;
/// The share of the busy hours in which a client may have a message queued. With more, its messages wait for each other.
const QUEUED_MAX: f64 = 0.25;
/// Messages come in bursts, as in a conversation, which fewer slots could not take.
const SLOTS_MIN: u32 = 4;
/// The mean number of messages in a busy coded round, which is half of what its directory can list.
const CODED_MESSAGES_MAX: f64 = 64.0;

/// What traffic depends on, besides the size and period of rounds.
#[derive(Clone, Copy)]
pub(crate) struct Group {
    servers: usize,
    members: usize,
    /// Per member and day.
    messages: u16,
    key_lifetime: Duration,
    /// The mean number of rounds that a message waits.
    send_delay: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Rounds {
    pub(crate) params: RoundParams,
    pub(crate) period_s: f64,
}

impl Rounds {
    pub(crate) fn of(description: &Description) -> Self {
        Self { params: description.descriptor.params, period_s: period(&description.settings).as_secs_f64() }
    }

    /// The kbit/s with which an envelope arrives within the shortest default fold deadline. This peak rate does not depend on the
    /// period, and also holds for a repeat, which has a whole vector and a fold of its own.
    pub(crate) fn uplink_kbit_s(self) -> u64 {
        let seconds = zipnet_core::aggregator::FOLD_DEADLINE_MIN.as_secs_f64() * SENDING_SHARE;
        let bytes = (self.params.vector_bytes() as f64 + ENVELOPE_FIELD_BYTES) * PER_VECTOR_BYTE;
        ((bytes * 8.0 / 1e3 / seconds / UPLINK_STEP_KBIT_S).ceil() * UPLINK_STEP_KBIT_S) as u64
    }
}

impl Group {
    pub(crate) fn of(description: &Description, messages: u16) -> Self {
        let setting = |variable| description.settings.get(variable).map(String::as_str);
        Self {
            servers: description.of_kind(Kind::Server).count(),
            members: description.members.len(),
            messages,
            key_lifetime: setting(KEY_LIFETIME).and_then(parse_duration).unwrap_or(Tuning::default().rekey()),
            send_delay: setting(SEND_DELAY).and_then(|it| it.parse().ok()).unwrap_or(0.0),
        }
    }

    fn messages_per_day(self) -> f64 {
        self.members as f64 * f64::from(self.messages)
    }

    fn messages_per_busy_round(self, period_s: f64) -> f64 {
        self.messages_per_day() * period_s / (f64::from(BUSY_HOURS) * 3_600.0)
    }

    /// The megabytes that each client sends and receives per day, whether it writes or not.
    pub(crate) fn megabytes(self, Rounds { params, period_s }: Rounds) -> f64 {
        let (servers, rounds) = (self.servers as f64, DAY_S / period_s);
        let proof = 32.0 * (self.members as f64).log2().ceil();
        let sent = rounds * params.vector_bytes() as f64;
        let read = sent.min(self.messages_per_day() * params.payload_bytes() as f64);
        let fixed = rounds * (PER_ROUND + proof + servers * PER_SERVER_AND_ROUND);
        let changing = period_s / self.key_lifetime.as_secs_f64();
        let per_second = PER_SECOND + servers * PER_SERVER_AND_SECOND + changing * PER_SECOND_OF_A_KEY_CHANGE;
        ((sent + read) * PER_VECTOR_BYTE + fixed + DAY_S * per_second) / 1e6
    }

    /// The most frequent rounds that stay within a budget of megabytes, with the largest vector that it allows. They
    /// have the layout and the message limit of `base`, and a larger vector only if the messages need it.
    ///
    /// # Errors
    /// The smallest budget that would be enough, if any is.
    pub(crate) fn fit(self, base: RoundParams, budget: f64) -> Result<Rounds, Option<f64>> {
        let smallest = Vec::from_iter(PERIODS_S.iter().filter_map(|period_s| self.smallest(base, *period_s)));

        let fits = |rounds: &Rounds| self.megabytes(*rounds) <= budget;
        let Some(first) = smallest.iter().copied().find(fits) else {
            return Err(smallest.iter().map(|rounds| self.megabytes(*rounds)).reduce(f64::min));
        };

        let larger = (size(first.params)..=size(base)).filter_map(|size| resized(base, size));
        let larger = larger.map(|params| Rounds { params, ..first });
        Ok(larger.take_while(fits).last().unwrap_or(first))
    }

    /// The smallest rounds that carry the group's messages at this period, if it suits the group.
    fn smallest(self, base: RoundParams, period_s: f64) -> Option<Rounds> {
        let messages = self.messages_per_busy_round(period_s);
        let queued = messages / self.members as f64 * (self.send_delay + 1.0);
        let period = Duration::from_secs_f64(period_s);
        // No period can spread a delay of 0.
        let is_too_narrow = self.send_delay > 0.0 && self.send_delay < f64::from(send_delay_at(period));
        if queued > QUEUED_MAX || is_too_narrow {
            return None;
        }

        let size = if base.code().is_some() {
            if messages > CODED_MESSAGES_MAX {
                return None;
            }
            let messages_per_day = self.messages_per_day() as u64;
            Load { messages_per_day, max_message_bytes: base.payload_bytes() }.least_row_bytes(period)
        } else {
            let slots = (messages / -(-COLLISIONS_MAX).ln_1p()).ceil();
            (slots as u32).max(SLOTS_MIN)
        };
        Some(Rounds { params: resized(base, size)?, period_s })
    }

    /// What members can expect.
    pub(crate) fn summary(self, rounds: Rounds) -> String {
        let Rounds { params, period_s } = rounds;
        // A message also waits half a period for the first header.
        let delay = (self.send_delay + 0.5) * period_s;
        let mut text = format!(
            "With a round of {} bytes every {period_s} s, each client transfers about {:.0} MB per day, and a single message \
             waits {delay:.0} s on average.",
            params.vector_bytes(),
            self.megabytes(rounds)
        );
        if params.code().is_none() {
            let collisions =
                -(-self.messages_per_busy_round(period_s) / f64::from(params.num_slots())).exp_m1();
            text += &format!(
                " If each member sends {} within {BUSY_HOURS} hours, {:.1}% collide in the {} slots.",
                counted_len(self.messages.into(), "message"),
                collisions * 100.0,
                params.num_slots()
            );
        } else {
            text += " A full round is repeated, which costs more. A dishonest member can fill every round.";
        }
        text
    }
}

/// What a budget varies: the number of slots, or the bytes of a coded row.
fn size(params: RoundParams) -> u32 {
    params.code().map_or(params.num_slots(), |code| code.row_bytes() as u32)
}

/// The parameters with another [`size`], if they are valid.
fn resized(base: RoundParams, size: u32) -> Option<RoundParams> {
    match base.code() {
        Some(code) => Code::new(size, code.max_message_bytes() as u32).ok().map(RoundParams::coded),
        None => RoundParams::new(size, base.slot_bytes() as u32, base.tag_len() as u32).ok(),
    }
}

/// The round period of a description with these settings. Without one, servers are assumed to have their default.
pub(crate) fn period(settings: &BTreeMap<&'static str, String>) -> Duration {
    let unset = Variable::named(ROUND_PERIOD).and_then(Variable::default);
    let text = settings.get(ROUND_PERIOD).map(String::as_str).or(unset);
    text.and_then(parse_duration).expect("a description's period is valid, and so is the default")
}

/// A warning if a shorter period leaves the send delay too little time to spread messages over.
pub(crate) fn narrowed_delay(old: &Description, new: &Description) -> Option<String> {
    let new_period = period(&new.settings);
    let delay: u32 = new.settings.get(SEND_DELAY)?.parse().ok()?;
    let needed = send_delay_at(new_period);

    let is_narrowed = new_period < period(&old.settings) && (1..needed).contains(&delay);
    is_narrowed.then(|| {
        format!(
            "at this shorter period, a send delay of {delay} hides less of when a message was written: set \
             --send-delay {needed}"
        )
    })
}

/// What rounds need of the members, as a sentence without its full stop.
pub(crate) fn requirements(description: &Description) -> String {
    format!(
        "{} of {} members must be online at once, each with an uplink of {} kbit/s",
        description.floor(),
        description.counted().len(),
        Rounds::of(description).uplink_kbit_s()
    )
}

#[cfg(test)]
mod tests {
    use zipnet_facts::deployment::MESSAGES_PER_DAY;

    use super::*;

    const CODED: RoundParams = RoundParams::coded(Code::DEFAULT);

    #[test]
    fn a_budget_never_narrows_the_spread_of_the_delay() {
        for (send_delay, period_s) in [(1.0, 7.5), (2.0, 5.0), (3.0, 3.0), (10.0, 3.0)] {
            for params in [CODED, RoundParams::DEFAULT] {
                let rounds = group(50, send_delay).fit(params, 10_000.0).unwrap();
                assert_eq!(rounds, Rounds { params, period_s }, "{send_delay}");
            }
        }
    }

    #[test]
    fn coded_rounds_stay_within_the_budget_and_keep_the_message_limit() {
        for members in [2, 12, 50, 10_000] {
            let group = group(members, 1.0);
            let least = group.fit(CODED, 0.0).unwrap_err().unwrap();

            for budget in [least, least * 1.2, least * 3.0] {
                let rounds = group.fit(CODED, budget).unwrap();
                assert!(group.megabytes(rounds) <= budget, "{rounds:?}");
                assert_eq!(rounds.params.payload_bytes(), CODED.payload_bytes());
            }
        }
    }

    #[test]
    fn a_busier_group_needs_a_larger_coded_budget() {
        let least = |messages| Group { messages, ..group(50, 1.0) }.fit(CODED, 0.0).unwrap_err();
        assert!(least(5).unwrap() < least(100).unwrap());
        assert_eq!(least(10_000), None);
    }

    #[test]
    fn a_larger_budget_never_gives_slower_rounds_and_the_least_one_is_enough() {
        for (servers, members, messages) in [(3, 2, 1), (3, 50, 10), (9, 50, 200), (3, 10_000, 10)] {
            let group =
                Group { servers, members, messages, key_lifetime: Duration::from_secs(900), send_delay: 3.0 };
            let least = group.fit(RoundParams::DEFAULT, 0.0).unwrap_err().unwrap();
            let periods = [1.0, 1.2, 2.0, 10.0, 1_000.0].map(|factor| {
                let rounds = group.fit(RoundParams::DEFAULT, least * factor).unwrap();
                assert!(group.megabytes(rounds) <= least * factor, "{rounds:?}");
                rounds.period_s
            });
            assert!(periods.is_sorted_by(|one, next| one >= next) && periods[4] == 3.0, "{periods:?}");
        }
    }

    fn group(members: usize, send_delay: f64) -> Group {
        Group {
            servers: 3,
            members,
            messages: MESSAGES_PER_DAY,
            key_lifetime: Duration::from_secs(900),
            send_delay,
        }
    }
}
