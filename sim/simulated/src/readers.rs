//! Runs a reader's catch-up, and does with its stream what `zipnet tail --resume`, `zipnet archive` or `zipnet join` would.

use core::future::pending;
use core::ops::Range;
use core::pin::pin;
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex};

use futures_channel::oneshot;
use futures_util::FutureExt as _;
use futures_util::future::{Either, select};
use openraft_rt::AsyncRuntime as _;
use zipnet_core::archive::Entry;
use zipnet_core::checks::Checks as _;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::{Digest, LogId, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_facts::variable::HISTORY_DAYS;
use zipnet_link::config::descriptor::history_text;
use zipnet_link::config::{Config, Part};
use zipnet_link::control::{Controls, Exit, Handle};
use zipnet_link::event::Event;
use zipnet_node::event::Observer as _;
use zipnet_node::world::{Disk as _, World as _};
use zipnet_properties::Seen;
use zipnet_properties::reading::{MemberList, Read};
use zipnet_properties::remembered::Remembering;
use zipnet_reader::layout::{FileSize, QUEUE, history_name};
use zipnet_reader::{
    Catalog, CatchUp, Delivered, Downloader, Feed, FetchError, Io, Item, Limits, Notice, Position, Positions,
    Queue, Settings, Writer,
};
use zipnet_scenarios_format::words::Metric;
use zipnet_sim_engine::site::Processes as _;
use zipnet_sim_engine::site::Refusal;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::disk::DiskImage;
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::util::lock;

pub(super) use self::counters::Counters;
use self::member::Member;
pub(super) use self::sizes::Sizes;
use crate::archive::{Archive, Folder};
use crate::collector::Collector;
use crate::machines::Machines;

mod corruption;
mod counters;
mod member;
mod sizes;

/// How long a request takes, and how long it takes to save a record or a position.
const REQUEST: Duration = Duration::from_millis(50);
const SAVE: Duration = Duration::from_millis(100);

const POSITION_FILE: &str = "position";
const EARLIER_FILE: &str = "position.logs";

/// What a node's applications have read.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The last confirmed record of the current process.
    last: Option<Position>,
    feed: Option<Arc<Feed>>,
    /// The newest confirmed records, and where the next process continues. Only a member may go back.
    reached: Positions,
    saved: Positions,
    /// Every position that it has written to its file.
    history: Vec<Position>,
    gaps: u64,
    member: Option<Member>,
}

impl Progress {
    /// The disk is lost.
    pub(super) fn forget(&mut self) {
        self.saved = Positions::default();
        self.member = None;
    }
}

/// The program around one process that reads.
pub(super) struct Application {
    node: NodeId,
    collector: Collector,
    progress: Arc<Mutex<Progress>>,
    counters: Counters,
    disk: DiskImage,
    sizes: Sizes,
    resumes: bool,
    /// A member's way to the aggregator's history, which comes before its other archives.
    downloader: Option<Downloader>,
    own: Option<Archive>,
    /// The archives of its instance, with their names. Like a descriptor, this lists its own too.
    archives: Vec<(String, Archive)>,
}

impl Machines {
    /// The program of a process that is about to start.
    pub(super) fn application(&self, node: NodeId, handle: &Handle) -> Application {
        let (member, machine) = (self.cast.get(node), self.get(node));
        lock(&machine.progress).feed = None;
        let clients = self.cast.of_role(member.home, Role::Client);
        Application {
            node,
            collector: self.collector.clone(),
            progress: Arc::clone(&machine.progress),
            counters: machine.counters.clone(),
            disk: machine.host.platter().clone(),
            sizes: self.sizes,
            resumes: self.cast.resumes(node),
            downloader: self.is_member(node).then(|| Downloader::new(handle.clone())),
            own: machine.archive.clone(),
            archives: clients
                .filter_map(|it| Some((self.cast.name(it).to_owned(), self.get(it).archive.clone()?)))
                .collect(),
        }
    }

    /// Whether a client also reads, like `zipnet join`. Where the aggregators keep a history, every other client does, and
    /// the rest run like `zipnet-client`. A member stays on this release, so there is none beside one that cannot link with it.
    pub(super) fn is_member(&self, node: NodeId) -> bool {
        let client = self.cast.get(node);
        let days =
            || self.cast.deployment(node).env_of(Role::Aggregator).get(HISTORY_DAYS).map(str::to_owned);
        client.role == Role::Client
            && client.number % 2 == 1
            && self.release.is_none_or(|release| release.can_link())
            && !self.cast.reads(node)
            && days().is_some_and(|days| !days.is_empty())
    }

