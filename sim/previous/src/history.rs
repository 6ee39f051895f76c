//! A simulated aggregator's history, behind the previous release's trait.

use std::io;
use std::sync::Arc;

use old_core::signatures::history::History;
use old_core::signatures::signed::SignedRecord;
use old_core::types::id::{LogId, Round};
use old_link::config::descriptor::history_text;
use old_link::connection::download as old;
use zipnet_link::config::descriptor::parse_history;
use zipnet_link::connection::download::Chunk;
use zipnet_link::control::Archive;

use crate::{Old, by_wire};

impl old_link::control::Archive for Old<Arc<dyn Archive>> {
    fn last(&self) -> io::Result<Option<(LogId, Round)>> {
        Ok(by_wire(&self.0.last()?))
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
}
