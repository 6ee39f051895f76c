//! Counts a message's attempts from what the servers have signed, rather than from what its client was shown.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::client::Input;
use zipnet_core::machine::RequestId;
use zipnet_core::step::{self, Step};
use zipnet_core::types::id::{Digest, PeerId};

/// The messages of one process of a client.
#[derive(Debug, Default)]
pub(super) struct Attempts {
    /// It relies on attested servers without countersignatures, so their hosts could forge disclaimers.
    doubts_disclaimers: bool,
    /// The messages for which a disclaimed round is no attempt.
    exempt: BTreeSet<RequestId>,
    /// The first rounds of each message, with the servers that have not disclaimed them.
    rounds: LiteMap<RequestId, Vec<(Digest, BTreeSet<PeerId>)>>,
}

impl Attempts {
    pub(super) fn step(&mut self, step: Step<'_>) {
        match step {
            Step::Client(config) => self.doubts_disclaimers = config.gates_servers,
            Step::Took { input: step::Input::Client(input), .. } => match input {
                Input::RequireCountersignatures => self.doubts_disclaimers = false,
                Input::Limit { request, .. } if !self.doubts_disclaimers => {
                    self.exempt.insert(*request);
                }
                _ => {}
            },
            _ => {}
        }
    }

    pub(super) fn sealed(&mut self, request: RequestId, header: Digest, undisclaimed: BTreeSet<PeerId>) {
        self.rounds.entry(request).or_default().push((header, undisclaimed));
    }

    pub(super) fn disclaimed(&mut self, header: &Digest, server: &PeerId) {
        let rounds = self.rounds.iter_mut().flat_map(|(_, rounds)| rounds);
        for (_, servers) in rounds.filter(|(sealed, _)| sealed == header) {
            servers.remove(server);
        }
    }

    /// How many attempts a message has used. `liars` may have disclaimed a round without reporting it.
    pub(super) fn used(&self, request: RequestId, liars: &BTreeSet<PeerId>) -> u32 {
        let rounds = self.rounds.get(&request).into_iter().flatten();
        rounds.map(|(_, servers)| u32::from(!self.is_exempt(request) || !servers.is_subset(liars))).sum()
    }

    pub(super) fn is_exempt(&self, request: RequestId) -> bool {
        self.exempt.contains(&request)
    }

    pub(super) fn forget(&mut self, request: RequestId) {
        self.exempt.remove(&request);
        self.rounds.remove(&request);
    }
}