    /// An operator that replaces its statement sends its history to the aggregators, and puts it into the archives, as the
    /// manual says.
    pub(super) fn publish_history(&mut self, operator: NodeId, next: &Statement) {
        let history = self.cast.sign_history(operator, next, self.collector.last_rounds());
        let aggregators = self.cast.of_role(self.cast.get(operator).home, Role::Aggregator);
        let roots = aggregators.filter(|node| !self.cast.is_relay(*node));
        for handle in roots.filter_map(|node| self.get(node).handle.as_ref()) {
            assert!(handle.offer_history(&history), "a simulated history is small");
        }
        for node in self.cast.of_role(self.cast.get(operator).home, Role::Client) {
            if let Some(archive) = &self.get(node).archive {
                archive.put(&history_name(history.operator), history_text(&history).as_bytes());
            }
        }
    }

    /// Lets the messages of each running member expire, and shows the properties what it then lists.
    pub(super) fn maintain_members(&self) {
        for (node, machine) in self.machines.iter().enumerate() {
            let mut progress = lock(&machine.progress);
            let Progress { member: Some(member), feed: Some(feed), .. } = &mut *progress else { continue };
            if self.is_up(node) && !self.collector.is_paused(node) {
                member.maintain(self.sizes.member_keep, !feed.is_behind(), !machine.host.platter().is_full());
                self.collector.look(node, now(), Seen::Read(&Read::Lists(&member.list())));
            }
        }
    }

    /// Shows the properties what each archive has stored, and what each member lists.
    pub(super) fn show_archives(&self) {
        for (node, machine) in self.machines.iter().enumerate() {
            if let Some(member) = &lock(&machine.progress).member {
                self.collector.look(node, now(), Seen::Read(&Read::Lists(&member.list())));
            }
            if let Some(archive) = &machine.archive {
                self.collector.look(node, now(), Seen::Read(&Read::Holds(&archive.held())));
            }
        }
    }

    pub(super) fn archive(&self, node: NodeId) -> Result<&Archive, Refusal> {
        let refusal = || Refusal(format!("{} is not one of the `archives`", self.cast.name(node)));
        self.get(node).archive.as_ref().ok_or_else(refusal)
    }

    pub(super) fn saved_positions(&self, node: NodeId) -> Result<Vec<(LogId, Round, Digest)>, Refusal> {
        if !self.cast.resumes(node) && !self.cast.is_archive(node) {
            return Err(Refusal(format!("{} is in neither `archives` nor `resuming`", self.cast.name(node))));
        }
        Ok(lock(&self.get(node).progress).saved.iter().map(|position| position.parts()).collect())
    }

    pub(super) fn gaps_if_caught_up(&self, node: NodeId) -> Result<u64, String> {
        let progress = lock(&self.get(node).progress);
        let feed = progress.feed.as_ref().filter(|_| self.is_up(node)).ok_or("is not a running reader")?;
        let (_, round, digest) = progress.last.ok_or("has delivered no confirmed record")?.parts();
        let mut servers =
            self.cast.of_role(self.cast.get(node).home, Role::Server).filter(|it| self.is_up(*it));
        let is_current = !feed.is_behind() && servers.any(|server| self.collector.is_newest(server, &digest));
        if is_current { Ok(progress.gaps) } else { Err(format!("is at {round}")) }
    }
}

impl Application {
    /// Runs the node until it ends, or until a file cannot be read or written.
    pub(super) async fn run(
        self,
        world: SimWorld,
        checks: Defects,
        config: Config,
        controls: Controls,
    ) -> Exit {
        let error = match self.read(&world, checks, config, controls).await {
            Ok(exit) => return exit,
            Err(_) if world.disk().is_frozen() => pending().await,
            Err(error) => error,
        };
        let code =
            if error.kind() == io::ErrorKind::InvalidInput { ExitCode::Config } else { ExitCode::Failed };
        let exit = Exit { code, reason: format!("failed to keep what was read: {error}") };
        world.observe(Event::Exiting { code: exit.code, reason: exit.reason.clone() });
        exit
    }

