//! Passes the requests of this release's handle on to an old node.

use core::future::poll_fn;

use old_core::client::PublishError as OldError;
use old_core::crypto::tree::Tree;
use old_core::signatures::checkpoint as old_checkpoint;
use old_link::config::ClientList;
use old_link::config::descriptor::parse_history;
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
        Control::Submit { request, payload, reply, within } => {
            let expiry = old::Expiry { within, at_suspension: true };
            return answer(node.submit_with(by_wire(&request), payload, expiry).await?, reply).await;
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
        Control::ListClients(list) => {
            node.list_clients(ClientList {
                counted: by_wire(&list.counted),
                pending: by_wire(&list.pending),
            });
        }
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
        Control::History(text) => {
            let history = parse_history(&text).expect("both releases read a history");
            let fits = node.offer_history(&history);
            assert!(fits, "the previous release sends only shorter histories");
        }
        Control::Offer(offer) => node.offer(by_wire(&offer)),
        Control::Offers(reply) => reply.send(by_wire(&node.offers().await?)).ok()?,
        // Its view is of another type.
        Control::View(_) => {}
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
    let old_link::control::Settled { fate, participants, by_suspension } =
        poll_fn(|context| receipt.poll_settled(context)).await?;
    let fate = Fate { outcome: by_wire(&fate.outcome), round: by_wire(&fate.round) };
    reply.fate.send(Settled { fate, participants, by_suspension }).ok()
}
