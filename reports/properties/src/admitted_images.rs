//! The `admitted-images` property: a node that requires attestation links and runs rounds only with admitted images.
//!
//! A violation reveals a missing attestation check, or a link that was not verified again after the release manifest
//! changed.

use core::time::Duration;
use std::collections::BTreeSet;

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::committee::Transition;
use zipnet_core::machine::{Effect, Outbox, Report};
use zipnet_core::step::{Input, Step};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Command;
use zipnet_core::{server, wire};
use zipnet_facts::Fact;

use crate::cluster::Cluster;
use crate::observation::{Fault, Internal, Seen, Setting, Subject};
use crate::property::Property;

/// How long a link may outlive its admission, while the node loads a manifest and verifies every link again.
const PATIENCE: Duration = Duration::from_secs(5);

/// For how many consecutive rounds a node may still include a peer that it has stopped admitting: one whose header was
/// already signed, and one that began while the peer was being verified again.
const ROUNDS: u32 = 2;

/// The most time that is counted between two facts of a node, because it may have been frozen in between.
const SILENCE: Duration = Duration::from_secs(1);

/// Compares the image that each process really runs with the newest release manifest that its peer was given. It relies
/// neither on attestation evidence nor on the manifest that the peer actually uses.
#[derive(Debug, Default)]
pub struct AdmittedImages {
    /// The identities that have ever run as more than an honest reader.
    members: BTreeSet<PeerId>,
    /// The image of each peer's latest process, or `None` if it runs no image that it could attest.
    runs: LiteMap<PeerId, Option<String>>,
    judges: LiteMap<PeerId, Judge>,
    /// The peers that run as readers.
    readers: BTreeSet<PeerId>,
    cases: u64,
}

/// A node that requires attestation evidence.
#[derive(Debug, Default)]
struct Judge {
    images: BTreeSet<String>,
    /// Whether clients must attest too.
    clients: bool,
    /// Whether readers are exempt from attestation.
    exempts_readers: bool,
    /// The linked clients that a server cannot tell from readers, unless they are registered.
    like_readers: BTreeSet<PeerId>,
    /// The clients that a server's log has registered since its last snapshot.
    registered: BTreeSet<PeerId>,
    /// How long each linked peer has run an image that is not admitted.
    links: LiteMap<PeerId, Duration>,
    /// In how many consecutive rounds the node has included each peer that is not admitted.
    rounds: LiteMap<PeerId, u32>,
    told: Time,
}

impl Judge {
    /// Follows the registry through a committed command.
    fn applied(&mut self, command: &[u8], effects: &Outbox) {
        for effect in effects.iter() {
            let (Effect::Report(Report::Applied(change)) | Effect::Past(Report::Applied(change))) = effect
            else {
                continue;
            };
            if let Transition::ClientRefused { client, .. } = change {
                self.registered.remove(client);
            } else if let Transition::ClientsChanged { .. } = change
                && let Ok(Command::ChangeClients(batch)) = wire::decode_command(command)
            {
                batch.expire.iter().for_each(|(client, _)| _ = self.registered.remove(client));
                self.registered.extend(batch.register.iter().map(|bundle| bundle.peer));
            }
        }
    }
}

impl AdmittedImages {
    /// Forgets a peer's process when it ends or is replaced.
    fn ends(&mut self, peer: PeerId) {
        self.runs.remove(&peer);
        self.readers.remove(&peer);
        self.judges.remove(&peer);
        for (_, judge) in &mut self.judges {
            judge.links.remove(&peer);
            judge.like_readers.remove(&peer);
            judge.rounds.remove(&peer);
        }
    }

