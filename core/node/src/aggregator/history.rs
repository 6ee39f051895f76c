//! Runs an aggregator's archive: writes, sweeps and fills it in the background, and serves its files.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Checks;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::time::Time;
use zipnet_core::wire;
use zipnet_core::wire::message::Message;
use zipnet_link::config::descriptor::parse_history;
use zipnet_link::connection::download::{Chunk, INDEX, LISTING, Range};
use zipnet_link::connection::transport::Channel;
use zipnet_link::control::{Archive, FillPlan, SweepReport};
use zipnet_link::endpoint::Mailbox;
use zipnet_link::event::Event;
use zipnet_link::host::{Host as _, with_files};
use zipnet_link::status::HistoryStatus;

use super::Mail;
use super::archiving::Archiving;
use super::filling::{FillStep, Filling};
use super::listing::{LISTING_AGE_MAX, Listing};
use crate::event::Observer;
use crate::host::{Node, NodeHost};
use crate::services::downloads::{self, Downloads};

const SWEEP_INTERVAL: Duration = Duration::from_secs(10);
const _: () = assert!(SWEEP_INTERVAL.as_secs() < LISTING_AGE_MAX.as_secs());

/// The end of one of the history's background tasks.
pub(super) enum TaskResult {
    Written(io::Result<()>),
    Served(downloads::Progress),
    Swept(io::Result<SweepReport>),
    Downloaded(Chunk),
    Planned(io::Result<FillPlan>),
    /// With the number of records that were added.
    Filled(io::Result<usize>),
}

pub(super) struct History<W: Observer, C: Checks> {
    archive: Arc<dyn Archive>,
    archiving: Archiving,
    pub(super) filling: Filling,
    /// When the next sweep is due. `Time::NEVER` while one is under way.
    sweep_at: Time,
    /// When the latest sweep began.
    sweep_began: Time,
    /// What the last sweep has found, unless it has failed.
    pub(super) status: Option<HistoryStatus>,
    listing: Option<Listing>,
    /// Why the last sweep has failed, if it has.
    sweep_failure: Option<String>,
    /// The chunk that the driver has to request from another aggregator.
    pub(super) wanted_chunk: Option<(PeerId, Range)>,
    pub(super) downloads: Downloads,
    /// The operators of the descriptor.
    pub(super) operators: BTreeSet<PeerId>,
    mailbox: Mailbox<NodeHost<W, C>, Mail>,
}

impl<W: Observer, C: Checks> History<W, C> {
    pub(super) async fn open(
        host: &NodeHost<W, C>,
        archive: Arc<dyn Archive>,
        mailbox: Mailbox<NodeHost<W, C>, Mail>,
    ) -> Self {
        // The first write reports an archive that cannot be opened.
        let last = on_archive(host, &archive, |archive| archive.last_if_complete()).await.unwrap_or_default();
        Self {
            archive,
            archiving: Archiving::new(last),
            filling: Filling::new(host.now()),
            sweep_at: host.now(),
            sweep_began: host.now(),
            status: None,
            listing: None,
            sweep_failure: None,
            wanted_chunk: None,
            downloads: Downloads::default(),
            operators: BTreeSet::new(),
            mailbox,
        }
    }

    /// Starts the tasks and sends the request that are due.
    pub(super) fn advance(&mut self, node: &Node<W, C>, aggregator: &Aggregator<C>) {
        let (now, records) = (node.host.now(), Vec::from_iter(aggregator.signed_records()));
        if let Some(batch) = self.archiving.next_batch(now, &records) {
            self.spawn(node, move |archive| batch.write(archive), TaskResult::Written);
        }
        if self.sweep_at <= now {
            self.sweep_at = Time::NEVER;
            self.sweep_began = now;
            self.spawn(node, |archive| archive.sweep(), TaskResult::Swept);
        }
        // Without its own listing, the archive does not know what it lacks.
        if self.listing.is_some() {
            let step = self.filling.begin(now, |peer| node.links.is_linked(peer));
            self.fill(node, aggregator, step);
        }

        let servers = Vec::from_iter(node.links.peers(Role::Server).filter(|peer| aggregator.believes(peer)));
        if !servers.is_empty()
            && let Some((from, attempts)) = self.archiving.next_request(now, &records)
        {
            let request = wire::encode(&Message::RecordsWanted { from });
            node.links.send_to(
                &servers[attempts % servers.len()],
                Channel::Protocol,
                request.to_vec().into(),
            );
        }
    }

    pub(super) fn finished(&mut self, node: &Node<W, C>, aggregator: &Aggregator<C>, result: TaskResult) {
        let now = node.host.now();
        let mut step = None;
        match result {
            TaskResult::Written(result) => self.written(node, result),
            TaskResult::Served(progress) => {
                self.downloads.advance(node, progress);
                self.serve(node);
            }
            TaskResult::Swept(result) => self.swept(node, result),
            TaskResult::Downloaded(chunk) => step = self.filling.received(now, chunk),
            TaskResult::Planned(Ok(plan)) => {
                for text in &plan.histories {
                    // The peer may still have the history of a former operator.
                    self.offer(node, text).unwrap_or_default();
                }
                step = self.filling.planned(plan.files);
            }
            TaskResult::Filled(Ok(added)) => step = self.filling.stored(now, added),
            // The next write or sweep reports the disk.
            TaskResult::Planned(Err(_)) | TaskResult::Filled(Err(_)) => self.filling.fail(now),
        }
        self.fill(node, aggregator, step);
    }

    fn written(&mut self, node: &Node<W, C>, result: io::Result<()>) {
        let now = node.host.now();
        if result.is_ok() && self.archiving.has_failed {
            self.filling.hurry(now);
        }

        if let (true, Err(reason)) = (self.archiving.finish(now, result.is_err()), result) {
            node.host.observe(Event::FileFailed(format!(
                "members who are away will miss messages, because the history in the state folder cannot be \
                 written: {reason}"
            )));
        }
    }

