//! The control interface of a running node.

mod archive;

use core::fmt::Debug;
use core::future::Future;
use core::pin::Pin;
use core::task::{Context, Poll};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures_channel::{mpsc, oneshot};
use futures_util::{FutureExt as _, Stream};
use zipnet_core::checks::Checks;
use zipnet_core::client::PublishError;
use zipnet_core::committee::parts::Entries;
use zipnet_core::crypto::key::Signature;
use zipnet_core::machine::{Outcome, Report, RequestId};
use zipnet_core::server::MaxAbsent;
use zipnet_core::signatures::attestation::Gate;
use zipnet_core::signatures::checkpoint::Checkpoint;
use zipnet_core::signatures::descriptor::{Invalid, Operators, Statement};
use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_facts::ExitCode;

pub use self::archive::{Archive, FillPlan, SweepReport, WantedFile};
use crate::committee::consensus::Fault;
use crate::committee::members::{NoRemoval, may_retire};
use crate::config::ClientList;
use crate::config::descriptor::history_text;
use crate::connection::admit::edition::Older;
use crate::connection::download::{CHUNK_BYTES_MAX, Chunk, NAME_LEN_MAX, Range};
use crate::connection::frame::HISTORY_LEN_MAX;
use crate::connection::offer::{Offer, PeerOffer};
use crate::status::{Nodes, View};

/// A request to a node.
#[derive(Debug)]
#[expect(missing_docs, reason = "the methods of `Handle` describe them")]
pub enum Control {
    Stop,
    Publish { request: RequestId, payload: Vec<u8>, reply: Option<Replies> },
    Submit { request: RequestId, payload: Vec<u8>, within: Option<Duration>, reply: Replies },
    Expire(RequestId),
    Nodes(oneshot::Sender<Nodes>),
    Transfer { to: Option<PeerId>, reply: oneshot::Sender<Result<PeerId, NoTransfer>> },
    Retire,
    RetireDead(PeerId),
    Approve(PeerId),
    Refuse(BTreeSet<PeerId>),
    ListClients(ClientList),
    AllowAbsent(MaxAbsent),
    AllowServers(BTreeSet<PeerId>),
    ShowCheckpoint(Checkpoint, Signature),
    Clients { begins: String, reply: oneshot::Sender<Vec<PeerId>> },
    Parts { round: Round, reply: oneshot::Sender<Option<Made>> },
    View(oneshot::Sender<View>),
    Statement { statement: Box<Statement>, reply: oneshot::Sender<Result<bool, Invalid>> },
    Statements(oneshot::Sender<Distribution>),
    JudgeBy { gate: Arc<dyn Gate>, reply: oneshot::Sender<Result<(), NotTaken>> },
    Download { range: Range, reply: oneshot::Sender<Downloaded> },
    CopyRecords(mpsc::Sender<Bytes>),
    History(String),
    Offer(Option<Offer>),
    Offers(oneshot::Sender<KnownOffers>),
}

/// The answer to [`Handle::offers`].
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
pub struct KnownOffers {
    /// What the node itself offers.
    pub own: Option<Offer>,
    /// What its peers have sent. None of it is verified.
    pub peers: BTreeMap<PeerId, PeerOffer>,
}

/// The answer to [`Handle::download`].
#[derive(Clone, Debug)]
pub struct Downloaded {
    /// What the peer has sent. It is not verified.
    pub chunk: Chunk,
    /// The time since the request was sent, which leaves out any wait for a link.
    pub took: Duration,
}

/// Receives the reports of a client's or reader's state machine, in order. Must not block.
pub type Output = Box<dyn FnMut(&Report) + Send>;

/// The reply channels of a submitted message.
#[derive(Debug)]
pub struct Replies {
    /// Whether the client accepts the message.
    pub accepted: oneshot::Sender<Result<(), PublishError>>,
    /// The outcome.
    pub fate: oneshot::Sender<Settled>,
}

/// Everything that a [`Receipt`] reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settled {
    /// The outcome and its round.
    pub fate: Fate,
    /// The number of participants in that round, if the message is in a record.
    pub participants: Option<u32>,
    /// Whether it was dropped because the machine was suspended while it waited.
    pub by_suspension: bool,
}

/// The outcome of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fate {
    /// Whether it was published, and otherwise what is known.
    pub outcome: Outcome,
    /// The last round that it was sealed for; round 0 if it [expired](Handle::expire) in the queue.
    pub round: Round,
}

impl Fate {
    /// The round, unless the message expired in the queue.
    #[must_use]
    pub fn sealed_for(&self) -> Option<Round> {
        Some(self.round).filter(|round| *round != Round::default())
    }
}

