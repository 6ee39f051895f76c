//! Runs an aggregator's archive: writes its records and the operators' histories in the background, and serves its files.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use zipnet_core::aggregator::Aggregator;
use zipnet_core::checks::Checks;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::wire::{self, message::Message};
use zipnet_link::config::descriptor::parse_history;
use zipnet_link::connection::download::Chunk;
use zipnet_link::control::Archive;
use zipnet_link::endpoint::Mailbox;
use zipnet_link::host::{Host as _, with_files};

use super::Mail;
use super::archiving::Archiving;
use crate::event::{Event, Observer};
use crate::host::{Node, NodeHost};
use crate::services::downloads::{self, Downloads};
use crate::world::Channel;

pub(super) struct History<W: Observer, C: Checks> {
    archive: Arc<dyn Archive>,
    archiving: Archiving,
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
        let last = on_archive(host, &archive, |archive| archive.last()).await.unwrap_or_default();
        let (downloads, operators) = Default::default();
        Self { archive, archiving: Archiving::new(last), downloads, operators, mailbox }
    }

    /// Starts the write and sends the request that are due.
    pub(super) fn advance(&mut self, node: &Node<W, C>, aggregator: &Aggregator<C>) {
        let (now, records) = (node.host.now(), Vec::from_iter(aggregator.signed_records()));
        if let Some(batch) = self.archiving.next_batch(now, &records) {
            let writing = on_archive(&node.host, &self.archive, move |archive| batch.write(archive));
            self.mailbox.spawn(async { Some(Mail::Archived(writing.await)) });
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

    pub(super) fn written(&mut self, node: &Node<W, C>, result: io::Result<()>) {
        if let (true, Err(reason)) = (self.archiving.finish(node.host.now(), result.is_err()), result) {
            node.host.observe(Event::FileFailed(format!(
                "members who are away will miss messages, because the history in the state folder cannot be \
                 written: {reason}"
            )));
        }
    }

    /// What the status says while writes fail.
    pub(super) fn warning(&self) -> Option<String> {
        self.archiving.has_failed.then(|| {
            "it cannot write its history, so members who are away miss messages: see its log".to_owned()
        })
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
        let range = request.range.clone();
        let reading = on_archive(&node.host, &self.archive, move |archive| archive.read(&range));
        let chunk = async { reading.await.unwrap_or(Chunk::Unavailable) };
        downloads::answer(node, &request, chunk, (&self.mailbox, Mail::Served));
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
