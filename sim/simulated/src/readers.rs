//! Runs a reader's catch-up, and does with its stream what `zipnet tail --resume` or `zipnet archive` would.

use core::future::pending;
use core::pin::pin;
use core::time::Duration;
use std::io;
use std::sync::{Arc, Mutex};

use futures_channel::oneshot;
use futures_util::future::{Either, select};
use openraft_rt::AsyncRuntime as _;
use zipnet_core::archive::Entry;
use zipnet_core::checks::Checks as _;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{Digest, LogId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_node::config::{Config, Part};
use zipnet_node::event::{Event, Observer as _};
use zipnet_node::node::{Controls, Exit};
use zipnet_node::world::{Disk as _, World as _};
use zipnet_properties::Seen;
use zipnet_properties::reading::Read;
use zipnet_properties::remembered::Remembering;
use zipnet_reader::{
    Catalog, CatchUp, Delivered, Feed, FetchError, Io, Item, Limits, Position, Positions, Retention,
    Settings, Writer,
};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::{Refusal, Site as _};
use zipnet_sim_node::defect::Defects;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::util::lock;

use crate::Machines;
use crate::archive::{Archive, Folder};
use crate::collector::Collector;

/// The readers' `--archive-wait`, and the archives' `--keep`. Both are short, so that runs reach them.
const ARCHIVE_WAIT: Duration = Duration::from_secs(45);
const RETENTION: Retention = Retention { age: Some(Duration::from_secs(600)), rounds: None };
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
    saved: Positions,
    gaps: u64,
}

/// The program around one reader process.
pub(super) struct Application {
    node: NodeId,
    collector: Collector,
    progress: Arc<Mutex<Progress>>,
    resumes: bool,
    own: Option<Archive>,
    /// The other archives of its instance, with their names.
    archives: Vec<(String, Archive)>,
}

