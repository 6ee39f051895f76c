//! A table of what a member's page says in each state of its client.

use super::*;
use crate::connection::frame::{Refusal, Shortage};

#[test]
fn each_state_of_a_client_has_one_standing() {
    let new = || edit!(linked_client(), client.is_registered = true);
    let member = || included(new());
    let stalled = |view| edit!(view, progress.finalized = STALLED);
    let unlinked = |refusals: &[Refusal]| {
        edit!(
            member(),
            linked = BTreeSet::new(),
            client.attendance.refusals = refusals.iter().copied().collect()
        )
    };
    let shortage = Shortage { online: 1, needed: 2 };
    let short = || edit!(member(), client.attendance.shortage = Some(shortage));
    let declined = Some(Declined { reason: Refused::PinMissing, servers: 2, floor: 3, missing: Vec::new() });

    let table = [
        (member(), Standing::TakingPart),
        (short(), Standing::TakingPart),
        (new(), Standing::Registering),
        (stalled(new()), Standing::Registering),
        (edit!(member(), client.is_registered = false), Standing::Registering),
        (stalled(member()), Standing::Stalled),
        (stalled(short()), Standing::WaitingForMembers(shortage)),
        (unlinked(&[]), Standing::Disconnected),
        (unlinked(&[Refusal::Full]), Standing::Refused(Refusal::Full)),
        (unlinked(&[Refusal::Malformed, Refusal::Parameters]), Standing::OutdatedDescriptor),
        (unlinked(&[Refusal::DuplicateIdentity]), Standing::ConnectedElsewhere),
        (edit!(unlinked(&[Refusal::Attestation]), linked = [peer(9)].into()), Standing::TakingPart),
        (edit!(new(), client.is_refused = true), Standing::NotAdmitted),
        (edit!(member(), client.is_refused = true), Standing::Excluded),
        (edit!(member(), client.attendance.left_out = 2), Standing::LeftOut),
        (edit!(member(), client.declined = declined), Standing::Declining),
        (edit!(member(), client.floors = Some(Floors { own: 3, round: 2 })), Standing::Unable),
    ];
    for (row, (view, expected)) in table.iter().enumerate() {
        assert_eq!(Standing::of(view), *expected, "row {row}");
    }
}
