//! `zipnet descriptor`: instance descriptors, and the signed statements in which operators name their servers.
//!
//! Each subcommand has a module of its name, and `comparison` shows a new descriptor to those who must consent. This file
//! reads and writes both kinds of document.

pub(super) mod comparison;
pub(super) mod create;
mod history;
mod keygen;
pub(super) mod publish;
pub(super) mod show;
pub(super) mod sign;
pub(super) mod verify;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::{Descriptor, Unreadable, parse_statement};
use zipnet_operator::descriptor::{self, adoption, changes, client_settings, summary};
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_operator::file_names;
use zipnet_operator::writes::Files;
use zipnet_process::terminal;

use crate::files;
use crate::tool::system::host;

/// The name of a descriptor in the folders that `zipnet init` and `zipnet local` write.
pub(super) const FILE: &str = file_names::DESCRIPTOR;

/// Create and check instance descriptors, and sign and publish operator statements.
#[derive(clap::Subcommand)]
pub(super) enum Command {
    Keygen(keygen::Arguments),
    Sign(sign::Arguments),
    Create(create::Arguments),
    Show(show::Arguments),
    Verify(verify::Arguments),
    Publish(publish::Arguments),
    History(history::Arguments),
}

pub(super) async fn run(command: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    match command {
        Command::Keygen(arguments) => keygen::run(arguments),
        Command::Sign(arguments) => sign::run(arguments),
        Command::Create(arguments) => create::run(arguments, environment),
        Command::Show(arguments) => show::run(arguments),
        Command::Verify(arguments) => verify::run(arguments),
        Command::Publish(arguments) => publish::run(arguments).await,
        Command::History(arguments) => history::run(arguments),
    }
}

/// The operators of a descriptor that pins enough servers.
pub(super) fn operators(path: &Path) -> Result<Operators, CliError> {
    let descriptor = read(path, Descriptor::parse)?;
    summary::unusable(&descriptor).map_or_else(|| Ok(descriptor.operators), |reason| Err(reason.into()))
}

/// Keeps `zipnet deployment` from changing a descriptor, if it is in a deployment folder, until the result is dropped.
fn lock_folder_of(descriptor: &Path) -> Result<Option<impl Sized + use<>>, CliError> {
    let folder = descriptor.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    folder.join(file_names::DESCRIPTION).exists().then(|| Files::lock(&host(), folder)).transpose()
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

pub(super) fn read<T>(path: &Path, parse: fn(&str) -> Result<T, Unreadable>) -> Result<T, CliError> {
    descriptor::read(&host(), path, parse)
}

/// Where a result goes: the file of `--to`, or standard output.
struct Destination<'a>(Option<&'a Path>);

impl<'a> Destination<'a> {
    /// Accepts an existing file only if it is an earlier version of the result, so that a typo cannot destroy a key.
    fn new(to: Option<&'a Path>, is_earlier: impl Fn(&Document) -> bool) -> Result<Self, CliError> {
        let Some(path) = to else { return Ok(Self(None)) };
        let has_content = match std::fs::metadata(path) {
            Ok(there) => there.is_file() && there.len() > 0,
            Err(reason) if reason.kind() == ErrorKind::NotFound => false,
            Err(reason) => return Err(reason).path_context("failed to write", path),
        };
        if has_content && !read(path, Document::parse).is_ok_and(|there| is_earlier(&there)) {
            bail!(
                "{} exists and is not an earlier version of this file: choose another name",
                path.display()
            );
        }
        Ok(Self(Some(path)))
    }

    fn write(&self, text: &str) -> Result<(), CliError> {
        let Some(path) = self.0 else {
            terminal::raw_to_stdout(text);
            return Ok(());
        };
        files::replace(path, text.as_bytes()).path_context("failed to write", path)
    }
}
