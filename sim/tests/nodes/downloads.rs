//! How a client requests the files of an aggregator's archive.

use futures_util::FutureExt as _;
use madsim::task::JoinHandle;
use zipnet_core::signatures::history::History;
use zipnet_core::types::id::Role;
use zipnet_facts::variable as var;
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::connection::frame::Frame;
use zipnet_link::connection::transport::Channel;
use zipnet_sim_world::util::identity_of;

use crate::take;
use crate::testbed::{INSTANCE, Node, Peer, Session, Testbed, locators, settle, simulate, sleep_s};

/// A request that is under way.
struct Download(JoinHandle<Chunk>);

impl Download {
    async fn begin(node: &Node, name: &str) -> Self {
        let handle = node.handle().clone();
        let range = range(name);
        let task = madsim::task::spawn(async move { handle.download(range).await.unwrap().chunk });
        settle().await;
        Self(task)
    }

    /// `None` while it waits.
    fn result(&mut self) -> Option<Chunk> {
        (&mut self.0).now_or_never().map(Result::unwrap)
    }
}

pub(crate) fn range(name: &str) -> Range {
    Range { name: name.to_owned(), offset: 0, len: 100 }
}

pub(crate) fn content(text: &'static str) -> Chunk {
    Chunk::Content { bytes: text.into(), is_last: true }
}

/// The number and the file of each request.
pub(crate) fn take_requests(link: &mut Session) -> Vec<(u32, String)> {
    take!(link, Frame::ChunkWanted { request, range } => (request, range.name))
}

async fn client_with_aggregator(testbed: &Testbed) -> (Node, Peer) {
    let aggregator = testbed.peer("aggregator", Role::Aggregator);
    let client = testbed.client("client").with(var::BOOTSTRAP, aggregator.locator());
    (client.started().await, aggregator)
}

async fn offer_archive(aggregator: &Peer) -> Session {
    let link = aggregator.accept_link().await;
    link.send(Frame::ArchiveOffered).await;
    link
}

async fn answer_ping(link: &mut Session) {
    let [nonce] = take!(link, Frame::Ping { nonce } => nonce).try_into().unwrap();
    link.send(Frame::Pong { nonce }).await;
}

#[test]
fn chunks_are_requested_one_at_a_time() {
    simulate(async |testbed| {
        let (client, aggregator) = client_with_aggregator(&testbed).await;
        let mut link = offer_archive(&aggregator).await;
        let downloads = [Download::begin(&client, "a").await, Download::begin(&client, "b").await];

        for (mut download, name) in downloads.into_iter().zip(["a", "b"]) {
            let [(number, wanted)] = take_requests(&mut link).try_into().unwrap();
            assert_eq!(wanted, name);
            link.send_bytes(Channel::Bulk, content(name).encode(number)).await;
            assert_eq!(download.result(), Some(content(name)));
        }
    });
}

#[test]
fn only_the_answer_to_the_open_request_counts() {
    simulate(async |testbed| {
        let [asked, other] = ["asked", "other"].map(|name| testbed.peer(name, Role::Aggregator));
        let client = testbed.client("client").with(var::BOOTSTRAP, locators(&[&asked, &other]));
        let client = client.started().await;
        let mut link = offer_archive(&asked).await;
        let with_other = other.accept_link().await;
        let mut download = Download::begin(&client, "a").await;
        let (number, _) = take_requests(&mut link).remove(0);

        link.send_bytes(Channel::Bulk, content("late").encode(number - 1)).await;
        with_other.send_bytes(Channel::Bulk, content("unasked").encode(number)).await;
        link.send_bytes(Channel::Bulk, "A").await;
        link.send_bytes(Channel::Bulk, "no chunk").await;
        assert_eq!(download.result(), None);
        assert_eq!(client.rejections(), [("chunk", "malformed"), ("consensus", "wrong-role")]);
    });
}

