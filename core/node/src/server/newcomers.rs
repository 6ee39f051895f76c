//! Counts the clients that the operator has accepted, once they take part.
//!
//! The state folder lists those that still wait, and a start counts every other accepted client. So a lost folder can
//! only raise the floor. For the same reason, a client counts only once that file no longer lists it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use zipnet_core::checks::Checks;
use zipnet_core::machine::Input;
use zipnet_core::server::Server;
use zipnet_core::step::Step;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::{Config, parse_peer_list};
use zipnet_link::event::Event;
use zipnet_link::host::{Host, lock};

use super::{ServerDriver, ServerEvent};
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::world::{Disk, on_disk};

/// The file of the accepted clients that do not count yet, with one peer id per line.
pub const FILE: &str = "newcomers";

#[derive(Debug, Default)]
pub(super) struct Newcomers {
    /// The accepted clients that do not count yet.
    waiting: BTreeSet<PeerId>,
    /// All clients that count.
    counted: Arc<BTreeSet<PeerId>>,
    /// What the file has, if that is known.
    saved: Option<BTreeSet<PeerId>>,
    is_saving: bool,
    has_failed: bool,
}

impl Newcomers {
    /// A file that is missing or damaged lists nobody.
    pub(super) async fn read<W: Observer, C: Checks>(host: &NodeHost<W, C>, config: &Config) -> Self {
        let accepted = &config.accepted_clients;
        if accepted.is_empty() {
            return Self::default();
        }
        let text = on_disk::<W, _>(host.world.disk().clone(), |disk| disk.read(FILE)).await.flatten();
        let saved = text.ok().flatten().and_then(|text| parse_peer_list(&text).ok());
        let counted = saved.as_ref().map_or_else(|| accepted.clone(), |waiting| accepted - waiting);
        Self { counted: Arc::new(counted), saved, ..Self::default() }
    }

    /// Gives a server the client list of its configuration, if there is one. An accepted client that counts goes on
    /// counting.
    pub(super) fn list_clients<W: Observer, C: Checks>(
        &mut self,
        host: &NodeHost<W, C>,
        config: &Config,
        server: &mut Server<C>,
    ) {
        let Some(listed) = &config.allowed_clients else { return };
        let earlier = &config.accepted_clients & &*self.counted;
        self.waiting = &config.accepted_clients - &earlier;
        self.counted = if earlier.is_empty() { Arc::clone(listed) } else { Arc::new(&earlier | &**listed) };

        let pending = &config.pending_clients - &earlier;
        host.follow(Step::Allows(&self.counted));
        host.follow(Step::Pending(&pending));
        server.list_clients(Arc::clone(&self.counted), &pending);
    }

    pub(super) fn counted(&self) -> &BTreeSet<PeerId> {
        &self.counted
    }

    /// Each accepted client, and whether it counts.
    pub(super) fn accepted(&self, config: &Config) -> BTreeMap<PeerId, bool> {
        config.accepted_clients.iter().map(|client| (*client, self.counted.contains(client))).collect()
    }
}

impl<W: Observer, C: Checks> ServerDriver<W, C> {
    /// Follows the client list of the node's configuration.
    pub(super) fn list_clients(&mut self, node: &Node<W, C>) {
        let mut member = lock(&self.member);
        self.newcomers.list_clients(&node.host, &node.config, &mut member.server);
        member.handle(Input::Tick);
    }

    /// Saves which clients must wait further, and then counts the others.
    pub(super) fn review_newcomers(&mut self, node: &Node<W, C>) {
        let newcomers = &mut self.newcomers;
        let is_unused = node.config.accepted_clients.is_empty() && newcomers.saved.is_none();
        if is_unused || newcomers.is_saving {
            return;
        }
        let active = lock(&self.member).server.active_pending_clients().collect();
        let staying = &newcomers.waiting - &active;

        if newcomers.saved.as_ref() != Some(&staying) {
            newcomers.is_saving = true;
            let disk = node.host.world.disk().clone();
            let text = String::from_iter(staying.iter().map(|client| format!("{client}\n")));
            self.mailbox.spawn(async move {
                let written = on_disk::<W, _>(disk, move |disk| disk.write(FILE, &text)).await.flatten();
                Some(ServerEvent::NewcomersSaved(written.map(|()| staying)))
            });
        } else if staying != newcomers.waiting {
            Arc::make_mut(&mut newcomers.counted).extend(newcomers.waiting.difference(&staying));
            self.list_clients(node);
        }
    }

    pub(super) fn newcomers_saved(&mut self, node: &Node<W, C>, result: io::Result<BTreeSet<PeerId>>) {
        let had_failed = core::mem::replace(&mut self.newcomers.has_failed, result.is_err());
        if !had_failed && let Err(reason) = &result {
            let text =
                format!("failed to save {FILE}: {reason}; accepted clients count only after a restart");
            node.host.observe(Event::Warned(text));
        }
        self.newcomers.saved = result.ok();
        self.newcomers.is_saving = false;
    }
}
