//! A serializable description of a simulated guest and its machine, for nodes that run as separate processes and read
//! it from a file.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::measurement::Measurement;

use crate::platform::{Build, FMSPC, Guest, Machine};
use crate::timeline::{Timeline, Update};
use crate::vendor::Vendor;

/// When the vendors of [`Placement::new`] were founded: 2025-01-01. The date is part of their root certificates.
const FOUNDED: Date = Date(1_735_689_600);

/// A guest, the machine that it runs on, and the machine's vendor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Placement {
    /// The seed of the vendor.
    pub vendor: Vec<u8>,
    /// The start of the validity of the vendor's certificates.
    pub since: Date,
    /// The name of the machine.
    pub machine: String,
    /// Versions of the machine's SGX components.
    pub sgx: [u8; 16],
    /// The guest's MR_TD.
    pub image: Measurement,
    /// Whether the guest is in debug mode, so that the host can read its memory.
    pub debug: bool,
    /// How quote requests are answered.
    pub quotes: Quotes,
    /// The file with the newest quote that any guest was given. Empty or omitted if quotes are not stored.
    #[serde(default)]
    pub loot: PathBuf,
}

/// How the simulated platform answers a quote request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Quotes {
    /// The machine generates a quote.
    Made,
    /// The quote service does not answer.
    Missing,
    /// The process is not in a guest, and replays another guest's quote.
    Stolen,
}

impl Placement {
    /// A guest on an up-to-date machine that makes quotes and stores none. Placements with the same vendor seed trust
    /// each other.
    #[must_use]
    pub fn new(vendor: &[u8], machine: &str, image: Measurement) -> Self {
        Self {
            vendor: vendor.to_vec(),
            since: FOUNDED,
            machine: machine.to_owned(),
            sgx: Build::default().sgx,
            image,
            debug: false,
            quotes: Quotes::Made,
            loot: PathBuf::new(),
        }
    }

    /// The file in which quotes are stored, if there is one.
    #[must_use]
    pub fn quote_file(&self) -> Option<&Path> {
        (!self.loot.as_os_str().is_empty()).then_some(&self.loot)
    }

    /// The vendor's collateral at this time, if it has never raised the TCB level or revoked a key. It was issued at
    /// least half a day earlier, so that a slow clock accepts it, and is valid for 30 days from then.
    #[must_use]
    pub fn collateral(&self, now: Date) -> String {
        let fetched = Date(now.0.saturating_sub(DAY / 2).max(self.since.0));
        self.vendor().collateral(&Timeline::quiet(FMSPC, self.since).fetch(fetched, Update::Standard))
    }

    /// Builds the machine's vendor.
    #[must_use]
    pub fn vendor(&self) -> Vendor {
        Vendor::new(&self.vendor, self.since)
    }

    /// Builds the machine.
    #[must_use]
    pub fn machine(&self) -> Machine {
        Machine::new(&self.vendor(), &self.machine, Build { sgx: self.sgx, ..Build::default() })
    }

    /// Builds the guest.
    #[must_use]
    pub fn guest(&self) -> Guest {
        let guest = Guest::new(self.image);
        if self.debug { guest.debugged() } else { guest }
    }
}
