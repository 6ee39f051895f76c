//! Tells the operator about connections that the limits have refused or evicted, in the endpoint or in its transport.

use zipnet_core::types::time::Time;

use super::{Endpoint, REFUSAL_SHOWN};
use crate::connection::limits::TurnedAway;
use crate::connection::transport::Link as _;
use crate::event::Event;
use crate::host::Host;
use crate::status::Diagnostic;

const ADVICE: &str = "Peers try again, so act only if this lasts: block the source of a flood with a firewall, or \
                      see the connection limits in docs/reference/node-behavior.md";

#[derive(Debug, Default)]
pub(super) struct Overload {
    /// The transport's counts at the last housekeeping.
    of_transport: TurnedAway,
    /// The connections since the last pause of [`REFUSAL_SHOWN`], and the time of the newest.
    recent: Option<(u64, Time)>,
}

impl Overload {
    pub(super) fn add(&mut self, now: Time, connections: u64) {
        let before = self.recent(now).unwrap_or(0);
        self.recent = Some((before.saturating_add(connections), now));
    }

    pub(super) fn note(&self, now: Time) -> Option<Diagnostic> {
        let connections = self.recent(now)?;
        let text = format!(
            "the connection limits have recently refused or evicted {connections} connections. {ADVICE}"
        );
        Some(Diagnostic::new("connections-refused", &[], text))
    }

    fn recent(&self, now: Time) -> Option<u64> {
        let (connections, last) = self.recent?;
        (now.since(last) < REFUSAL_SHOWN).then_some(connections)
    }
}

impl<H: Host> Endpoint<H> {
    /// Reports what the transport has turned away since the last call. It logs once, because a flood must not fill the log.
    pub(super) fn review_overload(&mut self, now: Time) {
        let total = self.host.link().turned_away();
        let before = core::mem::replace(&mut self.overload.of_transport, total);
        if total == before {
            return;
        }

        if self.overload.recent(now).is_none() {
            self.host.observe(Event::Warned(format!(
                "the limits on handshakes refuse or evict connections. {ADVICE}"
            )));
        }
        let new =
            TurnedAway { refused: total.refused - before.refused, evicted: total.evicted - before.evicted };
        self.overload.add(now, new.refused + new.evicted);
        self.host.observe(Event::TurnedAway(new));
    }
}
