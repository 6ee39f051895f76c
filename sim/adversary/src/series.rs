//! Attacks on the series of a coded instance, by its aggregator, its leader or one of its clients.

use zipnet_core::crypto::key::Identity;
use zipnet_core::layout::coded::{self, ENTRIES_MAX, Entry, LotRange, PIECES_MAX};
use zipnet_core::signatures::signed::Signed as _;
use zipnet_core::types::id::{Digest, PeerId, Round};
use zipnet_core::wire;
use zipnet_core::wire::message::{Envelope, Header, LiveHeader, Message, Proof, Repeat};
use zipnet_scenarios_values::words::Deviation;
use zipnet_sim_world::random::Random;

use super::parts::{remember, seeded_by};
use super::ring::Ring;

/// How many recent rounds are remembered.
const ROUNDS_KEPT: usize = 6;

/// Permille of repeats that a leader alters, and of first rounds that it replaces by a repeat. It proposes again after
/// each refusal, so rounds continue.
const ALTERED_PERMILLE: u32 = 600;
const PROLONGED_PERMILLE: u32 = 400;

/// Rewrites the protocol messages of an aggregator or a client.
pub(super) struct SeriesAttack {
    deviation: Deviation,
    ring: Ring,
    /// On an aggregator: the client that each recent round is aimed at.
    victims: Vec<(Round, PeerId)>,
    /// On a client: the headers that it was shown.
    headers: Vec<Header>,
}

impl SeriesAttack {
    /// `None` unless this module implements the deviation.
    pub(super) fn new(deviation: Deviation, ring: &Ring) -> Option<Self> {
        matches!(
            deviation,
            Deviation::DropFromRepeats
                | Deviation::WithholdRepeats
                | Deviation::WithholdRecords
                | Deviation::AlterRepeats
                | Deviation::MissRepeats
                | Deviation::WriteNoise
                | Deviation::Overfill
        )
        .then(|| Self { deviation, ring: ring.clone(), victims: Vec::new(), headers: Vec::new() })
    }

    /// Whether an inbound protocol message reaches the node.
    pub(super) fn hears(&mut self, from: PeerId, message: &[u8]) -> bool {
        match (self.deviation, wire::decode(message)) {
            (Deviation::DropFromRepeats, Ok(Message::Envelope(envelope))) => {
                !self.victims.contains(&(envelope.round, from))
            }
            (Deviation::MissRepeats, Ok(Message::LiveFor { live, .. })) => live.header.repeat.is_none(),
            (Deviation::Overfill, Ok(Message::LiveFor { live, .. })) => {
                remember(&mut self.headers, live.header, ROUNDS_KEPT);
                true
            }
            _ => true,
        }
    }

    /// What is sent instead of a protocol message. `None` if it is sent unchanged.
    pub(super) fn says(&mut self, to: PeerId, message: &[u8], identity: &Identity) -> Option<Vec<Message>> {
        match (self.deviation, wire::decode(message).ok()?) {
            (deviation, Message::LiveFor { live, place: Some(place) }) if is_victim(&live.header, &place) => {
                match deviation {
                    Deviation::WithholdRecords => {}
                    _ if live.header.repeat.is_none() => return None,
                    Deviation::WithholdRepeats => return Some(Vec::new()),
                    Deviation::AlterRepeats => return Some(vec![self.among_colluders(*live, place)?]),
                    _ => {}
                }
                remember(&mut self.victims, (live.header.round, to), ROUNDS_KEPT);
                None
            }
            (Deviation::WithholdRecords, Message::Record { record, .. }) => {
                self.victims.contains(&(record.round, to)).then(Vec::new)
            }
            (Deviation::WriteNoise | Deviation::Overfill, Message::Envelope(mut envelope)) => {
                // Seeded by the header, so that a resent envelope has the same bytes.
                let mut random = seeded_by(&envelope.header.0).fork(&identity.peer().to_string());
                if self.deviation == Deviation::Overfill {
                    self.overfill(&mut envelope, &mut random)?;
                } else {
                    random.fill(&mut envelope.body);
                }
                envelope.signature = identity.sign(&envelope.signed_digest());
                Some(vec![Message::Envelope(envelope)])
            }
            _ => None,
        }
    }

