//! Introduces one defect at a time into simulated evidence, and checks the reason for the refusal.

use std::collections::BTreeSet;

use sha2::{Digest as _, Sha256};
use zipnet_core::signatures::attestation::QUOTE_BYTES_MAX;
use zipnet_core::types::id::{PeerId, UniqueId};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::manifest::ReleaseSecret;
use zipnet_tdx::measurement::{Fmspc, Measurement, Platform, ReportData};
use zipnet_tdx::refused::Reason;
use zipnet_tdx::tcb::{Lift, Status};
use zipnet_tdx::verifier::Verifier;
use zipnet_tdx_mock::platform::{Build, Form, Guest, Machine};
use zipnet_tdx_mock::vendor::{Level, Vendor, Version};

use crate::scene::{IMAGE, ISSUED, NOW, SINCE, Scene, release};

/// A defect, the reason for which it must be refused, and how to introduce it.
type Wrong = (&'static str, Reason, fn(&mut Scene));

const WRONG: &[Wrong] = &[
    ("too many bytes", Reason::TooLong, |scene| scene.quote = |quote| quote.resize(QUOTE_BYTES_MAX + 1, 0)),
    ("the last byte is missing", Reason::Undecodable, |scene| {
        scene.quote = |quote| quote.truncate(quote.len() - 1)
    }),
    ("a byte behind the end", Reason::Undecodable, |scene| scene.quote = |quote| quote.push(1)),
    ("no quote", Reason::Undecodable, |scene| scene.quote = Vec::clear),
    ("the quote of an enclave", Reason::NotTdx, |scene| scene.quote = |quote| quote[0] = 3),
    ("time before the floor", Reason::ClockTurnedBack, |scene| scene.floor = NOW.after(1)),
    ("time before the manifest", Reason::ClockTurnedBack, |scene| scene.manifest.issued = NOW.after(1)),
    ("time before the collateral", Reason::CollateralFromTheFuture, |scene| scene.now = Date(ISSUED.0 - 1)),
    ("a list of revoked certificates that is not valid yet", Reason::CollateralFromTheFuture, |scene| {
        scene.bulletin.pck_list.0 = NOW.after(1)
    }),
    ("the next update is due", Reason::CollateralExpired, |scene| scene.now = scene.bulletin.next_update),
    ("a list of revoked certificates that is over", Reason::CollateralExpired, |scene| {
        scene.bulletin.pck_list.1 = NOW
    }),
    ("the root's list of revoked certificates is over", Reason::CollateralExpired, |scene| {
        scene.bulletin.root_list.1 = NOW
    }),
    ("a machine of another kind", Reason::NoCollateral, |scene| scene.build.fmspc = Fmspc([1; 6])),
    ("collateral that was altered", Reason::CollateralUnsound, |scene| {
        scene.collateral = |text| text.replace(r#"DataNumber\":20"#, r#"DataNumber\":21"#)
    }),
    ("the list of another issuer", Reason::CollateralUnsound, |scene| scene.collateral = root_list_twice),
    ("another root", Reason::ForeignRoot, |scene| scene.root = Vendor::new(b"another", SINCE).root()),
    ("a machine below another root", Reason::ForeignRoot, |scene| {
        scene.quote = |quote| {
            let vendor = Vendor::new(b"another", SINCE);
            let machine = Machine::new(&vendor, "machine", Build::default());
            *quote = machine.quote(&Guest::new(IMAGE), &Scene::new().expected);
        };
    }),
    ("a machine whose certificate was revoked", Reason::CertificateRevoked, |scene| {
        scene.bulletin.revoked = vec![scene.machine().serial()]
    }),
    ("a body that was altered", Reason::BadSignature, |scene| scene.quote = |quote| quote[48 + 136] ^= 1),
    ("another enclave's report", Reason::BadSignature, |scene| {
        scene.quote = |quote| quote[632 + 4 + 134] ^= 1
    }),
    ("an old quoting enclave", Reason::QuotingEnclave, |scene| scene.build.enclave = 3),
    ("a debug guest", Reason::DebugTd, |scene| scene.guest.attributes[0] = 1),
    ("a migratable guest", Reason::MigratableTd, |scene| scene.guest.attributes[3] |= 0x20),
    ("a profiled guest", Reason::TdAttributes, |scene| scene.guest.attributes[0] = 0x10),
    ("a guest without sept-ve-disable", Reason::TdAttributes, |scene| scene.guest.attributes[3] = 0),
    ("an old TDX module", Reason::TdxModule, |scene| scene.guest.tdx[0] = 1),
    ("a TDX module that nobody knows", Reason::TdxModule, |scene| scene.guest.tdx[1] = 9),
    ("a platform older than every level", Reason::BelowEveryLevel, |scene| scene.build.sgx[0] = 3),
    ("a level that was revoked", Reason::TcbRevoked, |scene| {
        scene.bulletin.levels[0].status = Status::Revoked
    }),
    ("a revoked level that the manifest would accept if it could", Reason::TcbRevoked, |scene| {
        scene.bulletin.modules[0].status = Status::Revoked;
        scene.manifest.accepted_statuses = vec![Status::UpToDate, Status::OutOfDate];
    }),
    ("the quote of another process", Reason::ReportData, |scene| {
        scene.said = ReportData::of(&UniqueId([1; 32]), &PeerId([2; 32]), &[9; 32])
    }),
    ("an unknown image", Reason::UnknownMeasurement, |scene| scene.guest.mr_td = Measurement([0x12; 48])),
    ("an empty list", Reason::UnknownMeasurement, |scene| scene.manifest.releases.clear()),
    ("a pinned register in which nothing was measured", Reason::RegisterAbsent, |scene| {
        scene.guest.rtmr = [Measurement([0; 48]); 4];
        scene.manifest.releases[0].rtmr1 = Some(Measurement([0x41; 48]));
    }),
    ("other ACPI tables", Reason::RegisterDiffers, |scene| {
        scene.manifest.releases[0].rtmr0 = Some(vec![Measurement([8; 48]), Measurement([0x41; 48])])
    }),
    ("nothing in RTMR0", Reason::RegisterAbsent, |scene| {
        scene.manifest.releases[0].rtmr0 = Some(vec![Measurement([0x40; 48])]);
        scene.guest.rtmr[0] = Measurement([0; 48]);
    }),
    ("out of date after the end date", Reason::GraceOver, |scene| {
        out_of_date(scene, 0, 0);
        scene.manifest.grace_until = Some(Date(NOW.0 - 1));
    }),
    ("another kernel", Reason::RegisterDiffers, |scene| {
        scene.manifest.releases[0].rtmr1 = Some(Measurement([9; 48]))
    }),
    ("another command line", Reason::RegisterDiffers, |scene| {
        scene.manifest.releases[0].rtmr1 = Some(Measurement([0x41; 48]));
        scene.manifest.releases[0].rtmr2 = Some(Measurement([0x41; 48]));
    }),
    ("a release too early", Reason::NotYet, |scene| scene.manifest.releases[0].not_before = NOW.after(1)),
    ("a release too late", Reason::Retired, |scene| scene.manifest.releases[0].not_after = Date(NOW.0 - 1)),
    ("a number below the least one", Reason::EvaluationNumber, |scene| {
        scene.manifest.evaluation_number_min = 21
    }),
    ("out of date", Reason::TcbStatus, |scene| scene.bulletin.levels[0].status = Status::OutOfDate),
    ("an enclave out of date", Reason::TcbStatus, |scene| {
        scene.bulletin.enclaves[0].status = Status::OutOfDate
    }),
    ("nothing is accepted", Reason::TcbStatus, |scene| scene.manifest.accepted_statuses.clear()),
    ("out of date for too long", Reason::GraceOver, |scene| out_of_date(scene, 3, 2)),
    ("a weakness that is not accepted", Reason::Advisory, |scene| {
        scene.bulletin.levels[0].advisories = vec!["INTEL-SA-00001".to_owned(), "INTEL-SA-00002".to_owned()]
    }),
    ("another machine", Reason::PlatformNotListed, |scene| {
        scene.manifest.platforms = Some(vec![Platform([9; 16])])
    }),
    ("no machine is listed", Reason::PlatformNotListed, |scene| scene.manifest.platforms = Some(vec![])),
    ("a manifest without a signature", Reason::ManifestUnsigned, |scene| scene.file = unsigned),
    ("a manifest of another key", Reason::ManifestKey, |scene| {
        scene.signer = ReleaseSecret::from_seed(&[8; 32])
    }),
    ("a manifest that was altered", Reason::ManifestSignature, |scene| {
        scene.file = |file| file.replace("\"number\": 1", "\"number\": 2")
    }),
];

/// Makes the platform out of date since `days_ago`, and sets the manifest's grace period.
fn out_of_date(scene: &mut Scene, days_ago: u64, grace_days: u16) {
    scene.bulletin.levels[0].status = Status::OutOfDate;
    scene.bulletin.levels[0].date = Date(NOW.0 - days_ago * DAY);
    scene.bulletin.modules[0].date = ISSUED;
    scene.manifest.accepted_statuses.push(Status::OutOfDate);
    scene.manifest.grace_days = grace_days;
}

/// Replaces the PCK CRL with the root CRL, as if the collateral were for machines of another issuer.
fn root_list_twice(file: String) -> String {
    let mut file: serde_json::Value = serde_json::from_str(&file).unwrap();
    file["pck_crl"] = file["root_ca_crl"].clone();
    file.to_string()
}

fn unsigned(file: String) -> String {
    let lines = file.lines().filter(|line| !line.contains("\"sign"));
    let text: Vec<_> = lines.collect();
    text.join("\n").replace("\"grace_days\": 0,", "\"grace_days\": 0")
}

#[test]
fn each_thing_that_is_wrong_is_refused_by_its_own_reason() {
    for (what, reason, spoil) in WRONG {
        for form in [Form::V4, Form::V5, Form::V5Td15] {
            // These cases alter bytes at offsets that are specific to version 4.
            if form != Form::V4 && *reason == Reason::BadSignature {
                continue;
            }
            let mut scene = Scene::new();
            scene.guest.form = form;
            spoil(&mut scene);
            let refused = scene.judge().expect_err(what);
            assert_eq!(refused.reason(), *reason, "{what}, {form:?}: {refused}");
            assert!(!refused.have().is_empty() && !refused.need().is_empty(), "{what}: {refused}");
        }
    }
    let shown: BTreeSet<_> = WRONG.iter().map(|(_, reason, _)| *reason).collect();
    let all: BTreeSet<_> = Reason::ALL.iter().copied().collect();
    // `NotVerified` is the fallback for unknown errors of `dcap-qvl`, so no case produces it.
    assert_eq!(all.difference(&shown).collect::<Vec<_>>(), [&Reason::NotVerified]);
}

#[test]
fn what_is_right_is_admitted() {
    for form in [Form::V4, Form::V5, Form::V5Td15] {
        let mut scene = Scene::new();
        scene.guest.form = form;
        let attested = scene.judge().unwrap();
        assert_eq!(attested.release(), "v1");
        assert_eq!(attested.until(), scene.bulletin.next_update);
        let genuine = attested.genuine();
        assert_eq!((genuine.mr_td(), genuine.report_data()), (IMAGE, scene.expected));
        assert_eq!((genuine.platform(), genuine.fmspc()), (scene.machine().platform(), scene.build.fmspc));
        assert_eq!((genuine.status(), genuine.evaluation_number()), (Status::UpToDate, 20));
        assert_eq!(genuine.newest(), ISSUED);
        assert!(genuine.advisories().is_empty() && genuine.shortfalls().is_empty());
        assert_eq!(*genuine.rtmr(), scene.guest.rtmr);
    }
}

/// The name of a boundary case, and how to set it up.
type Right = (&'static str, fn(&mut Scene));

/// Values just inside each limit are admitted, which shows that the refusals above are due to those limits.
#[test]
fn limits_belong_to_what_is_admitted() {
    let right: &[Right] = &[
        ("the first second of the collateral", |scene| scene.now = ISSUED),
        ("its last second", |scene| scene.now = Date(scene.bulletin.next_update.0 - 1)),
        ("the floor", |scene| scene.floor = NOW),
        ("the first second of a release", |scene| scene.manifest.releases[0].not_before = NOW),
        ("its last second", |scene| scene.manifest.releases[0].not_after = NOW),
        ("zeros behind the end", |scene| scene.quote = |quote| quote.resize(QUOTE_BYTES_MAX, 0)),
        ("within its grace", |scene| out_of_date(scene, 3, 3)),
        ("a listed RTMR0", |scene| {
            scene.manifest.releases[0].rtmr0 = Some(vec![Measurement([8; 48]), Measurement([0x40; 48])])
        }),
        ("up to date after the end of the grace period", |scene| {
            scene.manifest.accepted_statuses.push(Status::OutOfDate);
            scene.manifest.grace_until = Some(SINCE);
        }),
        ("an accepted weakness", |scene| {
            scene.bulletin.levels[0].advisories = vec!["INTEL-SA-00001".to_owned()];
            scene.manifest.accepted_advisories = vec!["INTEL-SA-00001".to_owned()];
        }),
        ("a listed machine", |scene| scene.manifest.platforms = Some(vec![scene.machine().platform()])),
        ("pinned registers", |scene| {
            scene.manifest.releases[0].rtmr1 = Some(Measurement([0x41; 48]));
            scene.manifest.releases[0].rtmr2 = Some(Measurement([0x42; 48]));
        }),
        ("another release besides", |scene| {
            scene.manifest.releases.insert(0, release("v0", Measurement([5; 48])))
        }),
        ("the same image, pinned otherwise before", |scene| {
            let mut pinned = release("v0", IMAGE);
            pinned.rtmr1 = Some(Measurement([5; 48]));
            scene.manifest.releases.insert(0, pinned);
        }),
    ];
    for (what, change) in right {
        let mut scene = Scene::new();
        change(&mut scene);
        if let Err(refused) = scene.judge() {
            panic!("{what}: {refused}");
        }
    }
}

#[test]
fn an_end_date_admits_a_level_of_any_age_until_then() {
    let mut scene = Scene::new();
    out_of_date(&mut scene, 500, 0);
    scene.manifest.grace_until = Some(NOW);
    assert_eq!(scene.judge().unwrap().until(), NOW.after(1));
}

#[test]
fn collateral_is_taken_for_the_kind_of_platform() {
    let scene = Scene::new();
    let mut other = Scene::new();
    other.bulletin.fmspc = Fmspc([1; 6]);
    let both = [other.collateral(), scene.collateral()];
    assert!(scene.verify(&scene.bytes(), &both).is_ok());
    let refused = scene.verify(&scene.bytes(), &both[..1]).unwrap_err();
    assert_eq!(
        refused.to_string(),
        "no-collateral-for-platform: have collateral for [010101010101]; need for FMSPC 50806f000000; remedy: fetch \
         collateral for this FMSPC and add it"
    );
}

#[test]
fn a_refusal_says_by_how_much_and_in_which_component() {
    let mut scene = Scene::new();
    let mut newer = Level { sgx: scene.build.sgx, pce: 13, ..Level::default_at(ISSUED) };
    newer.sgx[1] = 6;
    scene.bulletin.levels[0].status = Status::OutOfDate;
    scene.bulletin.levels.insert(0, newer);
    scene.bulletin.enclaves.insert(0, Version { svn: 8, ..scene.bulletin.enclaves[0].clone() });
    let refused = scene.judge().unwrap_err();
    assert_eq!(refused.reason(), Reason::TcbStatus);
    for part in [
        "SGX 1 (SGX Late Microcode Update): have 4, need 6; update BIOS or microcode",
        "PCE: have 11, need 13; update Intel's quote service",
        "TD quoting enclave: have 4, need 8",
    ] {
        assert!(refused.have().contains(part), "{part} is not in: {refused}");
    }
    let genuine =
        Verifier::new(scene.root.clone()).examine(&scene.bytes(), &[scene.collateral()], NOW).unwrap();
    let lifts: Vec<_> = genuine.shortfalls().iter().map(|one| one.lift).collect();
    assert_eq!(lifts, [Lift::Firmware, Lift::QuoteService, Lift::QuoteService]);
}

#[test]
fn a_simulated_platform_is_the_same_from_run_to_run() {
    let digests = [
        (Form::V4, "41af252d4597bcb70971c94694b83ceab9a506b506f64a6097f5efe0cb032e32"),
        (Form::V5, "0eec448183c8cd92ea296f0c213b7af444ae269ecc72620aef5e7f36dc0978e5"),
        (Form::V5Td15, "163d63bddc458b3f45d80549d2363976cc60772d5346d44ca2755de900e01c85"),
    ];
    for (form, expected) in digests {
        let mut scene = Scene::new();
        scene.guest.form = form;
        assert_eq!(hex::encode(Sha256::digest(scene.bytes())), expected, "{form:?}");
        assert_eq!(scene.bytes(), Scene { guest: scene.guest, ..Scene::new() }.bytes());
    }
    let collateral = || Scene::new().vendor.collateral(&Scene::new().bulletin);
    assert_eq!(collateral(), collateral());
    assert_eq!(
        hex::encode(Sha256::digest(collateral())),
        "6e907238f5b7745993fe672ba7d59e463b75f34809410558f169cab718f7e332"
    );
    let another = Vendor::new(b"another", SINCE);
    assert_ne!(another.root(), Scene::new().root);
}
