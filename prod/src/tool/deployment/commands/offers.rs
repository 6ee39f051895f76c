//! Asks the nodes of this folder which descriptions the other operators have applied. None of the answers is trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use zipnet_core::types::id::PeerId;
use zipnet_link::connection::offer::{Comparison, DESCRIPTION_LEN_MAX, Offer, PeerOffer};
use zipnet_link::control::KnownOffers;

use super::select;
use crate::error::{CliError, Context as _, bail};
use crate::terminal::one_line;
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::rules::description::{Description, file};
use crate::tool::deployment::rules::node::{Kind, Node};
use crate::tool::node::page;
use crate::tool::node::status::POLL;

/// An offer takes about two seconds from one operator's command to the other nodes.
const PATIENCE: Duration = Duration::from_secs(6);

const NO_ANSWER: &str = "no server or aggregator of this folder answers. It must run here, with release 0.1.4 or later, and \
                         only root can ask a service";
const NOT_LINKED: &str =
    "it is not linked with your node, runs release 0.1.3, or has not applied a description since";

/// What the running nodes of this folder know together.
#[derive(Default)]
struct Answers {
    /// By folder: what each node that has answered offers itself.
    own: BTreeMap<String, Option<Offer>>,
    peers: BTreeMap<PeerId, PeerOffer>,
}

/// The description that a server offers.
pub(super) struct Offered {
    pub(super) text: String,
    pub(super) description: Description,
    /// Says whose it is.
    pub(super) origin: String,
}

impl Answers {
    async fn ask(deployment: &Deployment) -> Self {
        let mut answers = Self::default();
        for folder in deployment.folders.iter().filter(|folder| folder.kind <= Kind::Aggregator) {
            let Some(site) = Site::find(&deployment.files, folder) else { continue };
            let state = deployment.files.root().join(site.state);
            let Ok(KnownOffers { own, peers }) = page(&state, "/offers").await else { continue };

            answers.own.insert(folder.name.clone(), own);
            for (peer, new) in peers {
                let rank = |known: &PeerOffer| (known.is_current, known.offer.is_some());
                if answers.peers.get(&peer).is_none_or(|known| rank(known) < rank(&new)) {
                    answers.peers.insert(peer, new);
                }
            }
        }
        answers
    }

    /// A peer's last offer and whether that is current, or why there is none.
    fn of(&self, peer: PeerId) -> Result<(&Offer, bool), &'static str> {
        if self.own.is_empty() {
            return Err(NO_ANSWER);
        }
        let known = self.peers.get(&peer).ok_or("your running node does not list it yet")?;
        Ok((known.offer.as_ref().ok_or(NOT_LINKED)?, known.is_current))
    }
}

/// Adds to the report how each server and aggregator of another folder compares with this one.
pub(super) async fn compare(deployment: &mut Deployment) {
    let has = |kind| deployment.active(kind).next().is_some();
    if !deployment.is_independent() || ![Kind::Server, Kind::Aggregator, Kind::Relay].into_iter().any(has) {
        return;
    }
    // Only a server is linked with the aggregators.
    let last_kind = if has(Kind::Server) { Kind::Aggregator } else { Kind::Server };
    let is_other = |node: &&Node| node.kind <= last_kind && deployment.folder(node.peer).is_none();
    let others = Vec::from_iter(deployment.next.nodes.iter().filter(is_other).cloned());

    let answers = Answers::ask(deployment).await;
    let applied = deployment.applied.revision().digest;
    for (folder, own) in &answers.own {
        if own.as_ref().is_none_or(|offer| offer.revision.digest != applied) {
            let note = "does not tell the other nodes of this description yet: run apply, with --install for a service";
            deployment.report.note(folder, note);
        }
    }

    for node in others {
        let difference = difference(&deployment.next, &node, &answers);
        let agrees = difference.is_none();
        let state = difference.unwrap_or_else(|| "the same description".to_owned());
        deployment.report.peer(&node.name, state, agrees);
    }
}

