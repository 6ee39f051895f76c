//! Computes digests from `docs/protocol.md`, without the core's functions for that.
//!
//! All nodes and models share those functions, so they would agree on a digest that omits a field.

use zipnet_core::checks::Checks as _;
use zipnet_core::crypto::key::{PublicKey, Signature};
use zipnet_core::crypto::tree::Tree;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::signatures::signed::Signed;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Digest, Epoch, GroupId, LogId, PeerId, Role, Round, UniqueId};
use zipnet_core::wire::message::{
    Aggregate, Announcement, Boot, Bundle, Command, Floors, Header, HeaderSignature, Message, Record,
    RosterServer,
};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::relay::Delegation;

use super::{Verdict, need};
use crate::remembered::Remembering;

/// A value as section 6 hashes it.
trait Field {
    fn bytes(&self) -> Vec<u8>;
}

macro_rules! fields {
    ($($($name:ty),+ => |$it:ident| $bytes:expr;)*) => {
        $($(impl Field for $name {
            fn bytes(&self) -> Vec<u8> {
                let $it = self;
                $bytes
            }
        })+)*
    };
}

/// A list, a byte string or a choice that is already encoded.
struct Raw(Vec<u8>);

fields! {
    u8, u32, u64 => |it| it.to_le_bytes().to_vec();
    [u8; 32] => |it| it.to_vec();
    Digest, GroupId, LogId, PeerId, PublicKey, Signature, UniqueId => |it| it.0.to_vec();
    Counter, Epoch, Round => |it| it.0.bytes();
    Raw => |it| it.0.clone();
    Role => |it| vec![*it as u8];
    Option<Boot> => |it| it.map_or(vec![0], |boot| join(&[&1_u8, &boot.key, &boot.signature]));
    RosterServer => |it| join(&[&it.peer, &it.epoch, &it.round_key, &it.boot]);
    Bitmap => |it| {
        let mut bits = vec![0; it.len().div_ceil(8) as usize];
        it.iter_ones().for_each(|place| bits[place as usize / 8] |= 1 << (place % 8));
        [it.len().bytes(), bits].concat()
    };
    RoundParams => |it| {
        let slots = [it.num_slots() as usize, it.slot_bytes(), it.tag_len()];
        let numbers = it.code().map_or(slots, |code| [0, code.row_bytes(), code.max_message_bytes()]);
        numbers.map(|number| (number as u32).bytes()).concat()
    };
}

fn join(fields: &[&dyn Field]) -> Vec<u8> {
    fields.iter().flat_map(|field| field.bytes()).collect()
}

fn list(items: impl ExactSizeIterator<Item = Vec<u8>>) -> Raw {
    Raw((items.len() as u64).bytes().into_iter().chain(items.flatten()).collect())
}

fn body(bytes: &[u8]) -> Raw {
    Raw(join(&[&(bytes.len() as u64), &blake3::derive_key("zipnet v1 vector", bytes)]))
}

fn derive(context: &str, fields: &[&dyn Field]) -> Digest {
    Digest(blake3::derive_key(&format!("zipnet v1 {context}"), &join(fields)))
}

fn same(digest: Digest, context: &str, fields: &[&dyn Field]) -> Verdict {
    need(digest == derive(context, fields), &format!("computes another `{context}` digest than specified"))
}

fn bundle(it: &Bundle) -> Verdict {
    let floors = Raw(match it.floors {
        None => vec![0],
        Some(Floors { participants, servers: None }) => join(&[&1_u8, &participants]),
        Some(Floors { participants, servers: Some(servers) }) => join(&[&2_u8, &participants, &servers]),
    });
    same(it.boot_digest(), "boot", &[&it.instance, &it.role, &it.peer, &it.epoch, &it.round_key])?;
    same(
        it.digest(),
        "bundle",
        &[&it.peer, &it.role, &it.instance, &it.epoch, &it.round_key, &floors, &it.boot],
    )
}

fn header(it: &Header) -> Verdict {
    let Header { log, round, nonce, group, params, previous, clients, min_participants, aggregator, .. } = it;
    let history = Raw(join(&[&previous.round, &previous.record, &previous.state]));
    let servers = list(it.servers.iter().map(Field::bytes));
    let clients = Raw(join(&[&clients.version.0, &clients.count, &clients.root, min_participants]));
    let repeat = Raw(it.repeat.map_or(Vec::new(), |it| join(&[&it.first, &it.lots.start, &it.lots.end])));
    same(
        it.digest(),
        "round header",
        &[log, round, nonce, group, params, &history, &servers, &clients, aggregator, &repeat],
    )
}

fn promise(it: &HeaderSignature) -> Verdict {
    same(it.signed_digest(), "header signature", &[&it.log, &it.round, &it.header, &it.server, &it.refused])
}

fn aggregate(it: &Aggregate) -> Verdict {
    same(it.digest(), "aggregate", &[&it.log, &it.round, &it.header, &it.participants, &body(&it.body)])
}

fn record(it: &Record) -> Verdict {
    let Record { log, round, header, participants, messages, previous, aggregate, index, chain, .. } = it;
    let (servers, partials) =
        (list(it.servers.iter().map(Field::bytes)), list(it.partials.iter().map(Field::bytes)));
    let output = Raw(join(&[&body(&it.broadcast), &messages.size, &messages.root]));
    let inputs = Raw(join(&[previous, aggregate, &partials, index, chain]));
    same(it.digest(), "broadcast record", &[log, round, header, participants, &servers, &output, &inputs])
}

