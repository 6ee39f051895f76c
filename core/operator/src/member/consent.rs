//! A member accepts a descriptor only by naming its fingerprint, and is shown what changes from the last one.

use std::path::Path;

use crate::descriptor::summary::unusable;
use crate::error::{CliError, Context as _};
use zipnet_core::types::id::Digest;
use zipnet_facts::ExitCode;
use zipnet_link::config::descriptor::Descriptor;

use crate::descriptor;
use crate::descriptor::commands::verify::check_fingerprint;
use crate::descriptor::comparison::differences;
use crate::system::Host;
use crate::words::say;

/// For a member who finds the mismatch only after joining.
const IN_USE: &str = "You have already joined with it, and it may be forged or outdated.\n\
                      Stop zipnet join or its service until the fingerprints match.";

/// It omits the fingerprint, which the member must not take from the file.
const FIRST: &str = "anyone can make a descriptor, and its maker could identify your messages.\n\
                     Ask an operator whom you trust for its fingerprint, over another channel\n\
                     than the file's, and repeat this command with --fingerprint.";

/// Refuses a descriptor that is unusable, or is not the one that the member expects or has joined with. `has_consented` says
/// whether the folder's copy counts as the member's consent.
pub fn check(
    host: &Host,
    new: &Descriptor,
    source: &Path,
    (folder, has_consented): (&Path, bool),
    expected: Option<&Digest>,
) -> Result<(), CliError> {
    if !has_consented && expected.is_none() {
        return Err(CliError::from(FIRST).with_code(ExitCode::Usage.number()));
    }

    // A fingerprint also replaces a damaged copy.
    let old = joined_with(host, folder).or_else(|error| expected.map(|_| None).ok_or(error))?;
    let is_in_use = old.as_ref().is_some_and(|old| old.fingerprint() == new.fingerprint());
    if let Some(old) = old
        && !is_in_use
    {
        show(host, &old, new);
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

fn show(host: &Host, old: &Descriptor, new: &Descriptor) {
    let rows = differences(old, new).join("\n");
    host.to_stdout(&format!("This descriptor differs from the one that you joined with.\n{rows}\n\n"));
    let [before, after] = [old, new].map(|descriptor| descriptor.operators.sequences());
    let staying = before.keys().filter(|key| after.contains_key(key)).count();
    if before.keys().ne(after.keys()) {
        say(
            host,
            &format!(
                "It keeps {staying} of your {} operators. You stay anonymous only if at least one of its operators is honest.",
                before.len()
            ),
        );
    }
    if staying < after.len() {
        say(
            host,
            "The page shows the messages that you have missed if your earlier operators' servers have signed them, and \
             the rounds of these operators continue them. It marks any others as missing.",
        );
    }
}

/// The descriptor that the member has joined with, if there is one.
pub fn joined_with(host: &Host, folder: &Path) -> Result<Option<Descriptor>, CliError> {
    let path = folder.join(descriptor::FILE);
    let earlier = host.exists(&path).then(|| descriptor::read(host, &path, Descriptor::parse)).transpose();
    earlier.advice("pass --fingerprint to replace that copy")
}