/// `None` only if the node has said over its present link that it has the same description.
fn difference(own: &Description, node: &Node, answers: &Answers) -> Option<String> {
    let (offer, is_current) = match answers.of(node.peer) {
        Ok(answer) => answer,
        Err(reason) => return Some(format!("unknown, because {reason}")),
    };
    let Comparison { is_ahead, is_behind } = match &offer.description {
        None => own.revision().compare_peer(offer.revision),
        Some(text) => match Description::parse(text).and_then(|theirs| own.compare_peer(&theirs)) {
            Ok(comparison) => comparison,
            Err(reason) => {
                return Some(format!("offers an unusable description: {}", one_line(&reason.to_string())));
            }
        },
    };

    let mut parts = Vec::new();
    if is_ahead && offer.description.is_some() {
        parts.push(format!("offers a change that this folder lacks: see apply --from {}", node.name));
    } else if is_ahead {
        parts.push(format!(
            "says that it has a change that this folder lacks: ask its operator for {}",
            file::NAME
        ));
    }
    if !is_current {
        parts.push(format!("unknown at present, because {NOT_LINKED}"));
    } else if is_behind {
        parts.push("lacks a change that this folder has".to_owned());
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// The description that the named server offers. It waits briefly for one that has a change, which may be on its way.
pub(super) async fn fetch(deployment: &Deployment, written: &str) -> Result<Offered, CliError> {
    let (server, origin) = find_server(deployment, written)?;
    let name = deployment.name(server);
    let deadline = Instant::now() + PATIENCE;
    loop {
        let answers = Answers::ask(deployment).await;
        let is_last_try = answers.own.is_empty() || Instant::now() >= deadline;

        match read(&deployment.next, &answers, server) {
            Ok((offered, has_change)) if has_change || is_last_try => {
                return Ok(Offered { origin, ..offered });
            }
            Err(reason) if is_last_try => {
                let advice =
                    format!("name another server that has the change, or get {} as a file", file::NAME);
                return Err(reason)
                    .context(format!("failed to get the description of {name}"))
                    .advice(advice);
            }
            Ok(_) | Err(_) => tokio::time::sleep(POLL).await,
        }
    }
}

/// Also returns whether the offer has a change that `own` lacks.
fn read(own: &Description, answers: &Answers, server: PeerId) -> Result<(Offered, bool), CliError> {
    let (offer, is_current) = answers.of(server)?;
    let Some(text) = offer.description.clone() else {
        bail!("it has more than the {DESCRIPTION_LEN_MAX} bytes that a server offers");
    };
    let description = Description::parse(&text).map_err(|reason| one_line(&reason.to_string()))?;
    let has_change = own.compare_peer(&description).map_err(|reason| one_line(&reason.to_string()))?.is_ahead;
    if !has_change && !is_current {
        bail!("{NOT_LINKED}");
    }
    Ok((Offered { text, description, origin: String::new() }, has_change))
}

/// The server with this name, and whose it is. Both come from the applied description, and never from an offer.
fn find_server(deployment: &Deployment, written: &str) -> Result<(PeerId, String), CliError> {
    let select::Selected { name, kind, peer, .. } = select::find(deployment, written)?;
    let (Kind::Server, Some(server)) = (kind, peer) else {
        bail!(
            "{name} is not a server. Only servers offer a description, because only their operators can be verified"
        );
    };
    if deployment.folder(server).is_some() {
        bail!("{name} is this folder's own server: name that of the operator who has made the change");
    }

    let applied = &deployment.applied;
    let statements = applied.descriptor.operators.statements().chain(applied.planned.statements());
    let naming = statements.filter(|statement| statement.declares.servers.contains(&server));
    let operators = BTreeSet::from_iter(naming.map(|statement| statement.operator));
    if operators.is_empty() {
        bail!("no operator's statement in this folder names {name}");
    }

    let mut lines = vec![format!("This is offered by {name}."), format!("  server:   {server}")];
    lines.extend(operators.iter().map(|key| format!("  operator: {key}")));
    if !applied.pins().contains(&server) {
        lines.push("That server is being replaced. If its key was stolen, do not apply this.".to_owned());
    }
    Ok((server, lines.join("\n")))
}
