//! Defines the digest of each message field by field, and which peer must sign it.
//!
//! Messages are destructured exhaustively, so adding a field without listing it here does not compile. Section 6 of
//! `docs/protocol.md` is the specification.

use core::fmt;

use crate::checks::{Check, Checks};
use crate::crypto::digest::{Context, Fields};
use crate::crypto::key::{Signature, verify};
use crate::crypto::pad::PadParty;
use crate::signatures::checkpoint::{Checkpoint, Origin};
use crate::signatures::signed::{Attributed, Signed};
use crate::types::bitmap::{Bitmap, index};
use crate::types::id::{Digest, Epoch, PeerId, Role, UniqueId};
use crate::wire::message::{
    Aggregate, AnnouncedState, Announcement, Approval, Boot, Bundle, ClientBatch, ClientRefusal, Disclaimer,
    Envelope, Floors, Header, HeaderSignature, LiveHeader, Partial, Record, RecordSignature, RosterServer,
    Testimony,
};
use crate::wire::registry::refused_max;

/// Implements [`Attributed`] for each message, given the field that names its signer.
macro_rules! attributed {
    ($($message:ident: $signer:ident,)*) => {
        $(impl Attributed for $message {
            fn signer(&self) -> &PeerId {
                &self.$signer
            }
        })*
    };
}

attributed! {
    Bundle: peer,
    HeaderSignature: server,
    Partial: server,
    Disclaimer: server,
    Announcement: server,
    Testimony: witness,
    Approval: server,
    ClientRefusal: server,
}

impl Bundle {
    /// The digest that the peer signs. It covers every field but the signature.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self { peer, role, instance, epoch, round_key, floors, boot, signature: _ } = self;
        let mut fields = Fields::new(Context::Bundle);
        fields.bytes(&peer.0).byte(role.code()).bytes(&instance.0).u64(epoch.0).bytes(&round_key.0);
        match floors {
            None => fields.byte(0),
            Some(Floors { participants, servers: None }) => fields.byte(1).u32(*participants),
            Some(Floors { participants, servers: Some(servers) }) => {
                fields.byte(2).u32(*participants).u32(*servers)
            }
        };
        boot_fields(&mut fields, boot.as_ref());
        fields.digest()
    }

    /// The digest that the key in [`Boot`] signs. It binds the round key to the instance, role, peer and epoch.
    #[must_use]
    pub fn boot_digest(&self) -> Digest {
        boot_digest(&self.instance, self.role, self.epoch, &PadParty::from(self))
    }

    /// Returns the boot key if its signature over the round key is valid. The caller must still check its attestation.
    #[must_use]
    pub fn boot_key(&self) -> Option<&[u8; 32]> {
        self.boot.as_ref()?.vouches(&self.boot_digest())
    }
}

impl RosterServer {
    /// Like [`Bundle::boot_key`], for a server that a header of this instance lists.
    #[must_use]
    pub fn boot_key(&self, instance: &UniqueId) -> Option<&[u8; 32]> {
        let digest = boot_digest(instance, Role::Server, self.epoch, &PadParty::from(self));
        self.boot.as_ref()?.vouches(&digest)
    }
}

impl Boot {
    fn vouches(&self, digest: &Digest) -> Option<&[u8; 32]> {
        verify(&PeerId(self.key), digest, &self.signature).then_some(&self.key)
    }
}

fn boot_digest(instance: &UniqueId, role: Role, epoch: Epoch, end: &PadParty) -> Digest {
    let mut fields = Fields::new(Context::Boot);
    fields.bytes(&instance.0).byte(role.code()).bytes(&end.peer.0).u64(epoch.0);
    fields.bytes(&end.round_key.0).digest()
}

fn boot_fields(fields: &mut Fields, boot: Option<&Boot>) {
    match boot {
        None => fields.byte(0),
        Some(Boot { key, signature }) => fields.byte(1).bytes(key).signature(&signature.0),
    };
}

impl Signed for Bundle {
    fn signed_digest(&self) -> Digest {
        self.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// Only a server's bundle has floors, and it must. The round key must not have small order.
    fn is_sound(&self, _: &impl Checks) -> bool {
        self.floors.is_some() == (self.role == Role::Server) && self.round_key.is_contributory()
    }
}

impl Header {
    /// The identities of its servers, in roster order.
    pub(crate) fn roster(&self) -> impl Iterator<Item = PeerId> {
        self.servers.iter().map(|server| server.peer)
    }

