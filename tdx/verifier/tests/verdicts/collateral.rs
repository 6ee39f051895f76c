//! Collateral is verified when it is loaded, and the newest valid file for a platform is used.

use serde_json::Value;
use zipnet_core::signatures::attestation::{Clock, Gate as _};
use zipnet_tdx::collateral::{Collateral, PckCa, Selection};
use zipnet_tdx::date::{DAY, Date};
use zipnet_tdx::gate::TdxGate;
use zipnet_tdx::measurement::Fmspc;
use zipnet_tdx::refused::{Reason, Refused};
use zipnet_tdx::verifier::{Verifier, platform_of};
use zipnet_tdx_mock::platform::FMSPC;
use zipnet_tdx_mock::vendor::{Bulletin, PCK_CA_SERIAL, SIGNER_SERIAL, Vendor};

use crate::real::{V4, V4_COLLATERAL, V5, V5_COLLATERAL};
use crate::scene::{ISSUED, NOW, SINCE, Scene};

fn read(text: &str) -> Collateral {
    Collateral::from_json(text).unwrap()
}

fn issued_on(scene: &Scene, date: Date) -> String {
    scene.vendor.collateral(&Bulletin::quiet(FMSPC, date))
}

/// Claims to be issued at [`NOW`].
fn forged(scene: &Scene) -> Collateral {
    read(&issued_on(scene, ISSUED).replacen(&ISSUED.to_string(), &NOW.to_string(), 1))
}

fn gate(scene: &Scene, collateral: Vec<Collateral>) -> Result<TdxGate, Refused> {
    TdxGate::new(Verifier::new(scene.root.clone()), scene.signed(), scene.key, collateral, vec![])
}

#[test]
fn real_collateral_verifies_under_intels_root_only() {
    for (quote, text) in [(V4, V4_COLLATERAL), (V5, V5_COLLATERAL)] {
        let verified = Verifier::intel().verify_collateral(read(&format!("{text}\r\n"))).unwrap();
        assert_eq!(verified.ca(), Some(PckCa::Platform));
        assert_eq!(platform_of(quote), Ok((verified.fmspc(), PckCa::Platform)));
        let refused = Verifier::new(Scene::new().root).verify_collateral(read(text)).unwrap_err();
        assert_eq!(refused.reason(), Reason::ForeignRoot);
    }
}

#[test]
fn every_part_is_verified() {
    let scene = Scene::new();
    let file = |vendor: &Vendor, date| -> Value {
        serde_json::from_str(&vendor.collateral(&Bulletin::quiet(FMSPC, date))).unwrap()
    };
    let (genuine, other) = (file(&scene.vendor, ISSUED), file(&Vendor::new(b"another", SINCE), NOW));
    let verify = |file: &Value| Verifier::new(scene.root.clone()).verify_collateral(read(&file.to_string()));
    assert!(verify(&genuine).is_ok());
    let fields: Vec<_> = genuine.as_object().unwrap().keys().collect();
    assert_eq!(fields.len(), 9);
    // Single fields, and whole parts with a matching signature and chain.
    for prefix in fields.iter().map(|field| field.as_str()).chain(["tcb_", "qe_", "pck_"]) {
        let mut mixed = genuine.clone();
        let is_changed = |field: &str| field == prefix || prefix.ends_with('_') && field.starts_with(prefix);
        for field in fields.iter().filter(|field| is_changed(field)) {
            mixed[field] = other[field].clone();
        }
        let reason = verify(&mixed).expect_err(prefix).reason();
        assert!(matches!(reason, Reason::CollateralUnsound | Reason::ForeignRoot), "{prefix}: {reason}");
    }
    for signature in [String::new(), "00".repeat(32), "ff".repeat(64), "01".repeat(300)] {
        let mut changed = genuine.clone();
        changed["tcb_info_signature"] = signature.into();
        assert_eq!(verify(&changed).unwrap_err().reason(), Reason::CollateralUnsound);
    }
    // The root has signed both, but it is no PCK CA.
    let mut changed = genuine.clone();
    let chain = genuine["pck_crl_issuer_chain"].as_str().unwrap();
    changed["pck_crl_issuer_chain"] = chain[chain.rfind("-----BEGIN").unwrap()..].into();
    changed["pck_crl"] = genuine["root_ca_crl"].clone();
    assert_eq!(verify(&changed).unwrap_err().have(), "a PCK CRL whose issuer is not a PCK CA");
}

