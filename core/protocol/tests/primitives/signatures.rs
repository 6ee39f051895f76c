//! Every signature covers all fields of its message, under its own domain-separation context.

use std::collections::BTreeSet;

use zipnet_core::checks::Strict;
use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::crypto::key::PublicKey;
use zipnet_core::crypto::tree::Tree;
use zipnet_core::signatures::attestation::BootKey;
use zipnet_core::signatures::signed::{Attributed, Signed};
use zipnet_core::signatures::signing::Invalid;
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Epoch, PeerId, Role, UniqueId};
use zipnet_core::wire::message::{Bundle, Command, Disclaimer, Floors, LiveHeader, Message, RecordSignature};
use zipnet_core::wire::{decode, decode_command, encode, encode_command};

use super::sample::{self, bundle, header_signature, identity, live};
use crate::fixture::changed;

/// Whether the peer that the message names has signed it.
pub(crate) fn is_signed(message: &impl Attributed) -> bool {
    message.verified(&Strict).is_ok()
}

/// Whether this peer has signed the message.
pub(crate) fn is_signed_by(message: &impl Signed, signer: &PeerId) -> bool {
    message.verified_by(signer, &Strict).is_ok()
}

#[test]
fn no_two_contexts_are_the_same() {
    let texts: BTreeSet<_> = Context::ALL.iter().map(|context| context.text()).collect();
    assert_eq!(texts.len(), Context::ALL.len(), "a context string stands twice in the table");
    let digests: BTreeSet<_> = Context::ALL.iter().map(|context| Fields::new(*context).digest()).collect();
    assert_eq!(digests.len(), Context::ALL.len());
    assert!(texts.iter().all(|text| text.starts_with("zipnet v1 ") && text.len() > 12));
}

/// Whether a command's signature verifies, or `None` if the command is unsigned.
fn verifies(command: &Command) -> Option<bool> {
    let aggregator = identity("aggregator").peer();
    match command {
        Command::StartLog { .. } | Command::OpenRound(_) => None,
        Command::SignHeader(signature) => Some(is_signed(signature)),
        Command::SubmitAggregate(aggregate) => Some(is_signed_by(aggregate, &aggregator)),
        Command::SubmitPartial(partial) => Some(is_signed(partial)),
        Command::SignRecord(signature) => Some(signature.verified(&Strict).is_ok()),
        Command::RegisterServer { bundle, announcement } => {
            Some(is_signed(bundle) && is_signed(announcement))
        }
        Command::DepartServer(announcement) | Command::RetireServer(announcement) => {
            Some(is_signed(announcement))
        }
        Command::TestifyDead(testimony) => Some(is_signed(testimony)),
        Command::ApproveAggregator(approval) => Some(is_signed(approval)),
        Command::ChangeClients(batch) => {
            Some(is_signed_by(batch, &aggregator) && batch.register.iter().all(is_signed))
        }
        Command::RefuseClient(refusal) => Some(is_signed(refusal)),
    }
}

#[test]
fn no_bit_of_a_signed_command_can_be_changed() {
    for command in sample::commands() {
        let Some(good) = verifies(&command) else { continue };
        assert!(good, "{command:?}");
        let bytes = encode_command(&command);
        // The first two bytes, version and kind, are skipped. A departure and a retirement notice differ in the kind
        // and in the signed standing, and the committee checks that these match.
        for (bit, flipped) in sample::bit_flips(&bytes).skip(16) {
            if let Ok(other) = decode_command(&flipped) {
                assert_eq!(verifies(&other), Some(false), "bit {bit} of {command:?}");
            }
        }
    }
}

#[test]
fn no_bit_of_a_disclaimer_can_be_changed() {
    let good = sample::disclaimer(&identity("server"));
    assert!(is_signed(&good));
    let bytes = encode(&Message::Disclaimed { disclaimers: vec![good] });
    // The version, the kind and the number of disclaimers are skipped.
    for (bit, flipped) in sample::bit_flips(&bytes).skip(24) {
        if let Ok(Message::Disclaimed { disclaimers }) = decode(&flipped) {
            assert!(disclaimers.iter().all(|disclaimer| !is_signed(disclaimer)), "bit {bit}");
        }
    }
}

