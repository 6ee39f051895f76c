//! The attestation settings and their consistency checks.

use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ATTESTATION, COLLATERAL, GATED_CLIENTS, GATED_READERS, MANIFEST, RELEASE_KEY, REQUIRE_COUNTERSIGNATURES,
};

use super::mistake::ConfigError;
use super::reader::Reader;
use super::value::parse_key;
use crate::connection::attestation::{Attestation, Shows};

/// What the caller must supply before the node can start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Wanted {
    /// `ZIPNET_ATTESTATION=tdx`: quotes of the platform that this node runs on.
    pub quotes: bool,
    /// The inputs of the verifier; `None`: no evidence is required.
    pub gate: Option<GateFiles>,
}

/// The inputs of a gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GateFiles {
    /// `ZIPNET_MANIFEST`: the file of a signed release manifest.
    pub manifest: String,
    /// `ZIPNET_RELEASE_KEY`: the key that must have signed it.
    pub release_key: [u8; 32],
    /// `ZIPNET_COLLATERAL`: the folder of collateral.
    pub collateral: String,
}

impl Reader<'_> {
    /// Reads the attestation settings: the part that needs no platform, and what remains to be supplied.
    pub(super) fn attestation(&mut self) -> (Attestation, Wanted) {
        let (mut attestation, mut wanted) = (Attestation::default(), Wanted::default());
        match self.text(ATTESTATION) {
            None => {}
            Some("none") => attestation.shows = Shows::Nothing,
            Some("tdx") => wanted.quotes = true,
            Some(_) => self.refuse(ATTESTATION, "tdx or none".to_owned()),
        }
        let release_key = self.text(RELEASE_KEY).and_then(parse_key);
        if release_key.is_none() && self.text(RELEASE_KEY).is_some() {
            self.refuse(
                RELEASE_KEY,
                "the public key that zipnet-tdx manifest key prints: 64 digits".to_owned(),
            );
        }
        attestation.gates_clients = self.role != Role::Client && self.flag(GATED_CLIENTS);
        attestation.exempts_readers = self.exempts_readers(attestation.gates_clients);
        self.complete(attestation.gates_clients);
        if let (Some(manifest), Some(release_key), Some(collateral)) =
            (self.text(MANIFEST), release_key, self.text(COLLATERAL))
        {
            let (manifest, collateral) = (manifest.to_owned(), collateral.to_owned());
            wanted.gate = Some(GateFiles { manifest, release_key, collateral });
        }
        (attestation, wanted)
    }

    /// Unless the variable is set, readers are gated whenever clients are.
    fn exempts_readers(&mut self, gates_clients: bool) -> bool {
        if self.role == Role::Client || self.text(GATED_READERS).is_none() {
            return false;
        }
        let gates_readers = self.flag(GATED_READERS);
        if gates_readers && !gates_clients {
            self.refuse(
                GATED_READERS,
                format!("false unless {GATED_CLIENTS}=true, because any client can read"),
            );
        }
        gates_clients && !gates_readers
    }

    /// A countersignature is only worth something if a quote names its boot key, so the setting needs a manifest.
    pub(super) fn requires_countersignatures(&mut self) -> bool {
        let requires = self.flag(REQUIRE_COUNTERSIGNATURES);
        // If some of the three are set, the others have been reported already.
        let needed = [MANIFEST, RELEASE_KEY, COLLATERAL];
        if requires && needed.into_iter().all(|variable| self.text(variable).is_none()) {
            let incomplete =
                |missing| ConfigError::Incomplete { variable: REQUIRE_COUNTERSIGNATURES, missing };
            self.errors.extend(needed.into_iter().filter_map(Variable::named).map(incomplete));
        }
        requires
    }

    /// These only work together. With one missing, the operator would not notice that no evidence is required.
    fn complete(&mut self, gates_clients: bool) {
        let needed = [MANIFEST, RELEASE_KEY, COLLATERAL];
        let is_set = |variable: &&'static str| self.text(variable).is_some();
        let set = needed.into_iter().find(is_set).or(gates_clients.then_some(GATED_CLIENTS));
        let Some(variable) = set else { return };
        // Requiring evidence without configuring the server's own attestation is usually a mistake.
        let own = (self.role == Role::Server).then_some(ATTESTATION);
        let missing = needed.into_iter().chain(own).filter(|needed| !is_set(needed));
        let missing =
            missing.filter_map(Variable::named).map(|missing| ConfigError::Incomplete { variable, missing });
        let missing: Vec<_> = missing.collect();
        self.errors.extend(missing);
    }
}
