//! Passes the requests of this release's handle on to an old node.

use core::future::poll_fn;

use old_core::client::PublishError as OldError;
use old_core::crypto::tree::Tree;
use old_core::signatures::checkpoint as old_checkpoint;
use old_node::event::{Event, Observer as _};
use old_node::node as old;
use zipnet_core::client::PublishError;
use zipnet_core::signatures::checkpoint::{Checkpoint, Origin};
use zipnet_link::control::{Control, Fate, NoTransfer, Replies, Settled};

use crate::world::World;
use crate::{attestation, by_wire};

/// Resolves once the request is answered. `None` if it gets no answer.
pub(crate) async fn forward(request: Control, node: &old::Handle, world: &World) -> Option<()> {
    match request {
        Control::Stop => node.stop(),
        // The simulator withdraws an old client's message at its deadline.
        Control::Submit { request, payload, reply, expiry: _ } => {
            return answer(node.submit(by_wire(&request), payload).await?, reply).await;
        }
        Control::Expire(request) => node.expire(by_wire(&request)),
        Control::Transfer { to, reply } => {
            let answer = match node.transfer_leadership(by_wire(&to)).await? {
                Ok(to) => Ok(by_wire(&to)),
                Err(old::NoTransfer::NotLeader(leader)) => Err(NoTransfer::NotLeader(by_wire(&leader))),
                Err(old::NoTransfer::NoCandidate(to)) => Err(NoTransfer::NoCandidate(by_wire(&to))),
            };
            reply.send(answer).ok()?;
        }
        Control::Approve(aggregator) => node.approve(by_wire(&aggregator)),
        Control::Refuse(clients) => node.refuse(by_wire(&clients)),
        // It reads the lines of pending clients as comments.
        Control::ListClients(list) => node.allow_clients(by_wire(&list.counted)),
        Control::AllowServers(servers) => node.allow_servers(by_wire(&servers)),
        Control::ShowCheckpoint(
            Checkpoint { origin: Origin::Audit { node: peer, process, file }, tree },
            signature,
        ) => {
            let origin = old_checkpoint::Origin::Audit { node: by_wire(&peer), process, file };
            let tree = Tree { size: tree.size, root: by_wire(&tree.root) };
            node.show_checkpoint(old_checkpoint::Checkpoint { origin, tree }, by_wire(&signature));
        }
        // The simulator treats a refusal like silence.
        Control::Statement { statement, reply } => {
            let is_newer = node.offer_statement(by_wire(&statement)).await?.ok()?;
            reply.send(Ok(is_newer)).ok()?;
        }
        Control::JudgeBy { gate, reply } => {
            if let Err(reason) = node.judge_by(attestation::gate(gate)).await? {
                world.observe(Event::Warned(format!("failed to {reason}")));
            }
            reply.send(Ok(())).ok()?;
        }
        // It keeps no history, and its view is of another type.
        Control::History(_) | Control::View(_) => {}
        other => panic!("an old node cannot be sent {other:?}"),
    }
    Some(())
}

async fn answer(submitted: Result<old::Receipt, OldError>, reply: Replies) -> Option<()> {
    let accepted = submitted.as_ref().map(drop).map_err(|error| match *error {
        OldError::TooLong { bytes, payload_bytes } => PublishError::TooLong { bytes, payload_bytes },
        OldError::QueueFull { queue_max } => PublishError::QueueFull { queue_max },
        OldError::Stopping => PublishError::Stopping,
    });
    reply.accepted.send(accepted).ok()?;
    let mut receipt = submitted.ok()?;
    let (fate, participants) = poll_fn(|context| receipt.poll_with_participants(context)).await?;
    let fate = Fate { outcome: by_wire(&fate.outcome), round: by_wire(&fate.round) };
    reply.fate.send(Settled { fate, participants, by_suspension: false }).ok()
}
