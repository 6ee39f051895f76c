//! Selects the collateral to use from several files: for each kind of platform, the newest valid one.

use std::collections::BTreeMap;

use super::{Collateral, Verified};
use crate::date::Date;
use crate::refused::Refused;
use crate::verifier::Verifier;

/// The result of verifying and comparing collateral files. Their order and names do not affect it.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// One per FMSPC and PCK CA: the newest that is valid, or the newest if none is.
    pub selected: Vec<Verified>,
    /// The files that failed verification, each with its name and the reason.
    pub forged: Vec<(String, Collateral, Refused)>,
    /// A message for each file that is forged, or is not valid at this time and was not selected.
    pub warnings: Vec<String>,
    /// When the first file that was skipped as not valid yet becomes valid.
    pub changes_at: Option<Date>,
}

impl Selection {
    /// Verifies `files`, each with its name, and selects among them at the time `now`.
    #[must_use]
    pub fn new(verifier: &Verifier, files: Vec<(String, Collateral)>, now: Date) -> Self {
        let (mut selection, mut platforms) = (Self::default(), BTreeMap::<_, Vec<_>>::new());
        for (name, collateral) in files {
            match verifier.verify_collateral(collateral.clone()) {
                Ok(verified) => platforms.entry(verified.platform()).or_default().push((name, verified)),
                Err(refused) => {
                    selection.warn(&name, &refused);
                    selection.forged.push((name, collateral, refused));
                }
            }
        }
        for mut files in platforms.into_values() {
            files.sort_by_key(|(_, verified)| verified.rank(now));
            selection.selected.extend(files.pop().map(|(_, verified)| verified));
            for (name, skipped) in files {
                if let Err(refused) = skipped.check_dates(now) {
                    selection.warn(&name, &refused);
                }
                let begins = Some(skipped.issued()).filter(|issued| *issued > now);
                selection.changes_at = selection.changes_at.into_iter().chain(begins).min();
            }
        }
        selection
    }

    fn warn(&mut self, name: &str, refused: &Refused) {
        let (reason, have, need) = (refused.reason(), refused.have(), refused.need());
        self.warnings.push(format!("{name} is ignored: {reason}: have {have}; need {need}"));
    }
}
