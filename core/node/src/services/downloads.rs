//! Answers requests for the files of an archive, in turn and at a limited rate, so that they never crowd out rounds.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use openraft_rt::AsyncRuntime as _;
use zipnet_core::checks::Checks;
use zipnet_link::connection::admit::ConnectionId;
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::endpoint::Mailbox;

use crate::event::Observer;
use crate::host::{Node, NodeHost};

/// The limit for all peers together.
const BYTES_PER_SECOND: u32 = 2 << 20;
/// What a smaller chunk counts as, because each costs a read of the disk.
const CHUNK_BYTES_MIN: u32 = 4 << 10;

/// The requests that wait. Each connection has at most one, so the limits on connections bound them.
#[derive(Debug, Default)]
pub(crate) struct Downloads {
    /// Those of registered clients, relays and aggregators, and those of any other peer. The two queues take turns.
    queues: [VecDeque<Request>; 2],
    /// The queue that was served last.
    turn: usize,
    /// Whether an answer or the pause after it is under way.
    is_busy: bool,
}

#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) id: ConnectionId,
    pub(crate) number: u32,
    pub(crate) range: Range,
}

impl Downloads {
    /// Queues a request, in place of any earlier one of its connection.
    pub(crate) fn push(&mut self, request: Request, is_known: bool) {
        self.retain(|id| id != request.id);
        self.queues[usize::from(!is_known)].push_back(request);
    }

    /// Keeps only the requests of these connections.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(ConnectionId) -> bool) {
        self.queues.iter_mut().for_each(|queue| queue.retain(|request| is_kept(request.id)));
    }

    /// The request to [`answer`] now. No other follows before its pause is over.
    pub(crate) fn next(&mut self) -> Option<Request> {
        if self.is_busy {
            return None;
        }
        self.turn = [1 - self.turn, self.turn].into_iter().find(|turn| !self.queues[*turn].is_empty())?;
        self.is_busy = true;
        self.queues[self.turn].pop_front()
    }

    pub(crate) fn advance<W: Observer, C: Checks>(&mut self, node: &Node<W, C>, progress: Progress) {
        match progress {
            // The peer may have been taken off the list since its request. It asks again if the answer is lost.
            Progress::Read { id, chunk } => node.links.send_chunk_if_served(id, chunk),
            Progress::Paused => self.is_busy = false,
        }
    }
}

/// The two steps of an answer, for [`Downloads::advance`].
#[derive(Debug)]
pub(crate) enum Progress {
    Read { id: ConnectionId, chunk: Bytes },
    Paused,
}

/// Mails the chunk once it is ready, and the end of the pause that the rate limit requires after it.
pub(crate) fn answer<W: Observer, C: Checks, E: Send + 'static>(
    request: &Request,
    chunk: impl Future<Output = Chunk> + Send + 'static,
    mailbox: &Mailbox<NodeHost<W, C>, E>,
    mail: fn(Progress) -> E,
) {
    let Request { id, number, .. } = *request;
    // What was asked for counts, so that the pause does not depend on the size of the messages in a file.
    let pause = Duration::from_secs(request.range.len.max(CHUNK_BYTES_MIN).into()) / BYTES_PER_SECOND;
    let early = mailbox.clone();
    mailbox.spawn(async move {
        early.send(mail(Progress::Read { id, chunk: chunk.await.encode(number) }));
        W::Runtime::sleep(pause).await;
        Some(mail(Progress::Paused))
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unregistered_peers_get_every_other_turn_and_one_request_each() {
        let mut downloads = Downloads::default();
        for (id, number, is_known) in
            [(1, 1, false), (2, 2, false), (3, 3, false), (1, 4, false), (4, 5, true), (5, 6, true)]
        {
            let range = Range { name: String::new(), offset: 0, len: 0 };
            downloads.push(Request { id: ConnectionId(id), number, range }, is_known);
        }
        let served = std::iter::from_fn(|| {
            let request = downloads.next()?;
            assert!(downloads.next().is_none());
            downloads.is_busy = false;
            Some(request.number)
        });
        assert_eq!(Vec::from_iter(served), [2, 5, 3, 6, 4]);
    }
}
