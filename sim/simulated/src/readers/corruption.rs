//! Damages what a stopped reader has stored: its position, or a record in its archive.

use zipnet_core::types::id::Round;
use zipnet_node::world::Disk as _;
use zipnet_properties::Seen;
use zipnet_properties::reading::Read;
use zipnet_reader::Position;
use zipnet_scenarios_format::words::Corruption;
use zipnet_sim_engine::site::Processes as _;
use zipnet_sim_engine::site::cast::{NodeId, instance_of};
use zipnet_sim_engine::site::{Refusal, Site as _};
use zipnet_sim_world::util::lock;

use super::POSITION_FILE;
use crate::machines::Machines;
use crate::verification;

/// How many rounds an edit takes a position back. That is more than a server keeps.
const REWIND: u8 = 12;

impl Machines {
    /// Returns whether the node had stored anything to damage.
    pub(crate) fn corrupt_files(&self, node: NodeId, what: Corruption) -> Result<bool, Refusal> {
        if self.is_up(node) {
            return Err(Refusal(format!("{} is running", self.cast.name(node))));
        }
        match what {
            Corruption::Length | Corruption::Record => self.corrupt_archive(node, what),
            Corruption::PositionDigest | Corruption::PositionRound | Corruption::OlderPosition => {
                self.corrupt_position(node, what)
            }
        }
    }

    fn corrupt_archive(&self, node: NodeId, what: Corruption) -> Result<bool, Refusal> {
        let (archive, params) = (self.archive(node)?, self.get(node).build.params);
        let Some(name) = archive.corrupt(what) else { return Ok(false) };
        self.show(node, &Read::Edited(None));
        if !verification::finds_damage(archive, &instance_of(self.cast.deployment(node)), params, &name) {
            self.show(node, &Read::Mishandles("has a damaged file, which its verification does not name"));
        }
        Ok(true)
    }

    fn corrupt_position(&self, node: NodeId, what: Corruption) -> Result<bool, Refusal> {
        if !self.cast.resumes(node) {
            return Err(Refusal(format!("{} is not in `resuming`", self.cast.name(node))));
        }
        let machine = self.get(node);
        let Some(position) = edited(&mut lock(&machine.progress).history, what) else { return Ok(false) };
        let written = machine.host.platter().mount().write(POSITION_FILE, &format!("{position}\n"));
        written.map_err(|error| Refusal(format!("the position cannot be written: {error}")))?;
        self.show(node, &Read::Edited(Some(position.parts().2)));
        Ok(true)
    }

    fn show(&self, node: NodeId, read: &Read<'_>) {
        self.collector.look(node, self.now(), Seen::Read(read));
    }
}

/// The position that takes the place of the last one.
fn edited(history: &mut Vec<Position>, what: Corruption) -> Option<Position> {
    if what == Corruption::OlderPosition {
        history.truncate(history.len().saturating_sub(REWIND.into()).max(1));
    }
    let (log, mut round, mut digest) = history.last()?.parts();
    match what {
        Corruption::PositionDigest => digest.0[0] ^= 1,
        Corruption::PositionRound => round = Round(round.0.saturating_sub(REWIND.into()).max(1)),
        Corruption::OlderPosition | Corruption::Length | Corruption::Record => {}
    }
    Some(Position::new(log, round, digest))
}
