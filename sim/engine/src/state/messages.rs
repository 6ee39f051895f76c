//! The messages that steps have given to clients.

use core::time::Duration;

use litemap::LiteMap;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_scenarios_format::Scenario;

use crate::observed::ObservedState;
use crate::site::cast::NodeId;

/// The last message that a step gave to each client.
#[derive(Debug, Default)]
pub(crate) struct Messages(LiteMap<NodeId, LastMessage>);

#[derive(Debug)]
struct LastMessage {
    message: SubmittedMessage,
    /// Whether it had its outcome before the last action other than `publish`.
    is_settled: bool,
}

/// A message that a client's process has accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SubmittedMessage {
    client: NodeId,
    process: u64,
    request: RequestId,
}

impl SubmittedMessage {
    /// A message that the client's current process has just accepted.
    pub(crate) fn new(observed: &ObservedState, client: NodeId, request: RequestId) -> Self {
        Self { client, process: observed.node(client).process(), request }
    }

    pub(crate) const fn client(&self) -> NodeId {
        self.client
    }

    pub(crate) fn outcome(&self, observed: &ObservedState) -> Option<Outcome> {
        observed.node(self.client).outcome(self.process, self.request)
    }
}

impl Messages {
    pub(crate) fn add(&mut self, message: SubmittedMessage) {
        self.0.insert(message.client, LastMessage { message, is_settled: false });
    }

    pub(crate) fn last_of(&self, client: NodeId) -> Option<&SubmittedMessage> {
        self.0.get(&client).map(|last| &last.message)
    }

    /// Records which messages have their outcomes, before an action other than `publish`.
    pub(crate) fn settle(&mut self, observed: &ObservedState) {
        for (_, last) in self.0.iter_mut() {
            last.is_settled = last.message.outcome(observed).is_some();
        }
    }

    /// Whether a client's last message had its outcome at the last [`Self::settle`].
    pub(crate) fn is_settled(&self, client: NodeId) -> bool {
        self.0.get(&client).is_some_and(|last| last.is_settled)
    }
}

/// The default deadline of a message, if clients send like `zipnet join`.
pub(crate) fn join_deadline(scenario: &Scenario) -> Option<Duration> {
    Some(scenario.recommended.as_ref()?.send_as_join?.duration())
}