    /// The digest that identifies the header. Every pad of the round is derived from it.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self {
            log,
            round,
            nonce,
            group,
            params,
            previous,
            servers,
            clients,
            min_participants,
            aggregator,
            repeat,
        } = self;
        let mut fields = Fields::new(Context::Header);
        fields.bytes(&log.0).u64(round.0).bytes(nonce).bytes(&group.0).params(params);
        fields.u64(previous.round.0).bytes(&previous.record.0).bytes(&previous.state.0);
        fields.count(servers.len());
        for server in servers {
            fields.bytes(&server.peer.0).u64(server.epoch.0).bytes(&server.round_key.0);
            boot_fields(&mut fields, server.boot.as_ref());
        }
        fields.u64(clients.version.0).u32(clients.count).bytes(&clients.root.0).u32(*min_participants);
        fields.bytes(&aggregator.0);
        if let Some(repeat) = repeat {
            fields.bytes(&repeat.first.0).u64(repeat.lots.start).u64(repeat.lots.end);
        }
        fields.digest()
    }
}

impl Signed for HeaderSignature {
    fn signed_digest(&self) -> Digest {
        let Self { log, round, header, server, refused, signature: _ } = self;
        let mut fields = Fields::new(Context::HeaderSignature);
        fields.place(log, *round, header).bytes(&server.0).bitmap(refused);
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl LiveHeader {
    /// Verifies that every server of the roster signed this header exactly once, in roster order, and within its
    /// refusal quota. Returns the union of the clients that the servers refuse.
    ///
    /// # Errors
    /// The first check that fails.
    pub fn verify(&self, checks: &impl Checks) -> Result<Bitmap, Invalid> {
        let Self { header, signatures } = self;
        if header.servers.is_empty() {
            return Err(Invalid::EmptyRoster);
        }
        if !header.servers.is_sorted_by(|one, next| one.peer < next.peer) {
            return Err(Invalid::DisorderedRoster);
        }
        if signatures.len() != header.servers.len() {
            return Err(Invalid::SignatureCount {
                servers: header.servers.len(),
                signatures: signatures.len(),
            });
        }
        let digest = header.digest();
        let mut refused = Bitmap::new(header.clients.count);
        for (server, signed) in header.servers.iter().zip(signatures) {
            let server = server.peer;
            if signed.server != server {
                return Err(Invalid::Signer { expected: server, signer: signed.server });
            }
            if (signed.log, signed.round, signed.header) != (header.log, header.round, digest) {
                return Err(Invalid::OtherHeader { server });
            }
            if signed.refused.len() != refused.len() {
                return Err(Invalid::Refusals { server });
            }
            if index(signed.refused.count_ones()) > refused_max(refused.len())
                && checks.enforce(Check::FewRefused)
            {
                return Err(Invalid::TooManyRefused { server });
            }
            if signed.verified(checks).is_err() {
                return Err(Invalid::Signature { server });
            }
            refused.union_with(&signed.refused);
        }
        Ok(refused)
    }
}

/// Why [`LiveHeader::verify`] rejected a header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invalid {
    /// The roster is empty.
    EmptyRoster,
    /// The roster is not in strictly ascending order of peer ids.
    DisorderedRoster,
    /// The number of signatures differs from the number of servers.
    SignatureCount {
        /// The size of the roster.
        servers: usize,
        /// The number of signatures.
        signatures: usize,
    },
    /// A signature names a different server than the roster lists at its position.
    Signer {
        /// The server in the roster.
        expected: PeerId,
        /// The server that the signature names.
        signer: PeerId,
    },
    /// A signature covers another log, round or header.
    OtherHeader {
        /// The server that the signature names.
        server: PeerId,
    },
    /// A signature's bitmap of refused clients does not have the length of the header's client set.
    Refusals {
        /// The server that the signature names.
        server: PeerId,
    },
    /// A server refuses more clients than its quota allows.
    TooManyRefused {
        /// The server that the signature names.
        server: PeerId,
    },
    /// A signature is invalid.
    Signature {
        /// The server that the signature names.
        server: PeerId,
    },
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("accept live header: ")?;
        match self {
            Self::EmptyRoster => f.write_str("no server is listed"),
            Self::DisorderedRoster => f.write_str("the roster is not in rising order"),
            Self::SignatureCount { servers, signatures } => {
                write!(f, "{signatures} signatures for {servers} servers")
            }
            Self::Signer { expected, signer } => {
                write!(f, "a signature of {} in the place of {}", signer.short(), expected.short())
            }
            Self::OtherHeader { server } => write!(f, "{} signed another header", server.short()),
            Self::Refusals { server } => write!(f, "{} refuses over another client set", server.short()),
            Self::TooManyRefused { server } => write!(f, "{} refuses too many clients", server.short()),
            Self::Signature { server } => write!(f, "the signature of {} does not verify", server.short()),
        }
    }
}

impl core::error::Error for Invalid {}

