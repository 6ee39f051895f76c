//! `zipnet deployment apply`: follows a change that another operator has signed.

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command};
use zipnet_node::descriptor::parse_statement;

use super::folder::Deployment;
use super::node::Kind;
use super::{remove, subcommand};
use crate::error::CliError;
use crate::tool::descriptor;

pub(super) fn command() -> Command {
    subcommand("apply", "Make the server lists follow another operator's statement; needs no key").arg(
        Arg::new("statement")
            .required(true)
            .value_name("STATEMENT")
            .value_parser(clap::value_parser!(PathBuf))
            .help("The operator's signed statement"),
    )
}

pub(super) fn run(deployment: &mut Deployment, matches: &ArgMatches) -> Result<(), CliError> {
    let path = matches.get_one::<PathBuf>("statement").expect("clap requires it");
    let statement = descriptor::read(path, parse_statement)?;
    let pins =
        |deployment: &Deployment| BTreeSet::from_iter(deployment.planned.pins(&BTreeSet::new()).servers);
    let before = pins(deployment);
    let name = format!("{}-{}", statement.operator.short(), statement.declares.sequence);
    let stored = deployment.plan(&statement, &name)?;
    let after = pins(deployment);
    for server in &statement.declares.servers {
        deployment.enlist(Kind::Server, &deployment.locate(*server))?;
    }
    if after.is_subset(&before) && after != before {
        before.difference(&after).try_for_each(|server| remove::remove_server(deployment, *server))?;
        before.difference(&after).take(1).for_each(|server| deployment.steps_to_delist(*server));
    } else {
        deployment.report.update_step(&[Kind::Server], "No restart is needed.");
        for server in before.difference(&after) {
            let command = format!("zipnet deployment remove . {}", server.short());
            deployment
                .report
                .step("Once the replaced server has left, remove it from the lists:", &[&command]);
        }
    }
    if after != before {
        let command =
            format!("zipnet descriptor create {stored} \\\n  --refresh {0} --to {0}", descriptor::FILE);
        deployment
            .report
            .step("Once its operator has published the statement, refresh the descriptor:", &[&command]);
    }
    Ok(())
}