/// A record's signature with the same fields does not count as a disclaimer, nor the other way round.
#[test]
fn a_disclaimer_is_no_signature_of_anything_else() {
    let server = identity("server");
    let disclaimer = sample::disclaimer(&server);
    let mut signed = RecordSignature {
        log: disclaimer.log,
        round: disclaimer.round,
        record: disclaimer.header,
        messages: Tree::default(),
        server: disclaimer.server,
        signature: disclaimer.signature,
    };
    assert!(signed.verified(&Strict).is_err());
    signed.signature = signed.checkpoint().sign(&server);
    assert!(signed.verified(&Strict).is_ok());
    assert!(!is_signed(&Disclaimer { signature: signed.signature, ..disclaimer }));
}

#[test]
fn an_envelope_is_signed_by_its_client() {
    let client = identity("client");
    let envelope = sample::envelope(&client, vec![1, 2, 3]);
    assert!(is_signed_by(&envelope, &client.peer()));
    assert!(!is_signed_by(&envelope, &identity("another").peer()));
    assert!(!is_signed_by(&changed(&envelope, |it| it.body[0] ^= 1), &client.peer()));
    assert!(!encode(&Message::Envelope(envelope)).is_empty());
}

#[test]
fn a_bundle_without_a_use_is_refused_although_it_is_signed() {
    let peer = identity("a node");
    let good = bundle(&peer, Role::Client, 1);
    assert!(is_signed(&good));
    let resign = |mut bundle: Bundle| {
        bundle.signature = peer.sign(&bundle.digest());
        bundle
    };
    assert!(!is_signed(&resign(Bundle { round_key: PublicKey([0; 32]), ..good })));
    assert!(!is_signed(&resign(Bundle { floors: Some(Floors { participants: 1, servers: None }), ..good })));
    let server = bundle(&peer, Role::Server, 1);
    assert!(is_signed(&server));
    assert!(!is_signed(&resign(Bundle { floors: None, ..server })));
}

#[test]
fn a_boot_key_vouches_for_one_round_key_of_one_peer() {
    let (peer, boot) = (identity("a node"), BootKey::from_seed(&[7; 32]));
    let mut bundle = bundle(&peer, Role::Client, 1);
    assert_eq!(bundle.boot_key(), None);
    bundle.boot = Some(boot.vouch(&bundle));
    assert!(!is_signed(&bundle), "it is under the signature");
    bundle.signature = peer.sign(&bundle.digest());
    assert!(is_signed(&bundle));
    assert_eq!(bundle.boot_key(), Some(&boot.public()));
    let changes: [fn(&mut Bundle); 6] = [
        |bundle| bundle.peer = identity("another node").peer(),
        |bundle| bundle.role = Role::Server,
        |bundle| bundle.instance = UniqueId([9; 32]),
        |bundle| bundle.epoch = Epoch(2),
        |bundle| bundle.round_key = PublicKey([9; 32]),
        |bundle| bundle.boot.as_mut().expect("it has one").key = [9; 32],
    ];
    for (place, change) in changes.iter().enumerate() {
        assert_eq!(changed(&bundle, change).boot_key(), None, "change {place}");
    }
}

#[test]
fn a_live_header_gives_the_union_of_refusals() {
    let (_, _, live) = live(3, 5);
    assert_eq!(live.verify(&Strict), Ok(Bitmap::from_ones(5, [0, 1, 2]).expect("inside")));
}

