//! The `access` property: no honest node of a private instance sends rounds or history to an unlisted id.
//!
//! A violation reveals that a stranger or a removed member can read.

use std::collections::BTreeSet;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;

use crate::audience::Audiences;
use crate::cluster::Cluster;
use crate::observation::{Seen, Subject};
use crate::property::Property;

/// What concerns the readers of a private instance.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    /// The node's operator gives it a client list with these members and readers.
    Lists(&'a BTreeSet<PeerId>),
    /// The node has read the oldest list that it was given and had not read.
    HasReloaded,
    /// A command on the node's machine reads under a temporary identity.
    Reads {
        /// That identity.
        reader: PeerId,
        /// The id of the secret that it was given.
        key: PeerId,
    },
    /// The node sends this peer something of a round, of who takes part, or of the history.
    Serves(PeerId),
}

/// Compares each receiver with what the operators have written.
///
/// A member or reader must be on the sender's own list. A server, aggregator or relay must have been named by another
/// node's operator, at any time.
#[derive(Debug, Default)]
pub(crate) struct Readership {
    audiences: Audiences,
    cases: u64,
}

impl Property for Readership {
    fn name(&self) -> &'static str {
        "access"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        self.audiences.see(subject, seen);
        if let Seen::Access(Access::Serves(receiver)) = seen
            && !subject.is_byzantine
        {
            self.cases += 1;
            if !self.audiences.may_serve(subject, receiver) {
                return Err(format!(
                    "{} sends rounds to {}, which it does not list",
                    subject.name,
                    receiver.short()
                ));
            }
        }
        Ok(())
    }

    fn needs_internals(&self) -> bool {
        true
    }

    fn cannot_tell(&self, cluster: &Cluster) -> Option<&'static str> {
        cluster.cannot_tell()
    }

    fn cases(&self) -> u64 {
        self.cases
    }
}
