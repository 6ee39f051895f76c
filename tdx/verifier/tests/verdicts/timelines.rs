//! Verifies one machine over time, with the collateral that it would have fetched on each day.

use zipnet_tdx::collateral::{Collateral, Validity};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::refused::Reason;
use zipnet_tdx_mock::platform::FMSPC;
use zipnet_tdx_mock::timeline::{Recovery, Timeline, Update};
use zipnet_tdx_mock::vendor::Level;

use crate::scene::{SINCE, Scene};

const fn day(number: u64) -> Date {
    SINCE.after(number * DAY)
}

/// A recovery that enters the early collateral on day 100 and the standard collateral on day 300.
fn recovery() -> Timeline {
    let mut level = Level::default_at(day(90));
    level.sgx[1] = 6;
    Timeline {
        recoveries: vec![Recovery {
            early: day(100),
            standard: day(300),
            level,
            advisory: "INTEL-SA-09999".to_owned(),
        }],
        ..Timeline::quiet(FMSPC, SINCE)
    }
}

/// The verdict at `now`, with collateral that was fetched earlier.
fn verdict(timeline: &Timeline, update: Update, fetched: Date, now: Date) -> Result<(), Reason> {
    let scene = Scene { bulletin: timeline.fetch(fetched, update), now, ..Scene::new() };
    scene.judge().map(drop).map_err(|refused| refused.reason())
}

/// The standard collateral that would be fetched on this day.
fn collateral(timeline: &Timeline, fetched: Date) -> Collateral {
    Scene { bulletin: timeline.fetch(fetched, Update::Standard), ..Scene::new() }.collateral()
}

#[test]
fn the_early_collateral_tells_what_the_standard_one_will_refuse() {
    let timeline = recovery();
    for (number, standard, early) in [
        (99, Ok(()), Ok(())),
        (100, Ok(()), Err(Reason::TcbStatus)),
        (299, Ok(()), Err(Reason::TcbStatus)),
        (300, Err(Reason::TcbStatus), Err(Reason::TcbStatus)),
    ] {
        let now = day(number);
        assert_eq!(verdict(&timeline, Update::Standard, now, now), standard, "day {number}");
        assert_eq!(verdict(&timeline, Update::Early, now, now), early, "day {number}");
    }
    // Collateral from before the recovery hides it, unless the manifest requires the higher evaluation number.
    let mut scene =
        Scene { bulletin: timeline.fetch(day(299), Update::Standard), now: day(301), ..Scene::new() };
    assert!(scene.judge().is_ok());
    scene.manifest.evaluation_number_min = 21;
    assert_eq!(scene.judge().unwrap_err().reason(), Reason::EvaluationNumber);
}

#[test]
fn who_stops_fetching_is_warned_a_week_before_the_first_refusal() {
    let timeline = Timeline::quiet(FMSPC, SINCE);
    let last = collateral(&timeline, day(10));
    let first = |condition: &dyn Fn(Date) -> bool| (10..100).find(|number| condition(day(*number))).unwrap();
    let warned = first(&|now| last.standing(now) != Validity::Ok);
    let refused = first(&|now| verdict(&timeline, Update::Standard, day(10), now).is_err());
    assert_eq!((warned, refused), (26, 40));
    assert!(warned + 7 <= refused);
    // A node that fetches daily is never warned.
    assert!((10..300).all(|number| collateral(&timeline, day(number)).standing(day(number)) == Validity::Ok));
}

#[test]
fn a_list_that_comes_late_refuses_nobody_before_the_old_one_is_over() {
    let mut timeline = Timeline::quiet(FMSPC, SINCE);
    // The second CRL is issued a week after the first one expires.
    timeline.pck_lists = vec![(day(0), day(30)), (day(37), day(67))];
    for (number, expected) in [
        (8, Ok(())),
        (29, Ok(())),
        (30, Err(Reason::CollateralExpired)),
        (36, Err(Reason::CollateralExpired)),
        (37, Ok(())),
    ] {
        let now = day(number);
        assert_eq!(verdict(&timeline, Update::Standard, now, now), expected, "day {number}");
    }
    let on = |number| collateral(&timeline, day(number)).standing(day(number));
    assert_eq!(
        (on(15), on(16), on(29), on(30), on(37)),
        (Validity::Ok, Validity::Soon, Validity::Soon, Validity::Expired, Validity::Ok)
    );
}

#[test]
fn a_machine_is_refused_from_the_list_on_that_names_it() {
    let mut timeline = Timeline::quiet(FMSPC, SINCE);
    timeline.revoked = vec![(day(50), Scene::new().machine().serial())];
    for (fetched, now, expected) in [
        (49, 49, Ok(())),
        (49, 60, Ok(())),
        (50, 50, Err(Reason::CertificateRevoked)),
        (60, 60, Err(Reason::CertificateRevoked)),
    ] {
        assert_eq!(
            verdict(&timeline, Update::Standard, day(fetched), day(now)),
            expected,
            "{fetched}, {now}"
        );
    }
}
