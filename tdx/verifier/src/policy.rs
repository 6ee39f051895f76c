//! Applies a release manifest to a genuine quote: checks the image, the platform's TCB status and the time.

use core::slice;

use crate::date::{DAY, Date};
use crate::manifest::{Manifest, Release, ReleaseKey, SignedManifest};
use crate::measurement::Measurement;
use crate::refused::{Reason, Refused};
use crate::tcb::Shortfall;
use crate::verifier::Genuine;

/// The requirements on a genuine quote. It can only be built from a manifest that the expected key has signed.
#[derive(Clone, Debug)]
pub struct Policy {
    manifest: Manifest,
    floor: Date,
}

impl Policy {
    /// Verifies that `key` signed the manifest. `floor` is the latest date seen in any signed document. The untrusted
    /// host controls a guest's clock, so earlier times are rejected.
    ///
    /// # Errors
    /// If the manifest is unsigned, signed by another key, or altered.
    pub fn new(manifest: SignedManifest, key: &ReleaseKey, floor: Date) -> Result<Self, Refused> {
        let manifest = manifest.open(key)?;
        let floor = floor.max(manifest.issued);
        Ok(Self { manifest, floor })
    }

    /// The verified manifest.
    #[must_use]
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// The earliest time that is accepted as the current time.
    #[must_use]
    pub const fn floor(&self) -> Date {
        self.floor
    }

    /// Checks that `now` is not before the floor.
    ///
    /// # Errors
    /// If `now` precedes the date of a signed document.
    pub fn check_time(&self, now: Date) -> Result<(), Refused> {
        check_floor(self.floor, now)
    }

    /// Checks that the guest runs an admitted release on an accepted platform. Returns the release, and the time at
    /// which the admission lapses unless the manifest or collateral is renewed.
    ///
    /// # Errors
    /// As [`Self::check_image`] and [`Self::check_platform`].
    pub fn check(&self, genuine: &Genuine, now: Date) -> Result<(&Release, Date), Refused> {
        let release = self.check_image(genuine, now)?;
        let last = self.check_platform(genuine, now)?.min(release.not_after);
        Ok((release, genuine.until().min(last.after(1))))
    }

    /// Finds the release that admits the guest at `now`.
    ///
    /// # Errors
    /// If there is none. The reason is that of the closest match.
    pub fn check_image(&self, genuine: &Genuine, now: Date) -> Result<&Release, Refused> {
        let releases = &self.manifest.releases;
        let refusal = |release: &Release| check_release(release, genuine, now).err();
        let mut refusals: Vec<_> = Vec::new();
        for release in releases.iter().filter(|release| release.mr_td == genuine.mr_td) {
            match refusal(release) {
                None => return Ok(release),
                Some(refused) => refusals.push(refused),
            }
        }
        // A release that matches except for its dates is a closer match than one whose registers differ.
        refusals.sort_by_key(|refused| !matches!(refused.reason(), Reason::NotYet | Reason::Retired));
        Err(refusals.into_iter().next().unwrap_or_else(|| {
            let need = format_args!(
                "that of one of the {} releases in manifest {}",
                releases.len(),
                self.manifest.number
            );
            Refused::new(Reason::UnknownMeasurement, format_args!("MR_TD {}", genuine.mr_td), need)
        }))
    }

