//! The observations of [`Seen::Answer`](super::Seen::Answer).

use zipnet_core::machine::RequestId;
use zipnet_link::control::Fate;
use zipnet_link::status::View;

/// What the node answers to an operator or a publisher.
#[derive(Clone, Copy, Debug)]
pub enum Answer<'a> {
    /// A server's gauge was read, and its state was queried at the same time.
    Gauge {
        /// The name of the gauge.
        name: &'static str,
        /// The value of the gauge.
        shown: u64,
        /// The value according to the server's state.
        held: u64,
    },
    /// The node's metrics, as Prometheus would get them now.
    Scraped(&'a str),
    /// The node has answered a request for its status.
    Status(&'a View),
    /// The node has given an impossible answer to an operator's query. The text describes it.
    Impossible(&'static str),
    /// The publisher of an accepted message has got its receipt.
    Receipt {
        /// The message.
        request: RequestId,
        /// Its outcome and the number of participants, or `None` if the receipt says that the process has ended.
        got: Option<(Fate, Option<u32>)>,
    },
}
