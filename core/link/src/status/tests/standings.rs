//! A table of what a member's page says in each state of its client.

use super::*;
use crate::connection::frame::{Refusal, Shortage};

#[test]
fn each_state_of_a_client_has_one_standing() {
    let new = || View { enrolled: true, ..linked_client() };
    let member = || included(new());
    let stalled = |view| View { finalized: STALLED, ..view };
    let unlinked = |refusals: &[Refusal]| View {
        linked: BTreeSet::new(),
        attendance: Attendance { refusals: refusals.iter().copied().collect(), ..member().attendance },
        ..member()
    };
    let shortage = Shortage { online: 1, needed: 2 };
    let short =
        || View { attendance: Attendance { shortage: Some(shortage), ..member().attendance }, ..member() };
    let declined = Some(Declined { reason: Refused::PinMissing, servers: 2, floor: 3, missing: Vec::new() });

    let table = [
        (member(), Standing::TakingPart),
        (short(), Standing::TakingPart),
        (new(), Standing::Registering),
        (stalled(new()), Standing::Registering),
        (View { enrolled: false, ..member() }, Standing::Registering),
        (stalled(member()), Standing::Stalled),
        (stalled(short()), Standing::WaitingForMembers(shortage)),
        (unlinked(&[]), Standing::Disconnected),
        (unlinked(&[Refusal::Full]), Standing::Refused(Refusal::Full)),
        (unlinked(&[Refusal::Malformed, Refusal::Parameters]), Standing::OutdatedDescriptor),
        (unlinked(&[Refusal::DuplicateIdentity]), Standing::ConnectedElsewhere),
        (View { linked: [peer(9)].into(), ..unlinked(&[Refusal::Attestation]) }, Standing::TakingPart),
        (View { barred: true, ..new() }, Standing::NotAdmitted),
        (View { barred: true, ..member() }, Standing::Excluded),
        (
            View { attendance: Attendance { left_out: 2, ..member().attendance }, ..member() },
            Standing::LeftOut,
        ),
        (View { declined, ..member() }, Standing::Declining),
        (View { client_floors: Some((3, 2)), ..member() }, Standing::Unable),
    ];
    for (row, (view, expected)) in table.iter().enumerate() {
        assert_eq!(Standing::of(view), *expected, "row {row}");
    }
}
