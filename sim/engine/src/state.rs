//! What a run remembers about its own procedure. These types hold data, and neither wait nor control nodes.

pub(crate) use self::caveats::Caveats;
pub(crate) use self::machines::{Machine, Machines};
pub(crate) use self::messages::{Messages, SubmittedMessage, join_deadline};
pub(crate) use self::peer_lists::{PeerChange, PeerLists};
pub(crate) use self::progress::{Phase, Progress};

mod caveats;
mod exits;
mod initial;
mod machines;
mod messages;
mod peer_lists;
mod progress;
