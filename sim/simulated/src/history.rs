//! The archive in which a simulated aggregator keeps its history.

use std::io;
use std::sync::Arc;

use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::{Archive, FillPlan, SweepReport, WantedFile};
use zipnet_node::config::{Config, Part};
use zipnet_node::world::World as _;
use zipnet_properties::Seen;
use zipnet_properties::reading::Read;
use zipnet_reader::{NodeArchive, Retention, Store};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::chain::View;
use zipnet_sim_world::runtime::now;

use crate::archive::Folder;
use crate::machines::Machines;

impl Machines {
    /// Has the properties compare the histories and the members with the true records.
    pub(super) fn show_histories(&self) {
        for (node, machine) in self.machines.iter().enumerate() {
            if let Some(history) = &machine.history {
                let held = history.records(&machine.build.params);
                self.collector.look(node, now(), Seen::Read(&Read::HistoryHolds(&held)));
            } else if self.is_member(node) {
                self.collector.look(node, now(), Seen::Read(&Read::MemberEnds));
            }
        }
    }

    /// Makes the archive of a process that is about to start, if its settings ask for one.
    pub(super) fn history(
        &self,
        node: NodeId,
    ) -> impl FnOnce(&SimWorld, &Config) -> Option<Arc<dyn Archive>> + use<> {
        let (folder, rounds) = (self.get(node).history.clone(), self.sizes.retention.rounds);
        let is_outside = self.simulation.recorder().view() == View::Outside;
        move |world, config| {
            let Part::Aggregator(part) = &config.part else { return None };
            let (retention, archive) = (Retention { age: Some(part.history?), rounds }, folder?);
            let (files, disk) =
                (Box::new(Folder { archive: archive.clone(), disk: None }), world.disk().clone());
            let open = move || {
                Ok(Box::new(Folder { archive: archive.clone(), disk: Some(disk.clone()) }) as Box<dyn Store>)
            };
            let archive =
                NodeArchive::new(files, open, (config.instance.name(), config.build.params), retention);
            Some(if is_outside { Arc::new(WholeFiles(archive)) } else { Arc::new(archive) })
        }
    }
}

/// Serves each file in one chunk. The size of a file shows its messages, which are public, and a run that is compared with a
/// silent one must not depend on them.
#[derive(Debug)]
struct WholeFiles(NodeArchive);

impl Archive for WholeFiles {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        self.0.last()
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        self.0.add(records)
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        self.0.add_history(history)
    }

    fn sweep(&self) -> io::Result<SweepReport> {
        self.0.sweep()
    }

    fn plan_fill(&self, listing: &[u8], live: Option<(LogId, Round)>) -> io::Result<FillPlan> {
        self.0.plan_fill(listing, live)
    }

    fn fill(&self, wanted: &WantedFile, bytes: Vec<u8>, servers: &[PeerId]) -> io::Result<usize> {
        self.0.fill(wanted, bytes, servers)
    }

    fn read(&self, range: &Range) -> io::Result<Chunk> {
        self.0.read(&Range { len: u32::MAX, ..range.clone() })
    }
}
