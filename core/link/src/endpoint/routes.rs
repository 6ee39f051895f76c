//! Which route a client or reader dials, and when it leaves one.
//!
//! A route is judged by its results, and is never probed: a handshake says nothing about what follows it. Every decision
//! depends on time, the network and public records alone, and never on whether a member writes.
//!
//! - `choice`: the verdicts on the routes, and the back-off between changes

mod choice;

use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use openraft_rt::AsyncRuntime;
use zipnet_core::checks::{Check, Checks as _};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;

pub(super) use self::choice::RouteChoice;
use super::Endpoint;
use super::driver::Driver;
use super::inbox::LoopEvent;
use crate::connection::admit::ConnectionId;
use crate::connection::frame::{Farewell, Stage};
use crate::connection::route::Route;
use crate::connection::transport::{Address, Connection as _, Link, LinkError};
use crate::event::Event;
use crate::host::{Conn, Host};

/// How long a dial tries only UDP.
const UDP_HEAD_START: Duration = Duration::from_secs(1);

type Dialled<H> = Result<Conn<H>, LinkError>;

impl<H: Host> Endpoint<H> {
    /// Whether this node can choose between UDP and TCP.
    pub(crate) fn has_two_routes(&self) -> bool {
        self.own.role == Role::Client && self.host.link().can_fall_back()
    }

    /// Whether the back-off allows [`Self::leave_route`].
    pub(crate) fn may_leave_route(&self, now: Time) -> bool {
        self.routes.may_change(now) && self.host.checks().enforce(Check::RouteJudged)
    }

    /// Closes all connections on a route on which rounds fail, and dials again.
    pub(crate) fn leave_route(&mut self, driver: &mut dyn Driver<H>, route: Route, now: Time) {
        self.routes.change(now, route);
        self.warn_of_route(route, "this client has missed several rounds in a row");

        let on_route = self.links.iter().filter(|(_, entry)| entry.connection.route() == route);
        for id in Vec::from_iter(on_route.map(|(id, _)| id)) {
            self.closed(driver, id, Some(Farewell::Spare));
        }
        self.dial(driver, now);
    }

    /// Notes that a connection has broken, was closed by its peer, or has brought no hello in time.
    pub(super) fn note_loss(&mut self, id: ConnectionId) {
        let now = self.host.now();
        let Some(entry) = self.links.get(id) else { return };
        // A refusal or a suspension says nothing about the network.
        if !self.has_two_routes() || entry.stage() == Stage::Refused || self.is_resuming(now) {
            return;
        }
        if entry.farewell.is_some() {
            return self.routes.note_farewell();
        }

        let route = entry.connection.route();
        let avoided_udp = self.routes.avoids_udp(now);
        self.routes.note_loss(now, route, entry.opened);
        if self.routes.avoids_udp(now) != avoided_udp {
            self.warn_of_route(route, "two connections in a row were lost early");
        }
    }

    /// Dials in the background, on the routes that this node has.
    pub(super) fn start_dial(&self, now: Time, address: Address, wanted: Vec<PeerId>) {
        let link = self.host.link().clone();
        let has_two_routes = self.has_two_routes();
        let avoids_udp = self.routes.avoids_udp(now);
        self.spawn(async move {
            let result = if !has_two_routes {
                link.dial_for(&address, &wanted).await
            } else if avoids_udp {
                dial_tcp_first::<H>(&link, &address, &wanted).await
            } else {
                dial_udp_first::<H>(&link, &address, &wanted).await
            };
            LoopEvent::Dialled { address, result }
        });
    }

    fn warn_of_route(&self, failed: Route, why: &str) {
        let next = if failed == Route::Udp { "TCP" } else { "UDP" };
        self.host.observe(Event::Warned(format!("trying {next} first, because {why} {failed}")));
    }
}

/// TCP joins in once UDP has failed or had its head start, and the first connection wins.
async fn dial_udp_first<H: Host>(link: &H::Link, address: &Address, wanted: &[PeerId]) -> Dialled<H> {
    let mut over_udp = pin!(link.dial_for(address, wanted));
    match select(over_udp.as_mut(), pin!(H::Runtime::sleep(UDP_HEAD_START))).await {
        Either::Left((Ok(connection), _)) => return Ok(connection),
        Either::Left((Err(_), _)) => return link.dial_over_tcp(address, wanted).await,
        Either::Right(_) => {}
    }

    match select(over_udp, pin!(link.dial_over_tcp(address, wanted))).await {
        Either::Left((Ok(connection), _)) | Either::Right((Ok(connection), _)) => Ok(connection),
        Either::Left((Err(_), over_tcp)) => over_tcp.await,
        Either::Right((Err(_), over_udp)) => over_udp.await,
    }
}

/// UDP waits until TCP has failed, because its handshake may pass and win a race.
async fn dial_tcp_first<H: Host>(link: &H::Link, address: &Address, wanted: &[PeerId]) -> Dialled<H> {
    match link.dial_over_tcp(address, wanted).await {
        Ok(connection) => Ok(connection),
        Err(_) => link.dial_for(address, wanted).await,
    }
}
