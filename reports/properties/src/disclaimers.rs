//! The `disclaimers` property: a server that disclaims a round (signs an abort) gives no partial in it, before or
//! after.
//!
//! A client seals a message again once the whole roster has disclaimed its round. A false disclaimer could make both
//! rounds readable, which allows an intersection attack.

use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::digests::{Fingerprint, fingerprint};
use crate::observation::{Seen, Subject};
use crate::property::Property;
use crate::recent::Recent;

/// Compares each server's disclaimers with its partials. A disclaimer binds the server across restarts.
#[derive(Debug, Default)]
pub(crate) struct Disclaimers {
    /// By server and header: whether it has made a partial, and whether it has disclaimed the round.
    said: Recent<Fingerprint, (bool, bool)>,
    cases: u64,
}

impl Property for Disclaimers {
    fn name(&self) -> &'static str {
        "disclaimers"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        let (server, round, header, is_partial) = match seen.fact() {
            Some(Fact::PartialMade { round, header, .. }) => (subject.peer, round, header, true),
            // Other servers' reports count too, because the server's own journal may omit the partial.
            Some(Fact::PartialApplied { round, header, server, .. })
                if !cluster.once_byzantine().contains(server) =>
            {
                (*server, round, header, true)
            }
            Some(Fact::Disclaimed { round, header }) => (subject.peer, round, header, false),
            _ => return Ok(()),
        };
        self.cases += 1;
        let (has_made, has_disclaimed) = self.said.entry(fingerprint(&[&server.0, &header.0])).or_default();
        *has_made |= is_partial;
        *has_disclaimed |= !is_partial;
        if subject.is_byzantine || !(*has_made && *has_disclaimed) {
            Ok(())
        } else if server == subject.peer {
            Err(format!("{} has disclaimed {round} and made a partial in it", subject.name))
        } else {
            Err(format!(
                "{} has disclaimed {round}, and {} applied its partial",
                server.short(),
                subject.name
            ))
        }
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn forget(&mut self) {
        self.said.forget();
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.cases == 0).then_some("no partial and no disclaimer was reported")
    }
}

#[cfg(test)]
mod tests {
    use super::super::sample::{Judge, disclaimed, header_digest, made, partial, started};
    use super::*;

    #[test]
    fn one_of_the_two_holds() {
        let mut judge = Judge::new(Disclaimers::default());
        assert!(judge.cannot_tell().is_some());
        judge.fact("server-1", made(1, 7, 2, 2)).expect("a partial");
        judge.fact("server-2", disclaimed(1)).expect("another server's word");
        judge.fact("server-1", disclaimed(2)).expect("another round");
        assert_eq!(judge.cannot_tell(), None);
    }

    #[test]
    fn both_are_a_violation_in_any_order_and_over_a_restart() {
        for facts in [[made(1, 7, 2, 2), disclaimed(1)], [disclaimed(1), made(1, 7, 2, 2)]] {
            let mut judge = Judge::new(Disclaimers::default());
            let [first, second] = facts;
            judge.fact("server-1", first).expect("one of the two");
            judge.see("server-1", started()).expect("a start");
            judge.fact("server-1", second.clone()).expect_err("and the other");
            judge.lie("server-1", second).expect("a liar does as it likes");
        }
    }

    #[test]
    fn a_partial_that_another_server_applied_counts() {
        let applied = |round| partial(round, header_digest(round, 1), 7);
        let mut judge = Judge::new(Disclaimers::default());
        judge.fact("server-1", disclaimed(1)).expect("a disclaimer");
        judge.fact("server-2", applied(2)).expect("its partial in another round");
        judge.fact("server-2", applied(1)).expect_err("its partial in that round");
        judge.lie("server-1", disclaimed(3)).expect("it turns Byzantine");
        judge.fact("server-2", applied(3)).expect("a Byzantine server is not judged");
    }
}