impl Machines {
    /// The program of a process that is about to start.
    pub(super) fn application(&self, node: NodeId) -> Application {
        let (member, machine) = (self.cast.get(node), self.get(node));
        lock(&machine.progress).feed = None;
        let others = self.cast.of_role(member.home, Role::Client).filter(|other| *other != node);
        Application {
            node,
            collector: self.collector.clone(),
            progress: Arc::clone(&machine.progress),
            resumes: self.cast.resumes(node),
            own: machine.archive.clone(),
            archives: others
                .filter_map(|it| Some((self.cast.name(it).to_owned(), self.get(it).archive.clone()?)))
                .collect(),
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
        let exit = Exit { code: ExitCode::Failed, reason: format!("failed to keep what was read: {error}") };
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
        let Part::Reader(part) = &config.part else { unreachable!("only readers have an application") };
        let (instance, params, disk) = (config.instance.name(), config.build.params, world.disk());
        let open = |archive| {
            Writer::new(Catalog::open(
                Box::new(Folder { archive, disk: Some(disk.clone()) }),
                instance,
                params,
            )?)
        };
        let writer = self.own.clone().map(open).transpose()?;
        let text = |name| disk.read(name).map(Option::unwrap_or_default);
        let positions = match &writer {
            Some(writer) => writer.catalog().positions()?,
            None if self.resumes => {
                Positions::parse(&text(POSITION_FILE)?, &text(EARLIER_FILE)?).map_err(io::Error::other)?
            }
            None => Positions::default(),
        };
        let loaded = Vec::from_iter(positions.iter().map(|position| position.parts()));
        self.show(&Read::Begins { positions: &loaded, pins: &part.pins, wait: ARCHIVE_WAIT });
        let settings = Settings {
            instance: instance.to_owned(),
            params,
            pins: part.pins.clone(),
            positions,
            archives: self.archives.iter().map(|(name, _)| name.clone()).collect(),
            archive_wait: ARCHIVE_WAIT,
        };
        let feed = Arc::new(Feed::new(&settings));
        controls.read_with(feed.clone());
        let gaps = lock(&self.progress).gaps;
        *lock(&self.progress) =
            Progress { last: None, feed: Some(feed.clone()), saved: settings.positions.clone(), gaps };
        let (failed, failure) = oneshot::channel();
        let process =
            Process { application: self, world: world.clone(), params, writer, failed: Some(failed) };
        let catch_up = pin!(CatchUp::new(&settings, feed, process, checks.clone()).run());
        match select(zipnet_sim_node::run(world.clone(), checks, config, controls), select(failure, catch_up))
            .await
        {
            Either::Left((exit, _)) => Ok(exit),
            Either::Right((Either::Left((Ok(error), _)), _)) => Err(error),
            Either::Right((_, node)) => Ok(node.await),
        }
    }

    fn show(&self, read: &Read<'_>) {
        self.collector.look(self.node, now(), Seen::Read(read));
    }
}

struct Process {
    application: Application,
    world: SimWorld,
    params: RoundParams,
    writer: Option<Writer>,
    failed: Option<oneshot::Sender<io::Error>>,
}

impl Process {
    async fn take(&mut self, delivered: &Delivered) -> io::Result<()> {
        let (Delivered { record, confirmed, note, params, .. }, application) = (delivered, &self.application);
        let text = note.checkpoint.to_string();
        let valid = note
            .signatures
            .iter()
            .filter(|(server, signature)| Remembering.verify(server, text.as_bytes(), signature));
        let signers = Vec::from_iter(valid.map(|(server, _)| *server));
        application.show(&Read::Record { record, confirmed: *confirmed, signers: &signers });
        if let Some(writer) = &mut self.writer {
            writer.add(Entry::new(record, note), params)?;
            SimRuntime::sleep(SAVE).await;
            writer.sync()?;
            writer.prune(RETENTION)?;
        } else if application.resumes {
            SimRuntime::sleep(SAVE).await;
        }
        let mut progress = lock(&application.progress);
        let Some(saved) = confirmed.then(|| progress.saved.advance(delivered.position())).flatten() else {
            return Ok(());
        };
        progress.last = Some(delivered.position());
        if application.resumes {
            saved.earlier.iter().try_for_each(|text| self.world.disk().write(EARLIER_FILE, text))?;
            self.world.disk().write(POSITION_FILE, &saved.current)?;
        }
        if application.resumes || self.writer.is_some() {
            application.show(&Read::Saved(record.log, record.round));
        }
        Ok(())
    }
}

impl Io for Process {
    fn now(&self) -> Time {
        now()
    }

    async fn sleep(&mut self, duration: Duration) {
        SimRuntime::sleep(duration).await;
    }

    async fn fetch(&mut self, archive: usize, name: &str, _: Limits) -> Result<Vec<u8>, FetchError> {
        SimRuntime::sleep(REQUEST).await;
        self.application.archives[archive].1.get(name, &self.params)
    }

    async fn deliver(&mut self, item: Item) {
        match item {
            Item::Record(delivered) => {
                if let Err(error) = self.take(&delivered).await {
                    drop(self.failed.take().map(|failed| failed.send(error)));
                    pending::<()>().await;
                }
            }
            Item::Gap(gap) => {
                lock(&self.application.progress).gaps += 1;
                self.warn("gap", format!("records from {} are missing, up to {}", gap.from, gap.oldest));
                let archives = self.application.archives.iter();
                let archived =
                    Vec::from_iter(archives.filter_map(|(_, archive)| archive.first_of(gap, &self.params)));
                self.application.show(&Read::Gap {
                    log: gap.log,
                    rounds: (gap.from, gap.oldest),
                    archived: &archived,
                });
            }
            Item::NewLog { new, .. } => self.application.show(&Read::Enters(new)),
            Item::Doubt(_) | Item::Dropped(_) => {}
        }
    }

    fn warn(&mut self, _: &'static str, text: String) {
        self.world.observe(Event::Warned(text));
    }
}
