//! A member accepts a descriptor only by naming its fingerprint, and is shown what changes from the last one.

use std::path::Path;

use zipnet::Digest;
use zipnet_facts::ExitCode;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::descriptor::summary::unusable;
use zipnet_operator::error::CliError;
use zipnet_process::terminal;

use super::{folder, say, upgrade};
use crate::tool::descriptor::comparison::differences;
use crate::tool::descriptor::verify::check_fingerprint;
use crate::tool::memberships;

/// For a member who finds the mismatch only after joining.
const IN_USE: &str = "You have already joined with it, and it may be forged or outdated.\n\
                      Stop zipnet join or its service until the fingerprints match.";

/// It omits the fingerprint, which the member must not take from the file.
const FIRST: &str = "anyone can make a descriptor, and its maker could identify your messages.\n\
                     Ask an operator whom you trust for its fingerprint, over another channel\n\
                     than the file's, and repeat this command with --fingerprint.";

/// Refuses a descriptor that is unusable, or is not the one that the member expects or has joined with. `is_own` is false
/// for a folder that may have come with the descriptor, whose copy is no consent.
pub(super) fn check(
    new: &Descriptor,
    source: &Path,
    (folder, is_own): (&Path, bool),
    expected: Option<&Digest>,
) -> Result<(), CliError> {
    let has_consented = is_own && memberships::owns(folder) && !upgrade::is_unconfirmed(folder);
    if !has_consented && expected.is_none() {
        return Err(CliError::from(FIRST).with_code(ExitCode::Usage.number()));
    }

    // A fingerprint also replaces a damaged copy.
    let old = folder::joined_with(folder).or_else(|error| expected.map(|_| None).ok_or(error))?;
    let is_in_use = old.as_ref().is_some_and(|old| old.fingerprint() == new.fingerprint());
    if let Some(old) = old
        && !is_in_use
    {
        show(&old, new);
        if expected.is_none() {
            // It omits the fingerprint, which the member must not take from the file.
            return Err("this descriptor has another fingerprint than the one you joined with.\n\
                        To consent, ask an operator whom you already trust for the new fingerprint,\n\
                        and pass it with --fingerprint."
                .into());
        }
    }

    check_fingerprint(new, source, expected)
        .map_err(|error| if is_in_use { format!("{error}\n{IN_USE}").into() } else { error })?;
    unusable(new).map_or(Ok(()), |reason| Err(reason.into()))
}

fn show(old: &Descriptor, new: &Descriptor) {
    let rows = differences(old, new).join("\n");
    terminal::to_stdout(&format!("This descriptor differs from the one that you joined with.\n{rows}\n\n"));
    let [before, after] = [old, new].map(|descriptor| descriptor.operators.sequences());
    let staying = before.keys().filter(|key| after.contains_key(key)).count();
    if before.keys().ne(after.keys()) {
        say(&format!(
            "It keeps {staying} of your {} operators. You stay anonymous only if at least one of its operators is honest.",
            before.len()
        ));
    }
    if staying < after.len() {
        say(
            "The page shows the messages that you have missed if your earlier operators' servers have signed them, and \
             the rounds of these operators continue them. It marks any others as missing.",
        );
    }
}
