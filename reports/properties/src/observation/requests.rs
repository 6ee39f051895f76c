//! The observations of [`Seen::Request`](super::Seen::Request).

use core::time::Duration;

use zipnet_core::machine::RequestId;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;

/// What an operator or a publisher asks of the node.
#[derive(Clone, Copy, Debug)]
pub enum Request<'a> {
    /// An operator has signed this statement.
    Statement(&'a Statement),
    /// A server's operator approves this aggregator.
    Approve(PeerId),
    /// The operator of an [opaque](crate::Start::is_opaque) server changes the clients that it refuses.
    Refuse,
    /// The leader's operator asks it to hand over to another server.
    TransferLeadership,
    /// A publisher gives its client a message.
    Submit {
        /// The message.
        request: RequestId,
        /// How long it may wait.
        within: Option<Duration>,
    },
    /// The publisher withdraws this message.
    Withdraw(RequestId),
}
