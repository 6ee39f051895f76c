//! The commands. Each has a module of its name (`relocate` for `move`),
//! and those that change the description share `change`.
//!
//! They also share `arguments`, `consent`, `founding`, `offers`, `questions`, `restart`, `running` and `select`.
//! `steps`, `summary` and `rehearse` turn a plan into output.

mod add;
mod apply;
mod arguments;
mod cancel;
mod change;
mod check;
mod consent;
mod count;
mod create;
mod founding;
pub(crate) mod init;
mod install;
mod offers;
mod publish;
mod questions;
mod rehearse;
mod relocate;
mod remove;
mod request;
mod restart;
mod retire;
mod rotate;
mod running;
mod select;
mod set;
mod steps;
mod summary;

use std::collections::BTreeMap;

use super::rules::description::file;
use crate::error::Outcome;
use crate::system::Host;
use crate::tools::Tools;

/// Set up, change, check and install the nodes that a deployment.toml describes.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Request(request::Arguments),
    #[command(flatten)]
    Change(change::Change),
    Check(check::Arguments),
    Install(install::Arguments),
    Retire(retire::Arguments),
    /// Print the JSON schema of deployment.toml.
    Schema,
}

pub(crate) async fn run(
    host: &Host,
    tools: &dyn Tools,
    command: &Command,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    match command {
        Command::Schema => {
            host.to_stdout(&file::schema());
            Ok(0)
        }
        Command::Request(arguments) => request::run(host, tools, arguments),
        Command::Retire(arguments) => retire::run(host, tools, arguments).await,
        Command::Install(arguments) => install::run(host, arguments).await,
        Command::Check(arguments) => check::run(host, arguments).await,
        Command::Change(command) => change::run(host, tools, command, environment).await,
    }
}
