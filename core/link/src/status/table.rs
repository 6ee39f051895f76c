//! Renders a [`Status`] as the table that operators read.

use core::fmt;
use std::io::Write as _;

use tabwriter::TabWriter;

use zipnet_core::types::id::Role;

use super::{EvidenceStatus, ServerStatus, Status};

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut row = |name: &str, value: &str| writeln!(f, "{name:<14}{value}");
        row("instance", &self.instance)?;
        if let Some(code) = self.parameters.code() {
            let (rows, longest) = (code.row_bytes(), code.max_message_bytes());
            row("layout", &format!("coded, {rows}-byte rows, messages of up to {longest} bytes"))?;
        }
        row("node", &format!("{} {}", self.role, self.peer))?;
        row("ready", if self.ready { "yes" } else { "no" })?;
        // Only servers know the leader.
        if self.role == Role::Server.name() {
            row("leader", self.leader.as_deref().unwrap_or("none"))?;
        }
        row("aggregator", self.aggregator.as_deref().unwrap_or("none"))?;
        if let (Some(route), Some(round_trip)) = (&self.route, self.round_trip_ms) {
            row("route", &format!("{route}, with a round trip of {round_trip} ms"))?;
        }
        // A client knows neither the number of clients nor the participant floor.
        if self.role == Role::Server.name() || self.role == Role::Aggregator.name() {
            let floor = self.floor_in_words().map(|floor| format!(" ({floor})")).unwrap_or_default();
            row("clients", &format!("{}{floor}", self.clients))?;
        }
        if !self.refusals.is_empty() {
            let short = |server: &str| server.get(..10).unwrap_or(server).to_owned();
            let by = self.refusals.iter().map(|(server, clients)| format!("{clients} by {}", short(server)));
            row("refused", &by.collect::<Vec<_>>().join(", "))?;
        }
        let open = match (self.open_round, &self.awaits) {
            (Some(round), Some(awaits)) => format!("r{round}, {awaits}"),
            _ => "none".to_owned(),
        };
        row("open round", &open)?;
        let last = match (self.finalized_round, self.finalized_participants, self.finalized_age_s) {
            (Some(round), Some(participants), Some(age)) => {
                format!("r{round}, {participants} participants, {age} s ago")
            }
            _ => "none since this node started".to_owned(),
        };
        row("last round", &last)?;
        if let Some(history) = &self.history {
            row("history", &history.summary())?;
        }
        if !self.servers.is_empty() {
            write!(f, "\n{}", server_table(&self.servers, |server| &server.server))?;
        }
        if !self.evidence.is_empty() {
            writeln!(f)?;
        }
        for EvidenceStatus { peer, release, tcb_status, refusal, .. } in &self.evidence {
            let peer = peer.get(..10).unwrap_or(peer);
            match (release, tcb_status) {
                (Some(release), Some(status)) => writeln!(f, "evidence: {peer} runs {release}, {status}")?,
                _ => writeln!(f, "evidence: {peer} is refused: {refusal}")?,
            }
        }
        writeln!(f, "\nanonymity: {}", self.anonymity)?;
        for (title, matters) in [("not ready", &self.causes), ("note", &self.notes)] {
            if !matters.is_empty() {
                writeln!(f)?;
            }
            for matter in matters {
                writeln!(f, "{title}: {matter}")?;
            }
        }
        Ok(())
    }
}

/// The servers with their votes, each under the id that `id` chooses.
pub fn server_table(servers: &[ServerStatus], id: impl Fn(&ServerStatus) -> &str) -> String {
    let yes = |yes| if yes { "yes" } else { "no" };
    let rows = servers.iter().map(|server| {
        let leads = if server.leader { "leads" } else { "" };
        [id(server), &server.vote, &server.standing, yes(server.linked), yes(server.in_roster), leads]
            .join("\t")
    });
    aligned("server\tvote\tstanding\tlinked\troster\t", rows)
}

/// Aligns lines whose cells are separated by tabs.
pub fn aligned(heading: &str, rows: impl Iterator<Item = String>) -> String {
    let mut table = TabWriter::new(Vec::new());
    for row in [heading.to_owned()].into_iter().chain(rows) {
        writeln!(table, "{row}").expect("writing to memory does not fail");
    }
    let bytes = table.into_inner().expect("writing to memory does not fail");
    String::from_utf8_lossy(&bytes).lines().map(|line| format!("{}\n", line.trim_end())).collect()
}
