//! `zipnet deployment apply`: follows an edit of the description, another operator's copy of it, or a statement.

use std::path::PathBuf;

use clap::{Arg, ArgMatches, Command};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::Digest;
use zipnet_input::FILE_BYTES_MAX;
use zipnet_node::descriptor::parse_statement;
use zipnet_transport::http::redacted;

use super::arguments::subcommand;
use crate::error::{CliError, Context as _, bail};
use crate::flags;
use crate::tool::deployment::files::folder::{Deployment, is_described};
use crate::tool::deployment::files::writes::{Files, Mode};
use crate::tool::deployment::rules::description::{Description, file};
use crate::tool::deployment::rules::node::{Kind, Node};
use crate::tool::deployment::rules::plan::agreement::Change;
use crate::tool::deployment::rules::words::names;
use crate::tool::descriptor::create::adopt;
use crate::tool::descriptor::verify::fingerprint_flag;

pub(crate) fn command() -> Command {
    subcommand(
        "apply",
        "Update the nodes' files from deployment.toml, after merging another operator's copy or statement if \
         one is given; needs no operator key",
    )
    .arg(
        Arg::new("file")
            .value_name("FILE")
            .value_parser(clap::value_parser!(PathBuf))
            .help("Another operator's deployment.toml, which is merged into this one, or a signed statement"),
    )
    .arg(fingerprint_flag())
    .arg(flags::switch("keep-settings").requires("file").help("Take only its nodes, members and statements"))
    .arg(
        flags::switch("overwrite")
            .help("Also replace the floors, lists and descriptors that were edited in nodes' folders"),
    )
}

pub(crate) fn run(mut files: Files, matches: &ArgMatches) -> Result<Deployment, CliError> {
    let (mut statement, mut other, mut warnings) = (None, None, Vec::new());
    if let Some(path) = matches.get_one::<PathBuf>("file") {
        let text = zipnet_input::text(path, FILE_BYTES_MAX).path_context("failed to read", path)?;
        if text.trim_start().starts_with('{') {
            statement = Some(parse_statement(&text).path_context("failed to read", path)?);
        } else {
            other = Some((path, Description::parse(&text).path_context("failed to read", path)?));
            if is_described(&files) {
                warnings = file::warnings(&text);
            } else {
                files.write(file::NAME, text, Mode::Public);
            }
        }
    }
    let mut deployment = Deployment::open(files)?;
    if let Some(statement) = statement {
        follow(&mut deployment.next, &statement)?;
    } else if let Some((path, other)) = other {
        warnings
            .iter()
            .for_each(|warning| deployment.report.note(&path.to_string_lossy(), &warning.to_string()));
        merge(&mut deployment, &other, matches.get_flag("keep-settings"))
            .path_context("failed to use", path)?;
    }
    let actual = deployment.next.descriptor.fingerprint();
    if matches.get_one::<Digest>("fingerprint").is_some_and(|expected| *expected != actual) {
        bail!("the description has a different fingerprint, so do not use it:\n  {actual}");
    }
    if matches.contains_id("fingerprint") {
        deployment.unconfirmed.retain(|change| *change != Change::Fingerprint);
    } else if deployment.is_first {
        let note =
            "anyone can write a description: compare the fingerprint with that of an operator whom you trust";
        deployment.report.note(file::NAME, note);
    }
    let admitted = deployment.next.beyond(&deployment.applied, Kind::Client);
    if !admitted.is_empty() && !deployment.is_member() {
        let ids = Vec::from_iter(admitted.iter().map(ToString::to_string)).join(" ");
        deployment.report.note(
            file::NAME,
            &format!("compare the new members' ids with those that they have told you: {ids}"),
        );
    }
    deployment.overrides.everything = matches.get_flag("overwrite");
    Ok(deployment)
}

fn merge(deployment: &mut Deployment, other: &Description, keeps_settings: bool) -> Result<(), CliError> {
    let Deployment { applied, next, report, risks, .. } = deployment;
    let differing = next.other_settings(other);
    if let Some(key) = next.other_settings(applied).intersection(&differing).next() {
        bail!(
            "it would replace an edit of {key} in this folder: run zipnet deployment apply without a file first"
        );
    }
    let (mut merged, kept) =
        (next.clone(), if keeps_settings { differing } else { other.older_settings(next) });
    merged.merge(other, &kept)?;
    // With equal revisions, the other operator has not seen this list, and so has not removed anything from it.
    if next.revisions.get("archives") == other.revisions.get("archives") {
        let dropped = next.descriptor.archives.iter().filter(|it| !merged.descriptor.archives.contains(it));
        risks.extend(dropped.map(|url| {
            format!("both copies have changed the archives, and the other lacks {}", redacted(url))
        }));
    }
    if !kept.is_empty() {
        report.note(
            file::NAME,
            &format!("keeps its own {}; give it to the other operator", names(&Vec::from_iter(kept))),
        );
    }
    deployment.accept(merged)
}

fn follow(description: &mut Description, statement: &Statement) -> Result<(), CliError> {
    let before = description.pins();
    if let Some(newer) = adopt(&mut description.planned, statement)? {
        let sequence = statement.declares.sequence;
        bail!("statement {sequence} is outdated: the folder has statement {newer} of that operator");
    }
    let after = description.pins();
    let has_successor = after.difference(&before).any(|server| description.node(*server).is_none());
    after
        .difference(&before)
        .try_for_each(|server| description.admit(Node::new(Kind::Server, *server, None)))?;
    // A replaced server stays listed until its successor has joined.
    for server in before.difference(&after).filter(|_| !has_successor) {
        description.remove(*server, &description.name(*server));
    }
    Ok(())
}
