//! Finds the membership that `zipnet join` continues when it is given no descriptor.
//! It never chooses among several.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_facts::ExitCode;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::error::CliError;
use zipnet_operator::shell::word;

use super::folder::is_request;
use crate::tool::memberships::{self, KnownMembership};
use crate::tool::system::host;
use zipnet_operator::descriptor;
use zipnet_operator::member::options::{Options, reminder};

const WITH_DESCRIPTOR: &str = "zipnet join descriptor.json --fingerprint DIGITS";

/// A folder that has a readable descriptor. `given` is that of `--state-dir`. It writes nothing.
pub(super) fn folder(
    given: Option<&PathBuf>,
    options: &Options,
    environment: &BTreeMap<String, String>,
) -> Result<PathBuf, CliError> {
    let folder = match given {
        Some(folder) => folder.clone(),
        None => only_membership(options, environment)?,
    };

    let advice = format!(
        "Get the operators' descriptor and its fingerprint, and run:\n  {}{}",
        command_with_descriptor(&folder, options),
        reminder(environment)
    );
    if !has_descriptor(&folder) {
        return Err(usage(format!("there is no descriptor in {}\n{advice}", word(&folder))));
    }
    if let Err(error) = descriptor::read(&host(), &folder.join(descriptor::FILE), Descriptor::parse) {
        return Err(format!("{error}\n{advice}").into());
    }
    Ok(folder)
}

fn only_membership(options: &Options, environment: &BTreeMap<String, String>) -> Result<PathBuf, CliError> {
    let known = Vec::from_iter(memberships::all(environment));
    let heading = match &known[..] {
        [] => return Err(no_membership(options, environment)),
        // A folder that `zipnet join` has never used may be that of a `zipnet-client`.
        [only] if memberships::owns(&only.folder) => return Ok(only.folder.clone()),
        [_] => "you have not run zipnet join with a descriptor yet, or its files are gone.",
        _ => "you have several memberships. Choose one.",
    };
    let choices = String::from_iter(known.iter().map(|membership| choice(membership, options)));
    Err(usage(format!("{heading}{choices}{}", reminder(environment))))
}

fn no_membership(options: &Options, environment: &BTreeMap<String, String>) -> CliError {
    let for_member = options.except(&["fingerprint"]);
    let for_founder = options.except(&["fingerprint", "install-service", "request-to"]);
    usage(format!(
        "you have not joined an instance yet.\n\
         With its descriptor, and its fingerprint from an operator whom you trust, run:\n  \
         {WITH_DESCRIPTOR}{for_member}\n\
         As a founding member, before there is a descriptor, run:\n  \
         zipnet join --instance NAME --request-to YOUR-NAME.request{for_founder}{}",
        reminder(environment)
    ))
}

/// Names a membership, and says what to type for it.
fn choice(membership: &KnownMembership, options: &Options) -> String {
    let name = format!("{:?}", membership.instance);
    let folder = &membership.folder;
    if is_request(folder) {
        format!(
            "\nFor {name}, once the operators have sent its descriptor:\n  {}",
            command_with_descriptor(folder, options)
        )
    } else if has_descriptor(folder) {
        format!("\nFor {name}:\n  zipnet join --state-dir {}{}", word(folder), options.except(&[]))
    } else {
        format!("\nFor {name}, first restore this folder, or make it readable:\n  {}", word(folder))
    }
}

fn command_with_descriptor(folder: &Path, options: &Options) -> String {
    format!("{WITH_DESCRIPTOR} \\\n    --state-dir {}{}", word(folder), options.except(&["fingerprint"]))
}

fn has_descriptor(folder: &Path) -> bool {
    folder.join(descriptor::FILE).exists()
}

/// The command lacks an argument.
fn usage(text: String) -> CliError {
    CliError::from(text).with_code(ExitCode::Usage.number())
}