/// Why a node did not switch to a new gate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotTaken {
    /// The node was started without a gate, so its linked peers have presented no evidence.
    #[error("verify evidence: this node was started without a release manifest")]
    NoGate,
    /// The new manifest or collateral is older than one seen before.
    #[error("{0}")]
    Older(Older),
}

/// Why leadership is not transferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoTransfer {
    /// This node is not the leader. Holds the leader, if known.
    #[error("transfer leadership: {}", match .0 {
        Some(leader) => format!("run this command on the leader, server {}", leader.short()),
        None => "this node knows of no leader: ask a server that does".to_owned(),
    })]
    NotLeader(Option<PeerId>),
    /// The requested server is not a linked voter, or no other voter is linked.
    #[error("transfer leadership: {}", match .0 {
        Some(to) => format!("server {} is not a linked voter", to.short()),
        None => "no other voter is linked".to_owned(),
    })]
    NoCandidate(Option<PeerId>),
}

/// Resolves to the outcome of an accepted message, or to `None` if the node ends first. Dropping it does not cancel the
/// message.
#[derive(Debug)]
pub struct Receipt(oneshot::Receiver<Settled>);

impl Receipt {
    /// Polls for the outcome together with the participants of its round, if the message is in a record.
    pub fn poll_with_participants(&mut self, context: &mut Context<'_>) -> Poll<Option<(Fate, Option<u32>)>> {
        self.poll_settled(context).map(|known| known.map(|settled| (settled.fate, settled.participants)))
    }

    /// Polls for the outcome with all its details.
    pub fn poll_settled(&mut self, context: &mut Context<'_>) -> Poll<Option<Settled>> {
        self.0.poll_unpin(context).map(Result::ok)
    }
}

impl Future for Receipt {
    type Output = Option<Fate>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Fate>> {
        self.poll_with_participants(context).map(|known| known.map(|(fate, _)| fate))
    }
}

/// A record that a server holds, with the log entries that produced it.
#[derive(Clone, Debug)]
pub struct Made {
    /// The record with the signatures collected so far.
    pub record: SignedRecord,
    /// All log commands since the previous record, with their positions.
    pub entries: Entries,
}

/// Which operator statements a node and its peers hold.
#[derive(Clone, Debug)]
pub struct Distribution {
    /// The statements that are in force on this node.
    pub operators: Operators,
    /// For each linked server or aggregator that serves statements: its role, and the sequence number that it has reported
    /// for each operator.
    pub peers: BTreeMap<PeerId, (Role, BTreeMap<PeerId, u64>)>,
}

/// Controls a running node. Clones share the node, and no call blocks.
#[derive(Clone, Debug)]
pub struct Handle(mpsc::UnboundedSender<Control>);

/// The node's end of its [`Handle`]s.
#[derive(Debug)]
pub struct Controls {
    pub(crate) requests: mpsc::UnboundedReceiver<Control>,
    pub(crate) consumer: Option<Arc<dyn Consumer>>,
    archive: Option<Arc<dyn Archive>>,
    /// The last one that a handle has set. It outlasts a restart within the process.
    pub(crate) offer: Option<Offer>,
}

impl Controls {
    /// Has a reader pass its records on to this consumer. A client then reads too, over its own links. Other roles ignore
    /// it.
    pub fn read_with(&mut self, consumer: Arc<dyn Consumer>) {
        self.consumer = Some(consumer);
    }

    /// Has an aggregator keep its records in this archive, and serve it. Other roles ignore it.
    pub fn archive_in(&mut self, archive: Arc<dyn Archive>) {
        self.archive = Some(archive);
    }

    /// See [`Self::archive_in`].
    #[must_use]
    pub fn archive(&self) -> Option<Arc<dyn Archive>> {
        self.archive.clone()
    }

    /// The requests of the handles, for a program that answers them in place of this crate's drivers.
    pub fn requests(&mut self) -> impl Stream<Item = Control> {
        &mut self.requests
    }
}

/// This also ends a consumer's stream if the node panics or never starts.
impl Drop for Controls {
    fn drop(&mut self) {
        self.consumer.iter().for_each(|consumer| consumer.close());
    }
}

/// Makes a handle and the end that a driver takes.
#[must_use]
pub fn control() -> (Handle, Controls) {
    let (sender, receiver) = mpsc::unbounded();
    (Handle(sender), Controls { requests: receiver, consumer: None, archive: None, offer: None })
}

impl Handle {
    /// Asks for an orderly stop, as SIGTERM does.
    pub fn stop(&self) {
        self.send(Control::Stop);
    }

    /// Publishes a message without reporting its acceptance or outcome. `request` must be unique. Only clients act on it.
    pub fn publish(&self, request: RequestId, payload: Vec<u8>) {
        self.send(Control::Publish { request, payload, reply: None });
    }

