//! How an aggregator writes, checks, serves and fills its history.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Role, Round};
use zipnet_facts::variable as var;
use zipnet_link::config::descriptor::history_text;
use zipnet_link::connection::download::{CHUNK_BYTES_MAX, Chunk, INDEX, LISTING, Range};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::{Archive, FillPlan, SweepReport, WantedFile};
use zipnet_link::event::Event;
use zipnet_link::status::RoundRange;
use zipnet_sim_world::util::{identity_of, lock};

use crate::downloads::{content, range, take_requests};
use crate::statements::{descriptor, statement};
use crate::take;
use crate::testbed::{Deployment, INSTANCE, Node, Peer, Session, Testbed, simulate, sleep_ms, sleep_s};

/// An archive that notes what it is given, and reports what a test tells it to.
#[derive(Debug, Default)]
struct FakeArchive(Mutex<Contents>);

#[derive(Debug, Default)]
struct Contents {
    /// The round of each record that was added, with repetitions.
    rounds: Vec<u64>,
    histories: Vec<History>,
    /// The content of each file that was taken from another aggregator.
    filled: Vec<Vec<u8>>,
    sweeps: usize,
    report: SweepReport,
    plan: FillPlan,
    is_failing: bool,
}

impl FakeArchive {
    fn of(node: &mut Node) -> Arc<Self> {
        let archive = Arc::new(Self::default());
        archive.contents().report.listing = Some(b"own listing".to_vec());
        node.set_archive(archive.clone());
        archive
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        lock(&self.0)
    }

    fn open(&self) -> io::Result<MutexGuard<'_, Contents>> {
        let contents = self.contents();
        if contents.is_failing { Err(io::Error::other("the disk is gone")) } else { Ok(contents) }
    }

    fn has_every_round_up_to(&self, last: Round) -> bool {
        let rounds = BTreeSet::from_iter(self.contents().rounds.clone());
        (1..=last.0).all(|round| rounds.contains(&round))
    }
}

impl Archive for FakeArchive {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        Ok(None)
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        self.open()?.rounds.extend(records.iter().map(|signed| signed.record.round.0));
        Ok(())
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        self.open()?.histories.push(history.clone());
        Ok(())
    }

    fn read(&self, _: &Range) -> io::Result<Chunk> {
        self.open().map(|_| content("stored"))
    }

    fn sweep(&self) -> io::Result<SweepReport> {
        let mut contents = self.open()?;
        contents.sweeps += 1;
        Ok(contents.report.clone())
    }

    fn plan_fill(&self, _: &[u8], _: Option<(LogId, Round)>) -> io::Result<FillPlan> {
        Ok(std::mem::take(&mut self.open()?.plan))
    }

    fn fill(&self, _: &WantedFile, bytes: Vec<u8>, _: &[PeerId]) -> io::Result<usize> {
        self.open()?.filled.push(bytes);
        Ok(1)
    }
}

/// An aggregator with a history, and its link with the server that the operator `operator` names.
async fn keeper(testbed: &Testbed) -> (Node, Arc<FakeArchive>, Session) {
    let server = testbed.peer("server", Role::Server);
    let descriptor = descriptor(vec![statement("operator", 1, &[&server])]);
    let mut node = testbed.aggregator("node").with_file(var::DESCRIPTOR, descriptor);
    let archive = FakeArchive::of(&mut node);
    node.start().await;
    let link = server.link_with(&node).await;
    (node, archive, link)
}

/// Another aggregator with an archive, which this server introduces.
async fn standby(testbed: &Testbed, server: &Session) -> (Peer, Session) {
    let standby = testbed.peer("standby", Role::Aggregator);
    server.send_entries(&[standby.own_entry(2)]).await;
    let link = standby.accept_link().await;
    link.send(Frame::ArchiveOffered).await;
    (standby, link)
}

async fn download(link: &mut Session, name: &str) -> Chunk {
    link.send(Frame::ChunkWanted { request: 1, range: range(name) }).await;
    Chunk::decode(&link.take_messages(Channel::Bulk).remove(0)).unwrap().1
}

/// Answers the requests of this many seconds, and returns the files that were requested.
async fn serve_for(link: &mut Session, seconds: u64) -> Vec<String> {
    let mut names = Vec::new();
    for _ in 0..seconds * 2 {
        sleep_ms(470).await;
        for (number, name) in take_requests(link) {
            link.send_bytes(Channel::Bulk, content("theirs").encode(number)).await;
            names.push(name);
        }
    }
    names
}

