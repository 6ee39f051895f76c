//! Executes one run of a scenario, from the seed to the verdict, on simulated nodes or real processes.
//!
//! A [`Site`](site::Site) provides the nodes. The engine decides what to do and what to check, and draws the same random
//! numbers in the same order on every site. The safety properties are not here: a site runs them, and reports a violation.
//!
//! Start with `execution`, which has [`carry_out`]. A module imports only those below it in this table.
//!
//! | module | job |
//! | --- | --- |
//! | `execution` | the phases of a run, and its result |
//! | `founding` | the first leader, the commands that create a deployment, and its first round |
//! | `final_checks` | the checks after the last step |
//! | `procedure` | the steps in order, with their waits and checks, the operator's delays and mild faults |
//! | `actions` | one function for each verb of `do` |
//! | `select` | the nodes that an argument names, after waiting for a leader if needed |
//! | `run` | the parts of a run, and the polling loop |
//! | `expectations` | `always`, `eventually` and `sometimes` |
//! | `measurements` | counters, and the metrics that have a threshold |
//! | `pauses` | the gaps between rounds, and their bound |
//! | `resignations` | the operators without whom rounds went on |
//! | `conditions` | whether a condition holds, and why not |
//! | `queries` | the questions that conditions and checks share |
//! | `faults`, `workloads` | background faults and traffic |
//! | `processes` | starts, kills and exits, for both steps and faults |
//! | `vacuity` | the items of a scenario that had no effect |
//! | `failure` | why a run ends early, and the text that explains it |
//! | `leftovers` | what a procedure has left behind or half done |
//! | `selectors` | what `server:leader` and the like mean at a moment |
//! | `state` | the current step, and what steps have done |
//! | `cluster` | the site, together with the observed state |
//! | `observed` | the state of the nodes, as they report it |
//! | [`swarm`], [`generate`], [`strike`] | procedures and faults that are drawn from the seed |
//! | [`site`] | the interface to the nodes, and what both backends share |
#![forbid(unsafe_code)]

mod actions;
mod cluster;
mod conditions;
mod execution;
mod expectations;
mod failure;
mod faults;
mod final_checks;
mod founding;
pub mod generate;
#[cfg(test)]
mod layers;
mod leftovers;
mod measurements;
mod observed;
mod pauses;
mod procedure;
mod processes;
mod queries;
mod resignations;
mod run;
mod select;
mod selectors;
pub mod site;
mod state;
pub mod strike;
pub mod swarm;
mod vacuity;
mod workloads;

pub use self::actions::shell::check_commands;
pub use self::execution::{carry_out, resolve};
pub use self::failure::fold_repeats;
pub use self::measurements::lowest_key;
pub use self::select::is_impossible;
