//! The part of a [`Site`](super::Site) that is [`Queries`].

use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_link::status::Status;
use zipnet_scenarios_format::words;

use super::cast::NodeId;
use super::{Foreseen, Judged, Later, NO_READERS, Refusal};

/// Asks the nodes, and inspects their disks.
#[expect(async_fn_in_trait, reason = "a run is one thread, so its futures need not be `Send`")]
pub trait Queries {
    /// How many logs an archive holds, if a reader with these pins can read all of it offline.
    ///
    /// # Errors
    /// Its first flaw, in words that follow its name.
    fn verify_archive(&self, _: NodeId, _pins: &[NodeId]) -> Result<u64, String> {
        Err("is not a simulated archive".to_owned())
    }

    /// The saved positions of an archive or a resuming reader, with its current log last.
    ///
    /// # Errors
    /// Why there are none.
    fn positions(&self, _: NodeId) -> Result<Vec<(LogId, Round, Digest)>, Refusal> {
        Err(Refusal(NO_READERS.to_owned()))
    }

    /// How many gaps a reader has reported, if it has caught up.
    ///
    /// # Errors
    /// How far it is, in words that follow its name.
    fn caught_up(&self, _: NodeId) -> Result<u64, String> {
        Err("is not a simulated reader".to_owned())
    }

    /// Records everything ever written to the disk of a machine, for [`Queries::scan_for_keys`].
    fn keep_history(&mut self, node: NodeId);

    /// The status of a node. None if it does not respond.
    async fn status(&self, node: NodeId) -> Option<Status>;

    /// A description that one of these running nodes should never have got. `None` also if the nodes make no offers.
    async fn find_forbidden_offer(&self, _honest: &[NodeId]) -> Option<String> {
        None
    }

    /// How the notes of these running nodes differ from what their operators have applied.
    async fn find_wrong_offer_note(&self, _honest: &[NodeId]) -> Option<String> {
        None
    }

    /// Whether a node reports that it is ready, and the accompanying text.
    ///
    /// # Errors
    /// The node's error response.
    async fn readiness(&self, node: NodeId) -> Result<(bool, String), String>;

    /// A server's prediction of the effect of a step.
    ///
    /// # Errors
    /// The server's error response.
    async fn plan(&self, node: NodeId, step: words::Plan, server: PeerId) -> Result<Foreseen, String>;

    /// The group of a server, as text.
    async fn group(&self, node: NodeId) -> Option<String>;

    /// A metric in thousandths, summed over its labels.
    fn metric(&self, node: NodeId, name: &str) -> Option<u64>;

    /// What is left in the state folder of a node, if anything is.
    ///
    /// # Errors
    /// If that cannot be determined.
    fn left_on_disk(&self, node: NodeId) -> Result<Option<String>, String>;

    /// Scans the current and past disk contents of a machine for round keys.
    fn scan_for_keys(&self, node: NodeId) -> Later<Judged>;
}
