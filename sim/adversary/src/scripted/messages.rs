//! Forgeries of protocol messages. They precede the genuine message, and so arrive when the receiver would accept it.

use bytes::Bytes;
use zipnet_core::crypto::key::Signature;
use zipnet_core::signatures::signed::is_majority;
use zipnet_core::types::id::{Counter, Epoch};
use zipnet_core::types::refused::Refused;
use zipnet_core::wire;
use zipnet_core::wire::message::{
    AnnouncedState, Announcement, Bundle, Command, Header, Message, RecordSignature,
};
use zipnet_core::wire::relay::RelayMessage;
use zipnet_properties::authenticity::{FORGED_NUMBER, FORGED_RECORD, forged};
use zipnet_sim_world::random::Random;

use super::{changed, one_of};

/// Permille of the genuine messages that are withheld, so that they cannot overwrite an accepted forgery: of those that
/// every round has, and of the others.
const WITHHELD_OFTEN_SENT: u32 = 50;
const WITHHELD: u32 = 500;

/// Permille of headers and records that are followed by an invented message.
const INVENTED: u32 = 300;

/// Permille of records whose last signature is sent separately, which honest nodes rarely need to do.
const LATE: u32 = 300;

/// The signatures of a message that can be forged, each with the name of what it signs.
type Signatures<'a> = Vec<(&'a mut Signature, &'static str)>;

/// What is sent instead of a message. `None` if it has no signature.
pub(super) fn forge(bytes: &Bytes, random: &mut Random) -> Option<Vec<Bytes>> {
    let (mut sent, after, is_frequent) = if let Some(relayed) = RelayMessage::decode(bytes) {
        let message = relayed.ok()?;
        let sent = copies(&message, relayed_signatures, random);
        let sent = Vec::from_iter(sent.iter().map(|copy| Bytes::from_owner(copy.encode())));
        (sent, Vec::new(), matches!(message, RelayMessage::Assignment(_)))
    } else {
        let message = wire::decode(bytes).ok()?;
        if let Some(parts) = with_late_signature(&message).filter(|_| random.permille(LATE)) {
            return Some(parts.iter().map(|part| Bytes::from_owner(wire::encode(part))).collect());
        }
        let mut sent = copies(&message, signatures, random);
        sent.extend(changed(&message, |copy| forge_registry_proof(copy, random)));
        let after = if random.permille(INVENTED) { invented(&message, random) } else { Vec::new() };
        let encode =
            |all: &[Message]| Vec::from_iter(all.iter().map(|it| Bytes::from_owner(wire::encode(it))));
        (encode(&sent), encode(&after), is_part_of_a_round(&message))
    };
    sent.first()?;
    if !random.permille(if is_frequent { WITHHELD_OFTEN_SENT } else { WITHHELD }) {
        sent.push(bytes.clone());
    }
    sent.extend(after);
    Some(sent)
}

/// One copy of a message for each kind of signature in it, with that signature forged.
fn copies<M: Clone>(
    message: &M,
    signatures: for<'a> fn(&'a mut M, &mut Random) -> Option<Signatures<'a>>,
    random: &mut Random,
) -> Vec<M> {
    let forge = |kind| {
        changed(message, |copy| {
            let (signature, what) = signatures(copy, random)?.into_iter().nth(kind)?;
            *signature = forged(what);
            Some(())
        })
    };
    (0..).map_while(forge).collect()
}

fn signatures<'a>(message: &'a mut Message, random: &mut Random) -> Option<Signatures<'a>> {
    let only = match message {
        Message::Propose(command) => return command_signatures(command, random),
        Message::Bundle(bundle) => (&mut bundle.signature, "bundle"),
        Message::Live(live) => (&mut one_of(&mut live.signatures, random)?.signature, "header signature"),
        Message::LiveFor { live, .. } => {
            (&mut one_of(&mut live.signatures, random)?.signature, "header signature")
        }
        Message::Aggregate(aggregate) => (&mut aggregate.signature, "aggregate"),
        Message::Record { signatures, .. } => (&mut one_of(signatures, random)?.signature, "record"),
        Message::RecordSigned { signatures } => {
            (&mut one_of(signatures, random)?.signature, "late record signature")
        }
        Message::Retired { announcements } => {
            (&mut one_of(announcements, random)?.signature, "retirement notice")
        }
        Message::Disclaimed { disclaimers } => (&mut one_of(disclaimers, random)?.signature, "disclaimer"),
        Message::RegistryChanged { batch, .. } => {
            // The aggregator verifies only the batch, and keeps only its bundles.
            batch.register.iter_mut().for_each(|bundle| bundle.signature = forged("registry change"));
            (&mut batch.signature, "registry change")
        }
        _ => return None,
    };
    Some(vec![only])
}

