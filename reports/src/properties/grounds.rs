//! A client confirms, gives up and seals again only on the grounds that the protocol names.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::{Mixed, Mixture, Strict};
use zipnet_core::id::{Digest, LogId, PeerId, Round};
use zipnet_core::key::Signature;
use zipnet_core::machine::{Outcome, RequestId};
use zipnet_core::message::{Header, Message};
use zipnet_core::signed::Attributed as _;
use zipnet_core::time::Time;
use zipnet_facts::Fact;

use super::{Property, Seen, Subject};

/// For so many rounds, a client waits for the record of its own.
const ROUNDS_WAITED: u64 = 16;

/// Among honest servers, a client that is content with half of the signatures is always right: the others come a moment later.
/// So this property does not ask what is so, but what the client had been shown when it acted.
#[derive(Debug, Default)]
pub struct Grounds {
    clients: BTreeMap<usize, Client>,
    /// Those under which somebody has sealed.
    headers: BTreeMap<Digest, Header>,
    /// The header and the roster of each record.
    records: BTreeMap<Digest, (Digest, Vec<PeerId>)>,
    liars: bool,
    verdicts: Verdicts,
}

/// What a server says.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Word {
    Signs,
    Disclaims,
}

/// Which signatures are valid. All clients are shown the same ones.
#[derive(Debug, Default)]
struct Verdicts(BTreeMap<(Word, Digest, PeerId, [u8; 64]), bool>);

/// What one process has been shown, and has done.
#[derive(Debug, Default)]
struct Client {
    /// Who has said what of which record or header.
    words: BTreeSet<(Word, Digest, PeerId)>,
    /// The newest header of each log.
    newest: BTreeMap<LogId, Round>,
    /// The headers of the records that it has confirmed.
    confirmed: BTreeSet<Digest>,
    /// The header under which each message was sealed last.
    sealed: BTreeMap<RequestId, Digest>,
    /// The last message that was sealed for the first time.
    latest: Option<RequestId>,
}

impl Client {
    fn receive(&mut self, message: &Message, verdicts: &mut Verdicts) {
        let mut hear = |word, about, server, signature: Signature, verifies: &dyn Fn() -> bool| {
            let is_valid = verdicts.0.entry((word, about, server, signature.0)).or_default();
            // It may have been shown with other fields before.
            *is_valid = *is_valid || verifies();
            self.words.extend(is_valid.then_some((word, about, server)));
        };
        match message {
            Message::Record { signatures, .. } | Message::RecordSigned { signatures } => {
                for one in signatures {
                    hear(Word::Signs, one.record, one.server, one.signature, &|| {
                        one.verified(&Strict).is_ok()
                    });
                }
            }
            Message::Disclaimed { disclaimers } => {
                for one in disclaimers {
                    hear(Word::Disclaims, one.header, one.server, one.signature, &|| {
                        one.verified(&Strict).is_ok()
                    });
                }
            }
            Message::LiveFor { live, .. } => {
                for one in &live.signatures {
                    hear(Word::Signs, one.header, one.server, one.signature, &|| {
                        one.verified(&Strict).is_ok()
                    });
                }
                let newest = self.newest.entry(live.header.log).or_default();
                *newest = live.header.round.max(*newest);
            }
            _ => {}
        }
    }

    fn lacks(&self, word: Word, signed: Digest, mut roster: impl Iterator<Item = PeerId>) -> Option<PeerId> {
        roster.find(|server| !self.words.contains(&(word, signed, *server)))
    }
}

