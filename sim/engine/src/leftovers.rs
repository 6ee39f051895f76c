//! Finds what a procedure has left behind or half done. The final checks and the explanation of a failure both use it.
//!
//! | module | what it finds |
//! | --- | --- |
//! | `unfinished` | nodes that were left down or not restarted, and commands that were not completed or withdrawn |
//! | `inconsistencies` | faulty machines, shared identities, outdated statements and suspicious settings |
//! | `lost_logs` | logs with rounds that the servers have replaced |
//! | `usage` | settings, lists and binaries that differ between nodes |
//! | `omissions` | `missing_edits` that the simulator has made, `missing_clean_up`, the `weakening` of a setting, and more |

pub(crate) use self::inconsistencies::{ignored_settings, inconsistencies};
pub(crate) use self::lost_logs::lost_logs;
pub(crate) use self::missing_edits::preset_newcomers;
pub(crate) use self::note::Note;
pub(crate) use self::omissions::omissions;
pub(crate) use self::survey::Survey;
pub(crate) use self::unfinished::{open_partitions, unfinished};
pub(crate) use self::usage::{explain_usage, half_done_changes};

mod inconsistencies;
mod lost_logs;
mod missing_clean_up;
mod missing_edits;
mod note;
mod omissions;
mod survey;
mod unfinished;
mod usage;
mod weakening;