    async fn read(
        self,
        world: &SimWorld,
        checks: Defects,
        config: Config,
        mut controls: Controls,
    ) -> io::Result<Exit> {
        let pins = match &config.part {
            Part::Reader(part) => &part.pins,
            Part::Client(part) => &part.pins,
            Part::Server(_) | Part::Aggregator(_) => {
                unreachable!("only clients and readers have an application")
            }
        };
        let (instance, params, disk) = (config.instance.name(), config.build.params, world.disk());
        let folder = |archive| Box::new(Folder { archive, disk: Some(disk.clone()) });
        let open = |archive| Writer::new(Catalog::open(folder(archive), instance, params)?);
        let writer = self.own.clone().map(open).transpose()?;
        let queue = Arc::new(Mutex::new(None));
        if let Some((archive, writer)) = self.own.as_ref().zip(writer.as_ref()) {
            self.count_start(archive, writer.catalog())?;
            *lock(&queue) = Some(Queue::open(folder(archive.queue()), writer.catalog())?);
        }
        let text = |name| disk.read(name).map(Option::unwrap_or_default);
        let positions = match &writer {
            Some(writer) => writer.catalog().positions()?,
            None if self.resumes => {
                Positions::parse(&text(POSITION_FILE)?, &text(EARLIER_FILE)?).map_err(io::Error::other)?
            }
            None if self.downloader.is_some() => self.restart_member(),
            None => Positions::default(),
        };
        let loaded = Vec::from_iter(positions.iter().map(|position| position.parts()));
        self.show(&Read::Begins { positions: &loaded, pins, wait: self.sizes.archive_wait });
        let (is_archive, is_member) = (writer.is_some(), self.downloader.is_some());
        let names = is_member
            .then_some(Downloader::NAME)
            .into_iter()
            .chain(self.archives.iter().map(|(name, _)| &**name));
        if let Some(archive) = &self.own {
            self.show(&Read::Archives);
            self.show(&Read::Holds(&archive.held()));
        }
        let settings = Settings {
            instance: instance.to_owned(),
            params,
            pins: pins.clone(),
            positions,
            archives: names.chain(is_archive.then_some(QUEUE)).map(str::to_owned).collect(),
            archive_wait: self.sizes.archive_wait,
        };
        let feed = Arc::new(self.sizes.queue.into_iter().fold(Feed::new(&settings), Feed::with_capacity));
        lock(&queue).iter().try_for_each(|queue| queue.resume(&feed))?;
        controls.read_with(feed.clone());
        {
            let mut progress = lock(&self.progress);
            (progress.last, progress.feed) = (None, Some(feed.clone()));
            progress.reached.clone_from(&settings.positions);
            progress.saved.clone_from(&settings.positions);
        }
        let (failed, failure) = oneshot::channel();
        let member = lock(&self.progress).member.as_ref().map(Member::start);
        let progress = Arc::clone(&self.progress);
        let queuing = pin!(fill_queue(
            feed.clone(),
            Arc::clone(&queue),
            progress,
            self.own.clone(),
            self.collector.clone(),
            self.node
        ));
        let failure = select(failure, queuing.map(Ok)).map(|either| either.factor_first().0);
        let process = Process {
            application: self,
            world: world.clone(),
            params,
            writer,
            queue,
            feed: feed.clone(),
            overflows: 0,
            failed: Some(failed),
        };
        let catch_up = CatchUp::new(&settings, feed, process, checks.clone());
        let catch_up = if let Some(start) = member { catch_up.for_member(start) } else { catch_up };
        let catch_up = pin!(if is_archive { catch_up.for_archive() } else { catch_up }.run());
        match select(zipnet_sim_node::run(world.clone(), checks, config, controls), select(failure, catch_up))
            .await
        {
            Either::Left((exit, _)) => Ok(exit),
            Either::Right((Either::Left((Ok(error), _)), _)) => Err(error),
            Either::Right((_, node)) => Ok(node.await),
        }
    }

    /// Loads a member's list, and returns where it continues.
    fn restart_member(&self) -> Positions {
        let mut progress = lock(&self.progress);
        let member = Member::after(progress.member.take());
        self.show(&Read::Lists(&MemberList { is_restored: true, ..member.list() }));
        progress.member.insert(member).positions()
    }