    /// Checks the peers whose pads went into a server's partial or a client's envelope.
    fn made(&mut self, subject: &Subject, mixed: &Mixed<'_>) -> Result<(), String> {
        let asks = |judge: &&mut Judge| match mixed.what {
            Mixture::Partial { .. } => judge.clients,
            Mixture::Envelope { .. } => true,
        };
        let Some(judge) = self.judges.get_mut(&subject.peer).filter(asks) else { return Ok(()) };
        let before = core::mem::take(&mut judge.rounds);
        for (other, _) in mixed.pads {
            let Some(image) = self.runs.get(other) else { continue };
            self.cases += 1;
            if image.as_ref().is_some_and(|image| judge.images.contains(image)) {
                continue;
            }
            let rounds = before.get(other).copied().unwrap_or_default().saturating_add(1);
            if rounds > ROUNDS {
                let runs = image.as_deref().unwrap_or("no admissible image");
                return Err(format!(
                    "{} keeps taking part in rounds with {}, which runs {runs}",
                    subject.name,
                    other.short()
                ));
            }
            judge.rounds.insert(*other, rounds);
        }
        Ok(())
    }

    fn judge(&mut self, now: Time, subject: &Subject, fact: &Fact) -> Result<(), String> {
        let Some(judge) = self.judges.get_mut(&subject.peer) else { return Ok(()) };
        match fact {
            Fact::Linked { peer, role: Role::Client }
                if judge.exempts_readers && self.readers.contains(peer) => {}
            Fact::Linked { peer, role: Role::Server } => drop(judge.links.insert(*peer, Duration::ZERO)),
            Fact::Linked { peer, role: Role::Client } if judge.clients => {
                // A client only asks a server for addresses, as a reader may.
                let is_like_reader = judge.exempts_readers && subject.role == Role::Server;
                judge.like_readers.extend(is_like_reader.then_some(*peer));
                judge.links.insert(*peer, Duration::ZERO);
            }
            Fact::Unlinked { peer, .. } => drop(judge.links.remove(peer)),
            Fact::LinesLost { .. } => judge.links.clear(),
            _ => {}
        }
        let passed = now.since(judge.told).min(SILENCE);
        judge.told = now;
        for (peer, unfit) in &mut judge.links {
            let Some(image) = self.runs.get(peer) else { continue };
            self.cases += 1;
            let is_exempt = judge.like_readers.contains(peer) && !judge.registered.contains(peer);
            if is_exempt || image.as_ref().is_some_and(|image| judge.images.contains(image)) {
                *unfit = Duration::ZERO;
                continue;
            }
            *unfit = unfit.saturating_add(passed);
            if *unfit > PATIENCE {
                let runs = image.as_deref().unwrap_or("no admissible image");
                let images: Vec<_> = judge.images.iter().map(String::as_str).collect();
                return Err(format!(
                    "{} stays linked with {}, which runs {runs}; admitted: [{}]",
                    subject.name,
                    peer.short(),
                    images.join(", ")
                ));
            }
        }
        Ok(())
    }
}

