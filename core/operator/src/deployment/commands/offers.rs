//! Asks the nodes of this folder which descriptions the other operators have applied. None of the answers is trusted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_link::connection::offer::{
    self, Comparison, DESCRIPTION_LEN_MAX, Names, Offer, PeerOffer, Revision,
};
use zipnet_link::control::KnownOffers;

use super::select;
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::files::member_names;
use crate::deployment::files::report::Verdict;
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::names;
use crate::deployment::rules::node::{Kind, Node};
use crate::deployment::rules::offer::{NOT_LINKED, difference, examine};
use crate::error::{CliError, Context as _, bail};
use crate::node::Target;
use crate::node::status::POLL;
use crate::system::Host;
use crate::words::warn;
use crate::writes::Files;

/// An offer takes about two seconds from one operator's command to the other nodes.
const PATIENCE: Duration = Duration::from_secs(6);

/// A node sends a new offer within this time.
const SENDING: Duration = Duration::from_secs(1);

const NO_ANSWER: &str =
    "no server or aggregator of this folder answers. It must run here, and only root can ask a service";

/// What the running nodes of this folder know together.
#[derive(Default)]
struct Answers {
    /// By folder: what each node that has answered offers itself.
    own: BTreeMap<String, Option<Offer>>,
    peers: BTreeMap<PeerId, PeerOffer>,
    /// The servers that the newest statements of any of those nodes do not name.
    unnamed: BTreeSet<PeerId>,
}

impl Answers {
    async fn ask(deployment: &Deployment) -> Self {
        let mut answers = Self::default();
        for folder in deployment.folders.iter().filter(|folder| folder.kind <= Kind::Aggregator) {
            let Some(site) = Site::find(&deployment.files, folder) else { continue };
            let state = deployment.files.root().join(site.state);
            let Ok(KnownOffers { own, peers }) =
                Target::local(deployment.host(), &state).page("/offers").await
            else {
                continue;
            };

            answers.own.insert(folder.name.clone(), own);
            for (peer, new) in peers {
                if new.is_unnamed {
                    answers.unnamed.insert(peer);
                }

                let rank = |known: &PeerOffer| (known.is_current, known.offer.is_some());
                if answers.peers.get(&peer).is_none_or(|known| rank(known) < rank(&new)) {
                    answers.peers.insert(peer, new);
                }
            }
        }
        answers
    }

    /// Asks until the answers meet a condition, no node answers, or the time is up.
    async fn until(deployment: &Deployment, within: Duration, is_met: impl Fn(&Self) -> bool) -> Self {
        let host = deployment.host();
        let deadline = host.now().after(within);
        loop {
            let answers = Self::ask(deployment).await;
            if answers.own.is_empty() || is_met(&answers) || host.now() >= deadline {
                return answers;
            }
            host.sleep(POLL).await;
        }
    }

    fn all_offer(&self, revision: Revision) -> bool {
        self.own.values().flatten().all(|offer| offer.revision == revision)
    }

    /// A peer's last offer and whether that is current, or why there is none.
    fn of(&self, peer: PeerId) -> Result<(&Offer, bool), &'static str> {
        if self.own.is_empty() {
            return Err(NO_ANSWER);
        }
        let known = self.peers.get(&peer).ok_or("your running node does not list it yet")?;
        Ok((known.offer.as_ref().ok_or(NOT_LINKED)?, known.is_current))
    }

    /// Whether a server offers a change or a name that the folder lacks. So does one that only claims a change, because
    /// the operator must learn why its offer cannot be used.
    fn has_news(
        &self,
        deployment: &Deployment,
        own_names: &BTreeMap<PeerId, String>,
        server: PeerId,
    ) -> bool {
        let own = &deployment.next;
        let Ok((offer, is_current)) = self.of(server) else { return false };
        let has_names = || !names::receive(own, own_names, &offer.names().members).taken.is_empty();
        match read(own, self, server) {
            Ok((_, comparison)) => comparison.is_ahead || deployment.has_server() && has_names(),
            Err(_) => is_current && own.revision().compare_peer(offer.revision).is_ahead,
        }
    }

    /// How a node's description compares with `own`, and that in words.
    fn compare(&self, own: &Description, node: &Node) -> (Verdict, String) {
        match self.of(node.peer) {
            Err(reason) => (Verdict::Unknown, format!("unknown, because {reason}")),
            Ok((offer, is_current)) => match difference(own, offer, is_current) {
                None => (Verdict::Agrees, "the same description".to_owned()),
                Some(text) if is_current => (Verdict::Differs, text),
                Some(text) => (Verdict::Unknown, text),
            },
        }
    }
}

/// Adds to the report how each node of another folder compares with this one.
pub(super) async fn compare(deployment: &mut Deployment) {
    let has = |kind| deployment.active(kind).next().is_some();
    // Nobody waits for a replaced server.
    let replaced = deployment.next.replaced_servers();
    let is_other = |node: &&Node| deployment.folder(node.peer).is_none() && !replaced.contains(&node.peer);
    let others = Vec::from_iter(deployment.next.nodes.iter().filter(is_other).cloned());
    if others.is_empty() || ![Kind::Server, Kind::Aggregator, Kind::Relay].into_iter().any(has) {
        return;
    }
    // A server exchanges offers with servers and aggregators, an aggregator with servers, and a relay with nobody.
    let askable: &[Kind] = match (has(Kind::Server), has(Kind::Aggregator)) {
        _ if !deployment.is_independent() => &[],
        (true, _) => &[Kind::Server, Kind::Aggregator],
        (false, true) => &[Kind::Server],
        (false, false) => &[],
    };

    let (asked, unasked): (Vec<_>, Vec<_>) = others.iter().partition(|node| askable.contains(&node.kind));

    // An offer may be on its way, which matters only if nothing else is left.
    let is_final = |answers: &Answers| {
        deployment.report.verdict() != Verdict::Agrees
            || asked.iter().all(|node| answers.compare(&deployment.next, node).0 == Verdict::Agrees)
    };
    let answers = Answers::until(deployment, PATIENCE, is_final).await;

    let applied = deployment.applied.revision().digest;
    for (folder, own) in &answers.own {
        if !askable.is_empty() && own.as_ref().is_none_or(|offer| offer.revision.digest != applied) {
            let note = "does not tell the other nodes of this description yet: run apply";
            deployment.report.note(folder, note);
        }
    }

    for node in asked {
        let (verdict, state) = answers.compare(&deployment.next, node);
        deployment.report.peer(&node.name, state, verdict);
    }
    // No check could ever pass if these counted.
    for node in unasked {
        deployment
            .report
            .note(&node.name, "this folder's nodes cannot ask it, so its operator must run this check");
    }
}

