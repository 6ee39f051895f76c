//! What other commands need to know about the user's memberships.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::error::CliError;
use zipnet_operator::member::consent;

use super::folder;
use crate::tool::memberships;
use crate::tool::system;

/// A membership, as a reader uses it.
pub(in crate::tool) struct MemberAccess {
    pub(in crate::tool) secret: String,
    pub(in crate::tool) folder: PathBuf,
    pub(in crate::tool) client_folder: PathBuf,
}

/// The user's membership with this descriptor. One with the same name alone would show its key to any descriptor's maker.
pub(in crate::tool) fn member_access(
    descriptor: &Descriptor,
    environment: &BTreeMap<String, String>,
) -> Result<Option<MemberAccess>, CliError> {
    let is_joined = |path: &PathBuf| {
        consent::joined_with(&system::host(), path)
            .is_ok_and(|own| own.is_some_and(|own| own.fingerprint() == descriptor.fingerprint()))
    };
    let Some(path) = memberships::folders(environment).find(is_joined) else {
        return Ok(None);
    };
    let (secret, _) = folder::read_identity(&path)?;
    Ok(Some(MemberAccess { secret, client_folder: path.join(memberships::CLIENT), folder: path }))
}
