//! What operators do in the hardened configuration: they publish statements, and keep allow-lists.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;

use super::{Committee, name, names};

/// The servers that each operator's newest statement names. An operator is known by the first server that it started with.
#[derive(Clone, Debug)]
pub(super) struct Operators(BTreeMap<(Role, u32), BTreeSet<(Role, u32)>>);

impl Operators {
    pub(super) fn new(scenario: &Scenario) -> Self {
        let server = |number: &u32| (Role::Server, *number);
        let all = scenario.servers_by_operator(scenario.main());
        Self(all.iter().map(|numbers| (server(&numbers[0]), numbers.iter().map(server).collect())).collect())
    }

    /// Whether a majority of the operators would still name a server without this one, as the descriptor requires.
    pub(super) fn can_spare(&self, server: (Role, u32)) -> bool {
        let active = self.0.values().filter(|servers| servers.iter().any(|other| *other != server));
        active.count() > self.0.len() / 2
    }

    pub(super) fn all(&self) -> Vec<(Role, u32)> {
        self.0.keys().copied().collect()
    }

    /// Removes a server from the statement that names it, and returns that statement's operator.
    fn remove(&mut self, server: (Role, u32)) -> Option<(Role, u32)> {
        self.0.iter_mut().find_map(|(operator, servers)| servers.remove(&server).then_some(*operator))
    }

    /// The action that publishes an operator's servers.
    fn statement(&self, operator: (Role, u32)) -> String {
        self.statement_with(operator, None, &[])
    }

    /// The same together with `extra`, except that the nodes `except` get it without.
    fn statement_with(
        &self,
        operator: (Role, u32),
        extra: Option<(Role, u32)>,
        except: &[(Role, u32)],
    ) -> String {
        let servers: Vec<_> = self.0[&operator].iter().copied().chain(extra).collect();
        let list = |key: &str, nodes: &[(Role, u32)]| {
            if nodes.is_empty() { String::new() } else { format!(", {key} = {}", names(nodes)) }
        };
        let (servers, except) = (list("servers", &servers), list("except", except));
        format!("{{ publish-statement = {{ operator = \"{}\"{servers}{except} }} }}", name(operator))
    }
}

impl Committee {
    /// The operator with the fewest servers, or the one with the most, names one that was added.
    pub(super) fn name_in_statement(&mut self, server: (Role, u32)) {
        let grows_largest = self.operators.is_some() && self.random.permille(500);
        let Some(operators) = &mut self.operators else { return };
        let (all, size) = (operators.0.iter_mut(), |(_, servers): &(_, &mut BTreeSet<_>)| servers.len());
        let chosen = if grows_largest { all.max_by_key(size) } else { all.min_by_key(size) };
        let (&operator, servers) = chosen.expect("a descriptor has operators");
        servers.insert(server);
        let act = operators.statement(operator);
        self.pausing("pin", &format!("The operator of {} names {}.", name(operator), name(server)), &act);
    }

    /// The operator of a server that leaves stops naming it, unless it has named a successor instead.
    pub(super) fn drop_from_statement(&mut self, server: (Role, u32)) {
        let Some(operators) = &mut self.operators else { return };
        let Some(operator) = operators.remove(server) else { return };
        let act = operators.statement(operator);
        self.pausing("unpin", &format!("The operator of {} stops naming it.", name(server)), &act);
    }

    /// The operator of `old` names `new` instead, in one statement.
    pub(super) fn exchange_in_statement(&mut self, old: (Role, u32), new: (Role, u32)) {
        let Some(operators) = &mut self.operators else { return };
        let operator = operators.remove(old).expect("every server has an operator");
        operators.0.entry(operator).or_default().insert(new);
        let act = operators.statement(operator);
        self.pausing("succeed", &format!("The operator of {} names {} instead.", name(old), name(new)), &act);
    }

    /// An operator names a server that does not run, so that clients decline, and then corrects its statement.
    pub(super) fn misname(&mut self) {
        self.misname_except(&[]);
    }

    /// The same, but these nodes get a correct statement under the number of the wrong one.
    pub(super) fn misname_except(&mut self, except: &[(Role, u32)]) {
        self.prepare();
        let absent = self.a_spare(Role::Server);
        let operators = self.operators.as_ref().expect("the scenario is hardened");
        let operator = *self.random.pick(&operators.all()).expect("a descriptor has operators");
        let (wrong, right) =
            (operators.statement_with(operator, absent, except), operators.statement(operator));
        let seconds = if self.is_hurried { 0 } else { self.random.range(1, 40) };
        self.pausing(
            "statement",
            &format!(
                "The operator of {} publishes a statement, and replaces it after {seconds} s.",
                name(operator)
            ),
            &format!("{wrong}, {{ wait = {{ for = \"{seconds}s\" }} }}, {right}"),
        );
        self.perhaps_restart(&Vec::from_iter(self.up.keys().copied()));
    }

    /// Every operator publishes its servers again.
    pub(super) fn republish(&mut self) {
        let Some(operators) = &self.operators else { return };
        let acts = Vec::from_iter(operators.0.keys().map(|operator| operators.statement(*operator)));
        self.pausing("republish", "Every operator publishes a statement with its servers.", &acts.join(", "));
    }

    /// The actions that take a client and all other servers off the lists of this server. `None` if there are no allow-lists.
    pub(super) fn shorten_lists(&mut self, server: (Role, u32)) -> Option<String> {
        self.operators.as_ref()?;
        let client = self.random.pick(&self.clients()).copied();
        Some(format!(
            "{}, {{ allow-servers = {{ node = \"{1}\", servers = \"{1}\" }} }}",
            self.allow(&[server], client.as_slice()),
            name(server)
        ))
    }