/// The committee would refuse such a signature, but the receiver of a live header does not see the log.
#[test]
fn a_signature_that_refuses_too_many_clients_makes_no_header_live() {
    let (servers, _, mut live) = live(3, 40);
    let mut resign = |refused: u32| {
        let signed = &mut live.signatures[1];
        signed.refused = Bitmap::from_ones(40, 0..refused).expect("inside");
        signed.signature = servers[1].sign(&signed.signed_digest());
        live.verify(&Strict).map(|refused| refused.count_ones())
    };
    assert_eq!(resign(16), Ok(16));
    assert_eq!(resign(17), Err(Invalid::TooManyRefused { server: servers[1].peer() }));
    assert_eq!(resign(38), Err(Invalid::TooManyRefused { server: servers[1].peer() }));
}

#[test]
fn a_header_is_live_only_with_each_servers_signature_in_order() {
    let (servers, _, good) = live(3, 5);
    let (first, second) = (servers[0].peer(), servers[1].peer());
    let narrow = header_signature(&good.header, &servers[1], Bitmap::new(4));
    let flaw = |change: &dyn Fn(&mut LiveHeader)| {
        changed(&good, change).verify(&Strict).expect_err("it is not live")
    };

    assert_eq!(flaw(&|it| it.header.servers.clear()), Invalid::EmptyRoster);
    assert_eq!(flaw(&|it| it.header.servers.swap(0, 1)), Invalid::DisorderedRoster);
    assert_eq!(flaw(&|it| it.header.servers[1] = it.header.servers[0]), Invalid::DisorderedRoster);
    assert_eq!(flaw(&|it| it.signatures.truncate(2)), Invalid::SignatureCount { servers: 3, signatures: 2 });
    let repeated = flaw(&|it| it.signatures[1] = it.signatures[0].clone());
    assert_eq!(repeated, Invalid::Signer { expected: second, signer: first });
    assert_eq!(flaw(&|it| it.header.nonce[0] ^= 1), Invalid::OtherHeader { server: first });
    assert_eq!(flaw(&|it| it.signatures[1] = narrow.clone()), Invalid::Refusals { server: second });
    assert_eq!(flaw(&|it| it.signatures[1].refused = Bitmap::new(5)), Invalid::Signature { server: second });
}

#[test]
fn a_header_digest_depends_on_every_field() {
    let (_, _, live) = live(2, 3);
    let base = live.header;
    let mut all = BTreeSet::from([base.digest()]);
    let changes: [fn(&mut zipnet_core::wire::message::Header); 14] = [
        |header| header.log.0[0] ^= 1,
        |header| header.round = header.round.next(),
        |header| header.nonce[31] ^= 1,
        |header| header.group.0[0] ^= 1,
        |header| header.params = zipnet_core::layout::params::RoundParams::DEFAULT,
        |header| header.previous.round = header.round,
        |header| header.previous.record.0[0] ^= 1,
        |header| header.previous.state.0[0] ^= 1,
        |header| header.servers.truncate(1),
        |header| header.servers[0].epoch = Epoch(9),
        |header| header.servers[1].round_key.0[0] ^= 1,
        |header| header.clients.version = header.clients.version.next(),
        |header| header.clients.count += 1,
        |header| header.min_participants += 1,
    ];
    all.extend(changes.map(|change| changed(&base, change).digest()));
    assert_eq!(all.len(), changes.len() + 1);
}

#[test]
fn a_record_digest_depends_on_every_field() {
    let servers = sample::identities("server", 2);
    let base = sample::record(&servers, Bitmap::new(9), vec![0; 16]);
    let mut all = BTreeSet::from([base.digest()]);
    let changes: [fn(&mut zipnet_core::wire::message::Record); 8] = [
        |record| record.log.0[0] ^= 1,
        |record| record.round = record.round.next(),
        |record| record.header.0[0] ^= 1,
        |record| record.participants = Bitmap::new(10),
        |record| record.participants.set(8),
        |record| record.servers.truncate(1),
        |record| record.broadcast.push(0),
        |record| record.previous.0[0] ^= 1,
    ];
    all.extend(changes.map(|change| changed(&base, change).digest()));
    assert_eq!(all.len(), changes.len() + 1);
}