#[test]
fn a_revoked_signer_is_refused() {
    let scene = Scene::new();
    for (serial, name) in [(SIGNER_SERIAL, "TCB info"), (PCK_CA_SERIAL, "PCK CRL")] {
        let collateral = read(&scene.vendor.collateral_revoking(&scene.bulletin, &[serial]));
        let refused = Verifier::new(scene.root.clone()).verify_collateral(collateral).unwrap_err();
        assert_eq!(refused.have(), format!("a {name} signer that the root has revoked"));
    }
}

#[test]
fn the_newest_valid_file_is_selected_in_any_order() {
    let scene = Scene::new();
    let bulletin = |bulletin| read(&scene.vendor.collateral(&bulletin));
    let mut files = [
        ("expired", read(&issued_on(&scene, SINCE))),
        ("older", read(&issued_on(&scene, Date(ISSUED.0 - DAY)))),
        ("newest", scene.collateral()),
        ("future", read(&issued_on(&scene, NOW.after(DAY)))),
        ("forged", forged(&scene)),
        ("stale-crl", bulletin(Bulletin { pck_list: (SINCE, ISSUED), ..Bulletin::quiet(FMSPC, NOW) })),
        ("other", bulletin(Bulletin::quiet(Fmspc([1; 6]), SINCE))),
    ]
    .map(|(name, collateral)| (name.to_owned(), collateral));
    for _ in 0..files.len() {
        files.rotate_left(1);
        let mut selection = Selection::new(&Verifier::new(scene.root.clone()), files.to_vec(), NOW);
        let selected = selection.selected.iter().map(|one| (one.fmspc(), one.parts()[0].issued));
        assert_eq!(selected.collect::<Vec<_>>(), [(Fmspc([1; 6]), SINCE), (FMSPC, ISSUED)]);
        assert_eq!((selection.forged.len(), selection.changes_at), (1, Some(NOW.after(DAY))));
        selection.warnings.sort();
        let warnings = selection.warnings.iter().map(|text| text.split(": have").next().unwrap());
        assert_eq!(
            warnings.collect::<Vec<_>>(),
            [
                "expired is ignored: collateral-expired",
                "forged is ignored: collateral-unsound",
                "future is ignored: collateral-from-the-future",
                "stale-crl is ignored: collateral-expired",
            ]
        );
    }
}

#[test]
fn older_collateral_hides_neither_a_valid_file_nor_a_revocation() {
    let mut scene = Scene::new();
    let expired = read(&issued_on(&scene, SINCE));
    for both in [[expired.clone(), scene.collateral()], [scene.collateral(), expired]] {
        assert!(scene.verify(&scene.bytes(), &both).is_ok());
    }
    let older = read(&issued_on(&scene, Date(ISSUED.0 - DAY)));
    scene.bulletin.revoked.push(scene.machine().serial());
    for both in [[older.clone(), scene.collateral()], [scene.collateral(), older]] {
        assert_eq!(scene.verify(&scene.bytes(), &both).unwrap_err().reason(), Reason::CertificateRevoked);
        let gate = gate(&scene, both.to_vec()).unwrap();
        let rejection = gate.judge(&scene.bytes(), &scene.expected.0, Clock { now: NOW.0, floor: 0 });
        assert_eq!(rejection.unwrap_err().reason, "certificate-revoked");
        assert_eq!(gate.edition().numbers["collateral:50806f000000:platform:PCK-CRL"], ISSUED.0);
    }
}

#[test]
fn forged_collateral_makes_no_gate() {
    let scene = Scene::new();
    assert_eq!(gate(&scene, vec![forged(&scene)]).unwrap_err().reason(), Reason::CollateralUnsound);
}
