//! The archive in which a simulated aggregator keeps its history.

use std::io;
use std::sync::Arc;

use zipnet_core::signatures::history::History;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};
use zipnet_core::types::time::Time;
use zipnet_link::config::{Config, Part};
use zipnet_link::connection::download::{Chunk, Range};
use zipnet_link::control::{Archive, FillPlan, SweepReport, WantedFile};
use zipnet_node::world::World as _;
use zipnet_properties::Seen;
use zipnet_properties::reading::Read;
use zipnet_reader::{NodeArchive, Retention, Store};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_world::SimWorld;
use zipnet_sim_world::chain::View;
use zipnet_sim_world::runtime::now;

use crate::archive::Folder;
use crate::collector::Collector;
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
        let collector = self.collector.clone();
        let all = Vec::from_iter(self.machines.iter().filter_map(|machine| machine.history.clone()));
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
            Some(Arc::new(SimulatedHistory { archive, node, collector, all, serves_whole_files: is_outside }))
        }
    }
}

#[derive(Debug)]
struct SimulatedHistory {
    archive: NodeArchive,
    node: NodeId,
    collector: Collector,
    /// The folders of all aggregators.
    all: Vec<crate::archive::Archive>,
    /// The size of a file shows its messages, which are public, and a run that is compared with a silent one must not depend
    /// on them. Each file is then served in one chunk.
    serves_whole_files: bool,
}

impl SimulatedHistory {
    /// The date of the copy of a file that will expire last.
    fn latest_date(&self, file: &WantedFile) -> Option<Time> {
        self.all.iter().filter_map(|folder| folder.written_at(file.log, file.number)).max()
    }
}

impl Archive for SimulatedHistory {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        self.archive.last()
    }

    fn last_if_complete(&self) -> io::Result<Option<(LogId, Round)>> {
        self.archive.last_if_complete()
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        self.archive.add(records)
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        self.archive.add_history(history)
    }

    fn sweep(&self) -> io::Result<SweepReport> {
        self.archive.sweep()
    }

    fn plan_fill(&self, listing: &[u8], live: Option<(LogId, Round)>) -> io::Result<FillPlan> {
        self.archive.plan_fill(listing, live)
    }

    fn fill(&self, wanted: &WantedFile, bytes: Vec<u8>, servers: &[PeerId]) -> io::Result<usize> {
        let before = self.latest_date(wanted);
        let added = self.archive.fill(wanted, bytes, servers);
        if before.is_some() && self.latest_date(wanted) > before {
            let mistake =
                Read::Mishandles("keeps fetched records for longer than the aggregator that had them");
            self.collector.look(self.node, now(), Seen::Read(&mistake));
        }
        added
    }

    fn read(&self, range: &Range) -> io::Result<Chunk> {
        let len = if self.serves_whole_files { u32::MAX } else { range.len };
        self.archive.read(&Range { len, ..range.clone() })
    }
}