fn command_signatures<'a>(command: &'a mut Command, random: &mut Random) -> Option<Signatures<'a>> {
    Some(match command {
        Command::StartLog { .. } | Command::OpenRound(_) => return None,
        Command::SignHeader(one) => vec![(&mut one.signature, "proposed header signature")],
        Command::SubmitAggregate(one) => vec![(&mut one.signature, "aggregate")],
        Command::SubmitPartial(one) => vec![(&mut one.signature, "partial")],
        Command::SignRecord(one) => vec![(&mut one.signature, "proposed record signature")],
        Command::RegisterServer { bundle, announcement } => {
            vec![(&mut bundle.signature, "server bundle"), (&mut announcement.signature, "registration")]
        }
        Command::DepartServer(one) | Command::RetireServer(one) => vec![(&mut one.signature, "departure")],
        Command::TestifyDead(one) => vec![(&mut one.signature, "failure vote")],
        Command::ApproveAggregator(one) => {
            vec![(&mut one.signature, "approval"), (&mut one.bundle.signature, "approved bundle")]
        }
        Command::ChangeClients(batch) => {
            let bundle =
                one_of(&mut batch.register, random).map(|one| (&mut one.signature, "batched bundle"));
            [(&mut batch.signature, "client batch")].into_iter().chain(bundle).collect()
        }
        Command::RefuseClient(one) => vec![(&mut one.signature, "client refusal")],
    })
}

fn relayed_signatures<'a>(message: &'a mut RelayMessage, random: &mut Random) -> Option<Signatures<'a>> {
    Some(match message {
        RelayMessage::Clients { joined, .. } => {
            vec![(&mut one_of(joined, random)?.signature, "relayed bundle")]
        }
        RelayMessage::Assignment(assignment) => vec![
            (&mut one_of(&mut assignment.live.signatures, random)?.signature, "header signature"),
            (&mut assignment.delegation.signature, "delegation"),
        ],
        RelayMessage::Delegation(delegation) => vec![(&mut delegation.signature, "delegation")],
        RelayMessage::Accepted | RelayMessage::ClientRefused { .. } | RelayMessage::Sum(_) => return None,
    })
}

/// A record without its last signature, which then follows once forged and once genuine.
fn with_late_signature(message: &Message) -> Option<[Message; 3]> {
    let Message::Record { record, signatures } = message else { return None };
    let (last, others) =
        signatures.split_last().filter(|(_, others)| is_majority(others.len(), record.servers.len()))?;
    let late = |signature| Message::RecordSigned { signatures: vec![RecordSignature { signature, ..*last }] };
    let provisional = Message::Record { record: record.clone(), signatures: others.to_vec() };
    Some([provisional, late(forged("late record signature")), late(last.signature)])
}

fn forge_registry_proof(message: &mut Message, random: &mut Random) -> Option<()> {
    let Message::LiveFor { place: Some(proof), .. } = message else { return None };
    one_of(&mut proof.path, random)?.0[0] ^= 1;
    Some(())
}

fn is_part_of_a_round(message: &Message) -> bool {
    matches!(
        message,
        Message::Live(_)
            | Message::LiveFor { .. }
            | Message::Aggregate(_)
            | Message::Record { .. }
            | Message::RecordSigned { .. }
            | Message::Propose(Command::SignHeader(_) | Command::SubmitPartial(_) | Command::SignRecord(_))
    )
}

/// Forgeries of messages that honest nodes rarely send, made from the contents of this one.
fn invented(message: &Message, random: &mut Random) -> Vec<Message> {
    match message {
        Message::Live(live) => Vec::from_iter(retirement(&live.header, random)),
        Message::LiveFor { live, place } => {
            let later = place.iter().map(|proof| Message::BundleRefused {
                reason: Refused::StaleEpoch,
                last: Some(Bundle {
                    epoch: Epoch(FORGED_NUMBER),
                    signature: forged("own bundle"),
                    ..proof.bundle.clone()
                }),
            });
            later.chain(retirement(&live.header, random)).collect()
        }
        Message::Record { signatures, .. } => Vec::from_iter(random.pick(signatures).map(|one| {
            let signature = forged("conflicting record signature");
            Message::RecordSigned {
                signatures: vec![RecordSignature { record: FORGED_RECORD, signature, ..*one }],
            }
        })),
        _ => Vec::new(),
    }
}

fn retirement(header: &Header, random: &mut Random) -> Option<Message> {
    let server = random.pick(&header.servers)?;
    let notice = Announcement {
        log: header.log,
        server: server.peer,
        epoch: server.epoch,
        counter: Counter(FORGED_NUMBER),
        standing: AnnouncedState::Leaving,
        signature: forged("retirement notice"),
    };
    Some(Message::Retired { announcements: vec![notice] })
}