fn history(operator: &str, instance: &str) -> History {
    History::sign(instance.to_owned(), [].into(), &identity_of(operator))
}

fn wanted_file() -> WantedFile {
    WantedFile {
        name: "file".to_owned(),
        bytes_max: 100,
        log: LogId::default(),
        number: 0,
        params: RoundParams::DEFAULT,
        next_log: None,
        age: Duration::ZERO,
    }
}

#[test]
fn each_record_is_stored_once_and_the_last_one_before_the_process_ends() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        let archive = FakeArchive::of(&mut deployment.aggregator);
        let mut deployment = deployment.started().await;
        sleep_s(10).await;

        deployment.aggregator.await_round().await;
        let last = deployment.aggregator.view().await.common().progress.finalized.unwrap().round;
        deployment.aggregator.stop().await;
        assert_eq!(archive.contents().rounds, Vec::from_iter(1..=last.0));
    });
}

#[test]
fn records_that_could_not_be_written_are_written_later() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1);
        let archive = FakeArchive::of(&mut deployment.aggregator);
        let deployment = deployment.started().await;
        let aggregator = &deployment.aggregator;

        archive.contents().is_failing = true;
        sleep_s(15).await;
        assert!(aggregator.shows_warning("cannot write its history").await);
        assert!(aggregator.shows_warning("cannot check its history: the disk is gone").await);
        assert_eq!(aggregator.view().await.aggregator().unwrap().history, None);
        assert_eq!(aggregator.count(|event| matches!(event, Event::FileFailed(_))), 1);

        archive.contents().is_failing = false;
        let last = aggregator.view().await.common().progress.finalized.unwrap().round;
        sleep_s(11).await;
        assert!(archive.has_every_round_up_to(last));
        assert!(!aggregator.shows_warning("its history").await);
    });
}

#[test]
fn the_records_of_a_short_absence_are_fetched_from_the_servers() {
    simulate(async |testbed| {
        let mut deployment = Deployment::new(&testbed, 1).started().await;
        sleep_s(10).await;
        let last = deployment.client.view().await.common().progress.finalized.unwrap().round;

        let archive = FakeArchive::of(&mut deployment.aggregator);
        deployment.aggregator.restart().await;
        sleep_s(10).await;
        assert!(archive.has_every_round_up_to(last), "{:?}", archive.contents().rounds);
    });
}

#[test]
fn a_sweep_follows_at_once_only_while_files_are_unchecked() {
    simulate(async |testbed| {
        let (node, archive, _link) = keeper(&testbed).await;
        sleep_s(25).await;
        assert_eq!(archive.contents().sweeps, 3);
        assert_eq!(node.count(|event| matches!(event, Event::HistoryChecked(_))), 3);

        archive.contents().report.status.unchecked_files = 1;
        sleep_s(12).await;
        assert!(archive.contents().sweeps > 10);
    });
}

#[test]
fn damage_is_logged_once_and_shown_with_the_holes() {
    simulate(async |testbed| {
        let (node, archive, _link) = keeper(&testbed).await;
        archive.contents().report.status.holes.push(RoundRange { log: "ab".repeat(32), first: 2, last: 3 });
        sleep_s(11).await;
        assert!(node.shows_warning("lacks records of r2 to r3").await && !node.shows_warning("damage").await);

        archive.contents().report.status.damaged_files.push("file 7".to_owned());
        sleep_s(25).await;
        assert_eq!(node.warnings_with("history: file 7 is damaged"), 1);
        assert!(node.shows_warning("damage in file 7").await);
    });
}

#[test]
fn an_archive_is_offered_to_all_but_servers_and_served() {
    simulate(async |testbed| {
        let (node, archive, mut with_server) = keeper(&testbed).await;
        let mut link = testbed.peer("client", Role::Client).link_with(&node).await;
        assert_eq!(take!(link, Frame::ArchiveOffered => ()).len(), 1);
        assert_eq!(take!(with_server, Frame::ArchiveOffered => ()).len(), 0);

        assert_eq!(download(&mut link, INDEX).await, content("stored"));
        assert_eq!(download(&mut link, LISTING).await, content("own listing"));

        archive.contents().is_failing = true;
        sleep_s(11).await;
        assert_eq!(download(&mut link, INDEX).await, Chunk::Unavailable);
        assert_eq!(download(&mut link, LISTING).await, Chunk::Unavailable);
    });
}

