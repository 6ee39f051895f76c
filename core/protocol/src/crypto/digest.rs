//! Domain-separated hashing of typed fields, from which the protocol builds its digests and derives its keys.
//!
//! Each purpose has its own [`Context`], and [`Fields`] defines how values are hashed. A digest therefore does not
//! depend on the wire encoding.

use core::fmt;

use zeroize::{Zeroize, Zeroizing};

use crate::types::bitmap::Bitmap;
use crate::types::id::{Digest, LogId, Round};

/// Defines [`Context`] from a table of names and strings.
macro_rules! contexts {
    ($($(#[$doc:meta])* $name:ident = $text:literal,)*) => {
        /// The domain separation strings of the protocol's hashes, MACs and signatures. BLAKE3's key derivation mode
        /// ensures that a value computed for one purpose is useless for any other.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Context {
            $($(#[$doc])* $name,)*
        }

        impl Context {
            /// All contexts, in declaration order.
            pub const ALL: &[Self] = &[$(Self::$name),*];

            /// The context string.
            #[must_use]
            pub const fn text(self) -> &'static str {
                match self {
                    $(Self::$name => $text,)*
                }
            }
        }
    };
}

contexts! {
    /// Derives the ed25519 seed from the node secret.
    Identity = "zipnet v1 identity key",
    /// Derives the key that protects stored state from the node secret.
    StateKey = "zipnet v1 state key",
    /// Prefixes the Argon2id salt of a node secret that is given as text.
    NodeStretch = "zipnet v1 node secret",
    /// Prefixes the Argon2id salt of a committee secret that is given as text.
    CommitteeStretch = "zipnet v1 committee secret",
    /// Derives the committee's identifier.
    GroupId = "zipnet v1 group id",
    /// Derives the key of group proofs from the committee secret.
    GroupProof = "zipnet v1 group proof",
    /// Digests the versions and parameters that all servers must share.
    MachineSignature = "zipnet v1 machine signature",
    /// Derives a pair key from an X25519 shared secret.
    PairKey = "zipnet v1 pair key",
    /// Derives the key of a slot's tag from the header digest and the slot number.
    SlotTag = "zipnet v1 slot tag",
    /// Digests the committee's replicated state.
    State = "zipnet v1 committee state",
    /// Extends the hash chain over the log's command entries.
    Chain = "zipnet v1 log chain",
    /// Digests a variable-length field of another digest.
    Vector = "zipnet v1 vector",
    /// Digests a leaf of the client registry's Merkle tree.
    RegistryLeaf = "zipnet v1 registry leaf",
    /// Digests an inner node of the client registry's Merkle tree.
    RegistryNode = "zipnet v1 registry node",
    /// Derives a child of a random generator.
    RandomFork = "zipnet v1 random fork",
    /// Derives a generator's next key from its current key and fresh entropy.
    RandomStir = "zipnet v1 random stir",
    /// Derives a generator's next key and output block from its current key.
    RandomStep = "zipnet v1 random step",
    /// [`crate::wire::message::Bundle`], signed.
    Bundle = "zipnet v1 bundle",
    /// [`crate::wire::message::Boot`], signed by the boot key.
    Boot = "zipnet v1 boot",
    /// A connection, signed by the boot key of one of its ends: [`crate::signatures::attestation::Prover`].
    BootLink = "zipnet v1 boot link",
    /// [`crate::wire::message::Header`].
    Header = "zipnet v1 round header",
    /// [`crate::wire::message::HeaderSignature`], signed.
    HeaderSignature = "zipnet v1 header signature",
    /// [`crate::wire::message::Envelope`], signed.
    Envelope = "zipnet v1 envelope",
    /// [`crate::wire::message::Aggregate`], signed.
    Aggregate = "zipnet v1 aggregate",
    /// [`crate::wire::message::Partial`], signed.
    Partial = "zipnet v1 partial",
    /// [`crate::wire::message::Record`].
    Record = "zipnet v1 broadcast record",
    /// [`crate::wire::message::Disclaimer`], signed.
    Disclaimer = "zipnet v1 disclaimer",
    /// [`crate::wire::message::Announcement`], signed.
    Announcement = "zipnet v1 server announcement",
    /// [`crate::wire::message::Testimony`], signed.
    Testimony = "zipnet v1 dead server testimony",
    /// [`crate::wire::message::Approval`], signed.
    Approval = "zipnet v1 aggregator approval",
    /// [`crate::wire::message::ClientBatch`], signed.
    ClientBatch = "zipnet v1 client batch",
    /// [`crate::wire::message::ClientRefusal`], signed.
    ClientRefusal = "zipnet v1 client refusal",
    /// Derives the store id of a former voter in the log that replaces an archived one. Used by `zipnet_node`.
    FounderStore = "zipnet v1 founder store",
    /// Derives the token with which a process proves that it succeeds an earlier one. Used by `zipnet_link`.
    Succession = "zipnet v1 succession",
    /// A peer's signed entry in the address book. Used by `zipnet_link`.
    PeerEntry = "zipnet v1 peer entry",
    /// The list of admitted images, signed by a release key. Used by `zipnet_tdx`.
    ReleaseManifest = "zipnet v1 release manifest",
    /// Prefixes the SHA-512 input of a quote's [`report_data`](crate::signatures::attestation::report_data).
    ReportData = "zipnet v1 report data",
    /// A header signature, signed by the boot key: [`crate::signatures::countersign::Kind::digest`].
    HeaderCountersignature = "zipnet v1 header countersignature",
    /// A disclaimer, signed by the boot key.
    DisclaimerCountersignature = "zipnet v1 disclaimer countersignature",
    /// A record, signed by the boot key.
    RecordCountersignature = "zipnet v1 record countersignature",
    /// [`crate::signatures::descriptor::Statement`], signed by an operator's offline key.
    OperatorStatement = "zipnet v1 operator statement",
    /// The fingerprint of an instance descriptor. Used by `zipnet_link`.
    Descriptor = "zipnet v1 descriptor",
    /// Derives the key of a message's tag in the [`coded`](crate::layout::coded) layout from the header and the entry.
    CodedTag = "zipnet v1 coded tag",
    /// Derives the rows of a coded message's pieces from the header and the entry.
    CodedRows = "zipnet v1 coded rows",
    /// [`crate::signatures::delegation::Delegation`], signed.
    Delegation = "zipnet v1 relay delegation",
    /// Ranks a client's relays. Used by `zipnet_link`.
    RelayOrder = "zipnet v1 relay order",
    /// Binds a log's id to its instance: [`crate::types::instance::Instance::new_log`].
    LogId = "zipnet v1 log id",
    /// [`crate::signatures::history::History`], signed by an operator's offline key.
    OperatorHistory = "zipnet v1 operator history",
    /// A reader's connection, signed by a listed key. Used by `zipnet_link`.
    Credential = "zipnet v1 reader credential",
}

/// Stands in for the trailing zero bytes that a [`Bitmap`] does not store.
const ZEROS: [u8; 1024] = [0; 1024];

/// Hashes typed fields in BLAKE3's key derivation mode.
///
/// Integers are little-endian and of fixed width, and every variable-length value has a length prefix. Two different
/// values of one type therefore never give the same hash input.
pub struct Fields(blake3::Hasher);

impl Fields {
    /// Starts a digest under this context.
    #[must_use]
    pub fn new(context: Context) -> Self {
        Self(blake3::Hasher::new_derive_key(context.text()))
    }

    /// Appends one byte.
    pub fn byte(&mut self, value: u8) -> &mut Self {
        self.0.update(&[value]);
        self
    }

    /// Appends four bytes, little-endian.
    pub fn u32(&mut self, value: u32) -> &mut Self {
        self.0.update(&value.to_le_bytes());
        self
    }

    /// Appends eight bytes, little-endian.
    pub fn u64(&mut self, value: u64) -> &mut Self {
        self.0.update(&value.to_le_bytes());
        self
    }

    /// Appends a 32-byte value, such as an identifier or a key, without a length prefix.
    pub fn bytes(&mut self, value: &[u8; 32]) -> &mut Self {
        self.0.update(value);
        self
    }

    /// Appends the length of a list, as eight bytes.
    pub fn count(&mut self, value: usize) -> &mut Self {
        self.u64(u64::try_from(value).expect("a usize has at most 64 bits"))
    }

    /// Appends a byte string of any length: its length as eight bytes, then its digest under [`Context::Vector`].
    /// Hashing a long vector separately aligns it with BLAKE3's chunks, which is more than twice as fast.
    pub fn vector(&mut self, value: &[u8]) -> &mut Self {
        let mut hasher = blake3::Hasher::new_derive_key(Context::Vector.text());
        self.count(value.len()).bytes(hasher.update(value).finalize().as_bytes())
    }

    /// Appends the bitmap's length as four bytes, then all its bytes, including the trailing zeros.
    pub fn bitmap(&mut self, value: &Bitmap) -> &mut Self {
        self.u32(value.len());
        self.0.update(value.as_bytes());
        let mut omitted = value.omitted();
        while omitted > 0 {
            let zeros = omitted.min(ZEROS.len());
            self.0.update(&ZEROS[..zeros]);
            omitted = omitted.saturating_sub(zeros);
        }
        self
    }

    /// Appends the 64 bytes of a signature.
    pub fn signature(&mut self, value: &[u8; 64]) -> &mut Self {
        self.0.update(value);
        self
    }

    /// Appends log, round and header digest, the prefix that binds most signatures to one round.
    pub(crate) fn place(&mut self, log: &LogId, round: Round, header: &Digest) -> &mut Self {
        self.bytes(&log.0).u64(round.0).bytes(&header.0)
    }

    /// Returns the digest of the fields appended so far.
    #[must_use]
    pub fn digest(&self) -> Digest {
        Digest(*self.0.finalize().as_bytes())
    }

    /// Returns the digest for use as a secret key, in a buffer that is wiped on drop.
    #[must_use]
    pub fn key(&self) -> Zeroizing<[u8; 32]> {
        let mut key = Zeroizing::new([0; 32]);
        self.fill(&mut *key);
        key
    }

    /// Fills `bytes` from the extendable output, which starts with the digest.
    pub(crate) fn fill(&self, bytes: &mut [u8]) {
        let mut output = self.0.finalize_xof();
        output.fill(bytes);
        output.zeroize();
    }
}

impl Drop for Fields {
    /// Wipes the hasher, because its input may be key material.
    fn drop(&mut self) {
        self.0.zeroize();
    }
}

impl fmt::Debug for Fields {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Fields(..)")
    }
}

/// The chain over the command entries of a log, with one more entry: its position and its bytes.
#[must_use]
pub fn chain_digest(chain: &Digest, index: u64, entry: &[u8]) -> Digest {
    Fields::new(Context::Chain).bytes(&chain.0).u64(index).vector(entry).digest()
}

/// The digest of the committee machine's state, which the machine has written as bytes.
#[must_use]
pub fn state_digest(state: &[u8]) -> Digest {
    Fields::new(Context::State).vector(state).digest()
}
