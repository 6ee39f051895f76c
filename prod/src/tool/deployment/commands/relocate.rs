//! `zipnet deployment move`: gives a node another address.

use clap::{ArgMatches, Command};

use super::add::address_argument;
use super::arguments::{node_argument, subcommand};
use super::select;
use crate::error::CliError;
use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::rules::error::Error;
use crate::tool::deployment::rules::node;

pub(crate) fn command() -> Command {
    subcommand("move", "Give a server, aggregator or relay another address, and print the remaining steps")
        .arg(node_argument())
        .arg(address_argument("Its new address as HOST:PORT").required(true))
}

pub(crate) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let [name, address] =
        ["node", "address"].map(|name| matches.get_one::<String>(name).expect("clap requires it"));
    let peer = select::find(deployment, name)?.peer.ok_or(Error::NoAddress)?;
    Ok(deployment.next.relocate(peer, &node::address(address)?)?)
}