impl Grounds {
    /// What a client does without grounds, if it does.
    fn groundless(&mut self, node: usize, seen: Seen<'_>) -> Option<String> {
        let client = self.clients.get_mut(&node)?;
        match seen {
            Seen::Sends { to, message: Message::Envelope(envelope) } => {
                let Header { round, aggregator, .. } = self.headers.get(&envelope.header)?;
                (to != *aggregator).then(|| {
                    format!("sends its envelope of {round} to somebody whom the header does not name")
                })
            }
            Seen::Fact(Fact::Sealed { round, header, servers, .. }) => {
                let server = client.lacks(Word::Signs, *header, servers.iter().copied())?;
                Some(format!("seals in {round} without the signature of {}", server.short()))
            }
            Seen::Sealed { request, header } => {
                if !client.sealed.contains_key(&request) && client.latest.replace(request) > Some(request) {
                    return Some(format!("seals message {} after one that was published later", request.0));
                }
                let last =
                    client.sealed.insert(request, header).filter(|last| !client.confirmed.contains(last))?;
                let Header { round, servers, .. } = self.headers.get(&last)?;
                let server = client.lacks(Word::Disclaims, last, servers.iter().map(|server| server.peer))?;
                Some(format!(
                    "seals its message of {round} again, without a record or the disclaimer of {}",
                    server.short()
                ))
            }
            Seen::Fact(Fact::RecordSeen { round, record, confirmed: true, .. }) => {
                let (header, roster) = self.records.get(record)?;
                client.confirmed.insert(*header);
                let server = client.lacks(Word::Signs, *record, roster.iter().copied())?;
                Some(format!("confirms the record of {round} without the signature of {}", server.short()))
            }
            Seen::Fact(Fact::Published { request, outcome, round }) => {
                let header =
                    client.sealed.remove(request).filter(|_| *outcome == Outcome::Unknown && !self.liars)?;
                let is_early = client.newest.len() == 1
                    && client.newest.values().all(|newest| newest.0 <= round.0 + ROUNDS_WAITED);
                (is_early && self.records.values().any(|(finalized, _)| *finalized == header))
                    .then(|| format!("gives up its message of {round} early, and that round has a record"))
            }
            _ => None,
        }
    }
}

impl Property for Grounds {
    fn name(&self) -> &'static str {
        "grounds"
    }

    fn sentence(&self) -> &'static str {
        "A client confirms, gives up and seals again only on the grounds that the protocol names."
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>) -> Result<(), String> {
        self.liars |= subject.liar;
        match (seen, seen.fact()) {
            (Seen::Started(_), _) => drop(self.clients.remove(&subject.node)),
            (Seen::Receives(message), _) => {
                self.clients.entry(subject.node).or_default().receive(message, &mut self.verdicts)
            }
            (Seen::Mixed(Mixed { header, digest, what: Mixture::Envelope { .. }, .. }), _) => {
                self.headers.entry(*digest).or_insert_with(|| (*header).clone());
            }
            (_, Some(Fact::RoundFinalized { end } | Fact::RoundApplied { end })) => {
                self.records.insert(end.record, (end.header, end.servers.clone()));
            }
            _ if subject.liar => {}
            _ => {
                return self
                    .groundless(subject.node, seen)
                    .map_or(Ok(()), |what| Err(format!("{} {what}", subject.name)));
            }
        }
        Ok(())
    }

    fn cannot_tell(&self) -> Option<&'static str> {
        self.clients.is_empty().then_some("nothing shows what clients receive")
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::message::Disclaimer;

    use super::super::sample::{Judge, header_digest, peer, record};
    use super::*;

    /// A client is shown disclaimers in the names of both servers. Those of these are valid.
    fn disclaimed(valid: &[&str]) -> Judge<Grounds> {
        let mut judge = Judge::new(Grounds::default());
        assert!(judge.cannot_tell().is_some());
        let (log, round, header, signature) =
            (LogId::default(), Round(1), header_digest(1, 1), Signature::default());
        judge
            .property
            .verdicts
            .0
            .extend(valid.iter().map(|server| ((Word::Disclaims, header, peer(server), signature.0), true)));
        let disclaimers = ["server-1", "server-2"]
            .map(|server| Disclaimer { log, round, header, server: peer(server), signature })
            .into();
        judge.see("client-1", Seen::Receives(&Message::Disclaimed { disclaimers })).unwrap();
        judge
    }

    #[test]
    fn a_message_is_sealed_again_on_the_word_of_the_whole_roster() {
        for servers in [&["server-1"][..], &["server-1", "server-2"]] {
            let mut judge = disclaimed(servers);
            let mut seal = |round| {
                judge.envelope("client-1", round, Some(b"a")).unwrap();
                judge.see("client-1", Seen::Sealed { request: RequestId(1), header: header_digest(round, 1) })
            };
            seal(1).expect("for the first time");
            assert_eq!(seal(2).is_ok(), servers.len() == 2);
        }
    }

    #[test]
    fn a_true_record_is_not_confirmed_without_its_signatures() {
        let (mut judge, record) = (disclaimed(&[]), record(1, Digest::default()));
        judge.fact("server-1", record.finalized()).unwrap();
        judge.fact("client-1", record.seen()).expect_err("it was shown none");
    }
}
