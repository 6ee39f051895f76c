//! What another command needs to read a private instance as its member.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_node::descriptor::Descriptor;

use super::{folder, memberships, proxy};
use crate::error::CliError;

/// A membership, as a reader uses it.
pub(in crate::tool) struct MemberAccess {
    pub(in crate::tool) secret: String,
    /// The secret tells the nodes who reads, so it must take the same route as the member's client.
    pub(in crate::tool) proxy: Option<String>,
    pub(in crate::tool) client_folder: PathBuf,
}

/// The user's membership with this descriptor. One with the same name alone would show its key to any descriptor's maker.
pub(in crate::tool) fn member_access(
    descriptor: &Descriptor,
    environment: &BTreeMap<String, String>,
) -> Result<Option<MemberAccess>, CliError> {
    let is_joined = |path: &PathBuf| {
        folder::joined_with(path)
            .is_ok_and(|own| own.is_some_and(|own| own.fingerprint() == descriptor.fingerprint()))
    };
    let Some(path) = memberships::all(environment).into_iter().map(|it| it.folder).find(is_joined) else {
        return Ok(None);
    };
    let (secret, _) = folder::read_identity(&path)?;
    Ok(Some(MemberAccess { secret, proxy: proxy::stored(&path)?, client_folder: path.join(folder::CLIENT) }))
}
