//! The steps of an independent operator or member: only what its own folder has to do.

use std::path::Path;

use zipnet_core::types::id::PeerId;

use super::{DESCRIPTION, Words, plain};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::{Effect, Step};
use crate::shell::word;

pub(super) struct Own<'a> {
    pub(super) deployment: &'a Deployment,
    pub(super) steps: &'a [Step],
    /// The kinds of nodes that this command installs.
    pub(super) installed: &'a [Kind],
}

impl Own<'_> {
    pub(super) fn words(&self) -> Vec<Words> {
        let (mut all, mut awaited, mut has_published) = (Vec::new(), Vec::new(), false);
        let is_installed = !self.installed.is_empty();
        let mut share =
            if self.is_author() { self.deployment.offer(self.steps, is_installed) } else { Vec::new() };
        for step in self.steps {
            if has_published && self.is_resumed(step) {
                continue;
            }
            let (own, others) = (self.part(step), self.part_of_others(step));
            if !own.is_empty() && !awaited.is_empty() && self.waits(step) {
                let condition = std::mem::take(&mut awaited).join(", and ");
                all.extend(plain(format!(
                    "Wait until {condition}. `zipnet deployment check` shows who has applied the change."
                )));
            }
            if !own.is_empty() && matches!(step, Step::Publish(_) | Step::Sign(_)) {
                has_published = true;
                // Signing is a further change, which the command passes on. It knows nothing of a new fingerprint.
                share.retain(|_| matches!(step, Step::Publish(_)) || self.steps.contains(&Step::Announce));
            }
            all.extend(own);
            if others.is_some() || matches!(step, Step::StopAll | Step::Approve(_)) {
                all.append(&mut share);
            }
            awaited.extend(others);
        }
        [all, share].concat()
    }

    fn is_author(&self) -> bool {
        self.steps.contains(&Step::Share)
    }

    /// Whether `zipnet deployment publish` does this step, or prints it.
    fn is_resumed(&self, step: &Step) -> bool {
        match step {
            Step::Remove(peer) => self.deployment.next.kind_of(*peer) == Some(Kind::Server),
            _ => matches!(
                step,
                Step::Publish(_) | Step::Retire(_) | Step::Update { effect: Effect::Reload, .. }
            ),
        }
    }

    /// Whether this folder's part must follow the earlier steps of others.
    fn waits(&self, step: &Step) -> bool {
        match step {
            _ if self.deployment.is_member() => false,
            Step::Start(kind, _) => *kind == Kind::Server,
            Step::Update { effect, .. } => *effect == Effect::Restart,
            _ => matches!(
                step,
                Step::StartAll
                    | Step::SignHistory
                    | Step::Stop(..)
                    | Step::Retire(_)
                    | Step::Publish(_)
                    | Step::Remove(_)
            ),
        }
    }

    fn part(&self, step: &Step) -> Vec<Words> {
        let deployment = self.deployment;
        let servers = || deployment.active(Kind::Server);
        let common = |is_own: bool| if is_own { deployment.words(step, false, false) } else { Vec::new() };
        let on_servers = |text: String, command: String| {
            let line =
                |server| format!("zipnet {command} \\\n  --state-dir {}", word(&self.site(server).state));
            Vec::from_iter(servers().map(|server| (text.clone(), line(server))))
        };
        match step {
            Step::Share => Vec::new(),
            Step::StopAll | Step::StartAll => common(true),
            Step::Update { kind: Kind::Client, .. }
                if self.is_author() && !deployment.is_member() && !self.steps.contains(&Step::Announce) =>
            {
                let text = format!(
                    "Give {DESCRIPTION} to the members with a deployment folder, and tell all members any new setting."
                );
                [self.update_all(step), plain(text)].concat()
            }
            Step::Update { .. } => self.update_all(step),
            Step::Move(peer) => {
                Vec::from_iter(deployment.folder(*peer).and_then(|folder| self.update(folder, true)))
            }
            Step::Start(..) if self.is_author() => common(true),
            Step::Start(_, peers) => {
                deployment.folders_of(peers).into_iter().flat_map(|folder| deployment.start(folder)).collect()
            }
            Step::Stop(_, peers) => self.retire(peers),
            Step::Retire(server) => self.retire(&[*server]),
            Step::StartArchive(url) | Step::StopArchive(url) => {
                common(self.is_author() || deployment.folders.iter().any(|folder| folder.url() == Some(url)))
            }
            Step::SignHistory => common(!deployment.signed.is_empty()),
            Step::Sign(key) => common(deployment.acts_for(*key)),
            Step::Publish(key) => Vec::from_iter(deployment.acts_for(*key).then(|| {
                let published = deployment.next.descriptor.operators.servers_of(key);
                let (why, flag) = if deployment.next.planned.servers_of(key).is_subset(&published) {
                    ("", "")
                } else {
                    (
                        " KEY is your key file, which signs your history for members who are away.",
                        " --key KEY",
                    )
                };
                let text = format!("Publish your statement.{why} Then follow the steps that this prints:");
                (text, format!("zipnet deployment publish .{flag}"))
            })),
            Step::DeclareDead(server) => on_servers(
                format!(
                    "Report that {} is dead, unless it is retired already. If it still runs, rotate the \
                     committee secret instead, as docs/procedures/replace-an-operator.md describes:",
                    deployment.name(*server)
                ),
                format!("retire --dead {}", server.short()),
            ),
            Step::Approve(successor) => on_servers(
                "If `zipnet status` shows that the removed aggregator is in use, approve the next one:"
                    .to_owned(),
                format!("approve \\\n  {successor}"),
            ),
            Step::Remove(peer) => {
                let operator = deployment.next.node(*peer).and_then(|node| node.operator);
                let is_own = self.is_author() || operator.is_some_and(|key| deployment.acts_for(key));
                // Every other folder removes a replaced server by itself.
                let is_automatic = deployment.next.replaced_servers().contains(peer);
                common(deployment.folder(*peer).is_some() || is_own && !is_automatic)
            }
            Step::Count(_) => common(true),
            Step::Announce => common(self.is_author() || servers().next().is_some()),
        }
    }

    /// What other operators have to do in this step, as a condition.
    fn part_of_others(&self, step: &Step) -> Option<String> {
        let deployment = self.deployment;
        let (peers, state) = match step {
            Step::Update { kind, .. } => {
                let peers = deployment.next.of_kind(*kind).map(|node| node.peer);
                let starts = |peer| {
                    self.steps.iter().any(|it| matches!(it, Step::Start(_, new) if new.contains(&peer)))
                };
                (
                    peers.filter(|peer| deployment.applied.node(*peer).is_some() && !starts(*peer)).collect(),
                    "updated",
                )
            }
            Step::Start(kind, peers) if *kind != Kind::Client => (peers.clone(), "started"),
            Step::Stop(Kind::Relay, peers) => (peers.clone(), "stopped"),
            Step::Move(peer) => (vec![*peer], "moved"),
            Step::Retire(server) => (vec![*server], "retired"),
            _ => return None,
        };
        let others = Vec::from_iter(peers.into_iter().filter(|peer| deployment.folder(*peer).is_none()));
        let verb = if others.len() == 1 { "is" } else { "are" };
        (!others.is_empty()).then(|| format!("{} {verb} {state}", deployment.names(&others)))
    }

    fn site(&self, folder: &NodeFolder) -> Site {
        Site::find(&self.deployment.files, folder)
            .unwrap_or_else(|| Site::service(self.deployment.host(), self.deployment.next.instance()))
    }

    fn update_all(&self, step: &Step) -> Vec<Words> {
        let Step::Update { kind, effect } = step else { return Vec::new() };
        let has_moved =
            |folder: &NodeFolder| folder.peer.is_some_and(|peer| self.steps.contains(&Step::Move(peer)));
        let folders = self.deployment.active(*kind).filter(|folder| !has_moved(folder));
        folders.filter_map(|folder| self.update(folder, *effect == Effect::Restart)).collect()
    }

    /// `None` if the node has its files, and needs no restart.
    fn update(&self, folder: &NodeFolder, restarts: bool) -> Option<Words> {
        let (Site { service, state }, kind) = (self.site(folder), folder.kind);
        let (name, state, unit) = (word(Path::new(&folder.name)), word(&state), kind.unit());
        let installs = service.is_some() && !self.installed.contains(&kind);
        let mut commands = Vec::from_iter(installs.then(|| format!("zipnet deployment install {name}")));
        if !restarts {
            return commands.pop().map(|command| (format!("Update your {}, as root:", kind.name()), command));
        }
        commands.extend(match service {
            Some(service) => Some(format!("systemctl restart zipnet-{unit}@{service}")),
            None if kind == Kind::Archive => None,
            None => Some(format!(
                "zipnet stop --wait --state-dir {state}\n(cd {name} && zipnet-{unit} --config node.env) &"
            )),
        });
        commands.extend((kind == Kind::Server).then(|| format!("zipnet wait leader --state-dir {state}")));
        let when = match kind {
            Kind::Server => ", but not while another one restarts",
            Kind::Aggregator if self.deployment.next.of_kind(kind).count() > 1 => {
                ". The one in use comes last"
            }
            _ => "",
        };
        Some((format!("Restart your {}{when}.", kind.name()), commands.join("\n")))
    }

    /// A step for each of these nodes whose folder is here.
    fn retire(&self, peers: &[PeerId]) -> Vec<Words> {
        let folders = self.deployment.folders_of(peers);
        let local = Vec::from_iter(folders.iter().filter_map(|folder| folder.peer));
        let step = |(folder, name): (&NodeFolder, String)| {
            let text = format!("Retire {name}. This deletes its state and its secrets:");
            (text, format!("zipnet deployment retire . {}", word(Path::new(&folder.name))))
        };
        folders.into_iter().zip(self.deployment.labels(&local)).map(step).collect()
    }
}
