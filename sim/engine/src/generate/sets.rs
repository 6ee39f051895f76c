//! Actions on drawn sets: a list is replaced by one that both gains and loses members, and only some nodes take part.

use zipnet_scenarios_format::node::Role;

use super::aggregators::list;
use super::{Committee, ROUNDS_CONTINUE, name, names, refusal};

impl Committee {
    /// Appends one of the actions below.
    pub(super) fn act_on_set(&mut self) {
        self.one_of(vec![Self::redraw_lists, Self::redraw_lists, Self::redraw_pins, Self::disturb_some]);
    }

    /// Splits nodes into two random parts. Neither is empty if there are at least two nodes.
    pub(super) fn split(&mut self, nodes: &[(Role, u32)]) -> [Vec<(Role, u32)>; 2] {
        let mut some = nodes.to_vec();
        self.random.shuffle(&mut some);
        let count = if some.len() > 1 { 1 + self.random.index(some.len() - 1) } else { some.len() };
        let others = some.split_off(count);
        [some, others]
    }

    /// The actions that `act` returns for these nodes. Often some of the nodes act first, and the others a while later.
    pub(super) fn staggered(
        &mut self,
        nodes: &[(Role, u32)],
        act: impl Fn(&Self, &[(Role, u32)]) -> String,
    ) -> String {
        if nodes.len() < 2 || self.is_hurried || !self.random.permille(400) {
            return act(self, nodes);
        }
        let ([some, others], millis) = (self.split(nodes), self.random.range(100, 10_000));
        format!("{}, {{ wait = {{ for = \"{millis}ms\" }} }}, {}", act(self, &some), act(self, &others))
    }

    /// The allow-lists lose some clients, then get them back and lose others in one change, and are then completed.
    fn redraw_lists(&mut self) -> bool {
        if self.operators.is_none() || self.clients().len() <= self.floor.fixed {
            return false;
        }
        self.settle();
        let (clients, keepers) = (self.clients(), self.list_keepers());
        for (id, mut omitted) in ["omit", "exchange"].into_iter().zip(self.split(&clients)) {
            omitted.truncate(clients.len() - self.floor.fixed);
            let acts = self.staggered(&keepers, |committee, nodes| committee.allow(nodes, &omitted));
            let say = format!("List all clients except {}.", list(&omitted));
            if self.refusal_stalls(clients.len() - omitted.len()) {
                self.pausing(id, &say, &acts);
            } else {
                self.act_and_wait(id, &say, &format!("do = [{acts}]"), ROUNDS_CONTINUE);
                self.await_moment();
            }
        }
        let acts = self.staggered(&keepers, |committee, nodes| committee.allow(nodes, &[]));
        self.step("relist", "List all clients again.", &format!("do = [{acts}]"));
        true
    }

    /// Clients and readers drop one of their own pins, and get at least one new pin.
    fn redraw_pins(&mut self) -> bool {
        let mut unpinned = self.servers();
        unpinned.retain(|server| !self.features.pins.contains(server));
        if self.features.pins.is_empty() || unpinned.is_empty() {
            return false;
        }
        self.settle();
        self.random.shuffle(&mut unpinned);
        unpinned.truncate(1 + self.random.index(unpinned.len()));
        self.features.pins.remove(0);
        self.features.pins.extend(unpinned);
        let pins = list(&self.features.pins);
        let clients = Vec::from_iter(self.up.keys().copied().filter(|(role, _)| *role == Role::Client));
        let restarts =
            self.staggered(&clients, |_, nodes| format!("{{ restart = {{ node = {} }} }}", names(nodes)));
        self.pausing(
            "repin",
            &format!("Restart the clients with the pins {pins}."),
            &format!("{{ set-env = {{ node = \"client:all\", env = {{ ZIPNET_SERVERS = \"{pins}\" }} }} }}, {restarts}"),
        );
        true
    }

    /// Some nodes of one role lose power, or their links with one other node.
    fn disturb_some(&mut self) -> bool {
        let Some(node) = self.one_that_is(true) else { return false };
        let role = *self.random.pick(&Role::ALL).expect("there are some");
        let running = self.up.keys().copied().filter(|other| other.0 == role && self.up[other]);
        let [some, others] = self.split(&Vec::from_iter(running));
        if others.is_empty() {
            return false;
        }
        let (who, nodes) = (list(&some), names(&some));
        // Clients have no links with each other.
        if some.contains(&node) || (node.0, role) == (Role::Client, Role::Client) {
            self.up.extend(some.into_iter().map(|node| (node, false)));
            let act = format!("{{ crash = {{ node = {nodes}, disk = \"{}\" }} }}", self.disk());
            self.pausing("crash-some", &format!("The power of {who} fails."), &act);
        } else {
            self.is_cut = true;
            let act = format!("{{ partition = {{ node = \"{}\", from = {nodes} }} }}", name(node));
            self.pausing("cut-some", &format!("{} cannot reach {who}.", name(node)), &act);
        }
        true
    }

    /// Other servers may refuse a refused client too, and then withdraw. The first server's refusal must still count.
    pub(super) fn perhaps_share_refusal(&mut self, client: (Role, u32), first: (Role, u32)) {
        let others = Vec::from_iter(self.servers().into_iter().filter(|server| *server != first));
        if others.is_empty() || self.is_hurried || !self.random.permille(500) {
            return;
        }
        let [some, _] = self.split(&others);
        let say = format!("{} is also refused by {} for a moment.", name(client), list(&some));
        let [refuse, withdraw] = [false, true].map(|withdraw| refusal(&some, client, withdraw));
        self.pausing("refuse-too", &say, &format!("{refuse}, {{ wait = {{ for = \"3s\" }} }}, {withdraw}"));
    }
}
