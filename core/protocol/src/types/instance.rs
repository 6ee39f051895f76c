//! An instance is one named deployment. This module validates the name and derives the public identifiers from it.

use alloc::string::String;
use core::fmt;

use crate::crypto::digest::{Context, Fields};
use crate::types::id::{LogId, UniqueId};

/// A validated instance name with its identifier. Nodes of different instances refuse to link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Instance {
    name: String,
    id: UniqueId,
}

impl Instance {
    /// The maximum length of a name, in bytes of UTF-8.
    pub const NAME_BYTES_MAX: usize = 200;

    /// Checks the name and derives the identifier.
    ///
    /// # Errors
    /// If the name is empty, is longer than [`Self::NAME_BYTES_MAX`], or has a control character. Operators could not
    /// compare names with invisible characters.
    pub fn new(name: &str) -> Result<Self, InstanceError> {
        if name.is_empty() {
            return Err(InstanceError::Empty);
        }
        if name.len() > Self::NAME_BYTES_MAX {
            return Err(InstanceError::TooLong { bytes: name.len() });
        }
        if name.chars().any(char::is_control) {
            return Err(InstanceError::Unprintable);
        }
        let mut hasher = blake3::Hasher::new();
        hasher.update(b"zipnet.").update(name.as_bytes());
        Ok(Self { name: name.into(), id: UniqueId(*hasher.finalize().as_bytes()) })
    }

    /// The name as given.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The instance's identifier, `blake3("zipnet." ‖ name)`.
    #[must_use]
    pub const fn id(&self) -> UniqueId {
        self.id
    }

    /// The child identifier `committee`, from which the group id is derived.
    #[must_use]
    pub fn committee(&self) -> UniqueId {
        self.id.derive("committee")
    }

    /// The child identifier `submit`, which names the submission of envelopes.
    #[must_use]
    pub fn submit(&self) -> UniqueId {
        self.id.derive("submit")
    }

    /// The child identifier `register`, which names the registration of bundles.
    #[must_use]
    pub fn register(&self) -> UniqueId {
        self.id.derive("register")
    }

    /// The child identifier `broadcasts`, which names the finalized rounds.
    #[must_use]
    pub fn broadcasts(&self) -> UniqueId {
        self.id.derive("broadcasts")
    }

    /// The child identifier `live-round`, which names the live header.
    #[must_use]
    pub fn live_round(&self) -> UniqueId {
        self.id.derive("live-round")
    }

    /// The child identifier `client-registry`, which names the registered clients.
    #[must_use]
    pub fn client_registry(&self) -> UniqueId {
        self.id.derive("client-registry")
    }

    /// The child identifier `server-registry`, which names the servers' bundles.
    #[must_use]
    pub fn server_registry(&self) -> UniqueId {
        self.id.derive("server-registry")
    }

    /// The id of a new log, which keeps the first half of `random`. Records do not name their instance, so their log's
    /// id does.
    #[must_use]
    pub fn new_log(&self, mut random: [u8; 32]) -> LogId {
        let (nonce, tags) = random.split_at_mut(LOG_NONCE_LEN);
        for (tag, instance) in tags.chunks_mut(LOG_TAG_LEN).zip([UniqueId([0; 32]), self.id]) {
            let digest = Fields::new(Context::LogId).vector(nonce).bytes(&instance.0).digest();
            tag.iter_mut().zip(digest.0).for_each(|(byte, derived)| *byte = derived);
        }
        LogId(random)
    }

    /// Whether this is a log of another instance. The random ids of releases before 0.1.2 belong to any.
    #[must_use]
    pub fn is_foreign(&self, log: LogId) -> bool {
        let own = self.new_log(log.0);
        own != log && own.0.rchunks(LOG_TAG_LEN).nth(1) == log.0.rchunks(LOG_TAG_LEN).nth(1)
    }
}

/// A log's id is a nonce, a tag that tells it from a random id, and a tag of its instance.
const LOG_NONCE_LEN: usize = 16;
const LOG_TAG_LEN: usize = 8;

impl fmt::Display for Instance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// Why an instance name is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InstanceError {
    /// The name is empty.
    Empty,
    /// The name is longer than [`Instance::NAME_BYTES_MAX`].
    TooLong {
        /// Its length in bytes of UTF-8.
        bytes: usize,
    },
    /// The name has a control character.
    Unprintable,
}

impl fmt::Display for InstanceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("accept instance name: it is empty"),
            Self::TooLong { bytes } => {
                write!(f, "accept instance name: {bytes} bytes exceed {}", Instance::NAME_BYTES_MAX)
            }
            Self::Unprintable => f.write_str("accept instance name: it has a control character"),
        }
    }
}

impl core::error::Error for InstanceError {}
