//! `zipnet deployment publish`: publishes this operator's statements, and removes the servers that they replace.

use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::SECRET_FILE;
use zipnet_flags::ProxyFlag;
use zipnet_flags::table::Values;

use super::arguments::ChangeFlags;
use super::running;
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::risk::Consent;
use crate::deployment::rules::plan::{Effect, Step, order};
use crate::descriptor;
use crate::descriptor::commands::publish::{Publication, publish};
use crate::descriptor::statements::Key;
use crate::error::{CliError, bail};
use crate::tools::Tools;
use crate::writes::Files;

/// Publish your planned statement, and remove a server that it replaces.
#[derive(clap::Args)]
#[command(
    after_help = "It waits until a new server takes part in rounds. With your key, it then signs your history, \
        which members who are away need to confirm the rounds before that server. After a move, it needs \
        the key to sign the new address."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// The operator's offline key [default: one in FOLDER/offline]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Secret of one of your nodes, to read the rounds of a private instance [default: one in FOLDER]
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,
    #[command(flatten)]
    proxy: Values<ProxyFlag>,
    /// Timeout, such as 60s or 5m.
    #[arg(long, value_name = "TIME", value_parser = zipnet_flags::duration, default_value = "2m")]
    within: Duration,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) async fn run(
    tools: &dyn Tools,
    mut deployment: Deployment,
    arguments: &Arguments,
) -> Result<Deployment, CliError> {
    deployment.verify_own_key()?;
    let is_applied = deployment.plan()?.iter().all(|step| matches!(step, Step::Share | Step::Publish(_)));
    if !is_applied {
        bail!("this folder has a change that is not applied: run zipnet deployment apply first");
    }
    if let Some(node) = running::ask(&deployment).await.iter().find(|node| node.must_move())
        && !arguments.change.is_forced()
    {
        bail!("{} still runs at its old address: restart it first", deployment.name(node.peer));
    }
    let keys = sign_moves(&mut deployment, arguments)?;
    Consent { fingerprint: None, is_forced: arguments.change.is_forced() }
        .decide(deployment.risks.clone(), &deployment.next)?;
    let paths = Vec::from_iter(
        unpublished(&deployment)
            .into_iter()
            .filter_map(|key| Some((key, arguments.folder.join(deployment.statement_file(key)?)))),
    );
    if arguments.change.dry_run {
        for (_, path) in paths {
            deployment
                .report
                .changed(descriptor::FILE, format!("gets {}, once that is published", path.display()));
        }
        return Ok(deployment);
    }
    // A signature is stored before it leaves this machine, and the folder is not locked during the wait.
    deployment.save()?;
    let secret_file = arguments.secret_file.clone().or_else(|| listed_secret(&deployment));
    let host = &deployment.host().clone();
    drop(deployment);
    let descriptor =
        PathBuf::from_iter(Path::new(".").join(&arguments.folder).join(descriptor::FILE).components());
    for (operator, statement) in &paths {
        let publication = Publication {
            statement,
            descriptor: &descriptor,
            bootstrap: None,
            secret_file: secret_file.clone(),
            refreshes: true,
            proxy: &arguments.proxy,
            is_forced: arguments.change.is_forced(),
            within: arguments.within,
            key: keys.iter().find(|key| key.identity.peer() == *operator),
        };
        publish(host, tools, &publication).await?;
    }

    let mut deployment = running::open(Files::lock(host, &arguments.folder)?).await?;
    deployment.own_keys = deployment.ownership()?.keys;
    for server in Vec::from_iter(deployment.next.of_kind(Kind::Server).cloned()) {
        let is_named =
            deployment.next.is_published(server.peer) || deployment.next.pins().contains(&server.peer);
        if !is_named && server.operator.is_some_and(|key| deployment.acts_for(key)) {
            deployment.next.remove(server.peer, &server.name);
        }
    }
    Ok(deployment)
}

/// The operators that this folder acts for, and whose newest statements are not published.
pub(super) fn unpublished(deployment: &Deployment) -> Vec<PeerId> {
    let operators = deployment.next.unpublished().map(|statement| statement.operator);
    operators.filter(|key| deployment.acts_for(*key)).collect()
}

/// The secret of a node in this folder. Every node lists a published server, even one that is about to leave, so that is
/// preferred.
fn listed_secret(deployment: &Deployment) -> Option<PathBuf> {
    let secrets = deployment.folders.iter().filter_map(|folder| {
        let path = folder.file(SECRET_FILE).filter(|path| deployment.files.exists(path))?;
        let is_published = deployment.next.is_published(folder.peer?);
        (is_published || folder.is_active()).then(|| (is_published, deployment.files.root().join(path)))
    });
    secrets.max().map(|(_, path)| path)
}

/// Adds the steps of an earlier removal, which have waited for its statement.
pub(crate) fn resume(deployment: &Deployment, steps: &mut Vec<Step>) {
    let removed = deployment.folders.iter().filter(|folder| folder.is_removed && folder.kind == Kind::Server);
    for server in removed
        .filter(|folder| Site::find(&deployment.files, folder).is_some())
        .filter_map(|folder| folder.peer)
    {
        if !steps.contains(&Step::Retire(server)) && !deployment.next.is_published(server) {
            steps.extend([Step::Retire(server), Step::Update { kind: Kind::Server, effect: Effect::Reload }]);
        }
    }
}

/// Signs the statements that have an outdated address. Returns the keys at hand of the operators that may publish.
fn sign_moves(deployment: &mut Deployment, arguments: &Arguments) -> Result<Vec<Key>, CliError> {
    let mut due = order::remaining(&deployment.next);
    due.retain(
        |step| matches!(step, Step::Sign(key) if arguments.key.is_some() || deployment.acts_for(*key)),
    );
    let unpublished = Vec::from_iter(deployment.next.unpublished().map(|statement| statement.operator));
    if due.is_empty() && unpublished.is_empty() {
        return Ok(Vec::new());
    }
    let has_moved = |operator| due.contains(&Step::Sign(operator));
    let keys = deployment
        .keys(arguments.key.as_ref(), |it| has_moved(it.operator) || unpublished.contains(&it.operator))?;
    let moved = Vec::from_iter(keys.iter().filter(|key| has_moved(key.identity.peer())));
    if !due.is_empty() && moved.is_empty() && arguments.key.is_none() {
        bail!("your statement has an outdated address: pass your offline key as --key");
    }
    for key in moved {
        deployment.sign(key, &format!("move-{}", key.identity.peer().short()), |_| ())?;
    }
    Ok(keys)
}