impl Property for AdmittedImages {
    fn name(&self) -> &'static str {
        "admitted-images"
    }

    fn see(&mut self, now: Time, subject: &Subject, seen: Seen<'_>, _: &Cluster) -> Result<(), String> {
        match seen {
            Seen::Started(start) => {
                self.ends(subject.peer);
                self.readers.extend(start.reads.then_some(subject.peer));
                self.members.extend((!start.reads).then_some(subject.peer));
            }
            Seen::Fault(Fault::Deviates) | Seen::Fault(Fault::Tampers { .. }) => {
                _ = self.members.insert(subject.peer)
            }
            Seen::Fact(Fact::EvidenceRejected { peer, reason, .. })
                if reason == "evidence-missing"
                    && self.judges.get(&subject.peer).is_some_and(|judge| judge.exempts_readers)
                    && self.readers.contains(peer)
                    && !self.members.contains(peer) =>
            {
                return Err(format!(
                    "{} requires evidence of the exempt reader {}",
                    subject.name,
                    peer.short()
                ));
            }
            Seen::Exited { .. } | Seen::Killed => self.ends(subject.peer),
            Seen::Setting(Setting::ExemptsReaders) => {
                self.judges.entry(subject.peer).or_default().exempts_readers = true
            }
            Seen::Setting(Setting::Image { image }) => {
                drop(self.runs.insert(subject.peer, image.map(str::to_owned)))
            }
            Seen::Setting(Setting::Manifest { images, clients }) => {
                let judge = self.judges.entry(subject.peer).or_default();
                (judge.images, judge.clients) = (images.clone(), clients);
            }
            Seen::Step(Step::Took {
                input: Input::Server(server::Input::Committed { command, .. }),
                effects,
                ..
            }) => {
                self.judges.get_mut(&subject.peer).into_iter().for_each(|it| it.applied(command, effects));
            }
            Seen::Step(Step::Server(_) | Step::Installed(..)) => {
                self.judges.get_mut(&subject.peer).into_iter().for_each(|it| it.registered.clear());
            }
            Seen::Fact(fact) if !subject.is_byzantine => return self.judge(now, subject, fact),
            Seen::Internal(Internal::Mixed(mixed)) if !subject.is_byzantine => {
                return self.made(subject, mixed);
            }
            _ => {}
        }
        Ok(())
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.cases
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        if self.cases > 0 {
            None
        } else if self.judges.is_empty() {
            Some("no node reported which images it admits")
        } else {
            Some("no node that requires attestation was linked with a process whose image is known")
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::RegistryVersion;
    use zipnet_core::wire::message::ClientBatch;

    use super::super::sample::{Judge as Court, bundle, lines_lost, peer, started};
    use super::*;

    fn images(names: &[&str]) -> BTreeSet<String> {
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    fn linked(name: &str, role: Role) -> Fact {
        Fact::Linked { peer: peer(name), role }
    }

    /// Two servers: the first admits only v2, and the second runs `image`.
    fn court(image: Option<&str>) -> Court<AdmittedImages> {
        let mut court = Court::new(AdmittedImages::default());
        for name in ["server-1", "server-2"] {
            court.see(name, started()).expect("a start");
        }
        court.see("server-2", Seen::Setting(Setting::Image { image })).expect("what it runs");
        let admits = images(&["v2"]);
        court
            .see("server-1", Seen::Setting(Setting::Manifest { images: &admits, clients: false }))
            .expect("what it admits");
        court
    }

    /// Makes the first server report a fact every half second.
    fn lives(court: &mut Court<AdmittedImages>, seconds: u64) -> Result<(), String> {
        for _ in 0..2 * seconds {
            court.pass(Duration::from_millis(500));
            court.fact("server-1", Fact::SnapshotTaken { index: 1 })?;
        }
        Ok(())
    }

    #[test]
    fn a_link_with_an_admitted_image_holds() {
        let mut court = court(Some("v2"));
        assert_eq!(
            court.cannot_tell(),
            Some("no node that requires attestation was linked with a process whose image is known")
        );
        court.fact("server-1", linked("server-2", Role::Server)).expect("a link");
        lives(&mut court, 60).expect("it runs what is admitted");
        assert_eq!(court.cannot_tell(), None);
    }

    #[test]
    fn a_link_that_stays_with_another_image_or_none_is_a_violation() {
        for image in [Some("v1"), None] {
            let mut court = court(image);
            court.fact("server-1", linked("server-2", Role::Server)).expect("it may still be judged");
            lives(&mut court, 4).expect("that takes its time");
            lives(&mut court, 4).expect_err("not so long");
        }
    }

    #[test]
    fn an_image_that_is_withdrawn_ends_its_links() {
        for parts in [true, false] {
            let mut court = court(Some("v2"));
            court.fact("server-1", linked("server-2", Role::Server)).expect("a link");
            lives(&mut court, 60).expect("it runs what is admitted");
            let admits = images(&["v3"]);
            court
                .see("server-1", Seen::Setting(Setting::Manifest { images: &admits, clients: false }))
                .expect("another manifest");
            if parts {
                let gone = Fact::Unlinked { peer: peer("server-2"), role: Role::Server, reason: None };
                court.fact("server-1", gone).expect("it parts");
            }
            assert_eq!(lives(&mut court, 60).is_ok(), parts);
        }
    }

    #[test]
    fn who_was_frozen_or_tells_with_a_gap_is_not_accused() {
        let mut frozen = court(Some("v1"));
        frozen.fact("server-1", linked("server-2", Role::Server)).expect("a link");
        frozen.pass(Duration::from_secs(600));
        lives(&mut frozen, 3).expect("it was frozen");
        let mut gap = court(Some("v1"));
        gap.fact("server-1", linked("server-2", Role::Server)).expect("a link");
        gap.fact("server-1", lines_lost()).expect("in which it parted");
        lives(&mut gap, 60).expect("nothing is known of its links");
    }

    #[test]
    fn clients_count_where_they_are_asked_and_the_aggregator_never_does() {
        for (role, clients, holds) in
            [(Role::Client, false, true), (Role::Client, true, false), (Role::Aggregator, true, true)]
        {
            let mut court = court(None);
            let admits = images(&["v2"]);
            court
                .see("server-1", Seen::Setting(Setting::Manifest { images: &admits, clients }))
                .expect("what it admits");
            court.fact("server-1", linked("server-2", role)).expect("a link");
            assert_eq!(lives(&mut court, 60).is_ok(), holds, "{role} {clients}");
        }
    }

    #[test]
    fn a_link_with_a_process_that_is_gone_is_not_judged() {
        for end in [Seen::Killed, Seen::Exited { code: 0 }] {
            let mut court = court(Some("v1"));
            court.fact("server-1", linked("server-2", Role::Server)).expect("a link");
            court.see("server-2", end).expect("its end");
            lives(&mut court, 60).expect("nobody is at the other end");
        }
    }

    /// Makes the first server include the second node in `times` partials.
    fn takes_part(court: &mut Court<AdmittedImages>, times: u64) -> Result<(), String> {
        (0..times).try_for_each(|round| court.partial("server-1", round, &["server-2"]))
    }

    #[test]
    fn a_server_that_asks_clients_takes_part_with_admitted_images_only() {
        for (image, clients, holds) in
            [(Some("v2"), true, true), (None, false, true), (Some("v1"), true, false)]
        {
            let mut court = court(image);
            let admits = images(&["v2"]);
            court
                .see("server-1", Seen::Setting(Setting::Manifest { images: &admits, clients }))
                .expect("what it admits");
            takes_part(&mut court, 2).expect("these headers may have been signed before");
            assert_eq!(takes_part(&mut court, 2).is_ok(), holds, "{image:?} {clients}");
        }
    }

    #[test]
    fn a_partial_without_a_client_begins_its_count_anew() {
        let mut court = court(None);
        let admits = images(&["v2"]);
        court
            .see("server-1", Seen::Setting(Setting::Manifest { images: &admits, clients: true }))
            .expect("what it admits");
        for round in 0..9 {
            takes_part(&mut court, 2).expect("two in a row");
            court.partial("server-1", round, &[]).expect("without it");
        }
    }

    #[test]
    fn a_server_may_take_an_unattested_client_for_a_reader_only_until_it_is_registered() {
        let mut court = court(None);
        court.see("client-1", Seen::Setting(Setting::Image { image: None })).unwrap();
        court
            .see("server-1", Seen::Setting(Setting::Manifest { images: &images(&["v2"]), clients: true }))
            .unwrap();
        court.see("server-1", Seen::Setting(Setting::ExemptsReaders)).unwrap();
        court.fact("server-1", linked("client-1", Role::Client)).unwrap();
        lives(&mut court, 60).expect("it may be a reader");

        let (log, counter, expire, signature) = Default::default();
        let batch = ClientBatch { log, counter, register: vec![bundle("client-1")], expire, signature };
        let command = wire::encode_command(&Command::ChangeClients(batch)).to_vec();
        let mut effects = Outbox::new();
        effects.report(Report::Applied(Transition::ClientsChanged { version: RegistryVersion(1), count: 1 }));
        court.server_step("server-1", server::Input::Committed { index: 1, command }, &effects).unwrap();
        lives(&mut court, 60).expect_err("it is a client");
    }
}
