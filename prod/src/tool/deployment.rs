//! `zipnet init` and `zipnet deployment`: creating and changing a deployment folder.
//!
//! The folder has a descriptor and one subfolder per node, and no other record of the deployment. A command reads what
//! is there, so edits by hand are kept, and secrets or other operators' nodes may be absent.
//!
//! - `init`, `add`, `remove`, `rotate`, `apply`, `set`: the commands
//! - `folder`: the deployment in memory; `node`: one node in it; `env_file`: a node's settings
//! - `new_node`: the folder of a new node; `lists`: the settings that name other nodes; `statements`: the operators'
//!   statements; `anonymity`: the participant floors and the send delay
//! - `writes`: changed files, written all or not at all; `steps`: what remains to be done; `report`: the output

mod add;
mod anonymity;
mod apply;
mod env_file;
mod folder;
pub(super) mod init;
mod lists;
mod new_node;
mod node;
mod remove;
mod report;
mod rotate;
mod set;
mod statements;
mod steps;
mod writes;

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command};

use self::folder::Deployment;
use super::descriptor::changes;
use super::parameters;
use crate::error::Outcome;
use crate::{flags, terminal};

pub(super) fn command() -> Command {
    let changing = |command: Command| {
        command
            .arg(
                flags::switch("dry-run").help("Print the changes and the remaining steps, and write nothing"),
            )
            .arg(changes::force_flag())
    };
    Command::new("deployment")
        .about("Change a folder that zipnet init created, and print the remaining steps")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommands(
            [add::command(), remove::command(), rotate::command(), apply::command(), set::command()]
                .map(changing),
        )
}

/// Applies a subcommand to the deployment in memory, and saves it unless the change is refused or a dry run.
pub(super) fn run(matches: &ArgMatches) -> Outcome {
    let (name, matches) = matches.subcommand().expect("clap requires it");
    let mut deployment = Deployment::open(matches.get_one::<PathBuf>("folder").expect("clap requires it"))?;
    match name {
        "add" => add::run(&mut deployment, matches)?,
        "rotate" => rotate::run(&mut deployment, matches)?,
        "remove" => remove::run(&mut deployment, matches)?,
        "apply" => apply::run(&mut deployment, matches)?,
        "set" => {
            let params = parameters::edit(matches, &deployment.descriptor.params)?;
            set::run(&mut deployment, params, matches)?;
        }
        _ => unreachable!("clap requires one of the commands"),
    }
    changes::accept(&deployment.risks, matches)?;
    let is_dry = matches.get_flag("dry-run");
    if !is_dry {
        deployment.save()?;
    }
    terminal::to_stdout(&terminal::escape(&deployment.report.text(deployment.files.root(), is_dry)));
    Ok(0)
}

fn subcommand(name: &'static str, about: &'static str) -> Command {
    Command::new(name).about(about).arg(folder_argument("The deployment folder"))
}

fn folder_argument(help: &'static str) -> Arg {
    Arg::new("folder")
        .required(true)
        .value_name("FOLDER")
        .value_parser(clap::value_parser!(PathBuf))
        .help(help)
}

fn node_argument() -> Arg {
    Arg::new("node")
        .required(true)
        .value_name("NODE")
        .help("Name of the node's folder, such as server-3, or at least six digits of its peer id")
}
