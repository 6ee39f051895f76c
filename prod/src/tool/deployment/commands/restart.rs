//! `apply --restart`: restarts the services of this machine that a change needs restarted.

use std::time::Duration;

use serde_json::Value;
use zipnet_process::terminal;

use super::install::systemctl;
use crate::error::{CliError, Context as _, bail};
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::{Effect, Step};
use crate::tool::node::Target;
use crate::tool::node::status::until;

const PATIENCE: Duration = Duration::from_secs(120);

/// A service that needs a restart.
pub(super) struct Restart {
    kind: Kind,
    unit: String,
    node: Target,
}

/// Whether the steps allow each operator to restart its nodes on its own.
pub(super) fn is_possible(steps: &[Step]) -> bool {
    !steps.iter().any(|step| matches!(step, Step::StopAll | Step::DeclareDead(_)))
}

/// Takes the restarts of the installed kinds of nodes out of the steps. A node that is no service keeps its step.
pub(super) fn take(
    deployment: &Deployment,
    steps: &mut Vec<Step>,
    installed: &[Kind],
) -> Result<Vec<Restart>, CliError> {
    if !is_possible(steps) {
        bail!("this change needs more than a restart: use --install instead, and follow the printed steps");
    }

    let mut restarts = Vec::new();
    steps.retain(|step| {
        let Step::Update { kind, effect: Effect::Restart } = *step else { return true };
        let services = deployment.active(kind).map(|folder| {
            let Site { service, state } = Site::find(&deployment.files, folder)?;
            Some(Restart {
                kind,
                unit: format!("zipnet-{}@{}", kind.unit(), service?),
                node: Target::Folder(state),
            })
        });
        match services.collect::<Option<Vec<_>>>() {
            Some(services) if !services.is_empty() && installed.contains(&kind) => restarts.extend(services),
            Some(_) | None => return true,
        }
        false
    });
    Ok(restarts)
}

pub(super) async fn all(restarts: &[Restart]) -> Result<(), CliError> {
    for (done, restart) in restarts.iter().enumerate() {
        let left = Vec::from_iter(restarts[done..].iter().map(|restart| restart.unit.as_str())).join(", ");
        restart
            .run()
            .await
            .context("the change is installed, but restarting has failed")
            .advice(format!("when the cause is gone, run systemctl restart for {left}"))?;
    }
    Ok(())
}

impl Restart {
    /// A server waits for the others before its restart, so that two operators seldom restart at once.
    async fn run(&self) -> Result<(), CliError> {
        self.await_committee().await?;
        systemctl(&["restart", &self.unit])?;
        self.await_committee().await?;
        terminal::to_stdout(&format!("restarted {}\n", self.unit));
        Ok(())
    }

    async fn await_committee(&self) -> Result<(), CliError> {
        if self.kind != Kind::Server {
            return Ok(());
        }
        until(&self.node, PATIENCE, "a leader, and links with all voters", is_committee_whole).await
    }
}

fn is_committee_whole(status: &Value) -> bool {
    let mut voters =
        status["servers"].as_array().into_iter().flatten().filter(|server| server["vote"] == "voter");
    status["leader_active"] == true && voters.all(|voter| voter["linked"] == true)
}
