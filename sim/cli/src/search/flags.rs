//! Flags that several commands share.

use clap::Args;
use clap::builder::PossibleValuesParser;
use zipnet_sim_node::defect::Defect;

use crate::sweep::cores;

/// The `--jobs` flag.
#[derive(Debug, Args)]
pub(crate) struct Jobs {
    /// How many runs to execute in parallel [default: one per core].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
}

impl Jobs {
    pub(crate) fn count(&self) -> usize {
        self.jobs.map_or_else(cores, usize::from)
    }
}

/// The names that `--defect` takes.
pub(crate) fn defects() -> PossibleValuesParser {
    PossibleValuesParser::new(Defect::names())
}
