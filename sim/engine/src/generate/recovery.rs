//! A failure just after the committee has changed, while disks, pins and lists may still name the old one.

use super::{Committee, SERVERS_MIN, name, names};

/// The beginning of the id of a step that loses the log on purpose.
pub(super) const NEW_LOG: &str = "new-log";

impl Committee {
    /// Changes the voters, and draws a failure as soon as the leader reports the new ones.
    pub(super) fn change_and_recover(&mut self) {
        self.settle();
        self.is_hurried = true;
        self.one_of(vec![Self::add, Self::remove, Self::lose, Self::succeed, Self::succeed]);
        self.await_voters("changed");
        self.one_of(vec![
            Self::crash_all,
            Self::replace_disk,
            Self::rotate,
            Self::start_new_log,
            Self::wipe_aggregator,
            |committee| {
                committee.restart_one_of(&Vec::from_iter(committee.up.keys().copied()));
                true
            },
        ]);
        self.is_hurried = false;
    }

    /// A new server takes the place of another. One statement names the new server and drops the old one.
    fn succeed(&mut self) -> bool {
        let mut servers = self.servers();
        servers.retain(|server| !self.features.pins.contains(server));
        let Some(&old) = self.random.pick(&servers) else { return false };
        let Some(new) = self.a_spare(old.0).filter(|_| self.servers().len() >= SERVERS_MIN) else {
            return false;
        };
        // A voter that is left off the allow-lists keeps its vote.
        let unlisted = self.random.permille(500).then_some(old);
        let start = self.commission(new, unlisted);
        self.added.insert(new);
        self.step(
            "successor",
            &format!("Add {}, which will replace {}.", name(new), name(old)),
            &format!("do = [{start}]"),
        );
        if self.random.permille(300) {
            self.interrupt();
        }
        self.await_voters("joined");
        self.await_moment();
        self.exchange_in_statement(old, new);
        if self.random.permille(500) { self.retire(old) } else { self.bury(old) }
    }

    /// Waits for the votes of the present servers, but not for a round.
    fn await_voters(&mut self, id: &str) {
        let (servers, millis) = (self.servers(), self.random.range(1, 500));
        self.step("wait", "A moment passes.", &format!("do.wait = {{ for = \"{millis}ms\" }}"));
        let (count, servers) = (servers.len(), names(&servers));
        let until = format!("until.voters = {{ count = {count}, includes = {servers}, within = \"180s\" }}");
        self.step(id, "The voters are the present servers.", &until);
    }

    /// All servers lose their disks, and one of them starts a new log.
    fn start_new_log(&mut self) -> bool {
        let mut servers = self.servers();
        if servers.len() < self.first_voters {
            return false;
        }
        self.random.shuffle(&mut servers);
        self.refused = None;
        let (all, first) = (names(&servers), name(servers[0]));
        let flag = |value| {
            format!("{{ set-env = {{ node = \"{first}\", env = {{ ZIPNET_NEW_LOG = \"{value}\" }} }} }}")
        };
        let starts = self.start_each(&servers);
        self.step(
            NEW_LOG,
            &format!("All servers lose their disks, and {first} starts a new log."),
            &format!(
                "do = [{{ crash = {{ node = {all} }} }}, {{ wipe = {{ node = {all} }} }}, {}, {starts}]",
                flag("true")
            ),
        );
        self.settle();
        self.end_logs();
        let acts = format!("do = [{}, {{ restart = {{ node = \"{first}\" }} }}]", flag(""));
        self.step("keep-log", &format!("Restart {first} without ZIPNET_NEW_LOG."), &acts);
        true
    }

    /// An aggregator loses its disk, and with it the servers that it has learned to trust.
    fn wipe_aggregator(&mut self) -> bool {
        let Some(node) = self.an_aggregator() else { return false };
        let (name, start) = (name(node), self.starts(node, ", state = \"empty\""));
        let acts = format!("do = [{{ crash = {{ node = \"{name}\" }} }}, {{ {start} }}]");
        self.step("forget", &format!("{name} loses its disk, and starts with an empty one."), &acts);
        true
    }
}
