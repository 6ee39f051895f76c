//! The ground truth about each envelope: its client's settings, and whether that client had or wrote a message.

use litemap::LiteMap;
use zipnet_core::machine::{Effect, Job, Outcome, Report};
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::Round;
use zipnet_core::{client, wire::message::Header};
use zipnet_link::config::Part;

use crate::observation::Seen;

/// The settings that decide when a client may write. The adversary knows them.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Settings {
    pub(super) cadence: u32,
    pub(super) floor: u32,
    pub(super) delay: u32,
}

/// What a client could do and did under one header.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    pub(super) settings: Settings,
    /// Whether its settings allow a message under a first header like this one.
    pub(super) may_write: bool,
    /// Whether a message was certainly waiting when it chose the envelope's content.
    pub(super) has_message: bool,
    pub(super) writes: bool,
}

/// The latest process of each client, by node.
#[derive(Debug, Default)]
pub(super) struct Senders(LiteMap<usize, Client>);

#[derive(Clone, Copy, Debug, Default)]
struct Client {
    settings: Settings,
    /// At least this many messages wait. Those that wait for a retry are not counted.
    waiting: u32,
    /// The round of its latest sealing job, if a message was waiting then.
    waited: Option<Round>,
}

impl Senders {
    pub(super) fn see(&mut self, node: usize, seen: Seen<'_>) {
        if let Seen::Configured(config) = seen
            && let Part::Client(part) = &config.part
        {
            let settings =
                Settings { cadence: part.cadence, floor: part.min_participants, delay: part.send_delay };
            self.0.insert(node, Client { settings, ..Client::default() });
        }
        let Seen::Step(Step::Took { input: Input::Client(input), effects, .. }) = seen else { return };
        let Some(client) = self.0.get_mut(&node) else { return };
        client.waiting += u32::from(matches!(input, client::Input::Publish { .. }));
        for effect in effects.iter() {
            let has_left = match effect {
                Effect::Work(Job::Seal { header, cover, .. } | Job::SealCoded { header, cover, .. }) => {
                    client.waited = (client.waiting > 0).then_some(header.round);
                    !cover && header.repeat.is_none()
                }
                Effect::Report(
                    Report::Published { outcome: Outcome::Dropped, .. } | Report::Refused { from: None, .. },
                ) => true,
                _ => false,
            };
            client.waiting = client.waiting.saturating_sub(has_left.into());
        }
    }

    /// Describes the envelope that a client has just made.
    pub(super) fn sealed(&self, node: usize, header: &Header, writes: bool) -> Sender {
        let Client { settings, waited, .. } = self.0.get(&node).copied().unwrap_or_default();
        let is_due = header.round.0.is_multiple_of(settings.cadence.max(1).into());
        let may_write = is_due && header.min_participants >= settings.floor;
        Sender { settings, may_write, has_message: waited == Some(header.round), writes }
    }
}
