//! Text secrets have two derivations: the standard one, and that of release d345382.

use std::sync::Arc;

use zipnet_core::crypto::key::{CommitteeSecret, NodeSecret};

/// How a text secret is derived.
#[derive(Clone, Debug, Default)]
pub enum Derivation<S> {
    /// There is no secret, or it is 64 hexadecimal digits, which are not derived.
    #[default]
    NotText,
    /// The operator chose the standard derivation.
    Standard,
    /// The operator chose the legacy derivation.
    Legacy,
    /// The operator did not choose. The configuration has the standard secret, and the driver replaces it with this
    /// legacy one if the state folder was made with that.
    Detect(Arc<S>),
}

/// How the secrets of a node are derived.
#[derive(Clone, Debug, Default)]
pub struct Derivations {
    /// `ZIPNET_SECRET_DERIVATION`.
    pub node: Derivation<NodeSecret>,
    /// `ZIPNET_COMMITTEE_SECRET_DERIVATION`.
    pub committee: Derivation<CommitteeSecret>,
}

impl<S> Derivation<S> {
    /// Derives a secret. `chosen` is the setting: true for legacy, false for standard.
    pub(super) fn derive(
        text: &str,
        chosen: Option<bool>,
        standard: impl FnOnce(&str) -> S,
        legacy: fn(&str) -> S,
    ) -> (Arc<S>, Self) {
        let is_hex = text.len() == 64 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        match chosen {
            _ if is_hex => (Arc::new(standard(text)), Self::NotText),
            Some(true) => (Arc::new(legacy(text)), Self::Legacy),
            Some(false) => (Arc::new(standard(text)), Self::Standard),
            None => {
                let other = Arc::new(legacy(text));
                (Arc::new(standard(text)), Self::Detect(other))
            }
        }
    }
}
