//! Readers and archives that are away during other actions, web servers that fail, damaged files and late signatures.

use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::tuning::{ARCHIVE_WAIT, KEEP_ROUNDS, READER_QUEUE, ROUNDS_PER_FILE};
use zipnet_scenarios_format::words::{Corruption, Hosting, Word as _};
use zipnet_sim_world::random::Random;

use super::{Committee, Operators, ROUNDS_CONTINUE, name, names};
use crate::site::tuning;

/// Draws the tuning of a procedure to which readers were added, with small files, retention and queues. Readers that a file
/// names keep the sizes of production, on which its steps may rely.
pub(super) fn draw_tuning(scenario: &mut Scenario, mut random: Random) {
    let mut drawn = tuning::draw(&mut random);
    // A queue that fills while its reader waits for archives causes the next gap and the next wait. If the archives do not
    // get those records either, the reader never catches up. `faults/damaged-archive` fills one beside an archive that does.
    let small_queue = if scenario.main().archives.is_empty() { 700 } else { 0 };
    let choices: [(&str, u32, &[u64]); 4] = [
        (ROUNDS_PER_FILE, 850, &[2, 4, 8]),
        (KEEP_ROUNDS, 500, &[8, 24]),
        (READER_QUEUE, small_queue, &[2, 4, 8]),
        (ARCHIVE_WAIT, 300, &[120]),
    ];
    for (name, permille, values) in choices {
        let value = *random.pick(values).expect("there are some");
        drawn.0.extend(random.permille(permille).then_some((name, value)));
    }
    scenario.tuning.get_or_insert(drawn);
}

impl Committee {
    /// Follows each action. After the last one, no reader stays away.
    pub(super) fn disturb_readers(&mut self, is_last: bool) {
        if self.has_history && self.random.permille(100) {
            let member = self.a_member();
            self.delay_signatures(member);
        }
        if self.readers.is_empty() {
            return;
        }

        if self.random.permille(250) {
            let reader = self.random.pick(&self.readers).copied();
            self.delay_signatures(reader.filter(|node| self.away != Some(*node)));
        }
        if self.away.is_none() && self.random.permille(400) {
            self.send_away();
        }
        if let Some(node) = self.away.take_if(|_| is_last || self.random.permille(400)) {
            self.break_web_servers();
            self.up.insert(node, true);
            let mut acts = format!("{{ {} }}", self.starts(node, ""));
            if self.random.permille(300) {
                acts = format!("{acts}, {}, {acts}", self.power_failure(node));
            }
            self.pausing("resume", &format!("{} resumes.", name(node)), &acts);
        }
        if is_last && self.operators.is_some() && self.random.fork("forgery").permille(300) {
            self.forge_records();
        }
    }

    /// With the keys of all servers but one, the aggregators sign the next rounds in advance.
    fn forge_records(&mut self) {
        self.settle();
        let (servers, aggregators) = (names(&self.servers()[1..]), names(&self.aggregators()));
        let lie =
            |nodes: &str, deviation| format!("{{ lie = {{ node = {nodes}, deviation = \"{deviation}\" }} }}");
        // Clients and relays keep the forged records until the log has passed their rounds.
        let acts = [
            lie(&servers, "leak-identity-key"),
            lie(&aggregators, "forge-next-records"),
            "{ wait = { for = \"15s\" } }".to_owned(),
            lie(&aggregators, "honest"),
            lie(&servers, "honest"),
        ];
        let body =
            format!("do = [{}]\nuntil.rounds-finalized = {{ count = 16, within = \"5m\" }}", acts.join(", "));
        self.step("forge", "The aggregators forge provisional records of the next rounds.", &body);
    }

    /// Records stay provisional for a while. The given reader or member loses power meanwhile.
    fn delay_signatures(&mut self, reader: Option<(Role, u32)>) {
        self.settle();
        let (seconds, records) = (self.random.range(13, 20), if self.random.permille(500) { 1 } else { 8 });
        // A server keeps eight records, so a signature that is this late never arrives.
        let seconds = if records == 1 && self.random.permille(500) { 30 } else { seconds };
        // Each action draws its own follower.
        let followers = if self.random.permille(400) { self.servers().len() - 1 } else { 1 };
        let delay = format!(
            "{{ delay-signatures = {{ node = \"server:follower\", for = \"{seconds}s\", records = {records} }} }}, "
        );
        let mut acts = delay.repeat(followers) + "{ wait = { for = \"9s\" } }";
        if let Some(node) = reader {
            acts = format!("{acts}, {}, {{ {} }}", self.power_failure(node), self.starts(node, ""));
        }
        self.pausing("late", &format!("A server's signatures are up to {seconds} s late."), &acts);
    }

