//! The [`Gate`] with which nodes verify each other's quotes, both in production and in simulations.

use std::collections::BTreeMap;

use zipnet_core::signatures::attestation::{Clearance, Clock, Edition, Gate, Rejection};

use crate::collateral::{Collateral, PckCa, Verified};
use crate::date::Date;
use crate::manifest::{Manifest, ReleaseKey, SignedManifest};
use crate::measurement::ReportData;
use crate::policy::{Policy, check_floor};
use crate::refused::{Reason, Refused};
use crate::verifier::{Attested, Verifier};

/// Verifies quotes against a signed release manifest and verified collateral.
#[derive(Clone, Debug)]
pub struct TdxGate {
    verifier: Verifier,
    policy: Policy,
    key: ReleaseKey,
    /// Both come from [`Verified`] collateral only, because [`Gate::edition`] has nodes remember their dates.
    collateral: Vec<Collateral>,
    early: Vec<Collateral>,
}

impl TdxGate {
    /// Creates a gate from a manifest signed by `key` and collateral for each platform type. `early` is Intel's
    /// early-update collateral, which gives advance warning of quotes that later collateral will refuse. It may be
    /// empty.
    ///
    /// # Errors
    /// If the manifest is unsigned, signed by another key or altered, or if any collateral fails verification.
    pub fn new(
        verifier: Verifier,
        manifest: SignedManifest,
        key: ReleaseKey,
        collateral: Vec<Collateral>,
        early: Vec<Collateral>,
    ) -> Result<Self, Refused> {
        let verify = |all: Vec<Collateral>| -> Result<Vec<_>, _> {
            all.into_iter().map(|one| verifier.verify_collateral(one)).collect()
        };
        let (collateral, early) = (verify(collateral)?, verify(early)?);
        Self::from_verified(verifier, manifest, key, collateral, early)
    }

    /// Like [`Self::new`], for collateral that `verifier` has already verified. The newest for each platform is kept.
    ///
    /// # Errors
    /// If the manifest is unsigned, signed by another key, or altered.
    pub fn from_verified(
        verifier: Verifier,
        manifest: SignedManifest,
        key: ReleaseKey,
        collateral: Vec<Verified>,
        early: Vec<Verified>,
    ) -> Result<Self, Refused> {
        let policy = Policy::new(manifest, &key, Date::default())?;
        Ok(Self { verifier, policy, key, collateral: newest(collateral), early: newest(early) })
    }

    /// Checks that the gate is usable at `now`, so that a misconfiguration is found before it refuses every peer.
    ///
    /// # Errors
    /// If the manifest or any collateral is from the future, or if all collateral has expired.
    pub fn check(&self, now: Date) -> Result<(), Refused> {
        self.policy.check_time(now)?;
        let mut expired = Vec::new();
        for collateral in &self.collateral {
            match collateral.check_dates(now) {
                Err(refused) if refused.reason() == Reason::CollateralExpired => expired.push(refused),
                checked => checked?,
            }
        }
        let is_usable = expired.len() < self.collateral.len();
        expired.pop().filter(|_| !is_usable).map_or(Ok(()), Err)
    }

    /// The verified manifest.
    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        self.policy.manifest()
    }

    /// The collateral that is in force.
    #[must_use]
    pub fn collateral(&self) -> &[Collateral] {
        &self.collateral
    }

    fn attest(
        &self,
        quote: &[u8],
        collateral: &[Collateral],
        expected: &ReportData,
        now: Date,
    ) -> Result<Attested, Refused> {
        self.verifier.judge(quote, collateral, &self.policy, expected, now)
    }
}

impl Gate for TdxGate {
    fn judge(&self, quote: &[u8], report_data: &[u8; 64], clock: Clock) -> Result<Clearance, Rejection> {
        let (now, expected) = (Date(clock.now), ReportData(*report_data));
        check_floor(Date(clock.floor), now)?;
        let attested = self.attest(quote, &self.collateral, &expected, now)?;
        let until = attested.until();
        let then = self.attest(quote, &self.collateral, &expected, until).err();
        let early = if self.early.is_empty() {
            None
        } else {
            // Missing or invalid early collateral predicts nothing about the quote, so it raises no warning.
            let refused = self.attest(quote, &self.early, &expected, now).err();
            refused.filter(|refused| !is_about_collateral(refused.reason())).map(Rejection::from)
        };
        Ok(Clearance {
            release: attested.release().to_owned(),
            status: attested.genuine().status().to_string(),
            until: until.0,
            then: then.unwrap_or_else(|| over(until)).into(),
            early,
        })
    }

    fn edition(&self) -> Edition {
        let manifest = self.policy.manifest();
        let mut numbers = BTreeMap::from([(format!("manifest:{}", self.key), manifest.number)]);
        let mut newest = manifest.issued;
        for collateral in &self.collateral {
            // Earlier releases stored unverified dates as `collateral:FMSPC:PART`. These names differ, so that a forged
            // date in an existing state folder does not lock out genuine collateral.
            let (fmspc, ca) = (collateral.fmspc(), collateral.ca().map_or("", PckCa::name));
            for part in collateral.parts() {
                numbers.insert(
                    format!("collateral:{fmspc}:{ca}:{}", part.name.replace(' ', "-")),
                    part.issued.0,
                );
                newest = newest.max(part.issued);
            }
        }
        Edition { newest: newest.0, numbers }
    }
}

/// The newest collateral for each platform. Keeping older ones as a fallback would bypass the rollback protection.
fn newest(mut all: Vec<Verified>) -> Vec<Collateral> {
    all.sort_by_key(|one| one.version());
    let by_platform: BTreeMap<_, _> = all.into_iter().map(|one| (one.platform(), one.into())).collect();
    by_platform.into_values().collect()
}

/// Whether the refusal is due to the collateral rather than the quote.
const fn is_about_collateral(reason: Reason) -> bool {
    matches!(reason, Reason::NoCollateral | Reason::CollateralExpired | Reason::CollateralFromTheFuture)
}

/// The fallback reason for a quote's expiry, used if verifying it at that time gives no refusal.
fn over(until: Date) -> Refused {
    Refused::new(
        Reason::CollateralExpired,
        format_args!("evidence that was valid until {until}"),
        "newer evidence",
    )
}

impl From<Refused> for Rejection {
    fn from(refused: Refused) -> Self {
        Self {
            reason: refused.reason().name(),
            have: refused.have().to_owned(),
            need: refused.need().to_owned(),
            remedy: refused.remedy(),
        }
    }
}
