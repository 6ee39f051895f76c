//! Whatever the leader does, an honest server lets no more first rounds happen than its own period suggests.

use core::time::Duration;
use std::collections::VecDeque;

use litemap::LiteMap;
use zipnet_core::types::id::Round;
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::observation::{Internal, Seen, Setting, Subject};

/// So many first rounds must take at least half as many periods.
const ROUNDS: u32 = 12;

/// The running servers, by node.
#[derive(Debug, Default)]
pub(super) struct Signatures(LiteMap<usize, Server>);

#[derive(Debug, Default)]
struct Server {
    /// Its period, or its deadline if that is shorter.
    interval: Duration,
    /// The newest round that it has signed, or knows to be a repeat.
    newest: Round,
    /// When it signed its last first rounds.
    times: VecDeque<Time>,
}

impl Signatures {
    pub(super) fn see(
        &mut self,
        now: Time,
        subject: &Subject,
        seen: Seen<'_>,
        cluster: &Cluster,
    ) -> Result<(), String> {
        if let Seen::Setting(Setting::RoundTiming { period, deadline }) = seen {
            self.0.insert(subject.node, Server { interval: period.min(deadline), ..Server::default() });
        }
        let Some(server) = self.0.get_mut(&subject.node) else { return Ok(()) };

        match seen {
            Seen::Internal(Internal::OpensRepeat(round)) => server.newest = round,
            Seen::Fact(Fact::HeaderSigned { round, .. })
                if *round > server.newest && !subject.is_byzantine =>
            {
                server.newest = *round;
                server.times.retain(|at| cluster.clock_wrong_until(subject.node) < Some(*at));
                server.times.push_back(now);
                if server.times.len() > ROUNDS as usize
                    && let Some(took) = server.times.pop_front().map(|first| now.since(first))
                    && took < server.interval * ROUNDS / 2
                {
                    return Err(format!(
                        "{} signs {ROUNDS} first rounds in {} ms, not one in {} ms",
                        subject.name,
                        took.as_millis(),
                        server.interval.as_millis()
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
