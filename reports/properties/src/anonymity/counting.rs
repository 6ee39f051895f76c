//! Checks which clients a server counts for its floor.
//!
//! It counts only those that its operator lists as counted or has accepted. An accepted client that has counted once
//! goes on counting for as long as it stays accepted, also after a restart or a lost disk.

use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::step::Step;
use zipnet_core::types::id::PeerId;

use crate::observation::{Seen, Setting};

#[derive(Debug, Default)]
pub(super) struct Counting(LiteMap<PeerId, Server>);

#[derive(Debug, Default)]
struct Server {
    /// The clients that the operator has let this process count. A list takes a moment to reach it.
    permitted: BTreeSet<PeerId>,
    /// The accepted clients on the operator's newest list.
    accepted: BTreeSet<PeerId>,
    /// Those of them that the server has counted since their acceptance.
    counted: BTreeSet<PeerId>,
    /// What this process counts.
    in_force: BTreeSet<PeerId>,
}

impl Counting {
    pub(super) fn see(&mut self, peer: PeerId, seen: Seen<'_>) -> Result<(), String> {
        match seen {
            Seen::Setting(Setting::Config(config)) => {
                let server = self.0.entry(peer).or_default();
                server.permitted = config.allowed_clients.as_deref().cloned().unwrap_or_default();
                server.in_force.clear();
                server.accept(&config.accepted_clients);
            }
            Seen::Setting(Setting::AllowedClients(list)) => {
                self.0.entry(peer).or_default().permitted.extend(list)
            }
            Seen::Setting(Setting::AcceptedClients(list)) => self.0.entry(peer).or_default().accept(list),
            Seen::Step(Step::Allows(list)) => {
                return self.0.get_mut(&peer).map_or(Ok(()), |it| it.count(list));
            }
            _ => {}
        }
        Ok(())
    }

    /// The accepted clients that a server counts.
    pub(super) fn newcomers(&self, server: &PeerId) -> BTreeSet<PeerId> {
        self.0.get(server).map(|server| &server.accepted & &server.in_force).unwrap_or_default()
    }
}

impl Server {
    fn accept(&mut self, accepted: &BTreeSet<PeerId>) {
        self.permitted.extend(accepted);
        self.counted.retain(|client| accepted.contains(client));
        self.accepted.clone_from(accepted);
    }

    fn count(&mut self, list: &BTreeSet<PeerId>) -> Result<(), String> {
        if let Some(client) = list.difference(&self.permitted).next() {
            return Err(format!("counts {}, which its operator has not accepted", client.short()));
        }
        if let Some(client) = self.counted.difference(list).next() {
            return Err(format!("has lowered its floor, because it no longer counts {}", client.short()));
        }
        self.counted = &self.accepted & list;
        self.in_force.clone_from(list);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zipnet_core::types::id::Role;

    use super::*;
    use crate::sample::{configured, peer};

    #[test]
    fn only_an_accepted_client_comes_to_count_and_no_restart_ends_that() {
        let lists = [&["founder"][..], &["founder", "newcomer"], &["founder", "newcomer", "stranger"]];
        let [before, after, too_many] =
            lists.map(|names| BTreeSet::from_iter(names.iter().map(|name| peer(name))));
        let mut config = configured(Role::Server);
        config.allowed_clients = Some(Arc::new(before.clone()));
        config.accepted_clients = [peer("newcomer")].into();
        let mut counting = Counting::default();
        let mut see = |seen| counting.see(peer("server"), seen);

        see(Seen::Setting(Setting::Config(&config))).unwrap();
        see(Seen::Step(Step::Allows(&before))).unwrap();
        see(Seen::Step(Step::Allows(&after))).unwrap();
        assert!(see(Seen::Step(Step::Allows(&too_many))).unwrap_err().contains("has not accepted"));
        see(Seen::Setting(Setting::Config(&config))).unwrap();
        assert!(see(Seen::Step(Step::Allows(&before))).unwrap_err().contains("lowered its floor"));
    }
}
