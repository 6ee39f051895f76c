//! Readers and archives that are away during other actions, and web servers that fail.

use zipnet_scenarios_format::words::{Hosting, Word as _};

use super::{Committee, name, names};

impl Committee {
    /// Follows each action. After the last one, no reader stays away.
    pub(super) fn disturb_readers(&mut self, is_last: bool) {
        if self.readers.is_empty() {
            return;
        }
        if self.away.is_none() && self.random.permille(400) {
            self.send_away();
        }
        if let Some(node) = self.away.take_if(|_| is_last || self.random.permille(400)) {
            if let Some(&archive) = self.random.pick(&self.archives) {
                let (archive, state) =
                    (name(archive), self.random.pick(Hosting::ALL).expect("there are some").0);
                let body = format!("do.serve = {{ node = \"{archive}\", state = \"{state}\" }}");
                self.step("serve", &format!("The web server of {archive} is {state}."), &body);
            }
            self.up.insert(node, true);
            self.pausing(
                "resume",
                &format!("{} resumes.", name(node)),
                &format!("{{ {} }}", self.starts(node, "")),
            );
        }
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
            let body = format!("do.crash = {{ node = \"{}\", disk = \"{}\" }}", name(node), self.disk());
            self.step("away", &format!("{} loses power, and stays down for a while.", name(node)), &body);
        }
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

    /// After a new log has begun, the operators usually name the end of the old one, as an archive has it.
    pub(super) fn end_logs(&mut self) {
        let archive = self.archives.iter().copied().find(|node| self.away != Some(*node));
        if let Some(archive) = archive.filter(|_| self.operators.is_some() && self.random.permille(700)) {
            let body = format!(
                "do = [{{ wait = {{ for = \"5s\" }} }}, {{ end-logs = {{ from = \"{}\" }} }}]",
                name(archive)
            );
            self.step("end-logs", "The operators name the last record of each ended log.", &body);
        }
    }

    /// The last step of a procedure with readers.
    pub(super) fn await_readers(&mut self) {
        if self.readers.is_empty() {
            return;
        }
        if !self.archives.is_empty() {
            let body = format!("do.serve = {{ node = {}, state = \"sound\" }}", names(&self.archives));
            self.step("serve", "The web servers are repaired.", &body);
        }
        let body = format!("until.caught-up = {{ node = {}, within = \"10m\" }}", names(&self.readers));
        self.step("caught-up", "Every reader catches up.", &body);
    }
}
