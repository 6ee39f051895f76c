//! The settings that decide among how many clients a message hides: the participant floors and the send delay.

use clap::Arg;
use zipnet_core::server::MaxAbsent;
use zipnet_facts::variable::{MAX_ABSENT, SEND_DELAY, SEND_DELAY_MOST};

use super::folder::Deployment;
use super::node::{Kind, Node};
use crate::error::CliError;
use crate::flags;

pub(super) fn max_absent_flag() -> Arg {
    flags::option("max-absent", "N|N%")
        .value_parser(str::parse::<MaxAbsent>)
        .help("Number or share of the listed clients that a round may lack")
}

pub(super) fn send_delay_flag() -> Arg {
    flags::option("send-delay", "ROUNDS")
        .value_parser(clap::value_parser!(u32).range(..=i64::from(SEND_DELAY_MOST)))
        .help("Mean number of rounds that a message waits, at random")
}

/// The floor of a new descriptor. Clients can verify only this one. It is about half of the list, so that members can be
/// removed without a new descriptor.
pub(super) fn lower_bound(listed: u32, max_absent: MaxAbsent) -> u32 {
    listed.div_ceil(2).min(max_absent.floor(listed)).max(2)
}

impl Node {
    pub(super) fn max_absent(&self) -> Option<MaxAbsent> {
        self.settings.get(MAX_ABSENT)?.parse().ok()
    }

    /// A client's send delay, or the one that a server's settings record for new clients.
    pub(super) fn send_delay(&self) -> Option<&str> {
        match self.kind {
            Kind::Client => self.settings.get(SEND_DELAY),
            Kind::Server => self.settings.disabled(SEND_DELAY),
            Kind::Aggregator | Kind::Relay | Kind::Archive => None,
        }
    }

    /// A server records the delay in a comment, because an operator's folder may have no client to inherit it from.
    pub(super) fn set_send_delay(&mut self, rounds: &str) {
        match self.kind {
            Kind::Client => self.settings.set(SEND_DELAY, rounds),
            Kind::Server => {
                if self.send_delay().is_none() {
                    self.settings.comment("New clients inherit the next setting. Leave it commented out.");
                }
                self.settings.set_disabled(SEND_DELAY, rounds);
            }
            Kind::Aggregator | Kind::Relay | Kind::Archive => {}
        }
    }
}

impl Deployment {
    /// The number of listed clients, and how many of them every round needs.
    pub(super) fn participant_floor(&self) -> Result<(u32, u32), CliError> {
        let listed = u32::try_from(self.members(Kind::Client)?.len()).unwrap_or(u32::MAX);
        let of_server =
            |server: &Node| server.floor().max(server.max_absent().map_or(0, |it| it.floor(listed)));
        let floors = self.of_kind(Kind::Server).map(of_server);
        Ok((listed, floors.fold(self.descriptor.min_participants, u32::max)))
    }

    /// Tells the operator which clients count as absent, and when that stalls rounds, if a floor follows the list.
    pub(super) fn note_absences(&mut self, who: &str) -> Result<(), CliError> {
        let (listed, floor) = self.participant_floor()?;
        let stall = match listed.saturating_sub(floor) {
            0 => format!("Rounds stall unless all {listed} listed clients take part."),
            most => format!("Rounds stall if more than {most} of the {listed} listed clients are absent."),
        };
        for server in self.nodes.iter().filter(|it| it.kind == Kind::Server && it.max_absent().is_some()) {
            self.report.note(&server.name, &format!("{who}. {stall}"));
        }
        Ok(())
    }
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
