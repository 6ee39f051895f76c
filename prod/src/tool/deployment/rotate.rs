//! `zipnet deployment rotate`: replaces a node's key. The successor is added first, so that rounds never wait.

use clap::{ArgMatches, Command};

use super::add::{add, address_argument};
use super::folder::Deployment;
use super::node::Kind;
use super::remove::{self, Member};
use super::statements::key_flag;
use super::{node_argument, subcommand};
use crate::error::CliError;

pub(super) fn command() -> Command {
    subcommand("rotate", "Add a node with a fresh key and the settings of the node that it replaces")
        .arg(node_argument())
        .arg(address_argument(
            "The successor's UDP address as HOST:PORT. Both run for a while, so it must be a new one",
        ))
        .arg(key_flag())
}

pub(super) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let old = remove::find(deployment, matches)?;
    let peer = old.peer.ok_or_else(|| format!("{} has no key", old.name))?;
    add(deployment, old.kind, None, Some(peer), matches)?;
    // The successor cannot join unless it admits the old server, which may be the leader. So the lists shrink last.
    let Member { name, kind, .. } = &old;
    let then = if *kind == Kind::Server { "" } else { ", once its successor takes part" };
    let text = format!("Remove {name}{then}, and follow the steps that this prints:");
    deployment.report.step(&text, &[&format!("zipnet deployment remove . {name}")]);
    Ok(())
}