#[test]
fn a_request_without_an_answer_ends_after_30_seconds() {
    simulate(async |testbed| {
        let (client, aggregator) = client_with_aggregator(&testbed).await;
        let mut link = offer_archive(&aggregator).await;
        let mut download = Download::begin(&client, "a").await;

        sleep_s(29).await;
        assert_eq!(download.result(), None);
        sleep_s(2).await;
        assert_eq!(download.result(), Some(Chunk::Unavailable));
        assert_eq!(take_requests(&mut link).len(), 1);
    });
}

#[test]
fn a_request_waits_for_a_link_and_is_repeated_on_the_next_one() {
    simulate(async |testbed| {
        let (client, aggregator) = client_with_aggregator(&testbed).await;
        let mut download = Download::begin(&client, "a").await;
        sleep_s(2).await;

        for _ in 0..2 {
            let mut link = offer_archive(&aggregator).await;
            sleep_s(1).await;
            assert_eq!(take_requests(&mut link).len(), 1);
        }
        assert_eq!(download.result(), None);
    });
}

#[test]
fn each_link_has_five_seconds_to_offer_an_archive() {
    simulate(async |testbed| {
        let (client, aggregator) = client_with_aggregator(&testbed).await;
        let first = aggregator.accept_link().await;
        let mut download = Download::begin(&client, "a").await;
        sleep_s(4).await;

        drop(first);
        let mut second = aggregator.accept_link().await;
        sleep_s(4).await;
        answer_ping(&mut second).await;
        assert_eq!(download.result(), None);
        sleep_s(2).await;
        assert_eq!(download.result(), Some(Chunk::NotFound));
        assert_eq!(take_requests(&mut second), []);
    });
}

#[test]
fn a_silent_link_does_not_show_that_there_is_no_archive() {
    simulate(async |testbed| {
        let (client, aggregator) = client_with_aggregator(&testbed).await;
        let _link = aggregator.accept_link().await;
        let mut download = Download::begin(&client, "a").await;

        sleep_s(29).await;
        assert_eq!(download.result(), None);
        sleep_s(2).await;
        assert_eq!(download.result(), Some(Chunk::Unavailable));
    });
}

#[test]
fn a_server_is_never_asked_for_a_chunk() {
    simulate(async |testbed| {
        let server = testbed.peer("server", Role::Server);
        let client = testbed.client("client").with(var::BOOTSTRAP, server.locator()).started().await;
        let mut link = offer_archive(&server).await;

        let mut download = Download::begin(&client, "a").await;
        sleep_s(10).await;
        assert_eq!(take_requests(&mut link), []);
        assert_eq!(download.result(), None);
    });
}

#[test]
fn a_history_goes_only_to_aggregators_with_an_archive() {
    simulate(async |testbed| {
        let node = testbed.server("node").started().await;
        let mut with_archive = testbed.peer("with", Role::Aggregator).link_with(&node).await;
        let mut without = testbed.peer("without", Role::Aggregator).link_with(&node).await;
        with_archive.send(Frame::ArchiveOffered).await;

        let history = History::sign(INSTANCE.to_owned(), [].into(), &identity_of("operator"));
        assert!(node.handle().offer_history(&history));
        settle().await;
        assert_eq!(take!(with_archive, Frame::History(_) => ()).len(), 1);
        assert_eq!(take!(without, Frame::History(_) => ()).len(), 0);
    });
}

#[test]
fn an_aggregator_without_a_history_offers_and_serves_none() {
    simulate(async |testbed| {
        let node = testbed.aggregator("node").started().await;
        let mut link = testbed.peer("client", Role::Client).link_with(&node).await;

        link.send(Frame::ChunkWanted { request: 1, range: range("index") }).await;
        assert_eq!(take!(link, Frame::ArchiveOffered => ()), []);
        assert_eq!(node.rejections(), [("chunk-wanted", "wrong-role")]);
    });
}