/// Whether a node of this folder exchanges offers. This is much faster than opening a folder with thousands of clients.
pub(super) fn are_exchanged(host: &Host, root: &Path) -> Result<bool, CliError> {
    let files = Files::new(host, root);
    Ok(host.is_folder(root)
        && files.names(Path::new(""))?.iter().any(|folder| files.exists(folder.join(offer::FILE))))
}

/// Whether a linked node is known to lack a change that this folder has.
pub(super) async fn is_any_behind(deployment: &Deployment) -> bool {
    let own = deployment.next.revision();
    let mut current = Answers::ask(deployment).await.peers.into_values().filter(|known| known.is_current);
    current.any(|known| known.offer.is_some_and(|offer| own.compare_peer(offer.revision).is_behind))
}

/// Whether a running node of this folder offers another description than the saved one.
pub(super) async fn is_outdated(deployment: &Deployment) -> bool {
    !Answers::ask(deployment).await.all_offer(deployment.next.revision())
}

/// Waits until the running nodes have sent the saved description, so that the other operators can be told at once.
pub(super) async fn await_sending(deployment: &Deployment) {
    let saved = deployment.next.revision();
    let is_taken = |answers: &Answers| answers.all_offer(saved);
    if Answers::until(deployment, PATIENCE, is_taken).await.own.values().any(Option::is_some) {
        deployment.host().sleep(SENDING).await;
    }
}

/// A server that has news for this folder, with the text of its offer, which is not in `seen`. Those that a statement
/// names come first, and those in `asked` have had their turn.
pub(super) async fn next_sender(
    deployment: &Deployment,
    seen: &BTreeSet<String>,
    asked: &BTreeSet<PeerId>,
) -> Result<Option<(PeerId, String)>, CliError> {
    let own_names = member_names::all(&deployment.files)?;
    let answers = Answers::ask(deployment).await;
    if answers.own.is_empty() {
        warn(deployment.host(), &format!("the other operators' offers are unknown, because {NO_ANSWER}"));
    }
    let others =
        deployment.next.of_kind(Kind::Server).filter(|server| deployment.folder(server.peer).is_none());
    let with_news =
        others.map(|server| server.peer).filter(|peer| answers.has_news(deployment, &own_names, *peer));
    let offers = with_news.filter_map(|peer| Some((peer, answers.of(peer).ok()?.0.text())));
    let unseen = offers.filter(|(peer, text)| !seen.contains(text) && !asked.contains(peer));
    Ok(unseen.min_by_key(|(peer, _)| answers.unnamed.contains(peer)))
}

/// What a server offers.
pub(super) struct Offered {
    pub(super) description: Description,
    pub(super) names: Names,
    /// Whose it is, in words.
    pub(super) origin: String,
}

/// The offer of the named server. It waits briefly for one that has news, which may be on its way.
pub(super) async fn fetch(deployment: &Deployment, written: &str) -> Result<Offered, CliError> {
    let (server, mut origin) = find_server(deployment, written)?;
    let own_names = member_names::all(&deployment.files)?;
    let answers =
        Answers::until(deployment, PATIENCE, |answers| answers.has_news(deployment, &own_names, server))
            .await;
    let offered = read(&deployment.next, &answers, server);

    let remedy =
        if answers.own.is_empty() { "start your node" } else { "name another server that has the change" };
    let (description, _) = offered
        .context(format!("failed to get the description of {}", deployment.name(server)))
        .advice(format!("{remedy}, or get {} as a file", file::NAME))?;

    if answers.unnamed.contains(&server) || !deployment.applied.pins().contains(&server) {
        origin.push("No published statement names that server, so it is new or being replaced.".to_owned());
        origin.push("If its key was stolen, do not apply this.".to_owned());
    }
    if answers.peers.get(&server).is_some_and(|known| !known.is_current) {
        origin.push("It is from an earlier link, so that server may offer something else by now.".to_owned());
    }
    let names = answers.of(server).map(|(offer, _)| offer.names()).unwrap_or_default();
    Ok(Offered { description, names, origin: origin.join("\n") })
}

fn read(own: &Description, answers: &Answers, server: PeerId) -> Result<(Description, Comparison), CliError> {
    let (offer, is_current) = answers.of(server)?;
    let Some(text) = &offer.description else {
        bail!("it has more than the {DESCRIPTION_LEN_MAX} bytes that a server offers");
    };

    let (description, comparison) = examine(own, text)?;
    if !comparison.is_ahead && !is_current {
        bail!("{NOT_LINKED}");
    }
    Ok((description, comparison))
}

/// The server with this name, and lines that say whose it is. Both come from this folder, and never from an offer.
fn find_server(deployment: &Deployment, written: &str) -> Result<(PeerId, Vec<String>), CliError> {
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
    Ok((server, lines))
}
