//! Models when a client that requires attestation has to decline a header, wait, or proceed.

use litemap::LiteMap;
use zipnet_core::crypto::pad::PadParty;
use zipnet_core::machine::Input;
use zipnet_core::signatures::countersign::{Exchange, Kind, Topic};
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::id::{Digest, Role};
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Header, LiveHeader, Message, RosterServer};

use super::Client;
use crate::model::turn::{PAUSE_MAX, Turn, Verdict, need};

#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The newest roster that was shown, and the last one under which the client sealed.
    shown: Vec<RosterServer>,
    pub(super) sealed: Vec<RosterServer>,
    /// The verdicts that the client may not forget, because their servers have been in `shown` ever since.
    verdicts: LiteMap<PadParty, bool>,
    /// The header that lacks nothing but countersignatures.
    pub(super) wait: Option<Wait>,
    is_subscribed: bool,
}

#[derive(Debug)]
pub(super) struct Wait {
    covered: Vec<Digest>,
    /// The first of the received sets that the client still had when the wait began.
    first: [usize; 2],
    /// Set while a countersignature has not been received at all.
    lacks: Option<Topic>,
    ask_by: Time,
}

impl Evidence {
    pub(super) fn judged(&mut self, server: PadParty, admitted: bool) {
        if self.shown.iter().any(|listed| PadParty::from(listed) == server) {
            self.verdicts.insert(server, admitted);
        }
    }

    /// Whether the header lists a known round key with another boot key.
    pub(super) fn changes_boot_key(&self, header: &Header) -> bool {
        let keys = |it: &RosterServer| (PadParty::from(it), it.boot.map(|boot| boot.key));
        let mut known = self.shown.iter().chain(&self.sealed).map(keys);
        known.any(|known| header.servers.iter().map(keys).any(|new| new.0 == known.0 && new.1 != known.1))
    }
}

impl Client {
    /// Whether the client has all the evidence for a valid header, and must not wait any longer. `wait` is that of the
    /// previous header.
    pub(super) fn is_convinced(&mut self, live: &LiveHeader, wait: Option<Wait>, turn: &Turn<'_>) -> bool {
        let (header, evidence) = (&live.header, &mut self.evidence);
        let parties = || header.servers.iter().map(PadParty::from);
        evidence.shown.clone_from(&header.servers);
        evidence.verdicts.retain(|server, _| parties().any(|listed| listed == *server));
        let declines =
            turn.says(|sent| matches!(sent, Message::Declined { reason: Refused::UnfitServer, .. }));
        let verdicts = if declines { &self.told.verdicts } else { &evidence.verdicts };
        if parties().any(|server| verdicts.get(&server) == Some(&false)) {
            self.traffic.objection = Some(Refused::UnfitServer);
            return false;
        }
        let are_admitted = evidence.verdicts.len() == header.servers.len();
        let Some(required) = self.told.required.as_ref().filter(|_| are_admitted) else {
            return are_admitted;
        };
        let covered = Vec::from_iter(live.signatures.iter().map(Signed::signed_digest));
        let pause = self.config.resend * if evidence.is_subscribed { PAUSE_MAX } else { 0 };
        let (first, ask_by) = wait
            .filter(|wait| wait.covered == covered)
            .map_or((required.oldest_kept(), turn.now.after(pause)), |wait| (wait.first, wait.ask_by));
        if required.confirm_since(first, Kind::Header, header, covered.iter().copied()) {
            return true;
        }
        let lacks = (!required.confirm(Kind::Header, header, covered.iter().copied())).then_some(Topic {
            log: header.log,
            round: header.round,
            kind: Kind::Header,
        });
        evidence.wait = Some(Wait { covered, first, lacks, ask_by });
        false
    }

    /// Checks that the client requests the countersignatures of a header, and none that it has no use for.
    pub(super) fn judge_subscription(&mut self, turn: &Turn<'_>) -> Verdict {
        let is_new_link = matches!(turn.common, Some(Input::Linked { role: Role::Aggregator, .. }));
        let asked = Vec::from_iter(turn.exchanged().filter_map(|(_, exchange)| match exchange {
            Exchange::Wanted(topic) => Some(*topic),
            _ => None,
        }));
        let has_use = |topic: &Topic| {
            topic.kind == Kind::Header || self.awaited().any(|it| it.header.round == topic.round)
        };
        need(asked.iter().all(has_use), "asks for countersignatures that decide nothing")?;
        let evidence = &mut self.evidence;
        evidence.is_subscribed = !asked.is_empty() || evidence.is_subscribed && !is_new_link;
        let Some(Wait { lacks: Some(topic), ask_by, .. }) = &mut evidence.wait else { return Ok(()) };
        if asked.contains(topic) || self.told.aggregators.is_empty() {
            *ask_by = turn.now.after(self.config.resend * PAUSE_MAX);
        } else if is_new_link {
            *ask_by = turn.now;
        }
        turn.by(*ask_by, "ask for the countersignatures of a header")
    }
}
