//! A simulated aggregator's history, behind the previous release's trait.

use std::io;
use std::sync::Arc;

use old_core::signatures::history::History;
use old_core::signatures::signed::SignedRecord;
use old_core::types::id::{LogId, PeerId, Round};
use old_link::config::descriptor::history_text;
use old_link::connection::download as old;
use old_link::control::{
    FillPlan as OldFillPlan, SweepReport as OldSweepReport, WantedFile as OldWantedFile,
};
use zipnet_link::config::descriptor::parse_history;
use zipnet_link::connection::download::Chunk;
use zipnet_link::control::{Archive, FillPlan, SweepReport, WantedFile};

use crate::{Old, by_json, by_wire};

impl old_link::control::Archive for Old<Arc<dyn Archive>> {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        Ok(by_wire(&self.0.last()?))
    }

    fn last_if_complete(&self) -> io::Result<Option<(LogId, Round)>> {
        Ok(by_wire(&self.0.last_if_complete()?))
    }

    fn add(&self, records: &[SignedRecord]) -> io::Result<()> {
        self.0.add(&by_wire::<Vec<_>>(&records))
    }

    fn add_history(&self, history: &History) -> io::Result<()> {
        let history = parse_history(&history_text(history)).map_err(io::Error::other)?;
        self.0.add_history(&history)
    }

    fn read(&self, range: &old::Range) -> io::Result<old::Chunk> {
        Ok(match self.0.read(&by_wire(range))? {
            Chunk::Content { bytes, is_last } => old::Chunk::Content { bytes, is_last },
            Chunk::NotFound => old::Chunk::NotFound,
            Chunk::Unavailable => old::Chunk::Unavailable,
        })
    }

    fn sweep(&self) -> io::Result<OldSweepReport> {
        let SweepReport { status, listing, warnings } = self.0.sweep()?;
        Ok(OldSweepReport { status: by_json(&status), listing, warnings })
    }

    fn plan_fill(&self, listing: &[u8], live: Option<(LogId, Round)>) -> io::Result<OldFillPlan> {
        let FillPlan { files, histories } = self.0.plan_fill(listing, by_wire(&live))?;
        Ok(OldFillPlan { files: files.into_iter().map(old_file).collect(), histories })
    }

    fn fill(&self, file: &OldWantedFile, bytes: Vec<u8>, servers: &[PeerId]) -> io::Result<usize> {
        self.0.fill(&current_file(file), bytes, &by_wire::<Vec<_>>(&servers))
    }
}

fn old_file(file: WantedFile) -> OldWantedFile {
    OldWantedFile {
        name: file.name,
        bytes_max: file.bytes_max,
        log: by_wire(&file.log),
        number: file.number,
        params: by_json(&file.params),
        next_log: by_wire(&file.next_log),
        age: file.age,
    }
}

fn current_file(file: &OldWantedFile) -> WantedFile {
    WantedFile {
        name: file.name.clone(),
        bytes_max: file.bytes_max,
        log: by_wire(&file.log),
        number: file.number,
        params: by_json(&file.params),
        next_log: by_wire(&file.next_log),
        age: file.age,
    }
}
