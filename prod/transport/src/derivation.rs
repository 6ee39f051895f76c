//! Detects the derivation of text secrets from the state folder, unless the operator has set one.
//!
//! A folder was made with the legacy derivation if it names the peer id or the group id that results from it.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io, mem};

use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::types::id::{GroupId, PeerId};
use zipnet_facts::variable::{COMMITTEE_SECRET, COMMITTEE_SECRET_DERIVATION, SECRET, SECRET_DERIVATION};
use zipnet_link::config::{Config, Derivation, Part};
use zipnet_link::state_files::remembered;

use crate::addresses::default_folder;
use crate::folder::{LEGACY_IDS, OWN, StateFolder};

/// Reads the peer id and group id from a server's database in a state folder, if there is one.
pub type ReadOwner = fn(&Path) -> Option<(PeerId, GroupId)>;

/// The ids that are recorded in a state folder.
#[derive(Debug, Default)]
struct RecordedIds {
    /// From a server's database.
    owner: Option<(PeerId, GroupId)>,
    /// From [`OWN`].
    noted: Option<PeerId>,
    /// The contents of [`LEGACY_IDS`].
    legacy_ids: String,
}

impl RecordedIds {
    /// Ignores unreadable files, which startup reports later.
    fn of(folder: &Path, owner: ReadOwner) -> Self {
        let text = |name| fs::read_to_string(folder.join(name)).unwrap_or_default();
        Self {
            owner: owner(folder),
            noted: remembered::entry(&text(OWN)).map(|(peer, _)| peer),
            legacy_ids: text(LEGACY_IDS),
        }
    }

    fn lists(&self, id: &dyn ToString) -> bool {
        self.legacy_ids.contains(&id.to_string())
    }

    fn names_peer(&self, peer: PeerId) -> bool {
        self.owner.map_or_else(|| self.noted == Some(peer) || self.lists(&peer), |(owner, _)| owner == peer)
    }
}

fn peer_of(secret: &NodeSecret) -> PeerId {
    Identity::from_secret(secret).peer()
}

/// Resolves every [`Derivation::Detect`] of a configuration, and returns warnings for the operator. Changes no file.
pub fn choose(config: &mut Config, environment: &BTreeMap<String, String>, owner: ReadOwner) -> Vec<String> {
    let mut warnings = Vec::new();
    let instance = config.instance.name().to_owned();
    let given = config.state_dir.clone();
    let folder_of = |peer| match &given {
        Some(folder) => Some(folder.into()),
        None => default_folder(environment, &instance, peer).ok(),
    };
    let recorded_for =
        |peer| folder_of(peer).map(|folder| RecordedIds::of(&folder, owner)).unwrap_or_default();
    let Some(mut me) = config.secret.as_deref().map(peer_of) else { return warnings };

    let mut is_detected = false;
    if let Some(legacy) = take_alternative(&mut config.derivations.node) {
        let legacy_peer = peer_of(&legacy);
        let recorded = recorded_for(legacy_peer);
        // Each peer id has a default folder of its own.
        let used = |peer| {
            folder_of(peer).filter(|folder| given.is_none() && (is_used(folder) || owner(folder).is_some()))
        };
        is_detected = match (used(legacy_peer), used(me)) {
            (Some(old), Some(_)) if !recorded.lists(&legacy_peer) => {
                warnings.push(format!(
                    "{} contains state that release d345382 created with this {SECRET}; to use it, set \
                     {SECRET_DERIVATION}=legacy",
                    old.display()
                ));
                false
            }
            (Some(_), _) => true,
            (None, _) => recorded.names_peer(legacy_peer),
        };
        if is_detected {
            (config.secret, config.derivations.node, me) = (Some(legacy), Derivation::Legacy, legacy_peer);
            warnings.push(detected(SECRET, SECRET_DERIVATION));
        }
    }

    let standard_group = config.group();
    if let Some(legacy) = take_alternative(&mut config.derivations.committee)
        && let Part::Server(part) = &mut config.part
    {
        let group = legacy.group_id(&config.instance, &config.build.signature());
        let recorded = recorded_for(me);
        let is_legacy = match recorded.owner {
            Some((_, stored)) if Some(stored) == standard_group => false,
            Some((_, stored)) => stored == group || recorded.lists(&group),
            // A restored backup names only the peer.
            None if recorded.legacy_ids.is_empty() => is_detected,
            None => recorded.lists(&group),
        };
        if is_legacy {
            (part.committee_secret, config.derivations.committee) = (legacy, Derivation::Legacy);
            warnings.push(detected(COMMITTEE_SECRET, COMMITTEE_SECRET_DERIVATION));
        }
    }
    warnings
}

/// Replaces [`Derivation::Detect`] with the standard derivation, and returns its legacy secret.
fn take_alternative<S>(derivation: &mut Derivation<S>) -> Option<Arc<S>> {
    match mem::replace(derivation, Derivation::Standard) {
        Derivation::Detect(legacy) => Some(legacy),
        decided => {
            *derivation = decided;
            None
        }
    }
}

/// Whether a node has run in this folder. `check` alone leaves none of these files.
fn is_used(folder: &Path) -> bool {
    [OWN, remembered::FILE, LEGACY_IDS].iter().any(|name| folder.join(name).exists())
}

fn detected(secret: &str, setting: &str) -> String {
    format!(
        "{secret} uses the legacy derivation, as the state folder does; set {setting}=legacy to keep it if the folder \
         is lost"
    )
}

/// Records which ids of this node come from the legacy derivation. Writes nothing if none does.
///
/// # Errors
/// If the file cannot be read or written.
pub fn remember(folder: &StateFolder, config: &Config) -> io::Result<()> {
    let peer = config.secret.as_deref().filter(|_| matches!(config.derivations.node, Derivation::Legacy));
    let group = config.group().filter(|_| matches!(config.derivations.committee, Derivation::Legacy));
    let peer = peer.map(|secret| format!("peer {}\n", peer_of(secret)));
    let mut lines: Vec<String> =
        peer.into_iter().chain(group.map(|group| format!("group {group}\n"))).collect();
    if lines.is_empty() {
        return Ok(());
    }
    let known = folder.read(LEGACY_IDS)?.unwrap_or_default();
    lines.retain(|line| !known.contains(line));
    if lines.is_empty() {
        return Ok(());
    }

    let text = known + &lines.concat();
    // A server may be about to set aside the databases that name its ids.
    if matches!(config.part, Part::Server(_)) {
        return folder.write(LEGACY_IDS, &text);
    }
    folder.write_optional(LEGACY_IDS, &text, &format!("set {SECRET_DERIVATION}=legacy to keep this identity"))
}