    /// Counts the states in which an archive starts.
    fn count_start(&self, archive: &Archive, catalog: &Catalog) -> io::Result<()> {
        if archive.is_torn() {
            self.counters.add(Metric::ArchiveTornStarts);
        }
        if let Some((log, Some(files))) = catalog.index().logs.pop()
            && catalog.read(log, *files.end())?.0.entries().last().is_some_and(|newest| !newest.confirmed)
        {
            self.counters.add(Metric::ArchiveProvisionalStarts);
        }
        Ok(())
    }

    fn show(&self, read: &Read<'_>) {
        self.collector.look(self.node, now(), Seen::Read(read));
    }
}

/// Adds live records to an archive's queue, until that fails. A member previews them.
async fn fill_queue(
    feed: Arc<Feed>,
    queue: Arc<Mutex<Option<Queue>>>,
    progress: Arc<Mutex<Progress>>,
    archive: Option<Archive>,
    collector: Collector,
    node: NodeId,
) -> io::Error {
    loop {
        let live = feed.next_to_queue().await;
        lock(&progress).member.iter_mut().for_each(|member| member.preview(&live));
        if let Some(archive) = &archive {
            archive.expect_queued(Entry::new(&live.record, &live.note));
        }
        let Some(added) = lock(&queue).as_mut().map(|queue| queue.add(&live)) else { continue };
        if let Err(error) = added {
            return error;
        }
        collector.look(node, now(), Seen::Read(&Read::Queued(live.record.log, live.record.round)));
    }
}

struct Process {
    application: Application,
    world: SimWorld,
    params: RoundParams,
    writer: Option<Writer>,
    queue: Arc<Mutex<Option<Queue>>>,
    feed: Arc<Feed>,
    /// How many of the feed's overflows were counted.
    overflows: u64,
    failed: Option<oneshot::Sender<io::Error>>,
}

impl Process {
    /// Shows the properties which records of these rounds the archives serve, before the item that concerns them.
    fn show_served(&self, log: LogId, rounds: &Range<Round>) {
        let archives = self.application.archives.iter();
        let served = Vec::from_iter(archives.flat_map(|(_, it)| it.served(log, rounds, &self.params)));
        self.application.show(&Read::Served(&served));
    }

    fn count_overflows(&mut self) {
        let overflows = self.feed.overflows();
        for _ in core::mem::replace(&mut self.overflows, overflows)..overflows {
            self.application.counters.add(Metric::ReaderOverflows);
            // No run is long enough to fill a queue of the size in production.
            if self.application.sizes.queue.is_some() {
                self.application.show(&Read::Overflows);
            }
        }
    }

    async fn take(&mut self, delivered: &Delivered) -> io::Result<()> {
        let (Delivered { record, confirmed, note, params, .. }, application) = (delivered, &self.application);
        let signers = signers(delivered);
        if !confirmed {
            self.show_served(record.log, &(record.round..record.round.next()));
        }
        application.show(&Read::Record { record, confirmed: *confirmed, signers: &signers });
        if let Some((writer, archive)) = self.writer.as_mut().zip(application.own.as_ref()) {
            let entry = Entry::new(record, note);
            archive.expect(&entry, *params);
            writer.add(entry.clone(), params)?;
            SimRuntime::sleep(SAVE).await;
            let retention = application.sizes.retention;
            lock(&self.queue)
                .as_mut()
                .expect("an archive has a queue")
                .commit(delivered, writer, retention)?;
            if let Err(mistake) = archive.audit(&entry) {
                application.show(&Read::Mishandles(&mistake));
            }
        } else if application.resumes {
            SimRuntime::sleep(SAVE).await;
        }
        let mut progress = lock(&application.progress);
        let saved = confirmed.then(|| progress.reached.advance(delivered.position())).flatten();
        progress.saved = progress.member.as_ref().map_or_else(|| progress.reached.clone(), Member::positions);
        let Some(saved) = saved else {
            application.counters.add(if *confirmed {
                Metric::ReaderLateConfirmations
            } else {
                Metric::ReaderProvisional
            });
            return Ok(());
        };
        progress.last = Some(delivered.position());
        if application.resumes {
            saved.earlier.iter().try_for_each(|text| self.world.disk().write(EARLIER_FILE, text))?;
            self.world.disk().write(POSITION_FILE, &saved.current)?;
            progress.history.push(delivered.position());
        }
        if application.resumes
            || self.writer.is_some()
            || progress.member.is_some() && !application.disk.is_full()
        {
            let (log, round, _) = progress.saved.current().expect("it has just advanced").parts();
            application.show(&Read::Saved(log, round));
        }
        Ok(())
    }
}

