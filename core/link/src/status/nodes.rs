//! The table of `zipnet nodes`: one row for each server, aggregator and relay. A row combines what the queried node
//! knows with what the listed node reports about itself.

use core::fmt;

use serde::{Deserialize, Serialize};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::fact::Name;

use super::view::View;
use crate::connection::frame::Vitals;
use crate::connection::transport::Address;

/// The table of all nodes. Field names are an interface for scripts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Nodes {
    /// The servers in the order of their peer ids, then the aggregator. A server adds the standbys, and an aggregator
    /// its relays.
    pub nodes: Vec<NodeStatus>,
    /// Whether every linked node that was asked has answered.
    pub complete: bool,
    /// On a server: the listed clients that the aggregator claims to be absent. There are at most 64.
    pub absent_clients: Vec<PeerId>,
}

/// One node. Build, index and uptime are its own claims; they are missing if it is not linked, or of release 8f9bb1c.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeStatus {
    /// The node's full peer id.
    pub peer: String,
    /// `server`, `aggregator`, `standby` or `relay`.
    pub role: Name,
    /// Whether the node is the leader.
    pub leader: bool,
    /// Whether the node is the queried one, or is linked with it.
    pub linked: bool,
    /// The address at which the node is dialed.
    pub address: Option<String>,
    /// Its version and commit.
    pub build: Option<String>,
    /// The last entry of the log that it has applied.
    pub log_index: Option<u64>,
    /// How many entries the node is behind the furthest server.
    pub lag: Option<u64>,
    /// Seconds since its start.
    pub uptime_s: Option<u64>,
}

impl NodeStatus {
    /// The headings of [`NodeStatus::cells`].
    pub const COLUMNS: [&str; 7] = ["node", "role", "address", "build", "index", "lag", "uptime"];

    /// The row of one node. `newest` is the highest applied index that any server has reported.
    #[must_use]
    pub fn of(
        view: &View,
        peer: PeerId,
        role: Role,
        address: Option<Address>,
        vitals: Option<&Vitals>,
        newest: Option<u64>,
    ) -> Self {
        let log_index = vitals.and_then(|vitals| vitals.applied);
        let relay = view.relays().iter().find(|(relay, _)| *relay == peer);
        Self {
            peer: peer.to_string(),
            role: Name::Borrowed(match relay {
                Some(_) => "relay",
                None if view.standbys().contains(&peer) => "standby",
                None => role.name(),
            }),
            leader: view.leader() == Some(peer),
            linked: view.reaches(&peer) || relay.is_some_and(|(_, clients)| clients.is_some()),
            address: address.map(|address| address.0),
            build: vitals.map(|vitals| vitals.build.clone()).filter(|build| !build.is_empty()),
            log_index,
            lag: newest.zip(log_index).map(|(newest, own)| newest.saturating_sub(own)),
            uptime_s: vitals.map(|vitals| vitals.uptime_s),
        }
    }

    /// The cells of the printed row. Text that a peer has chosen is escaped for terminals.
    #[must_use]
    pub fn cells(&self) -> [String; 7] {
        let text = |text: &Option<String>| text.as_deref().unwrap_or("-").escape_debug().to_string();
        let number = |number: Option<u64>| text(&number.map(|number| number.to_string()));
        [
            self.peer.chars().take(10).collect(),
            if self.leader { "leader" } else { &self.role }.to_owned(),
            text(&self.address),
            text(&self.build),
            number(self.log_index),
            number(self.lag),
            if self.linked { text(&self.uptime_s.map(uptime)) } else { "no link".to_owned() },
        ]
    }
}

/// The two largest units, like `3h05m`.
fn uptime(seconds: u64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3_600, seconds / 86_400);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{seconds}s"),
        (0, 0, _) => format!("{minutes}m{:02}s", seconds % 60),
        (0, ..) => format!("{hours}h{:02}m", minutes % 60),
        _ => format!("{days}d{:02}h", hours % 24),
    }
}

impl fmt::Display for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.nodes.iter().map(|node| node.cells().join("\t"));
        f.write_str(&super::aligned(&NodeStatus::COLUMNS.join("\t"), rows))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::sample::{self, edit, parts};

    #[test]
    fn the_table_shows_lag_and_missing_links_and_escapes_what_peers_wrote() {
        let [me, behind, away] = [1, 2, 3].map(|number| PeerId([number; 32]));
        let view = edit!(
            sample::lonely("", PeerId::default(), Role::Server),
            common.me = me,
            consensus.leader = Some(me),
            linked = [behind].into()
        );
        let row = |peer, address: &str, vitals: Option<Vitals>| {
            NodeStatus::of(
                &view,
                peer,
                Role::Server,
                Some(Address(address.to_owned())),
                vitals.as_ref(),
                Some(120),
            )
        };
        let nodes = vec![
            row(me, "10.0.0.1:4100", Some(Vitals::new("0.1.0+8f9bb1c", 93_784, Some(120)))),
            row(behind, "\u{1b}[2J:1", Some(Vitals::new("0.1.0", 65, Some(97)))),
            row(away, "10.0.0.3:4100", None),
        ];
        assert_eq!(
            Nodes { nodes, complete: true, ..Nodes::default() }.to_string(),
            "node        role    address        build          index  lag  uptime\n\
             0101010101  leader  10.0.0.1:4100  0.1.0+8f9bb1c  120    0    1d02h\n\
             0202020202  server  \\u{1b}[2J:1    0.1.0          97     23   1m05s\n\
             0303030303  server  10.0.0.3:4100  -              -      -    no link\n"
        );
    }
}