    /// Like [`Self::publish`], but reports whether the client accepts the message. `None` if the node has ended or is not a
    /// client.
    pub async fn submit(
        &self,
        request: RequestId,
        payload: Vec<u8>,
    ) -> Option<Result<Receipt, PublishError>> {
        self.submit_with(request, payload, None).await
    }

    /// Like [`Self::submit`], for a message that [expires](Self::expire) this long after the client has accepted it.
    pub async fn submit_with(
        &self,
        request: RequestId,
        payload: Vec<u8>,
        within: Option<Duration>,
    ) -> Option<Result<Receipt, PublishError>> {
        let ((accepted, answer), (fate, receipt)) = (oneshot::channel(), oneshot::channel());
        self.send(Control::Submit { request, payload, within, reply: Replies { accepted, fate } });
        Some(answer.await.ok()?.map(|()| Receipt(receipt)))
    }

    /// Withdraws a message: its receipt resolves now, and it is not sealed again. See
    /// [`zipnet_core::client::Input::Expire`].
    pub fn expire(&self, request: RequestId) {
        self.send(Control::Expire(request));
    }

    /// The table of all nodes. The first call asks the others; ask again until it is [complete](Nodes::complete). `None` if
    /// the node has ended.
    pub async fn nodes(&self) -> Option<Nodes> {
        self.ask(Control::Nodes).await
    }

    /// Asks the leader to hand over to another voter, and returns that voter. `None` if the node has ended.
    pub async fn transfer_leadership(&self, to: Option<PeerId>) -> Option<Result<PeerId, NoTransfer>> {
        self.ask(|reply| Control::Transfer { to, reply }).await
    }

    /// Retires this server, or removes the permanently `dead` one from the committee, if that is safe. A retiring server
    /// keeps running until it is stopped. `None` if the node has ended.
    ///
    /// A link outlives a dead server for a while, so safety is checked twice. `pause` runs in between and must outlast such
    /// a link.
    pub async fn retire(
        &self,
        dead: Option<PeerId>,
        pause: impl Future<Output = ()>,
        checks: &impl Checks,
    ) -> Option<Result<Option<String>, NoRemoval>> {
        let check = |view: &View| {
            let removal = view.server()?.removal(dead.unwrap_or(view.common().me), dead.is_some());
            Some(may_retire(&removal, checks))
        };
        let first = check(&self.view().await?)?;
        if first.is_err() {
            return Some(first);
        }
        pause.await;
        let second = check(&self.view().await?)?;
        if second.is_ok() {
            self.send(dead.map_or(Control::Retire, Control::RetireDead));
        }
        Some(second)
    }

    /// Approves an aggregator on this server, for the lifetime of the process.
    pub fn approve(&self, aggregator: PeerId) {
        self.send(Control::Approve(aggregator));
    }

    /// Replaces the set of clients that this server's operator refuses.
    pub fn refuse(&self, clients: BTreeSet<PeerId>) {
        self.send(Control::Refuse(clients));
    }

    /// Replaces the client allow-list of a server or aggregator, for the lifetime of the process. An empty list admits no
    /// client.
    pub fn allow_clients(&self, clients: BTreeSet<PeerId>) {
        self.list_clients(ClientList { counted: clients, ..ClientList::default() });
    }

    /// Like [`Handle::allow_clients`], for a list that may have pending clients and readers.
    pub fn list_clients(&self, list: ClientList) {
        self.send(Control::ListClients(list));
    }

    /// Replaces a server's `ZIPNET_MAX_ABSENT`, for the lifetime of the process.
    pub fn allow_absent(&self, most: MaxAbsent) {
        self.send(Control::AllowAbsent(most));
    }

    /// Replaces the server allow-list of a server, for the lifetime of the process. Voters keep their votes.
    pub fn allow_servers(&self, servers: BTreeSet<PeerId>) {
        self.send(Control::AllowServers(servers));
    }

    /// Asks the servers to witness a checkpoint of this node's audit log. The entries that it covers must already be
    /// written.
    pub fn show_checkpoint(&self, checkpoint: Checkpoint, signature: Signature) {
        self.send(Control::ShowCheckpoint(checkpoint, signature));
    }

    /// Registered clients whose peer id begins with these hexadecimal digits, two at most. `None` if the node has ended.
    pub async fn clients(&self, begins: String) -> Option<Vec<PeerId>> {
        self.ask(|reply| Control::Clients { begins, reply }).await
    }

    /// A recent record with its log entries. `None` if this node does not have it, or has ended.
    pub async fn parts(&self, round: Round) -> Option<Made> {
        self.ask(|reply| Control::Parts { round, reply }).await.flatten()
    }

