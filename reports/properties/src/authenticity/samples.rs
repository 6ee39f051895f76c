//! Picks the values of a run that are compared with the specification.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::layout::params::RoundParams;
use zipnet_core::machine::Effect;
use zipnet_core::step::Step;
use zipnet_core::types::instance::Instance;
use zipnet_core::wire;
use zipnet_core::wire::message::{Command, Header, Message};
use zipnet_core::wire::relay::RelayMessage;

use super::{Verdict, digests, encodings, need, proofs};
use crate::{Seen, hash};

/// How many values of one kind are examined in a run. Each has another size.
const SIZES_MAX: usize = 12;
/// One in so many of them is also altered, unless it has more bytes or clients than these limits.
const ALTERED_ONE_IN: u8 = 8;
const ALTERED_BYTES_MAX: usize = 32 << 10;
const ALTERED_CLIENTS_MAX: u32 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Message(u8),
    Command(u8),
    Registry,
    Pins,
}

#[derive(Debug, Default)]
pub(super) struct Samples {
    sizes: BTreeMap<Kind, BTreeSet<usize>>,
    instance: Option<Instance>,
    /// The parameters of the last examined header.
    params: RoundParams,
}

impl Samples {
    pub(super) fn see(&mut self, seen: Seen<'_>) -> Verdict {
        match seen {
            Seen::Configured(config) => self.instance = Some(config.instance.clone()),
            Seen::Declared(statement) => digests::statement(statement)?,
            Seen::Described { operators, .. } => operators.statements().try_for_each(digests::statement)?,
            Seen::Step(Step::Serves(_, Some(registry)))
                if registry.len() <= ALTERED_CLIENTS_MAX
                    && self.picks(Kind::Registry, registry.bundles().len()) =>
            {
                proofs::registry(registry, &registry.set().root.0)?;
            }
            Seen::Step(Step::Pinned(pins)) if self.picks(Kind::Pins, pins.servers.len()) => {
                proofs::pins(pins)?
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
        need(
            encodings::again(bytes).is_ok_and(|own| *own == *bytes),
            "sends a message that does not decode to itself",
        )?;
        let dice = hash(bytes).0;
        let is_altered = dice[31].is_multiple_of(ALTERED_ONE_IN) && bytes.len() <= ALTERED_BYTES_MAX;
        if is_altered {
            encodings::bytes(bytes, &dice)?;
        }
        if let Some(Ok(RelayMessage::Delegation(it))) = RelayMessage::decode(bytes) {
            return digests::delegation(&it).and(proofs::delegation(&it));
        }
        let Ok(message) = wire::decode(bytes) else { return Ok(()) };
        digests::message(&message)?;
        match &message {
            Message::Propose(Command::OpenRound(header)) => self.header(header, &dice)?,
            Message::Propose(Command::ApproveAggregator(approval)) => proofs::approval(approval)?,
            Message::Live(live) if is_altered => proofs::live(live)?,
            Message::Record { record, signatures } if is_altered => {
                proofs::record(record, signatures).and(encodings::record(&self.params, record))?;
            }
            _ => {}
        }
        // Full lists are long, so they are tried less often.
        if is_altered && dice[30] < 128 { encodings::limits(&message) } else { Ok(()) }
    }

    fn header(&mut self, header: &Header, dice: &[u8; 32]) -> Verdict {
        self.params = header.params;
        self.instance.iter().try_for_each(|instance| digests::derivations(instance, header))?;
        header.params.code().iter().try_for_each(|code| encodings::vectors(code, &header.digest()))?;
        encodings::bitmaps(dice).and(proofs::messages(1 + dice[0] % 8))
    }
}
