//! Leaving: stopping, retiring, both in one command, wiping.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ArgMatches;
use serde_json::Value;
use zipnet_world::disk::{Content, Folder};
use zipnet_world::network::DEAD_AFTER;

use super::Outcome;
use super::node::{Target, order, page};
use super::standing::{server, until};
use crate::{admin, flags};

/// As long as the systemd units wait for a stop.
const STOP_PATIENCE: Duration = Duration::from_secs(15);

/// Asks for an orderly stop.
///
/// # Errors
/// If nobody answers.
pub(super) async fn stop(folder: &Path, waits: bool) -> Outcome {
    ask_to_stop(folder).await?;
    if waits {
        exited(folder, STOP_PATIENCE).await?;
    }
    Ok(0)
}

/// Waits until no process holds the state folder.
async fn exited(folder: &Path, within: Duration) -> Result<(), String> {
    let stopping = async {
        while Folder::check_free(folder).is_err() {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(within, stopping)
        .await
        .map_err(|_| "timed out waiting for the node to stop".to_owned())
}

async fn ask_to_stop(folder: &Path) -> Outcome {
    let is_there = admin::is_answered(folder).await;
    let Err(reason) = admin::ask(folder, "/stop", Some(Vec::new())).await else { return Ok(0) };
    // A node that has nothing to finish may be gone before its answer is.
    let mut looks = if is_there { 20 } else { 0 };
    while looks > 0 && admin::is_answered(folder).await {
        tokio::time::sleep(Duration::from_millis(50)).await;
        looks -= 1;
    }
    if looks > 0 { Ok(0) } else { Err(reason) }
}

/// Announces that a server leaves for good.
///
/// # Errors
/// If nobody answers, or the committee would be lost.
pub(super) async fn retire(folder: &Path, matches: &ArgMatches) -> Outcome {
    let status: Value = page(folder, "/status").await?;
    let me = status["peer"].as_str().unwrap_or_default().to_owned();
    let peer = match matches.get_one::<String>("peer") {
        Some(written) => server(&status, written)?,
        None => me.clone(),
    };
    let dead = matches.get_flag("dead");
    if !dead && peer != me {
        return Err(format!(
            "a server must announce its own retirement: run this on node {peer}, or use --dead if it is \
             permanently down"
        ));
    }
    let path = if dead { format!("/retire/{peer}") } else { "/retire".to_owned() };
    announce(folder, &path).await?;
    flags::say(if dead {
        "reported as dead: run this on every other running server too, or they wait ten minutes; the dead \
         server then loses its vote"
    } else {
        "announced: stop the server one gossip cycle (15 s) later; then wipe its state and destroy its ZIPNET_SECRET"
    });
    Ok(0)
}

/// Gives an order that removes a server, if the node finds that safe.
async fn announce(folder: &Path, path: &str) -> Result<(), String> {
    let mut ordering = std::pin::pin!(order(folder, path));
    // What is refused outright comes at once.
    let answer = match tokio::time::timeout(Duration::from_secs(2), &mut ordering).await {
        Ok(answer) => answer,
        Err(_) => {
            flags::say(&format!(
                "checking for {} s that the remaining voters are alive",
                DEAD_AFTER.as_secs()
            ));
            ordering.await
        }
    };
    let page = answer?.map_err(|sentence| format!("failed to {sentence}"))?;
    if let Some(advice) = page["advice"].as_str() {
        flags::say(&format!("advice: {advice}"));
    }
    Ok(())
}

/// Has a server retire and then stop by itself. With `--wait`, follows that to its end.
///
/// # Errors
/// If nobody answers, the committee would be lost, or a step takes too long.
pub(super) async fn leave(folder: &Path, matches: &ArgMatches) -> Outcome {
    let within: Duration = *matches.get_one("within").expect("it has a default");
    let status: Value = page(folder, "/status").await?;
    if status["role"] != "server" {
        return Err("only a server can leave the committee: use zipnet stop for this node".to_owned());
    }
    let me = &status["peer"];
    let own = |status: &Value, field: &str| {
        let mut servers = status["servers"].as_array().into_iter().flatten();
        servers
            .find(|server| server["peer"] == *me)
            .and_then(|server| server[field].as_str())
            .unwrap_or_default()
            .to_owned()
    };
    let other = matches.get_one::<String>("confirm-at").cloned().map(Target::Endpoint);
    if let Some(other) = &other {
        let status: Value = other.page("/status").await?;
        if status["role"] != "server" || status["peer"] == *me || own(&status, "vote").is_empty() {
            return Err(format!("--confirm-at {other} is not another server of this committee"));
        }
    }
    announce(folder, "/leave").await?;
    flags::say("leaving: the server stops automatically one gossip cycle after its announcement");
    flags::say("note: pinned clients need a statement without it, or a new ZIPNET_SERVERS");
    if !matches.get_flag("wait") {
        return Ok(0);
    }
    let is_announced = |status: &Value| matches!(own(status, "standing").as_str(), "leaving" | "retired");
    until(&Target::Folder(folder.to_owned()), within, "the announcement to reach the log", is_announced)
        .await?;
    flags::say("announced: the retirement is in the log; waiting for the server to stop");
    exited(folder, within).await?;
    flags::say("stopped");
    match &other {
        Some(other) => {
            let is_removed = |status: &Value| {
                matches!(own(status, "vote").as_str(), "none" | "") && status["members_settled"] == true
            };
            until(other, within, "the removal of its vote", is_removed).await?;
            flags::say("removed: it no longer has a vote");
        }
        None => flags::say("the leader now removes its vote: see zipnet members on another server"),
    }
    flags::say("next: disable its service, run zipnet wipe, and destroy its ZIPNET_SECRET");
    Ok(0)
}

/// Deletes a state folder, or says what that means.
///
/// # Errors
/// If a node runs there, or something cannot be deleted.
pub(super) fn wipe(matches: &ArgMatches) -> Outcome {
    let given = PathBuf::from(matches.get_one::<String>("state-dir").expect("it is required"));
    let failed = |reason: std::io::Error| format!("failed to wipe {}: {reason}", given.display());
    if !given.is_dir() {
        return Err(format!("failed to wipe {}: there is no such folder", given.display()));
    }
    // A link is not the folder.
    let path = given.canonicalize().map_err(failed)?;
    let content = Content::of(&path).map_err(failed)?;
    if !content.is_state() {
        return Err(format!("failed to wipe {}: it is not a node's state folder", given.display()));
    }
    let folder = Folder::open(&path).map_err(|reason| format!("failed to {reason}"))?;
    let list = |paths: &[PathBuf]| {
        paths.iter().map(|path| path.display().to_string()).collect::<Vec<_>>().join(", ")
    };
    flags::say(&format!("{}: {}", path.display(), list(&content.known)));
    if !content.foreign.is_empty() {
        flags::say(&format!("these were not created by a node and are kept: {}", list(&content.foreign)));
    }
    if !matches.get_flag("yes") {
        flags::say(
            "this deletes the node's log, vote and address book. With the same ZIPNET_SECRET it rejoins \
             its committee as a new member, and its old vote counts until then. If a majority of the \
             committee loses its state at once, the log is lost. Round keys are held in memory only, so \
             this folder contains none. Nothing was deleted. Run again with --yes",
        );
        return Ok(1);
    }
    let left = folder.wipe().map_err(failed)?;
    if !left.known.is_empty() {
        return Err(format!("failed to wipe {}: {} reappeared", path.display(), list(&left.known)));
    }
    flags::say("wiped. If the server was removed permanently, destroy its ZIPNET_SECRET as well");
    Ok(0)
}
