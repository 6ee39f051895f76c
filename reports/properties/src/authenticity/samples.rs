//! Picks the values of a run that are compared with the specification.

use litemap::LiteMap;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::Effect;
use zipnet_core::step::Step;
use zipnet_core::types::id::LogId;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Message};
use zipnet_core::wire::relay::RelayMessage;

use super::{Verdict, digests};
use crate::lite_set::LiteSet;
use crate::observation::{Request, Seen, Setting};

/// How many values of one kind are examined in a run. Each has another size.
const SIZES_MAX: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Message(u8),
    Command(u8),
    Registry,
}

#[derive(Debug, Default)]
pub(super) struct Samples {
    sizes: LiteMap<Kind, LiteSet<usize>>,
    /// The log and the parameters of the last examined header.
    params: Option<(LogId, RoundParams)>,
}

impl Samples {
    pub(super) fn see(&mut self, seen: Seen<'_>) -> Verdict {
        match seen {
            Seen::Request(Request::Statement(statement)) => digests::statement(statement)?,
            Seen::Setting(Setting::Descriptor { operators, .. }) => {
                operators.statements().try_for_each(digests::statement)?
            }
            Seen::Step(Step::Serves(_, Some(registry)))
                if self.picks(Kind::Registry, registry.bundles().len()) =>
            {
                digests::registry(registry)?;
            }
            Seen::Step(Step::Took { effects, .. }) => {
                effects.iter().try_for_each(|effect| self.effect(effect))?
            }
            _ => {}
        }
        Ok(())
    }

    fn picks(&mut self, kind: Kind, size: usize) -> bool {
        let sizes = self.sizes.entry(kind).or_default();
        sizes.len() < SIZES_MAX && sizes.insert(size)
    }

    fn effect(&mut self, effect: &Effect) -> Verdict {
        match effect {
            Effect::Send { bytes, .. }
                if self.picks(Kind::Message(*bytes.get(1).unwrap_or(&0)), bytes.len()) =>
            {
                self.examine(bytes)
            }
            Effect::Propose(command) => {
                let size = match command {
                    Command::OpenRound(header) => {
                        2 * header.servers.len() + usize::from(header.repeat.is_some())
                    }
                    Command::SignHeader(one) => one.refused.as_bytes().len() + (one.refused.omitted() << 8),
                    Command::ChangeClients(batch) => {
                        batch.register.len().min(2) + 3 * batch.expire.len().min(2)
                    }
                    _ => 0,
                };
                if !self.picks(Kind::Command(wire::command_kind(command)), size) {
                    return Ok(());
                }
                self.examine(&wire::encode(&Message::Propose(command.clone())))
            }
            _ => Ok(()),
        }
    }

    fn examine(&mut self, bytes: &[u8]) -> Verdict {
        const OTHER: &str = "sends a message that does not decode to itself";
        if let Some(message) = RelayMessage::decode(bytes) {
            return match message.ok().filter(|it| *it.encode() == *bytes).ok_or(OTHER)? {
                RelayMessage::Delegation(it) => digests::delegation(&it),
                _ => Ok(()),
            };
        }
        let message = wire::decode(bytes).ok().filter(|it| *wire::encode(it) == *bytes).ok_or(OTHER)?;
        match &message {
            Message::Propose(Command::OpenRound(header)) => self.params = Some((header.log, header.params)),
            Message::Record { record, .. } => {
                let params = self.params.filter(|(log, _)| *log == record.log);
                params.iter().try_for_each(|(_, params)| digests::broadcast(params, record))?;
            }
            _ => {}
        }
        digests::message(&message)
    }
}
