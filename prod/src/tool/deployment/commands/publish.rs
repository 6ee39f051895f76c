//! `zipnet deployment publish`: publishes this operator's statements, and removes the servers that they replace.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{ArgMatches, Command};

use super::arguments::{key_flag, root, subcommand};
use super::running;
use crate::error::{CliError, bail};
use crate::flags;
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::files::writes::Files;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::risk::Consent;
use crate::tool::deployment::rules::plan::{Effect, Step, order};
use crate::tool::descriptor;

pub(crate) fn command() -> Command {
    subcommand("publish", "Publish your planned statement, and remove a server that it replaces")
        .after_help("It waits until a new server takes part in rounds. Only after a move does it need your key, to sign the new address.")
        .arg(key_flag())
        .arg(flags::duration_option("within").default_value("2m").help("Timeout, such as 60s or 5m"))
}

pub(crate) async fn run(mut deployment: Deployment, matches: &ArgMatches) -> Result<Deployment, CliError> {
    deployment.verify_own_key()?;
    let is_applied = deployment.plan()?.iter().all(|step| matches!(step, Step::Share | Step::Publish(_)));
    if !is_applied {
        bail!("this folder has a change that is not applied: run zipnet deployment apply first");
    }
    if let Some(node) = running::ask(&deployment).await.iter().find(|node| node.must_move())
        && !matches.get_flag("force")
    {
        bail!("{} still runs at its old address: restart it first", deployment.name(node.peer));
    }
    sign_moves(&mut deployment, matches)?;
    Consent { fingerprint: None, is_forced: matches.get_flag("force") }
        .decide(deployment.risks.clone(), &deployment.next)?;
    let own = deployment
        .next
        .unpublished()
        .map(|statement| statement.operator)
        .filter(|key| deployment.acts_for(*key));
    let paths = Vec::from_iter(
        own.filter_map(|key| deployment.statement_file(key)).map(|path| root(matches).join(path)),
    );
    if matches.get_flag("dry-run") {
        for path in paths {
            deployment
                .report
                .changed(descriptor::FILE, format!("gets {}, once that is published", path.display()));
        }
        return Ok(deployment);
    }
    // A signature is stored before it leaves this machine, and the folder is not locked during the wait.
    deployment.save()?;
    drop(deployment);
    for path in paths {
        send(&path, matches).await?;
    }

    let mut deployment = Deployment::open(Files::lock(root(matches))?)?;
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

fn sign_moves(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let mut due = order::remaining(&deployment.next);
    due.retain(
        |step| matches!(step, Step::Sign(key) if matches.contains_id("key") || deployment.acts_for(*key)),
    );
    if due.is_empty() {
        return Ok(());
    }
    let keys =
        deployment.keys(matches.get_one("key"), |statement| due.contains(&Step::Sign(statement.operator)))?;
    if keys.is_empty() && !matches.contains_id("key") {
        bail!("your statement has an outdated address: pass your offline key as --key");
    }
    keys.iter().try_for_each(|key| {
        deployment.sign(key, &format!("move-{}", key.identity.peer().short()), |_| ()).map(drop)
    })
}

async fn send(statement: &Path, matches: &ArgMatches) -> Result<(), CliError> {
    let within = format!(
        "--within={}ms",
        matches.get_one::<Duration>("within").expect("it has a default").as_millis()
    );
    let flags = ["descriptor", "publish", "--refresh", &within, "--descriptor"].map(OsString::from);
    let paths = [&root(matches).join(descriptor::FILE), statement]
        .map(|path| Path::new(".").join(path).components().collect::<PathBuf>().into());
    let force = matches.get_flag("force").then(|| "--force".into());
    let matches = descriptor::command().try_get_matches_from(flags.into_iter().chain(paths).chain(force))?;
    descriptor::run(&matches, &BTreeMap::new()).await.map(drop)
}
