//! A vendor's schedule of TCB recoveries and revocations, which determines the collateral that is fetched at any time.

use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::measurement::Fmspc;
use zipnet_tdx::tcb::Status;

use crate::vendor::{Bulletin, Level, Version};

/// Which of the two sets of collateral is fetched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// The default set, which lags behind recoveries so that operators have time to update.
    Standard,
    /// The set that reflects a recovery as soon as it is published.
    Early,
}

/// A TCB recovery: a vulnerability is disclosed, and earlier TCB levels become out of date.
#[derive(Clone, Debug)]
pub struct Recovery {
    /// When it enters the early collateral.
    pub early: Date,
    /// When it enters the standard collateral.
    pub standard: Date,
    /// The TCB level that is up to date from then on.
    pub level: Level,
    /// The id of the advisory that affects the earlier levels.
    pub advisory: String,
}

/// Everything that a vendor publishes for one platform type over time.
#[derive(Clone, Debug)]
pub struct Timeline {
    /// The platform type.
    pub fmspc: Fmspc,
    /// The start of the timeline, when every machine is up to date.
    pub since: Date,
    /// The TCB recoveries, in chronological order.
    pub recoveries: Vec<Recovery>,
    /// The issue and expiry dates of the PCK CRLs, in chronological order. If empty, a CRL is issued daily and is valid
    /// for 30 days.
    pub pck_lists: Vec<(Date, Date)>,
    /// When a PCK certificate is revoked, and its serial number.
    pub revoked: Vec<(Date, u64)>,
}

impl Timeline {
    /// A timeline without recoveries or revocations.
    #[must_use]
    pub const fn quiet(fmspc: Fmspc, since: Date) -> Self {
        Self { fmspc, since, recoveries: Vec::new(), pck_lists: Vec::new(), revoked: Vec::new() }
    }

    /// The bulletin that is current at `now`. Collateral is reissued daily.
    ///
    /// # Panics
    /// If `now` is before the start of the timeline.
    #[must_use]
    pub fn fetch(&self, now: Date, update: Update) -> Bulletin {
        let days = now.0.checked_sub(self.since.0).expect("nobody fetches before there is a vendor") / DAY;
        let issued = self.since.after(days * DAY);
        let mut bulletin = Bulletin::quiet(self.fmspc, issued);
        bulletin.levels = vec![Level::default_at(self.since)];
        let up_to_date =
            |svn| Version { svn, date: self.since, status: Status::UpToDate, advisories: vec![] };
        bulletin.modules = vec![up_to_date(2)];
        bulletin.enclaves = vec![up_to_date(4)];
        let day = |recovery: &Recovery| match update {
            Update::Standard => recovery.standard,
            Update::Early => recovery.early,
        };
        for recovery in self.recoveries.iter().filter(|recovery| day(recovery) <= issued) {
            for level in &mut bulletin.levels {
                level.status = Status::OutOfDate;
                level.advisories.push(recovery.advisory.clone());
            }
            bulletin.levels.insert(0, recovery.level.clone());
            bulletin.evaluation_number += 1;
        }
        if let Some(list) = self.pck_lists.iter().rev().find(|(issued, _)| *issued <= now) {
            bulletin.pck_list = *list;
        }
        let known = |(since, serial): &(Date, u64)| (*since <= bulletin.pck_list.0).then_some(*serial);
        bulletin.revoked = self.revoked.iter().filter_map(known).collect();
        bulletin
    }
}
