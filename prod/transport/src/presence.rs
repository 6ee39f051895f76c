//! Joining and leaving are public, so they point to the author of the messages around them.

use std::time::Duration;

use zipnet_link::control::Handle;
use zipnet_link::status::{Diagnostic, Status};

use crate::system;

/// A client that has taken part in fewer rounds in a row has only just joined.
const SETTLED_ROUNDS: u64 = 3;

/// How often a lingering client looks for a new round.
const POLL: Duration = Duration::from_millis(100);

/// The warning for a client that has only just started, or returned from an absence. It does not depend on messages.
#[must_use]
pub fn just_joined(client: &Status) -> Option<Diagnostic> {
    (client.rounds_in_a_row.unwrap_or(0) < SETTLED_ROUNDS).then(|| Diagnostic {
        name: "just-joined".into(),
        peers: Vec::new(),
        text: "this client has only just joined or returned: an observer can attribute a message in these rounds to it"
            .to_owned(),
    })
}

/// Waits for a geometric number of further rounds, whose mean is the client's send delay. It returns at once without a
/// delay, and as soon as the client knows that it cannot publish.
pub async fn linger(client: &Handle) {
    let mut counted = None;
    while let Some(view) = client.view().await.filter(|view| may_take_part(&Status::of(view))) {
        let is_new_round = counted.replace(view.common().progress.finalized_count)
            != Some(view.common().progress.finalized_count);
        if is_new_round && view.client().is_some_and(|client| leaves(client.send_delay, system::random())) {
            return;
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Whether a client is ready, or lacks only the proof that it is in rounds. Leaving for that reason would mark its
/// message's round.
fn may_take_part(client: &Status) -> bool {
    client.causes.iter().all(|cause| matches!(&*cause.name, "awaiting-inclusion" | "unconfirmed"))
}

/// True for one in `delay + 1` values of `random`.
fn leaves(delay: u32, random: [u8; 32]) -> bool {
    let outcomes = u64::from(delay) + 1;
    random.iter().fold(0, |rest, byte| (rest * 256 + u64::from(*byte)) % outcomes) == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_warning_follows_the_rounds_in_a_row() {
        for (rounds_in_a_row, warns) in [(Some(2), true), (Some(3), false), (None, true)] {
            let status = Status { rounds_in_a_row, finalized_count: 900, ..Status::default() };
            assert_eq!(just_joined(&status).is_some(), warns, "{status:?}");
        }
    }

    #[test]
    fn a_client_lingers_while_it_waits_for_confirmation() {
        for (name, stays) in [("awaiting-inclusion", true), ("unconfirmed", true), ("no-broadcast", false)] {
            let cause = Diagnostic { name: name.into(), peers: Vec::new(), text: String::new() };
            let status = Status { causes: vec![cause], ..Status::default() };
            assert_eq!(may_take_part(&status), stays, "{name}");
        }
    }

    #[test]
    fn a_client_leaves_in_one_of_delay_plus_one_rounds() {
        for (delay, expected) in [(0, 256), (3, 64), (7, 32)] {
            assert_eq!((0..=u8::MAX).filter(|byte| leaves(delay, [*byte; 32])).count(), expected);
        }
    }
}