impl<B: AsRef<[u8]>> Signed for Envelope<B> {
    fn signed_digest(&self) -> Digest {
        let Self { log, round, header, epoch, body, signature: _ } = self;
        let mut fields = Fields::new(Context::Envelope);
        fields.place(log, *round, header).u64(epoch.0).vector(body.as_ref());
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Aggregate {
    /// The digest that the aggregator signs and each partial names. It covers every field but the signature.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self { log, round, header, participants, body, signature: _ } = self;
        let mut fields = Fields::new(Context::Aggregate);
        fields.place(log, *round, header).bitmap(participants).vector(body);
        fields.digest()
    }
}

impl Signed for Aggregate {
    fn signed_digest(&self) -> Digest {
        self.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Partial {
    /// The digest that the server signs and the record names. It covers every field but the signature.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self { log, round, header, aggregate, server, body, signature: _ } = self;
        let mut fields = Fields::new(Context::Partial);
        fields.place(log, *round, header).bytes(&aggregate.0).bytes(&server.0).vector(body);
        fields.digest()
    }
}

impl Signed for Partial {
    fn signed_digest(&self) -> Digest {
        self.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Record {
    /// The digest that identifies the record. Its signatures and the next record name it.
    #[must_use]
    pub fn digest(&self) -> Digest {
        let Self {
            log,
            round,
            header,
            participants,
            servers,
            broadcast,
            messages,
            previous,
            aggregate,
            partials,
            index,
            chain,
        } = self;
        let mut fields = Fields::new(Context::Record);
        fields.place(log, *round, header).bitmap(participants).count(servers.len());
        for server in servers {
            fields.bytes(&server.0);
        }
        fields.vector(broadcast).u64(messages.size).bytes(&messages.root.0);
        fields.bytes(&previous.0).bytes(&aggregate.0).count(partials.len());
        for partial in partials {
            fields.bytes(&partial.0);
        }
        fields.u64(*index).bytes(&chain.0).digest()
    }
}

impl RecordSignature {
    /// The checkpoint that the server signs. It is signed as text and is the same for all servers, so their signatures
    /// form a standard [signed note](crate::signatures::checkpoint::Note).
    #[must_use]
    pub const fn checkpoint(&self) -> Checkpoint {
        let Self { log, round, record, messages, server: _, signature: _ } = *self;
        Checkpoint { origin: Origin::Round { log, round, record }, tree: messages }
    }
}

impl Signed for Disclaimer {
    fn signed_digest(&self) -> Digest {
        let Self { log, round, header, server, signature: _ } = self;
        let mut fields = Fields::new(Context::Disclaimer);
        fields.place(log, *round, header).bytes(&server.0);
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl AnnouncedState {
    /// The byte that encodes this state in digests.
    #[must_use]
    pub const fn code(self) -> u8 {
        match self {
            Self::Registered => 0,
            Self::Departed => 1,
            Self::Leaving => 2,
        }
    }
}

impl Signed for Announcement {
    fn signed_digest(&self) -> Digest {
        let Self { log, server, epoch, counter, standing, signature: _ } = self;
        let mut fields = Fields::new(Context::Announcement);
        fields.bytes(&log.0).bytes(&server.0).u64(epoch.0).u64(counter.0).byte(standing.code());
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Signed for Testimony {
    fn signed_digest(&self) -> Digest {
        let Self { log, server, epoch, witness, signature: _ } = self;
        let mut fields = Fields::new(Context::Testimony);
        fields.bytes(&log.0).bytes(&server.0).u64(epoch.0).bytes(&witness.0);
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Signed for Approval {
    fn signed_digest(&self) -> Digest {
        let Self { log, bundle, server, signature: _ } = self;
        let mut fields = Fields::new(Context::Approval);
        fields.bytes(&log.0).bytes(&bundle.digest().0).bytes(&server.0);
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// The approved bundle must be an aggregator's, and valid itself.
    fn is_sound(&self, checks: &impl Checks) -> bool {
        self.bundle.role == Role::Aggregator && self.bundle.verified(checks).is_ok()
    }
}

impl Signed for ClientBatch {
    fn signed_digest(&self) -> Digest {
        let Self { log, counter, register, expire, signature: _ } = self;
        let mut fields = Fields::new(Context::ClientBatch);
        fields.bytes(&log.0).u64(counter.0).count(register.len());
        for bundle in register {
            fields.bytes(&bundle.digest().0);
        }
        fields.count(expire.len());
        for (client, epoch) in expire {
            fields.bytes(&client.0).u64(epoch.0);
        }
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}

impl Signed for ClientRefusal {
    fn signed_digest(&self) -> Digest {
        let Self { log, server, counter, client, epoch, refuse, signature: _ } = self;
        let mut fields = Fields::new(Context::ClientRefusal);
        fields.bytes(&log.0).bytes(&server.0).u64(counter.0).bytes(&client.0).u64(epoch.0);
        fields.byte(u8::from(*refuse));
        fields.digest()
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }
}
