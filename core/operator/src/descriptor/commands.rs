//! `zipnet descriptor`: instance descriptors, and the signed statements in which operators name their servers.
//!
//! Each subcommand has a module of its name. This file reads and writes both kinds of document.

mod create;
mod history;
mod keygen;
pub(crate) mod publish;
mod show;
mod sign;
pub(crate) mod verify;

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::Path;

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::{Descriptor, Unreadable, parse_statement};

use super::read;
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::file_names;
use crate::system::{Entry, Host};
use crate::tools::Tools;
use crate::writes::Files;

/// Create and check instance descriptors, and sign and publish operator statements.
#[derive(clap::Subcommand)]
pub(crate) enum Command {
    Keygen(keygen::Arguments),
    Sign(sign::Arguments),
    Create(create::Arguments),
    Show(show::Arguments),
    Verify(verify::Arguments),
    Publish(publish::Arguments),
    History(history::Arguments),
}

pub(crate) async fn run(
    host: &Host,
    tools: &dyn Tools,
    command: &Command,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    match command {
        Command::Keygen(arguments) => keygen::run(host, arguments),
        Command::Sign(arguments) => sign::run(host, arguments),
        Command::Create(arguments) => create::run(host, arguments, environment),
        Command::Show(arguments) => show::run(host, arguments),
        Command::Verify(arguments) => verify::run(host, arguments),
        Command::Publish(arguments) => publish::run(host, tools, arguments).await,
        Command::History(arguments) => history::run(host, arguments),
    }
}

/// Keeps `zipnet deployment` from changing a descriptor, if it is in a deployment folder, until the result is dropped.
fn lock_folder_of(host: &Host, descriptor: &Path) -> Result<Option<impl Sized + use<>>, CliError> {
    let folder = descriptor.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    host.exists(&folder.join(file_names::DESCRIPTION)).then(|| Files::lock(host, folder)).transpose()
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

/// Where a result goes: the file of `--to`, or standard output.
struct Destination<'a>(Option<&'a Path>);

impl<'a> Destination<'a> {
    /// Accepts an existing file only if it is an earlier version of the result, so that a typo cannot destroy a key.
    fn new(
        host: &Host,
        to: Option<&'a Path>,
        is_earlier: impl Fn(&Document) -> bool,
    ) -> Result<Self, CliError> {
        let Some(path) = to else { return Ok(Self(None)) };
        let has_content = match host.disk().entry(path) {
            Ok(there) => matches!(there, Entry::File { len: 1.. }),
            Err(reason) if reason.kind() == ErrorKind::NotFound => false,
            Err(reason) => return Err(reason).path_context("failed to write", path),
        };
        if has_content && !read(host, path, Document::parse).is_ok_and(|there| is_earlier(&there)) {
            bail!(
                "{} exists and is not an earlier version of this file: choose another name",
                path.display()
            );
        }
        Ok(Self(Some(path)))
    }

    fn write(&self, host: &Host, text: &str) -> Result<(), CliError> {
        let Some(path) = self.0 else {
            host.raw_to_stdout(text);
            return Ok(());
        };
        host.disk().replace(path, text.as_bytes()).path_context("failed to write", path)
    }
}
