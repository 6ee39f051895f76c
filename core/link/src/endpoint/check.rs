//! What holds between any two happenings. A node in which it does not goes on with what is wrong, and would tell others so:
//! it ends instead.

use zipnet_core::checks::Checks;
use zipnet_core::id::Role;
use zipnet_core::time::Time;

use super::{HOUSEKEEPING, Machine, Node};
use crate::event::Observer;

impl<W: Observer, C: Checks> Node<W, C> {
    /// Asked once everything was done that was due at this moment. Walks through nothing that others can make long.
    pub(super) fn check(&self, ticked: Time) {
        let now = self.world.now();
        let is_server = matches!(self.machine, Machine::Server { .. });
        assert!(self.due_besides() > ticked, "what was due is left undone");
        // Consensus moves a server's machine meanwhile.
        assert!(
            is_server || self.machine.deadline().at > ticked,
            "what the machine waited for is left undone"
        );
        assert!(self.outbox.is_empty(), "an effect was not carried out");
        assert!(self.housekeeping_at <= now.after(HOUSEKEEPING), "nobody looks after the node for too long");
        assert!(self.announce_at <= now.after(self.config.announce_interval), "the others forget this node");
        assert!(self.started <= now, "the node will be started");

        assert_eq!(is_server, self.own.role == Role::Server, "the machine is of another role");
        assert_eq!(is_server, self.seat.store.is_some(), "only servers have a disk that votes");
        assert_eq!(is_server, self.own.committee_secret.is_some(), "only servers hold the committee secret");
        assert_eq!(
            self.gossip.is_some(),
            self.own.role != Role::Client,
            "rumours are for whoever can be dialled"
        );
        let waits = self.waiting.is_empty() || matches!(self.machine, Machine::Client(_));
        assert!(waits, "somebody waits for a message that nobody sends");
        assert!(!self.members.contains(&self.own.peer), "the node keeps room for itself");

        self.links.check();
        self.seat.check(now, self.own.peer);
        self.own_rounds.check(now);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use futures_channel::oneshot;
    use tokio::runtime::{Builder, Runtime};
    use zipnet_core::checks::Strict;
    use zipnet_core::id::{LogId, PeerId};
    use zipnet_core::machine::{Effect, Input, RequestId};

    use super::super::nowhere::Memory;
    use super::*;
    use crate::config::{Build, Config};
    use crate::event::Event;
    use crate::memory::broken;

    impl Observer for Memory {
        fn observe(&self, _: Event) {}
    }

    type Alone = Node<Memory, Strict>;
    /// Of which role, which clause, and what breaks it.
    type Row = (Role, &'static str, fn(&mut Alone));

    /// A node that has done all that is due at the beginning of time.
    async fn begun(role: Role) -> Alone {
        let secret = "07".repeat(32);
        let mut env = BTreeMap::from([("ZIPNET_INSTANCE", "acme.mainnet"), ("ZIPNET_SECRET", &secret)]);
        if role == Role::Server {
            env.insert("ZIPNET_COMMITTEE_SECRET", &secret);
        }
        let env = env.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let (config, _) = Config::from_env(role, &env, Build::CURRENT).expect("complete");
        let started = Node::start(&Memory::default(), &Strict, &config, Vec::new(), 0).await;
        let mut node = started.unwrap_or_else(|exit| panic!("{exit:?}"));
        node.tick(Time(0));
        node.effects();
        node
    }

    fn runtime() -> Runtime {
        Builder::new_multi_thread().worker_threads(1).enable_time().build().expect("threads can be started")
    }

    #[test]
    fn each_clause_is_tripped_by_what_it_is_about() {
        use Role::{Aggregator, Client, Server};
        let runtime = runtime();
        for role in Role::ALL {
            let node = runtime.block_on(begun(role));
            assert_eq!(broken(|| node.check(Time(0))), "", "{role}");
        }
        let table: [Row; 16] = [
            (Client, "what was due is left undone", |node| node.housekeeping_at = Time(0)),
            (Client, "an effect was not carried out", |node| node.outbox.push(Effect::HandOver)),
            (Client, "nobody looks after the node for too long", |node| node.housekeeping_at = Time::NEVER),
            (Server, "the others forget this node", |node| node.announce_at = Time::NEVER),
            (Client, "the node will be started", |node| node.started = Time(1)),
            (Server, "the machine is of another role", |node| node.own.role = Aggregator),
            (Server, "only servers have a disk that votes", |node| node.seat.store = None),
            (Server, "only servers hold the committee secret", |node| node.own.committee_secret = None),
            (Aggregator, "rumours are for whoever can be dialled", |node| node.gossip = None),
            (Server, "somebody waits for a message that nobody sends", |node| {
                node.waiting.insert(RequestId(1), oneshot::channel().0);
            }),
            (Aggregator, "the node keeps room for itself", |node| {
                node.members.insert(node.own.peer);
            }),
            (Server, "more logs were given up than may be", |node| node.seat.yields = 4),
            (Server, "a server that yields to no other log has yielded", |node| {
                (node.seat.steadfast, node.seat.yields) = (true, 1);
            }),
            (Server, "the present leader leads from a later moment on", |node| node.seat.led_since = Time(1)),
            (Server, "a server misses itself on its own list", |node| {
                node.seat.unlisted.insert(node.own.peer);
            }),
            (Server, "a server has met its own log as another one", |node| {
                node.seat.other_log = Some((node.own.peer, LogId::default(), Time(0)));
            }),
        ];
        for (role, sentence, change) in table {
            let mut node = runtime.block_on(begun(role));
            change(&mut node);
            let said = broken(|| node.check(Time(0)));
            assert!(said.contains(sentence), "{sentence}: {said}");
        }
    }

    #[test]
    fn a_machine_is_told_that_a_moment_has_come() {
        runtime().block_on(async {
            let mut node = begun(Role::Client).await;
            node.feed(Input::Linked { peer: PeerId([9; 32]), role: Role::Aggregator });
            node.housekeeping_at = Time::NEVER;
            let at = node.machine.deadline().at;
            assert_ne!(at, Time::NEVER, "it asks for a place in the registry again");
            let said = broken(|| node.check(at));
            assert!(said.contains("what the machine waited for is left undone"), "{said}");
        });
    }
}
