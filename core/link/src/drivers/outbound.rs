//! The dialing rules and warnings that clients and readers share. Neither role accepts connections.

use std::time::Duration;

use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

use crate::connection::transport::Link as _;
use crate::endpoint::Endpoint;
use crate::endpoint::driver::{DialTargets, Peers};
use crate::event::Event;
use crate::host::Host;
use crate::status::{CONNECT_TIMEOUT, Diagnostic, PROXY_FAILED, connect_timeout};

/// Dials aggregators always, and servers only while the node `searches`. Otherwise every server would hold a link with
/// every client.
pub(crate) fn dial_targets<H: Host>(
    endpoint: &Endpoint<H>,
    driver: &dyn Peers<H>,
    searches: bool,
) -> DialTargets {
    DialTargets {
        servers: searches,
        expired: searches && !endpoint.has_trusted_server(driver),
        aggregators: true,
    }
}

/// Whether the node is linked with the `wanted` aggregator, or has an address for it that has not failed. Until a
/// header names an aggregator, any will do.
pub(crate) fn finds_aggregator<H: Host>(endpoint: &Endpoint<H>, wanted: Option<PeerId>) -> bool {
    let will_do = |peer: PeerId| wanted.is_none_or(|wanted| wanted == peer);
    let listed = endpoint.book.iter().filter(|entry| entry.role == Role::Aggregator && will_do(entry.peer));
    endpoint.links.peers(Role::Aggregator).any(will_do)
        || listed.filter_map(|entry| entry.address.as_ref()).any(|address| !endpoint.is_unanswered(address))
}

/// Asserts that a node asks servers for its aggregator exactly as long as it has to. It needs the `wanted` one or, for
/// `None`, any.
pub(crate) fn check_state_of_search<H: Host>(
    endpoint: &Endpoint<H>,
    driver: &dyn Peers<H>,
    wanted: Option<PeerId>,
) {
    let DialTargets { servers, expired, .. } = driver.dial_targets(endpoint);
    let is_wanted = |peer| wanted.is_none() || wanted == Some(peer);
    let is_linked = endpoint.links.peers(Role::Aggregator).any(is_wanted);
    let mut entries =
        endpoint.book.iter().filter(|entry| entry.role == Role::Aggregator && is_wanted(entry.peer));
    let can_dial = entries.any(|entry| entry.address.as_ref().is_some_and(|it| !endpoint.is_unanswered(it)));
    assert_eq!(
        servers,
        !is_linked && !can_dial,
        "servers are dialled although the aggregator is reachable, or the reverse"
    );
    assert_eq!(
        expired,
        servers && !endpoint.has_trusted_server(driver),
        "expired addresses are dialled although they are not the last resort, or the reverse"
    );
}

/// Warns once per outage that the instance does not answer, and once about the role's unsafe setting.
#[derive(Debug)]
pub(crate) struct Warnings {
    /// By [`Endpoint::running_time`]. `None` while the node is connected.
    disconnected_at: Option<Time>,
    is_outage_logged: bool,
    is_setting_logged: bool,
}

impl Warnings {
    pub(crate) const fn new(now: Time) -> Self {
        Self { disconnected_at: Some(now), is_outage_logged: false, is_setting_logged: false }
    }

    pub(crate) fn disconnected_for<H: Host>(&self, endpoint: &Endpoint<H>, now: Time) -> Duration {
        self.disconnected_at.map_or(Duration::ZERO, |at| endpoint.running_time(now).since(at))
    }

    /// The node counts as connected while the peer that it needs `answers` and it `is_enrolled`, which a reader always
    /// is.
    pub(crate) fn check_connection<H: Host>(
        &mut self,
        endpoint: &Endpoint<H>,
        now: Time,
        answers: bool,
        is_enrolled: bool,
    ) {
        let now = endpoint.running_time(now);
        if answers && is_enrolled {
            (self.disconnected_at, self.is_outage_logged) = (None, false);
        } else if now.since(*self.disconnected_at.get_or_insert(now)) >= CONNECT_TIMEOUT
            && !self.is_outage_logged
        {
            self.is_outage_logged = true;
            let proxy_failure =
                endpoint.host.link().notes().into_iter().find(|note| note.name == PROXY_FAILED);
            endpoint.host.observe(Event::Warned(match proxy_failure {
                Some(note) if !answers => format!("ConnectTimeout: {}", note.text),
                Some(_) | None => connect_timeout(endpoint.config.instance.name(), answers),
            }));
        }
    }

    /// Asserts that housekeeping has noticed whether the node `is_connected` and `is_unsafe`.
    pub(crate) fn check_state<H: Host>(
        &self,
        endpoint: &Endpoint<H>,
        now: Time,
        is_connected: bool,
        is_unsafe: bool,
    ) {
        assert_eq!(
            self.disconnected_at.is_none(),
            is_connected,
            "the start or the end of an outage was missed"
        );
        let is_long = self.disconnected_for(endpoint, now) >= CONNECT_TIMEOUT;
        assert_eq!(self.is_outage_logged, is_long, "a long outage was not logged, or a short one was");
        assert!(self.is_setting_logged || !is_unsafe, "an unsafe setting was not logged");
    }

    pub(crate) fn check_setting(&mut self, host: &impl Host, note: Option<Diagnostic>) {
        if let Some(note) = note.filter(|_| !self.is_setting_logged) {
            self.is_setting_logged = true;
            host.observe(Event::Warned(note.text));
        }
    }
}