    /// The same repeat without the honest servers, signed by the others.
    fn among_colluders(&self, mut live: LiveHeader, place: Proof) -> Option<Message> {
        let (colluders, aggregator) = (self.ring.peers(), live.header.aggregator);
        live.header.servers.retain(|server| colluders.contains(&server.peer));
        live.signatures.retain(|signature| colluders.contains(&signature.server));
        live.signatures.first()?;
        let digest = live.header.digest();
        live.signatures.iter_mut().for_each(|signature| signature.header = digest);
        let mut forged = Message::LiveFor { live: Box::new(live), place: Some(place) };
        self.ring.sign(&mut forged, &aggregator);
        Some(forged)
    }

    /// Adds well-formed messages within the round's range until they exceed the body or the directory.
    fn overfill(&self, envelope: &mut Envelope, random: &mut Random) -> Option<()> {
        let header = self.headers.iter().find(|header| header.digest() == envelope.header)?;
        let (code, LotRange { start, end }) = (header.params.code()?, header.lots());
        let mut message = vec![0; code.max_message_bytes()];
        let length = u16::try_from(message.len()).ok()?;
        let count = (PIECES_MAX / code.pieces(Entry::new(start, length))).min(ENTRIES_MAX) + 1;
        for _ in 0..count {
            random.fill(&mut message);
            let entry = Entry::new(start + random.below(end.saturating_sub(start).max(1)), length);
            coded::write(&code, &envelope.header, entry, &message, 0xff, &mut envelope.body);
        }
        Some(())
    }
}

/// Whether a round is aimed at this client. Half of all rounds are aimed at one, so that series get past their first repeat.
fn is_victim(header: &Header, place: &Proof) -> bool {
    u32::from(header.nonce[0]).checked_rem(header.clients.count.saturating_mul(2)) == Some(place.index)
}

/// Alters the headers that a leader proposes.
pub(super) struct AlteringLeader {
    random: Random,
    /// The repeats that were due, newest first.
    repeats: Vec<Header>,
    /// The first header of the series before the newest.
    old_first: Digest,
}

impl AlteringLeader {
    pub(super) fn new(random: Random) -> Self {
        Self { random, repeats: Vec::new(), old_first: Digest::default() }
    }

    pub(super) fn alter(&mut self, header: &mut Header) {
        let (random, last) = (&mut self.random, self.repeats.first());
        let Some(due) = header.repeat else {
            // One more repeat of a series that is over, perhaps because it has had the most repeats.
            if let Some(last) = last.filter(|_| random.permille(PROLONGED_PERMILLE)) {
                let Header { round, nonce, previous, .. } = *header;
                *header = Header { round, nonce, previous, ..last.clone() };
            }
            return;
        };
        if let Some(earlier) = last.and_then(|last| last.repeat).filter(|last| last.first != due.first) {
            self.old_first = earlier.first;
        }
        let earlier = random.pick(&self.repeats).and_then(|earlier| earlier.repeat).unwrap_or(due);
        remember(&mut self.repeats, header.clone(), ROUNDS_KEPT);
        if !random.permille(ALTERED_PERMILLE) {
            return;
        }
        match random.below(4) {
            0 => header.repeat = Some(Repeat { lots: other_lots(due.lots, random), ..due }),
            1 => header.repeat = Some(Repeat { lots: earlier.lots, ..due }),
            2 => header.repeat = Some(Repeat { first: self.old_first, ..due }),
            _ => _ = header.servers.remove(random.index(header.servers.len())),
        }
    }
}

/// A range near this one: a part of it, one that overlaps or follows it, an empty one, or all lots.
pub(super) fn other_lots(LotRange { start, end }: LotRange, random: &mut Random) -> LotRange {
    let (middle, all) = (start.midpoint(end), LotRange::ALL);
    let ranges = [
        (start, middle),
        (middle, end),
        (start / 2, middle),
        (middle, end.midpoint(all.end)),
        (end, all.end),
        (end, start),
        (all.start, all.end),
    ];
    let (start, end) = ranges[random.index(ranges.len())];
    LotRange { start, end }
}

/// Makes a coded header a repeat of itself or, if it is a repeat, changes its range or makes it a first round.
pub(super) fn other_repeat(header: &Header, random: &mut Random) -> Option<Repeat> {
    header.params.code()?;
    let first = header.repeat.map_or_else(|| header.digest(), |repeat| repeat.first);
    let is_repeat = header.repeat.is_none() || random.permille(700);
    is_repeat.then(|| Repeat { first, lots: other_lots(header.lots(), random) })
}