    /// Adds a server and takes one away, which changes two statements. Independent draws would rarely do both.
    pub(super) fn replace_server(&mut self) -> bool {
        let is_added = self.add();
        if is_added {
            _ = if self.random.permille(500) { self.remove() } else { self.lose() };
        }
        is_added
    }

    /// A client is removed from the allow-lists of the aggregators, perhaps also of the servers, and is then added again.
    pub(super) fn delist(&mut self) -> bool {
        let clients = self.clients();
        let Some(&client) = self.random.pick(&clients).filter(|_| clients.len() > self.floor.fixed) else {
            return false;
        };
        self.prepare();
        let on_servers = self.random.permille(500);
        let nodes = self.list_keepers().into_iter().filter(|node| on_servers || node.0 != Role::Server);
        let (remove, add) =
            (self.allow(&Vec::from_iter(nodes), &[client]), self.allow(&self.list_keepers(), &[]));
        let until = |count: usize| format!("until.registered = {{ clients = {count}, within = \"300s\" }}");
        let (name, count) = (name(client), self.clients().len());
        let say = format!("Remove {name} from the allow-lists.");
        self.change("delist", &say, &format!("do = [{remove}]"), &until(count - 1));
        if self.perhaps_restart(&self.list_keepers()) {
            self.step("unlisted", &format!("{name} is still not registered."), &until(count - 1));
        }
        self.change("relist", &format!("List {name} again."), &format!("do = [{add}]"), &until(count));
        true
    }

    /// A new client is pending at first, and counts later. Some nodes are late with each of the two changes.
    pub(super) fn admit(&mut self, client: (Role, u32)) {
        self.up.insert(client, true);
        self.spare.remove(&client);
        let start = self.starts(client, ", identity = \"fresh\", state = \"empty\"");
        self.step("join", &format!("{} is new.", name(client)), &format!("do.{start}"));
        self.list_as_pending_and_count(client);
    }

    /// Few procedures have a spare client to admit, so others make a member pending for a while.
    pub(super) fn perhaps_readmit(&mut self) {
        let (mut random, clients) = (self.random.fork("readmission"), self.clients());
        let is_possible = self.operators.is_some() && clients.len() > self.floor.fixed;
        if is_possible
            && random.permille(250)
            && let Some(&client) = random.pick(&clients)
        {
            let main = core::mem::replace(&mut self.random, random);
            self.list_as_pending_and_count(client);
            self.random = main;
        }
    }

    fn list_as_pending_and_count(&mut self, client: (Role, u32)) {
        let running =
            Vec::from_iter(self.clients().into_iter().filter(|member| *member != client && self.up[member]));
        self.list_in_two_steps("admit", &format!("Some nodes list {} as pending.", name(client)), &[client]);
        self.perhaps_restart(&self.servers());
        if let Some(&member) = self.random.pick(&running).filter(|_| !self.is_hurried) {
            let say = format!("{} is frozen, and {} must not fill in for it.", name(member), name(client));
            self.pausing(
                "absent",
                &say,
                &format!("{{ pause = {{ node = \"{}\", for = \"8s\" }} }}", name(member)),
            );
        }
        self.list_in_two_steps("count", &format!("Some nodes make {} count.", name(client)), &[]);
    }

    fn list_in_two_steps(&mut self, id: &str, say: &str, pending: &[(Role, u32)]) {
        let mut nodes = self.list_keepers();
        self.random.shuffle(&mut nodes);
        for group in nodes.chunks(nodes.len().div_ceil(2)) {
            self.pausing(id, say, &self.allow_with_pending(group, pending, pending));
            self.perhaps_interrupt();
        }
    }

    /// The action that gives every node the present list of clients, if there are allow-lists.
    pub(super) fn update_allow_lists(&self) -> Option<String> {
        self.operators.as_ref().map(|_| self.allow(&self.list_keepers(), &[]))
    }

    /// The action that gives every server the present list of servers, if there are allow-lists.
    pub(super) fn update_server_lists(&self) -> Option<String> {
        self.operators.as_ref().map(|_| allow_servers(&self.servers(), &self.servers()))
    }

    /// The actions that list `new` instead of `old`. The new server itself lists both, because `old` may be the leader.
    pub(super) fn exchange_in_server_lists(&self, old: (Role, u32), new: (Role, u32)) -> String {
        let without = |server| Vec::from_iter(self.servers().into_iter().filter(|other| *other != server));
        format!("{}, {}", allow_servers(&without(new), &without(old)), allow_servers(&[new], &self.servers()))
    }

    pub(super) fn list_keepers(&self) -> Vec<(Role, u32)> {
        self.up.keys().copied().filter(|node| node.0 != Role::Client).collect()
    }

    pub(super) fn allow(&self, nodes: &[(Role, u32)], except: &[(Role, u32)]) -> String {
        self.allow_with_pending(nodes, except, &[])
    }

    fn allow_with_pending(
        &self,
        nodes: &[(Role, u32)],
        except: &[(Role, u32)],
        pending: &[(Role, u32)],
    ) -> String {
        let pending =
            if pending.is_empty() { String::new() } else { format!(", pending = {}", names(pending)) };
        let clients = self.up.keys().copied().filter(|node| self.is_client(*node) && !except.contains(node));
        let clients = Some(Vec::from_iter(clients)).filter(|clients| !clients.is_empty());
        let list = clients.map(|clients| format!(", clients = {}", names(&clients))).unwrap_or_default();
        format!("{{ allow-clients = {{ node = {}{list}{pending} }} }}", names(nodes))
    }
}

fn allow_servers(nodes: &[(Role, u32)], listed: &[(Role, u32)]) -> String {
    format!("{{ allow-servers = {{ node = {}, servers = {} }} }}", names(nodes), names(listed))
}