    /// One web server fails, or all do. A run has one kind of failure, because one kind can hide another.
    fn break_web_servers(&mut self) {
        let state = self.random.fork("hosting").pick(Hosting::ALL).expect("there are some").0;
        let Some(&one) = self.random.pick(&self.archives) else { return };
        let archives = if self.random.permille(500) { vec![one] } else { self.archives.clone() };
        let body = format!("do.serve = {{ node = {}, state = \"{state}\" }}", names(&archives));
        self.step("serve", &format!("Web servers of archives are {state}."), &body);
    }

    /// The power of an archive or a resuming reader fails at one of its next writes.
    fn power_failure(&mut self, node: (Role, u32)) -> String {
        format!("{{ crash = {{ node = \"{}\", disk = \"{}\" }} }}", name(node), self.disk())
    }

    /// A reader or an archive loses power, and then the nodes lose the records that it needs.
    fn send_away(&mut self) {
        let readers = &self.readers;
        let node = if self.random.permille(600) {
            readers[0]
        } else {
            *self.random.pick(readers).expect("there are some")
        };
        if self.up.remove(&node) == Some(true) {
            let body = format!("do = [{}]", self.power_failure(node));
            self.step("away", &format!("{} loses power, and stays down for a while.", name(node)), &body);
        }
        self.corrupt(node);
        self.away = Some(node);
        if self.random.permille(400) {
            self.rotate();
        } else {
            self.step("wait", "More rounds pass than a server keeps.", "do.wait = { for = \"30s\" }");
            for aggregator in self.aggregators() {
                if self.up[&aggregator] {
                    self.restart(aggregator);
                }
            }
        }
    }

    /// The files of a reader that is down may be damaged, in the one way that the run has for its kind of reader.
    fn corrupt(&mut self, node: (Role, u32)) {
        let kinds: &[_] = if self.archives.contains(&node) {
            &[Corruption::Length, Corruption::Record]
        } else if self.resuming.contains(&node) {
            &[Corruption::PositionDigest, Corruption::PositionRound, Corruption::OlderPosition]
        } else {
            return;
        };
        let what = *self.random.fork("corruption").pick(kinds).expect("there are some");
        if self.random.permille(500) {
            let body = format!("do.corrupt = {{ node = \"{}\", what = \"{what}\" }}", name(node));
            self.step("corrupt", &format!("The files of {} are damaged: {what}.", name(node)), &body);
        }
    }

    /// After a new log has begun, all or some of the operators usually name the end of the old one, as an archive has it.
    pub(super) fn end_logs(&mut self) {
        let archive = self.archives.iter().copied().find(|node| self.away != Some(*node));
        if let Some(archive) = archive.filter(|_| self.operators.is_some() && self.random.permille(700)) {
            let all = self.operators.as_ref().map(Operators::all).unwrap_or_default();
            let only =
                self.random.permille(500).then(|| format!(", operators = {}", names(&self.split(&all)[0])));
            let only = only.unwrap_or_default();
            let body = format!(
                "do = [{{ wait = {{ for = \"5s\" }} }}, {{ end-logs = {{ from = \"{}\"{only} }} }}]",
                name(archive)
            );
            self.step("end-logs", "Operators name the last record of each ended log.", &body);
        }
    }

    /// The last step of a procedure with readers.
    pub(super) fn await_readers(&mut self) {
        if self.readers.is_empty() {
            return;
        }
        if !self.archives.is_empty() {
            let repair = format!("do.serve = {{ node = {}, state = \"sound\" }}", names(&self.archives));
            self.step(
                "serve",
                "The web servers are repaired: rounds continue.",
                &format!("{repair}\n{ROUNDS_CONTINUE}"),
            );
        }
        let body = format!("until.caught-up = {{ node = {}, within = \"10m\" }}", names(&self.readers));
        self.step("caught-up", "Every reader catches up.", &body);
    }
}