/// The servers whose signatures on a record are valid.
fn signers(delivered: &Delivered) -> Vec<PeerId> {
    let text = delivered.note.checkpoint.to_string();
    let signatures = delivered.note.signatures.iter();
    let valid =
        signatures.filter(|(server, signature)| Remembering.verify(server, text.as_bytes(), signature));
    valid.map(|(server, _)| *server).collect()
}

impl Io for Process {
    fn now(&self) -> Time {
        now()
    }

    async fn sleep(&mut self, duration: Duration) {
        self.application.show(&Read::Pauses);
        SimRuntime::sleep(duration).await;
    }

    async fn fetch(&mut self, archive: usize, name: &str, limits: Limits) -> Result<Vec<u8>, FetchError> {
        let Some(archive) = archive.checked_sub(self.application.downloader.iter().count()) else {
            self.application.show(&Read::Asks(Downloader::NAME));
            let downloader = self.application.downloader.as_mut().expect("it was counted");
            let answer = downloader.fetch(name, limits).await;
            match answer {
                Ok(_) if name.contains('/') => self.application.counters.add(Metric::ReaderHistoryFiles),
                Err(FetchError::Unavailable { retry_after, .. }) => {
                    self.application.show(&Read::Unavailable { archive: Downloader::NAME, retry_after });
                }
                Ok(_) | Err(_) => {}
            }
            return answer;
        };
        let Some((host, archive)) = self.application.archives.get(archive) else {
            self.application.show(&Read::Asks(QUEUE));
            return self
                .application
                .own
                .as_ref()
                .expect("only an archive has a queue")
                .queue()
                .get(name, &self.params);
        };
        self.application.show(&Read::Asks(host));
        SimRuntime::sleep(REQUEST).await;
        let answer = archive.get(name, &self.params);
        if let Err(FetchError::Unavailable { retry_after, .. }) = answer {
            self.application.show(&Read::Unavailable { archive: host, retry_after });
        }
        answer
    }

    async fn deliver(&mut self, item: Item) {
        self.count_overflows();
        let has_room = !self.application.disk.is_full();
        lock(&self.application.progress).member.iter_mut().for_each(|member| member.take(&item, has_room));
        match item {
            Item::Record(delivered) => {
                if let Err(error) = self.take(&delivered).await {
                    self.application.counters.add(Metric::ReaderFailedWrites);
                    drop(self.failed.take().map(|failed| failed.send(error)));
                    pending::<()>().await;
                }
            }
            Item::Gap(gap) => {
                lock(&self.application.progress).gaps += 1;
                self.warn("gap", format!("records from {} are missing, up to {}", gap.from, gap.oldest));
                let (archives, rounds) = (self.application.archives.iter(), gap.from..gap.oldest);
                let archived = Vec::from_iter(
                    archives.filter_map(|(_, it)| it.first_of(gap.log, &rounds, &self.params)),
                );
                self.show_served(gap.log, &rounds);
                self.application.show(&Read::Gap {
                    log: gap.log,
                    rounds: (gap.from, gap.oldest),
                    archived: &archived,
                });
            }
            Item::NewLog { old, new } => {
                self.show_served(old, &(Round(1)..Round(u64::MAX)));
                self.application.show(&Read::Enters(new));
            }
            Item::Notice(Notice::StartsAt { log, round }) => {
                self.application.show(&Read::StartsAt(log, round))
            }
            Item::Notice(Notice::Recovered(delivered)) if delivered.confirmed => {
                let signers = signers(&delivered);
                self.application.show(&Read::Recovered { record: &delivered.record, signers: &signers });
            }
            Item::Doubt(_) | Item::Dropped(_) | Item::Notice(_) => {}
        }
    }

    fn warn(&mut self, _: &'static str, text: String) {
        if text.starts_with("the saved position does not match") {
            self.application.counters.add(Metric::ReaderWrongPositions);
        }
        self.application.show(&Read::Warns(&text));
        self.world.observe(Event::Warned(text));
    }

    fn is_history(&self, archive: usize) -> bool {
        archive == 0 && self.application.downloader.is_some()
    }

    fn file_size(&self) -> FileSize {
        self.application.sizes.file
    }
}
