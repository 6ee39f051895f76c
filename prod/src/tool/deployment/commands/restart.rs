//! Makes the running nodes of this machine follow a change, with a restart where they need one.

use std::time::Duration;

use serde_json::Value;
use zipnet_facts::variable::MAX_ABSENT;
use zipnet_process::{admin, terminal};

use super::install::{self, systemctl};
use super::running;
use crate::error::{CliError, Context as _};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::rules::local::NodeFolder;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::{Difference, Effect, Step};
use crate::tool::node::Target;
use crate::tool::node::status::until;

const PATIENCE: Duration = Duration::from_secs(60);

/// Restarts the services of the `installed` kinds that need it, and takes the restarts that are done or needless out of
/// the steps.
pub(super) async fn all(
    deployment: &Deployment,
    steps: &mut Vec<Step>,
    installed: &[Kind],
) -> Result<(), CliError> {
    // These steps come first, and the operators must agree on them.
    let must_wait =
        steps.iter().any(|step| matches!(step, Step::StopAll | Step::DeclareDead(_) | Step::Approve(_)));
    // Without a service, thousands of clients' folders need no search. An archive cannot be asked.
    let last = if install::has_service(deployment) { Kind::Client } else { Kind::Relay };
    for kind in installed.iter().filter(|kind| **kind <= last) {
        let mut are_current = Vec::new();
        for folder in deployment.active(*kind) {
            let is_current = follow(deployment, folder, must_wait).await?;
            steps.retain(|step| !is_current || folder.peer.is_none_or(|peer| *step != Step::Move(peer)));
            are_current.push(is_current);
        }
        if !are_current.is_empty() && !are_current.contains(&false) {
            let restart = Step::Update { kind: *kind, effect: Effect::Restart };
            for step in steps.iter_mut().filter(|step| **step == restart) {
                *step = Step::Update { kind: *kind, effect: Effect::Reload };
            }
        }
    }
    Ok(())
}

/// Returns whether the node runs with its new files.
async fn follow(deployment: &Deployment, folder: &NodeFolder, must_wait: bool) -> Result<bool, CliError> {
    let Some(site) = Site::find(&deployment.files, folder) else { return Ok(false) };
    let state = deployment.files.root().join(site.state);
    if !admin::is_answered(&state).await {
        return Ok(false);
    }
    let Some(service) = site.service else {
        if folder.stored.settings.get(MAX_ABSENT) != folder.next.settings.get(MAX_ABSENT) {
            install::tell_max_absent(&state, &folder.next.settings).await;
        }
        let started = running::started(folder, &state).await;
        return Ok(started
            .is_some_and(|it| Difference::new(folder.kind, &it, &folder.next).effect != Effect::Restart));
    };
    if !install::awaits_restart(deployment, folder)? {
        return Ok(true);
    }
    // Of two servers, neither is a majority, so only their operators can choose a time.
    let is_too_small = folder.kind == Kind::Server && deployment.next.of_kind(Kind::Server).count() < 3;
    if must_wait || is_too_small {
        return Ok(false);
    }

    let unit = format!("zipnet-{}@{service}", folder.kind.unit());
    restart(folder, &unit, &Target::Folder(state))
        .await
        .context(format!("the change is installed, but restarting {unit} has failed"))
        .advice(format!(
            "run zipnet deployment apply later, or systemctl restart {unit}, which pauses the log"
        ))?;
    terminal::to_stdout(&format!("restarted {unit}\n"));
    Ok(true)
}

async fn restart(folder: &NodeFolder, unit: &str, node: &Target) -> Result<(), CliError> {
    if folder.kind != Kind::Server {
        return systemctl(&["restart", unit]);
    }
    // A server counts at its start all accepted members that it has not read of before.
    let accepted = folder.next.newcomers().accepted;
    let has_read =
        |status: &Value| accepted.iter().all(|it| status["accepted_clients"][it.to_string()].is_boolean());
    until(node, PATIENCE, "it to read its list", has_read).await?;
    until(node, PATIENCE, "a leader, and a majority of the other voters", is_spare).await?;
    systemctl(&["restart", unit])?;
    until(node, PATIENCE, "a leader", |status| status["leader_active"] == true).await
}

/// Whether the committee has a leader, and a majority without this server.
fn is_spare(status: &Value) -> bool {
    let servers = status["servers"].as_array().into_iter().flatten();
    let voters =
        Vec::from_iter(servers.filter(|server| server["vote"] == "voter" || server["vote"] == "old-disk"));
    let can_vote = |voter: &&&Value| {
        voter["vote"] == "voter" && voter["linked"] == true && voter["peer"] != status["peer"]
    };
    status["leader_active"] == true && 2 * voters.iter().filter(can_vote).count() > voters.len()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_server_is_spare_only_if_the_others_are_a_majority() {
        let [up, down, wiped] = [("voter", true), ("voter", false), ("old-disk", true)];
        for (others, expected) in [
            (&[up, up][..], true),
            (&[up], false),
            (&[up, down], false),
            (&[up, wiped], false),
            (&[up, up, down], false),
            (&[up, up, up, down], true),
        ] {
            let rows = [up].into_iter().chain(others.iter().copied()).zip(0_u8..);
            let servers = Vec::from_iter(
                rows.map(|((vote, linked), peer)| json!({"peer": peer, "vote": vote, "linked": linked})),
            );
            let status = json!({"peer": 0, "leader_active": true, "servers": servers});
            assert_eq!(is_spare(&status), expected, "{others:?}");
        }
    }
}
