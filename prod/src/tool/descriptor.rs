//! `zipnet descriptor`: instance descriptors and operator statements.
//!
//! - `sign`: operator keys, and the statements that they sign
//! - `create`: descriptors from statements
//! - `changes`: what an edit changes, and which edits need `--force`
//! - `show`: printing and verifying
//! - `publish`: sending a statement to a running instance

pub(super) mod changes;
pub(super) mod create;
mod publish;
pub(super) mod show;
pub(super) mod sign;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches, Command};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_node::descriptor::{Descriptor, Unreadable, parse_statement};

pub(super) use self::create::with_defaults;
pub(super) use self::sign::{identity, last_statement_path};
use super::Outcome;
use crate::{files, flags};

/// The name of a descriptor in the folders that `zipnet init` and `zipnet local` write.
pub(super) const FILE: &str = "descriptor.json";

/// The command line.
pub(super) fn command() -> Command {
    Command::new("descriptor")
        .about("Create and check instance descriptors, and sign and publish operator statements")
        .subcommand_required(true)
        .arg_required_else_help(true)
        .subcommand(sign::keygen_command())
        .subcommand(sign::command())
        .subcommand(create::command())
        .subcommand(show::command())
        .subcommand(show::verify_command())
        .subcommand(publish::command())
}

/// Runs a subcommand.
pub(super) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    match matches.subcommand() {
        Some(("keygen", matches)) => sign::keygen(matches),
        Some(("sign", matches)) => sign::run(matches),
        Some(("create", matches)) => create::run(matches, environment),
        Some(("show", matches)) => show::run(matches),
        Some(("verify", matches)) => show::verify(matches),
        Some(("publish", matches)) => publish::run(matches).await,
        _ => unreachable!("clap requires one of the commands"),
    }
}

/// The servers that a descriptor pins.
pub(super) fn pinned_servers(path: &Path) -> Result<Vec<PeerId>, String> {
    let descriptor = read(path, Descriptor::parse)?;
    show::unusable(&descriptor).map_or_else(|| Ok(descriptor.operators.pins(&BTreeSet::new()).servers), Err)
}

fn file_argument(name: &'static str, value_name: &'static str) -> Arg {
    Arg::new(name).value_name(value_name).value_parser(clap::value_parser!(PathBuf))
}

fn file_option(name: &'static str) -> Arg {
    file_argument(name, "FILE").long(name)
}

fn required_path<'a>(matches: &'a ArgMatches, name: &str) -> &'a Path {
    matches.get_one::<PathBuf>(name).expect("clap requires it")
}

/// A file of either kind.
enum Document {
    Descriptor(Descriptor),
    Statement(Statement),
}

impl Document {
    /// The newest statement of an operator in this file.
    fn statement(self, operator: &PeerId) -> Option<Statement> {
        match self {
            Self::Descriptor(descriptor) => descriptor.operators.get(operator).cloned(),
            Self::Statement(statement) => Some(statement).filter(|it| it.operator == *operator),
        }
    }

    fn parse(text: &str) -> Result<Self, Unreadable> {
        const EITHER: &str = "descriptor or statement";
        match parse_statement(text) {
            Err(Unreadable::OtherKind { found: Some(_), .. }) => {
                Descriptor::parse(text).map(Self::Descriptor)
            }
            Err(Unreadable::OtherKind { found: None, .. }) => {
                Err(Unreadable::OtherKind { expected: EITHER, found: None })
            }
            Err(Unreadable::NoObject { is_empty, .. }) => {
                Err(Unreadable::NoObject { expected: EITHER, is_empty })
            }
            parsed => parsed.map(Self::Statement),
        }
    }
}

pub(super) fn read<T>(path: &Path, parse: fn(&str) -> Result<T, Unreadable>) -> Result<T, String> {
    let text = zipnet_input::text(path, zipnet_input::FILE_BYTES_MAX).map_err(|reason| reason.to_string());
    text.and_then(|text| parse(&text).map_err(|reason| reason.to_string()))
        .map_err(|reason| format!("failed to read {}: {reason}", path.display()))
}

/// Where a result goes: the file of `--to`, or standard output.
struct Destination<'a>(Option<&'a Path>);

impl<'a> Destination<'a> {
    /// Accepts an existing file only if it is an earlier version of the result, so that a typo cannot destroy a key.
    fn new(matches: &'a ArgMatches, is_earlier: impl Fn(&Document) -> bool) -> Result<Self, String> {
        let Some(path) = matches.get_one::<PathBuf>("to") else { return Ok(Self(None)) };
        let has_content = match std::fs::metadata(path) {
            Ok(there) => there.is_file() && there.len() > 0,
            Err(reason) if reason.kind() == ErrorKind::NotFound => false,
            Err(reason) => return Err(format!("failed to write {}: {reason}", path.display())),
        };
        if has_content && !read(path, Document::parse).is_ok_and(|there| is_earlier(&there)) {
            return Err(format!(
                "{} exists and is not an earlier version of this file: choose another name",
                path.display()
            ));
        }
        Ok(Self(Some(path)))
    }

    fn write(&self, text: &str) -> Result<(), String> {
        let Some(path) = self.0 else {
            flags::print(text);
            return Ok(());
        };
        files::replace(path, text.as_bytes())
            .map_err(|reason| format!("failed to write {}: {reason}", path.display()))
    }
}

/// The error for two different statements with one sequence number. Nodes keep whichever they receive first.
fn reused_sequence(statement: &Statement) -> String {
    format!(
        "operator {} has signed a different statement with sequence number {}: sign again with a higher --sequence",
        statement.operator.short(),
        statement.declares.sequence
    )
}