    fn swept(&mut self, node: &Node<W, C>, result: io::Result<SweepReport>) {
        let now = node.host.now();
        let earlier = self.status.take().unwrap_or_default();
        self.sweep_at = now.after(SWEEP_INTERVAL);
        self.sweep_failure = result.as_ref().err().map(io::Error::to_string);
        self.listing = None;
        let Ok(SweepReport { status, listing, warnings }) = result else { return };

        if status.unchecked_files > 0 {
            self.sweep_at = now;
        }
        if status.holes != earlier.holes || status.damaged_files != earlier.damaged_files {
            self.filling.hurry(now);
        }

        let damaged = status.damaged_files.iter().filter(|file| !earlier.damaged_files.contains(file));
        for warning in damaged.map(|file| format!("{file} is damaged; check the disk")).chain(warnings) {
            node.host.observe(Event::Warned(format!("history: {warning}")));
        }
        node.host.observe(Event::HistoryChecked(Box::new(status.clone())));
        self.status = Some(status);
        self.listing = listing.map(|bytes| Listing::new(bytes, self.sweep_began));
    }

    fn fill(&mut self, node: &Node<W, C>, aggregator: &Aggregator<C>, step: Option<FillStep>) {
        match step {
            None => {}
            Some(FillStep::Download(peer, range)) => self.wanted_chunk = Some((peer, range)),
            Some(FillStep::Plan { listing }) => {
                let live = aggregator.newest().map(|record| (record.log, record.round));
                self.spawn(node, move |archive| archive.plan_fill(&listing, live), TaskResult::Planned);
            }
            Some(FillStep::Store(file, bytes)) => {
                let servers = aggregator.believed().last_roster();
                self.spawn(node, move |archive| archive.fill(&file, bytes, &servers), TaskResult::Filled);
            }
        }
    }

    fn spawn<T: Send + 'static>(
        &self,
        node: &Node<W, C>,
        work: impl FnOnce(&dyn Archive) -> io::Result<T> + Send + 'static,
        result: fn(io::Result<T>) -> TaskResult,
    ) {
        let task = on_archive(&node.host, &self.archive, work);
        self.mailbox.spawn(async move { Some(Mail::History(result(task.await))) });
    }

    /// What the status says about failures, holes and damage.
    pub(super) fn warnings(&self) -> Vec<String> {
        let mut warnings = self.status.as_ref().map(HistoryStatus::warnings).unwrap_or_default();
        if self.archiving.has_failed {
            warnings.push(
                "it cannot write its history, so members who are away miss messages: see its log".to_owned(),
            );
        }
        if let Some(reason) = &self.sweep_failure {
            warnings.push(format!("it cannot check its history: {reason}"));
        }
        warnings
    }

    /// Queues the file of an operator's history.
    ///
    /// # Errors
    /// The reason for rejecting it, as metrics spell it.
    pub(super) fn offer(&mut self, node: &Node<W, C>, text: &str) -> Result<(), &'static str> {
        let history = parse_history(text).or(Err("malformed"))?;
        if history.instance != node.config.instance.name() || !self.operators.contains(&history.operator) {
            return Err("unknown-operator");
        }
        self.archiving.offer(history);
        Ok(())
    }

    /// Answers the next request, if its turn has come.
    pub(super) fn serve(&mut self, node: &Node<W, C>) {
        let Some(request) = self.downloads.next() else { return };
        let mail = |progress| Mail::History(TaskResult::Served(progress));
        if let Some(chunk) = self.answer_from_memory(node, &request.range) {
            return downloads::answer(&request, async { chunk }, &self.mailbox, mail);
        }

        let range = request.range.clone();
        let reading = on_archive(&node.host, &self.archive, move |archive| archive.read(&range));
        let chunk = async { reading.await.unwrap_or(Chunk::Unavailable) };
        downloads::answer(&request, chunk, &self.mailbox, mail);
    }

    fn answer_from_memory(&self, node: &Node<impl Observer, impl Checks>, range: &Range) -> Option<Chunk> {
        let now = node.host.now();
        match range.name.as_str() {
            INDEX if self.filling.keeps_readers_waiting(now) => Some(Chunk::Unavailable),
            LISTING => {
                let Some(listing) = &self.listing else { return Some(Chunk::Unavailable) };
                // Files also age while a virtual machine is paused, for a time that it knows only roughly.
                let was_paused = !node.missed_since(listing.measured_at, now).is_zero();
                Some(if was_paused { Chunk::Unavailable } else { listing.read(now, range) })
            }
            _ => None,
        }
    }

    /// Stores what is left, before the process ends. A failure only leaves records for the next process to fetch.
    pub(super) fn close(
        self,
        host: &NodeHost<W, C>,
        aggregator: &Aggregator<C>,
    ) -> impl Future<Output = ()> + use<W, C> {
        let records = Vec::from_iter(aggregator.signed_records());
        let batch = self.archiving.last_batch(&records);
        let writing = on_archive(host, &self.archive, move |archive| batch.write(archive));
        async { drop(writing.await) }
    }
}

fn on_archive<
    W: Observer,
    C: Checks,
    T: Send + 'static,
    F: FnOnce(&dyn Archive) -> io::Result<T> + Send + 'static,
>(
    host: &NodeHost<W, C>,
    archive: &Arc<dyn Archive>,
    work: F,
) -> impl Future<Output = io::Result<T>> + use<W, C, T, F> {
    let archive = Arc::clone(archive);
    with_files::<W::Runtime, _, _>(host.files(), move |_| work(&*archive))
}