    /// Switches evidence verification to another manifest or other collateral, also for linked peers. `None` if the node
    /// has ended.
    pub async fn judge_by(&self, gate: Arc<dyn Gate>) -> Option<Result<(), NotTaken>> {
        self.ask(|reply| Control::JudgeBy { gate, reply }).await
    }

    /// Gives the node an operator's statement, and returns whether it was newer. The node stores it, uses it and passes it
    /// on. `None` if the node has ended or has no descriptor.
    pub async fn offer_statement(&self, statement: Statement) -> Option<Result<bool, Invalid>> {
        self.ask(|reply| Control::Statement { statement: Box::new(statement), reply }).await
    }

    /// Sends an operator's history to the linked aggregators that keep an archive. An aggregator stores it in its own.
    /// Returns false if it is too large for that.
    #[must_use]
    pub fn offer_history(&self, history: &History) -> bool {
        let text = history_text(history);
        let fits = text.len() <= HISTORY_LEN_MAX;
        fits.then(|| self.send(Control::History(text))).is_some()
    }

    /// Replaces what a server or an aggregator tells its listed peers about its operator's description.
    pub fn offer(&self, offer: Option<Offer>) {
        self.send(Control::Offer(offer));
    }

    /// This node's offer and those of its peers. `None` if the node has ended.
    pub async fn offers(&self) -> Option<KnownOffers> {
        self.ask(Control::Offers).await
    }

    /// Requests a part of a file from the archive of the aggregator in use. It waits for as long as no aggregator or
    /// relay is linked. `None` if the node has ended.
    pub async fn download(&self, range: Range) -> Option<Downloaded> {
        if range.name.len() > NAME_LEN_MAX {
            return Some(Downloaded { chunk: Chunk::NotFound, took: Duration::ZERO });
        }
        let range = Range { len: range.len.min(CHUNK_BYTES_MAX), ..range };
        self.ask(|reply| Control::Download { range, reply }).await
    }

    /// Copies of the records and their signatures as they arrive, unverified. Beyond `capacity` unread ones, they are
    /// dropped. It ends the stream of an earlier call.
    #[must_use]
    pub fn record_messages(&self, capacity: usize) -> mpsc::Receiver<Bytes> {
        let (sender, copies) = mpsc::channel(capacity);
        self.send(Control::CopyRecords(sender));
        copies
    }

    /// Which operator statements are in force. `None` if the node has ended or has no descriptor.
    pub async fn statements(&self) -> Option<Distribution> {
        self.ask(Control::Statements).await
    }

    /// A snapshot of the node's state. `None` if it has ended.
    pub async fn view(&self) -> Option<View> {
        self.ask(Control::View).await
    }

    /// Sends a request and waits for the reply. `None` if the node has ended.
    async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<T>) -> Control) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.send(request(reply));
        answer.await.ok()
    }

    /// Requests to a node that has ended are dropped.
    fn send(&self, control: Control) {
        drop(self.0.unbounded_send(control));
    }
}

/// How a node ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The exit code of the process.
    pub code: ExitCode,
    /// Why, as a sentence without a full stop.
    pub reason: String,
}

impl Exit {
    /// A clean stop.
    #[must_use]
    pub fn clean() -> Self {
        Self { code: ExitCode::Stopped, reason: ExitCode::Stopped.sentence().to_owned() }
    }

    /// An exit after a fault, with advice for the operator. `reason` follows "failed to", except for a broken invariant.
    #[must_use]
    pub fn broken(fault: Fault, reason: &str) -> Self {
        let (code, advice) = match fault {
            Fault::Core => return Self { code: ExitCode::Broken, reason: reason.to_owned() },
            Fault::Disk => (
                ExitCode::Failed,
                "check the disk of the state folder, then start the node again: nothing that it acknowledged is lost",
            ),
            Fault::Data => (
                ExitCode::Data,
                "keep the state folder for analysis. If the other servers are a majority without this one, start it \
                 with an empty folder: it then joins as a new server",
            ),
        };
        Self { code, reason: format!("failed to {reason}; {advice}") }
    }
}

/// Takes a reader's records, and may get further ones from archives. No method may block.
pub trait Consumer: Debug + Send + Sync {
    /// Takes each report of the machine, in order.
    fn report(&self, report: &Report);
    /// Takes the statements that are in force. `former` is deprecated and empty: superseded statements confirm nothing.
    fn statements(&self, current: &Operators, former: &[Statement]);
    /// Takes `Reader::lacking` after each step.
    fn lacks(&self, log: Option<LogId>);
    /// The positions that it has reached without the reader since the last call; see `Reader::resume_after`.
    fn take_positions(&self) -> Vec<(LogId, Round, Digest)>;
    /// The first round that a client's reader should deliver, unless it has a position. `None` means the oldest available.
    fn first_round(&self) -> Option<Round> {
        None
    }
    /// The reader has ended.
    fn close(&self);
}
