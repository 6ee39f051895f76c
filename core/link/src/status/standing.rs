//! A client's status in one word, as a member needs to know it.

use super::cause::Cause;
use super::client::ClientView;
use super::readiness::causes;
use super::view::View;
use crate::connection::frame::{Refusal, Shortage};

/// Whether a client takes part in rounds, and otherwise the reason that its owner can act on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It has no link with an aggregator or a relay, and no peer has said why.
    Disconnected,
    /// Peers refuse it because they have other round parameters, or belong to another instance.
    OutdatedDescriptor,
    /// Its aggregator or relay is linked with another process that has the same identity.
    ConnectedElsewhere,
    /// Peers refuse it for another reason.
    Refused(Refusal),
    /// It is not on the allow-lists, and has never been in a round.
    NotAdmitted,
    /// It has been in rounds, and is excluded now.
    Excluded,
    /// No record has had it among its participants yet, or the newest header omits it.
    Registering,
    /// According to its aggregator, too few clients are online.
    WaitingForMembers(Shortage),
    /// No recent confirmed record lists it, for a reason that it does not know.
    Stalled,
    /// The offered rounds do not meet its conditions, which is how the absence of a pinned server shows.
    Declining,
    /// Rounds finish without it.
    LeftOut,
    /// It takes no part, or sends only cover traffic, for another reason.
    Unable,
    /// A recent confirmed record has it among their participants.
    TakingPart,
}

impl Standing {
    /// The standing of the client that has this status.
    #[must_use]
    pub fn of(view: &View) -> Self {
        let Some(ClientView { attendance, .. }) = view.client() else { return Self::Unable };
        let causes = causes(view);
        let has = |names: &[&str]| causes.iter().map(Cause::name).any(|name| names.contains(&name));
        if has(&[
            "no-aggregator-known",
            "proxy-failed",
            "aggregator-unreachable",
            "no-usable-relay",
            "resuming",
        ]) {
            let refusals = attendance.refusals.iter().map(|reason| Self::refused(*reason));
            refusals.min_by_key(|it| matches!(it, Self::Refused(_))).unwrap_or(Self::Disconnected)
        } else if has(&["evidence-refused"]) && attendance.refusals.contains(&Refusal::Attestation) {
            Self::Refused(Refusal::Attestation)
        } else if has(&["maybe-unlisted", "barred"]) {
            if attendance.was_included { Self::Excluded } else { Self::NotAdmitted }
        } else if has(&["left-out"]) {
            Self::LeftOut
        } else if causes.is_empty() {
            Self::TakingPart
        } else if let Some(shortage) = attendance.shortage {
            Self::WaitingForMembers(shortage)
        } else if has(&["declines"]) {
            Self::Declining
        } else if has(&["cover-only", "not-countersigned", "evidence-refused"]) {
            Self::Unable
        } else if has(&["no-broadcast", "unconfirmed", "awaiting-inclusion"]) && attendance.was_included {
            Self::Stalled
        } else {
            Self::Registering
        }
    }

    const fn refused(reason: Refusal) -> Self {
        match reason {
            Refusal::Parameters | Refusal::Instance | Refusal::Universe => Self::OutdatedDescriptor,
            Refusal::DuplicateIdentity => Self::ConnectedElsewhere,
            other => Self::Refused(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::sample::peer;
    use crate::status::sample::{self, parts};

    #[test]
    fn a_linked_client_counts_as_refused_only_if_a_peer_has_refused_its_own_evidence() {
        let mut view = sample::lonely("acme", peer(1), Role::Client);
        parts(&mut view).common().aggregator = Some(peer(9));
        parts(&mut view).linked().insert(peer(9));
        parts(&mut view).client().is_registered = true;
        parts(&mut view).progress().uptime = core::time::Duration::from_secs(60);
        parts(&mut view).common().evidence_rejected_by.insert(peer(2));
        assert_eq!(Standing::of(&view), Standing::Unable);

        parts(&mut view).client().attendance.refusals.extend([Refusal::Attestation]);
        assert_eq!(Standing::of(&view), Standing::Refused(Refusal::Attestation));
    }
}
