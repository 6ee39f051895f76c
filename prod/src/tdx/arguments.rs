//! The arguments that several `zipnet-tdx` commands share.

use zipnet_tdx::date::Date;
use zipnet_transport::attestation::now;

/// The flag `--at`.
#[derive(clap::Args)]
pub(super) struct At {
    /// Check as of this time, such as 2026-01-12T00:00:00Z [default: now]
    #[arg(long, value_name = "TIME")]
    at: Option<Date>,
}

impl At {
    /// The given time, or else the current one.
    pub(super) fn time(&self) -> Date {
        self.at.unwrap_or_else(now)
    }
}
