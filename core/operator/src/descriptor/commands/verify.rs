//! `zipnet descriptor verify`: checks a descriptor, its fingerprint and statements, offline.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::descriptor::Fingerprint;
use crate::descriptor::summary::{announcement, unusable};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::words::mismatch_advice;
use zipnet_core::types::id::Digest;
use zipnet_facts::{ExitCode, pasted};
use zipnet_link::config::descriptor::{Descriptor, parse_statement};

use crate::descriptor::adoption::adopt;
use crate::descriptor::read;
use crate::system::Host;

const NOTHING_TO_COMPARE: &str = "anyone can make a valid descriptor. Ask an operator whom you trust for\n\
                                  its fingerprint, over another channel, and pass that with --fingerprint.\n\
                                  To see only what a file says, use zipnet descriptor show.";

/// Check that a descriptor has a trusted fingerprint, that any statements given with it are valid, and that enough
/// operators name servers; works offline.
#[derive(clap::Args)]
#[command(
    after_help = "Exit codes: 0 clients can use the files, 1 they cannot, 2 invalid arguments, 78 invalid or \
        missing value."
)]
pub(crate) struct Arguments {
    /// The descriptor.
    descriptor: PathBuf,
    /// Statements of its operators.
    statement: Vec<PathBuf>,
    #[command(flatten)]
    fingerprint: Fingerprint,
    /// Refuse statements older than these, as announced with the fingerprint.
    #[arg(long, value_name = "N.N...", value_parser = sequences)]
    sequences: Option<Sequences>,
}

/// As an alias, this keeps clap from taking the list for several values.
type Sequences = Vec<u64>;

fn sequences(text: &str) -> Result<Sequences, &'static str> {
    let numbers = pasted::plain(text).trim().split('.').map(str::parse).collect::<Result<_, _>>();
    numbers.map_err(|_| "expected the sequences that zipnet descriptor show prints, such as 3.1.2")
}

/// Refuses the descriptor at this path if it lacks the fingerprint that [`Fingerprint`] gave.
pub(crate) fn check_fingerprint(
    descriptor: &Descriptor,
    path: &Path,
    expected: Option<&Digest>,
) -> Result<(), CliError> {
    let actual = descriptor.fingerprint();
    if expected.is_some_and(|expected| *expected != actual) {
        bail!(
            "{} has a different fingerprint, so do not use it.\n{}",
            path.display(),
            mismatch_advice(actual)
        );
    }
    Ok(())
}

pub(super) fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let path = &arguments.descriptor;
    let mut descriptor = read(host, path, Descriptor::parse)?;
    let Some(expected) = &arguments.fingerprint.expected else {
        return Err(CliError::from(NOTHING_TO_COMPARE).with_code(ExitCode::Usage.number()));
    };
    check_fingerprint(&descriptor, path, Some(expected))?;
    let mut lines =
        vec![format!("{}: valid descriptor of {}", path.display(), descriptor.operators.instance().name())];
    for path in &arguments.statement {
        let statement = read(host, path, parse_statement)?;
        let newer = adopt(&mut descriptor.operators, &statement).context(path.display())?;
        lines.push(format!(
            "{}: valid statement {} of operator {}{}",
            path.display(),
            statement.declares.sequence,
            statement.operator.short(),
            newer.map(|newer| format!(", superseded by {newer}")).unwrap_or_default()
        ));
    }
    if let Some(reason) = unusable(&descriptor) {
        return Err(reason.into());
    }
    let least = arguments.sequences.as_ref();
    least.map_or(Ok(()), |least| check_fresh(&descriptor, least))?;
    lines.push(announcement(&descriptor));
    lines.extend(
        descriptor.operators.pins(&BTreeSet::new()).servers.iter().map(|server| format!("pin: {server}")),
    );
    host.to_stdout(&format!("{}\n", lines.join("\n")));
    if least.is_none() {
        host.to_stderr("note: an outdated copy has the same fingerprint; --sequences detects it");
    }
    Ok(0)
}

fn check_fresh(descriptor: &Descriptor, least: &[u64]) -> Result<(), CliError> {
    let held = descriptor.operators.sequences();
    if held.len() != least.len() {
        bail!("--sequences needs one number for each of the {} operators", held.len());
    }
    match held.iter().zip(least).find(|((_, held), least)| held < least) {
        None => Ok(()),
        Some(((operator, held), least)) => Err(format!(
            "the descriptor is outdated, so do not use it: it has statement {held} of operator {}, and {least} was \
             announced",
            operator.short()
        ).into()),
    }
}