    /// Checks the platform against the manifest. Returns the end of its grace period, or the maximum date if it needs
    /// none.
    ///
    /// # Errors
    /// If the machine is not listed, the collateral's evaluation number is too low, the TCB status or an advisory is
    /// not accepted, or the grace period has ended.
    pub fn check_platform(&self, genuine: &Genuine, now: Date) -> Result<Date, Refused> {
        let Manifest {
            platforms,
            evaluation_number_min,
            accepted_statuses,
            accepted_advisories,
            grace_days,
            grace_until,
            ..
        } = &self.manifest;
        if let Some(platforms) = platforms
            && !platforms.contains(&genuine.platform)
        {
            let need = format_args!("one of the {} platforms of the manifest", platforms.len());
            return Err(Refused::new(
                Reason::PlatformNotListed,
                format_args!("PPID {}", genuine.platform),
                need,
            ));
        }
        if genuine.evaluation_number < *evaluation_number_min {
            let have = format_args!("collateral of evaluation number {}", genuine.evaluation_number);
            return Err(Refused::new(
                Reason::EvaluationNumber,
                have,
                format_args!("{evaluation_number_min} or more"),
            ));
        }
        let missing = || {
            let missing: Vec<_> = genuine.shortfalls.iter().map(Shortfall::to_string).collect();
            let dates: Vec<_> = genuine.out_of_date.iter().map(|date| format!(" of {date}")).collect();
            format!("{}{} ({})", genuine.status, dates.concat(), missing.join(" / "))
        };
        if !accepted_statuses.contains(&genuine.status) {
            let accepted: Vec<_> = accepted_statuses.iter().map(ToString::to_string).collect();
            return Err(Refused::new(
                Reason::TcbStatus,
                missing(),
                format_args!("one of [{}]", accepted.join(", ")),
            ));
        }
        let grace = u64::from(*grace_days) * DAY;
        let is_outdated = genuine.status.is_out_of_date() || !genuine.out_of_date.is_empty();
        let until = match grace_until {
            Some(end) => is_outdated.then_some(*end),
            None => genuine.out_of_date.iter().map(|date| date.after(grace)).min(),
        };
        let until = until.unwrap_or(Date(u64::MAX));
        if now > until {
            let need = match grace_until {
                Some(_) => format!("UpToDate since {until}, when the manifest's grace period ended"),
                None => format!("UpToDate since {until}: the manifest's grace period is {grace_days} days"),
            };
            return Err(Refused::new(Reason::GraceOver, missing(), need));
        }
        let bad = |id: &&String| !accepted_advisories.contains(*id);
        let bad: Vec<&str> = genuine.advisories.iter().filter(bad).map(String::as_str).collect();
        if !bad.is_empty() {
            let need = format_args!("none besides [{}]", accepted_advisories.join(", "));
            return Err(Refused::new(Reason::Advisory, bad.join(", "), need));
        }
        Ok(until)
    }
}

/// Detects a clock that was turned back: `now` cannot precede `floor`, the date of a signed document.
pub(crate) fn check_floor(floor: Date, now: Date) -> Result<(), Refused> {
    if now < floor {
        let need = format_args!("{floor} or later, the date of a signed document");
        return Err(Refused::new(Reason::ClockTurnedBack, format_args!("the time {now}"), need));
    }
    Ok(())
}

/// Checks the pinned registers and the validity period of a release whose MR_TD matches the guest's.
fn check_release(release: &Release, genuine: &Genuine, now: Date) -> Result<(), Refused> {
    let Release { label, mr_td: _, rtmr0, rtmr1, rtmr2, not_before, not_after } = release;
    let registers =
        [rtmr0.as_deref(), rtmr1.as_ref().map(slice::from_ref), rtmr2.as_ref().map(slice::from_ref)];
    for (number, pinned) in registers.into_iter().enumerate() {
        let have: Measurement = genuine.rtmr[number];
        let need = match pinned {
            None => continue,
            Some(values) if values.contains(&have) => continue,
            Some([value]) => format!("{value} for {label}"),
            Some(values) => format!("one of the {} values listed for {label}", values.len()),
        };
        if have.is_zero() {
            return Err(Refused::new(
                Reason::RegisterAbsent,
                format_args!("nothing measured in RTMR{number}"),
                need,
            ));
        }
        return Err(Refused::new(Reason::RegisterDiffers, format_args!("RTMR{number} {have}"), need));
    }
    let have = format_args!("{label} on {now}");
    if now < *not_before {
        return Err(Refused::new(Reason::NotYet, have, format_args!("a date from {not_before} on")));
    }
    if now > *not_after {
        return Err(Refused::new(Reason::Retired, have, format_args!("a date up to {not_after}")));
    }
    Ok(())
}
