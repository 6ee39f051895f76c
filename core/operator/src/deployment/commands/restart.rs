//! Makes the running nodes of this machine follow a change, with a restart where they need one.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use zipnet_facts::variable::ALLOWED_SERVERS;

use super::{install, running};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::{Effect, Step, order, progress};
use crate::error::{CliError, Context as _};
use crate::node::Target;
use crate::node::status::{POLL, until};
use crate::system::Host;

const PATIENCE: Duration = Duration::from_secs(60);
/// A node reads a changed file within about two seconds.
const RELOADING: Duration = Duration::from_secs(8);
/// Servers restart in turns of this length, in which the others notice a graceful stop.
const TURN_MS: u32 = 3_000;
/// A restart begins within this first part of a turn.
const TURN_START_MS: u64 = 1_000;

/// Whether a node runs with its new files, from the best answer to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Following {
    Current,
    Unknown,
    NeedsRestart,
}

/// Restarts the services of the `installed` kinds that need it, and corrects the steps by what the nodes then need.
pub(super) async fn all(
    deployment: &Deployment,
    steps: &mut Vec<Step>,
    installed: &[Kind],
) -> Result<(), CliError> {
    let must_wait = order::precede_restarts(steps);
    // Without a service, thousands of clients' folders need no search. An archive cannot be asked.
    let last = if install::has_service(deployment) { Kind::Client } else { Kind::Relay };
    for kind in installed.iter().filter(|kind| **kind <= last) {
        let mut worst = None;
        for folder in deployment.active(*kind) {
            let following = follow(deployment, folder, steps).await?;
            if following == Following::Current {
                steps.retain(|step| folder.peer.is_none_or(|peer| *step != Step::Move(peer)));
            }
            // A move has its own restart.
            if folder.peer.is_none_or(|peer| !steps.contains(&Step::Move(peer))) {
                worst = worst.max(Some(following));
            }
        }

        let needed = match worst {
            Some(Following::Current) => Effect::Reload,
            Some(Following::NeedsRestart) if !must_wait => Effect::Restart,
            _ => continue,
        };
        for step in steps.iter_mut() {
            if let Step::Update { kind: updated, effect } = step
                && updated == kind
            {
                *effect = needed;
            }
        }
    }
    Ok(())
}

async fn follow(deployment: &Deployment, folder: &NodeFolder, steps: &[Step]) -> Result<Following, CliError> {
    let host = deployment.host();
    let Some(site) = Site::find(&deployment.files, folder) else { return Ok(Following::Unknown) };
    let state = deployment.files.root().join(site.state);
    if !host.nodes().is_answered(&state).await {
        return Ok(Following::Unknown);
    }
    let Some(service) = site.service else { return Ok(await_reload(host, folder, &state).await) };
    if !install::awaits_restart(deployment, folder)? {
        return Ok(Following::Current);
    }
    if !order::restarts_at_once(steps, &deployment.next, folder.kind) {
        return Ok(Following::NeedsRestart);
    }

    let unit = format!("zipnet-{}@{service}", folder.kind.unit());
    restart(host, folder, &unit, &Target::local(host, &state))
        .await
        .context(format!("the change is installed, but restarting {unit} has failed"))
        .advice(format!(
            "run zipnet deployment apply later, or systemctl restart {unit}, which pauses the log"
        ))?;
    host.to_stdout(&format!("restarted {unit}\n"));
    Ok(Following::Current)
}

/// Waits for a node that runs from its folder, as long as it lacks only what it can reload.
async fn await_reload(host: &Host, folder: &NodeFolder, state: &Path) -> Following {
    let deadline = host.now().after(RELOADING);
    loop {
        let Some(started) = running::started(host, folder, state).await else { return Following::Unknown };
        match progress::lag(folder.kind, &started, &folder.next) {
            Effect::None => return Following::Current,
            Effect::Reload if host.now() < deadline => host.sleep(POLL).await,
            Effect::Reload | Effect::Restart => return Following::NeedsRestart,
        }
    }
}

async fn restart(host: &Host, folder: &NodeFolder, unit: &str, node: &Target) -> Result<(), CliError> {
    if folder.kind != Kind::Server {
        return host.services().systemctl(&["restart", unit]).await;
    }
    // A server counts at its start all accepted members that it has not read of before.
    let accepted = folder.next.newcomers().accepted;
    let has_read =
        |status: &Value| accepted.iter().all(|it| status["accepted_clients"][it.to_string()].is_boolean());
    until(node, PATIENCE, "it to read its list", has_read).await?;

    let servers = u32::try_from(folder.next.peers(ALLOWED_SERVERS).map_or(0, |all| all.len()))?;
    let patience = PATIENCE + Duration::from_millis(TURN_MS.into()) * servers;
    let may_restart = |status: &Value| is_spare(status) && has_turn(status, host.wall_clock());
    until(node, patience, "a leader, and a majority of the other voters", may_restart).await?;
    host.services().systemctl(&["restart", unit]).await?;
    until(node, PATIENCE, "a leader", |status| status["leader_active"] == true).await
}

/// Keeps servers whose operators wait for the same moment from restarting together, as far as their clocks agree.
fn has_turn(status: &Value, wall_clock: u64) -> bool {
    let servers = status["servers"].as_array().into_iter().flatten();
    let voters =
        BTreeSet::from_iter(servers.filter(|it| it["vote"] == "voter").map(|it| it["peer"].as_str()));
    let own = status["peer"].as_str();
    if !voters.contains(&own) {
        return true;
    }
    let turn = usize::try_from(wall_clock / u64::from(TURN_MS) % voters.len() as u64).unwrap_or_default();
    wall_clock % u64::from(TURN_MS) < TURN_START_MS && voters.iter().nth(turn) == Some(&own)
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
    fn the_turns_of_two_servers_are_two_seconds_apart() {
        let servers = ["a", "b", "c"].map(|peer| json!({"peer": peer, "vote": "voter"}));
        let turns = |own| {
            let status = json!({"peer": own, "servers": servers});
            Vec::from_iter((0..18).filter(|second| has_turn(&status, second * 1_000 + 999)))
        };
        assert_eq!(["a", "b", "c"].map(turns), [[0, 9], [3, 12], [6, 15]]);
    }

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
