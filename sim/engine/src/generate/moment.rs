//! The moment within a round at which an action arrives.
//!
//! A round is open for only a small part of its period, and a wait for rounds ends just after one. Without this draw,
//! few actions would meet an open round.

use super::{Committee, name};

/// What a server logs as each phase of a round begins.
const PHASES: [&str; 4] = ["round-opened", "header-signed", "round-live", "aggregate-applied"];

impl Committee {
    /// Usually waits for a phase of the next round. All servers must be up, and rounds must be going on.
    pub(super) fn await_moment(&mut self) {
        if !self.random.permille(600) {
            return;
        }
        let phase = self.random.pick(&PHASES).expect("there are some");
        let server = name(*self.random.pick(&self.settled_servers).expect("there are some"));
        self.step(
            "moment",
            "The next action arrives in the middle of a round.",
            &format!("until.log-event = {{ node = \"{server}\", event = \"{phase}\", within = \"180s\" }}"),
        );
    }
}