fn announcement(it: &Announcement) -> Verdict {
    let standing = it.standing as u8;
    same(it.signed_digest(), "server announcement", &[&it.log, &it.server, &it.epoch, &it.counter, &standing])
}

pub(super) fn delegation(it: &Delegation) -> Verdict {
    same(it.signed_digest(), "relay delegation", &[&it.log, &it.aggregator, &it.relay, &it.first, &it.last])
}

fn command(command: &Command) -> Verdict {
    match command {
        Command::StartLog { .. } | Command::SignRecord(_) => Ok(()),
        Command::OpenRound(it) => header(it),
        Command::SignHeader(it) => promise(it),
        Command::SubmitAggregate(it) => aggregate(it),
        Command::SubmitPartial(it) => same(
            it.digest(),
            "partial",
            &[&it.log, &it.round, &it.header, &it.aggregate, &it.server, &body(&it.body)],
        ),
        Command::RegisterServer { bundle: keys, announcement: it } => bundle(keys).and(announcement(it)),
        Command::DepartServer(it) | Command::RetireServer(it) => announcement(it),
        Command::TestifyDead(it) => {
            same(it.signed_digest(), "dead server testimony", &[&it.log, &it.server, &it.epoch, &it.witness])
        }
        Command::ApproveAggregator(it) => {
            same(it.signed_digest(), "aggregator approval", &[&it.log, &it.bundle.digest(), &it.server])
        }
        Command::ChangeClients(it) => {
            let register = list(it.register.iter().map(|bundle| bundle.digest().bytes()));
            let expire = list(it.expire.iter().map(|(client, epoch)| join(&[client, epoch])));
            same(it.signed_digest(), "client batch", &[&it.log, &it.counter, &register, &expire])
        }
        Command::RefuseClient(it) => {
            let refuse = u8::from(it.refuse);
            same(
                it.signed_digest(),
                "client refusal",
                &[&it.log, &it.server, &it.counter, &it.client, &it.epoch, &refuse],
            )
        }
    }
}

pub(super) fn message(message: &Message) -> Verdict {
    match message {
        Message::Propose(it) => command(it),
        Message::Bundle(it) => bundle(it),
        Message::Envelope(it) => same(
            it.signed_digest(),
            "envelope",
            &[&it.log, &it.round, &it.header, &it.epoch, &body(&it.body)],
        ),
        Message::Record { record: it, .. } => record(it),
        Message::Disclaimed { disclaimers } => disclaimers.iter().try_for_each(|it| {
            same(it.signed_digest(), "disclaimer", &[&it.log, &it.round, &it.header, &it.server])
        }),
        // The signed values of all other kinds also occur in one of these.
        _ => Ok(()),
    }
}

/// The core does not reveal a statement's digest, so this verifies the signature.
pub(super) fn statement(Statement { operator, declares: it, signature }: &Statement) -> Verdict {
    let (instance, servers) = (body(it.instance.as_bytes()), list(it.servers.iter().map(Field::bytes)));
    let addresses = list(it.addresses.iter().map(|(peer, address)| join(&[peer, &body(address.as_bytes())])));
    let ended = list(it.ended_logs.iter().map(|(log, (round, record))| join(&[log, round, record])));
    let digest =
        derive("operator statement", &[&instance, operator, &it.sequence, &servers, &addresses, &ended]);
    need(
        Remembering.verify(operator, &digest.0, signature),
        "has a statement with another digest than specified",
    )
}

fn root(bundles: &[Bundle]) -> Digest {
    match bundles {
        [] => Digest::default(),
        [only] => derive("registry leaf", &[&only.digest(), &only.signature]),
        _ => {
            let (left, right) = bundles.split_at(bundles.len().next_power_of_two() / 2);
            derive("registry node", &[&root(left), &root(right)])
        }
    }
}

pub(super) fn registry(it: &ClientRegistry) -> Verdict {
    need(it.set().root == root(it.bundles()), "computes another registry root than specified")
}

/// The entries of a broadcast's message tree. `None` if it is malformed.
fn entries<'a>(params: &RoundParams, header: &Digest, broadcast: &'a [u8]) -> Option<Vec<&'a [u8]>> {
    let Some(code) = params.code() else {
        let slots = (0_u32..).zip(broadcast.chunks_exact(params.slot_bytes()));
        let messages =
            slots.filter(|(_, slot)| slot.iter().any(|byte| *byte != 0)).filter_map(|(number, slot)| {
                let (payload, tag) = slot.split_at(params.payload_bytes());
                let own = blake3::keyed_hash(&derive("slot tag", &[header, &number]).0, payload);
                let end = payload.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
                own.as_bytes().starts_with(tag).then_some(&payload[..end])
            });
        return (broadcast.len() == params.vector_bytes()).then(|| messages.collect());
    };
    let ([0, 0..4, _, ..] | [1..4, 0..4, 0]) = broadcast else { return None };
    let (mut rest, mut entries, mut messages) = (&broadcast[3..], Vec::new(), Vec::new());
    while !rest.is_empty() {
        let entry = u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
        messages.push(rest.split_off(..usize::from(entry as u16))?);
        entries.push(entry);
    }
    let fits = broadcast.len() <= code.vector_bytes()
        && messages.iter().all(|it| it.len() <= code.max_message_bytes());
    (fits && entries.len() <= 127 && entries.is_sorted_by(|one, next| one < next)).then_some(messages)
}

pub(super) fn broadcast(params: &RoundParams, record: &Record) -> Verdict {
    let tree = entries(params, &record.header, &record.broadcast).map(Tree::of);
    need(tree == Some(record.messages), "finds other messages in a broadcast than specified")
}