#[test]
fn unknown_peers_cannot_delay_the_download_of_a_relay_or_an_aggregator() {
    simulate(async |testbed| {
        let relay = testbed.peer("relay", Role::Aggregator);
        let (mut node, _, _) = keeper(&testbed).await;
        node.set(var::RELAYS, relay.id());
        node.restart().await;
        let with_server = testbed.twin("server", Role::Server).link_with(&node).await;
        let known = [relay.link_with(&node).await, standby(&testbed, &with_server).await.1];
        let mut strangers = Vec::new();
        for number in 0..10 {
            strangers.push(testbed.peer(&format!("stranger-{number}"), Role::Client).link_with(&node).await);
        }

        // Each answer takes 62 ms of the rate limit, and each request 30 ms to send.
        let request =
            Frame::ChunkWanted { request: 1, range: Range { len: CHUNK_BYTES_MAX, ..range("file") } };
        for mut link in known {
            for stranger in &strangers {
                stranger.send(request.clone()).await;
            }
            link.send(request.clone()).await;
            sleep_ms(100).await;
            assert_eq!(link.take_messages(Channel::Bulk).len(), 1);
            sleep_s(1).await;
        }
    });
}

#[test]
fn only_the_history_of_an_operator_of_the_descriptor_is_stored() {
    simulate(async |testbed| {
        let (node, archive, link) = keeper(&testbed).await;

        for history in [history("stranger", INSTANCE), history("operator", "another")] {
            link.send(Frame::History(history_text(&history))).await;
        }
        link.send(Frame::History("text".to_owned())).await;
        link.send(Frame::History(history_text(&history("operator", INSTANCE)))).await;
        sleep_s(1).await;
        assert_eq!(
            node.rejections(),
            ["unknown-operator", "unknown-operator", "malformed"].map(|it| ("history", it))
        );
        assert_eq!(archive.contents().histories, [history("operator", INSTANCE)]);

        assert!(node.handle().offer_history(&history("operator", INSTANCE)));
        sleep_s(1).await;
        assert_eq!(archive.contents().histories.len(), 2);
    });
}

#[test]
fn missing_files_are_fetched_from_another_aggregator_while_readers_wait() {
    simulate(async |testbed| {
        let (node, archive, with_server) = keeper(&testbed).await;
        let histories = vec![history_text(&history("operator", INSTANCE))];
        archive.contents().plan = FillPlan { files: vec![wanted_file()], histories };
        let mut reader = testbed.peer("reader", Role::Client).link_with(&node).await;
        let (_standby, mut link) = standby(&testbed, &with_server).await;
        sleep_s(2).await;

        let [(number, name)] = take_requests(&mut link).try_into().unwrap();
        assert_eq!(name, LISTING);
        link.send_bytes(Channel::Bulk, content("listing").encode(number)).await;
        assert_eq!(download(&mut reader, INDEX).await, Chunk::Unavailable);

        assert_eq!(serve_for(&mut link, 1).await[0], "file");
        assert_eq!(download(&mut reader, INDEX).await, content("stored"));
        assert_eq!(archive.contents().filled, [b"theirs"]);
        assert_eq!(archive.contents().histories.len(), 1);
    });
}

#[test]
fn another_aggregator_is_asked_again_as_soon_as_a_hole_appears_or_it_returns() {
    simulate(async |testbed| {
        let (node, archive, with_server) = keeper(&testbed).await;
        let (standby, mut link) = standby(&testbed, &with_server).await;
        let renew = async |sequence| with_server.send_entries(&[standby.own_entry(sequence)]).await;

        // The pauses double from two seconds on.
        assert_eq!(serve_for(&mut link, 40).await.len(), 5);
        renew(4).await;
        archive.contents().report.status.holes.push(RoundRange::default());
        assert_ne!(serve_for(&mut link, 12).await.len(), 0);

        serve_for(&mut link, 30).await;
        renew(6).await;
        drop(link);
        let mut link = standby.link_with(&node).await;
        link.send(Frame::ArchiveOffered).await;
        assert_ne!(serve_for(&mut link, 2).await.len(), 0);
    });
}

#[test]
fn only_an_aggregator_that_a_trusted_peer_has_introduced_is_asked() {
    simulate(async |testbed| {
        let (node, _, with_server) = keeper(&testbed).await;
        let stranger = testbed.peer("stranger", Role::Aggregator);
        let mut link = stranger.link_with(&node).await;
        link.send(Frame::ArchiveOffered).await;
        link.send_entries(&[stranger.own_entry(2)]).await;

        assert_eq!(serve_for(&mut link, 5).await.len(), 0);
        with_server.send_entries(&[stranger.own_entry(2)]).await;
        assert_ne!(serve_for(&mut link, 2).await.len(), 0);
    });
}
