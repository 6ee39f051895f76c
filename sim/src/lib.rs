//! Driver 1: the production node in a deterministic simulation.
//!
//! A run is a pure function of (scenario, seed, binary). Nothing here knows the protocol better than `zipnet-node`
//! does; this crate supplies the world around it, breaks that world on purpose, and watches. What must hold in every run is
//! judged by `zipnet_reports::properties`.
//!
//! Start at [`world`], or at [`cli`] for what a person sees. From the bottom up:
//!
//! - [`random`]: the only source of chance, forked by name.
//! - [`chance`]: the decisions of a run, which can be recorded, listed and left out.
//! - [`chain`]: the hash chain over everything that happens; how two runs are compared.
//! - [`watch`], [`runtime`]: openraft's runtime on madsim's tasks and virtual time; `panics`: tasks that panic.
//! - [`processor`]: machines that are slow, and clocks that drift.
//! - [`disk`]: files that lose, tear and reorder what was not synced.
//! - [`network`]: connections over links that delay, lose, repeat and are cut.
//! - [`world`]: all of them as the world of one node, and the host that starts and kills it.
//! - `cast`: the nodes of a scenario, and what their processes are told.
//! - `engine`: carries out a scenario, wherever its nodes are; `site`: what it asks of that place.
//! - [`simulated`], `live`: the two places, simulated machines and real processes.
//! - `platforms`: the TDX machines of both, none of which exists.
//! - [`generate`]: procedures that the seed makes up.
//! - [`strike`]: a procedure in which one more thing goes wrong; `swarm`: one in which many do.
//! - `branch`: many futures of one rare moment.
//! - `crash`: a power failure at every moment at which something becomes durable.
//! - `shrink`: the shortest procedure that fails in the same way.
//! - `tuning`: which values nodes have that no operator sets.
//! - `defect`, `adversary`: what is broken on purpose, and who lies.
//! - `heap`: how much memory nodes hold.
//! - `one`: one scenario, one seed, one process, one result line.
//! - `trace`: a run in one file, and its repetition.
//! - `export`, `query`, `explore`: a trace for other tools, many traces at once, and one in the terminal.
//! - `conform`: whether real nodes and the core come to the same records.
//! - `determinism`: whether a run repeated does the same, and where two runs part.
//! - `sweep`: many scenarios over many seeds, and what they add up to.
//! - `init`: a starter scenario and a CI workflow.
//! - `values`, `input`, `output`: what flags name; `terminal`: width, wrapping and colour.
//! - [`cli`], `say`, `doctor`, `about`, `stopwatch`: the command line.
#![forbid(unsafe_code)]

#[cfg(not(madsim))]
compile_error!(
    "zipnet-sim needs the compiler flag `--cfg madsim`, which .cargo/config.toml of this repository sets. It is lost \
     if RUSTFLAGS is set in the environment (unset it), or if cargo is started outside the repository (change into \
     it, or install with `cargo install --locked --path sim` from within)."
);

#[cfg(madsim)]
mod about;
#[cfg(madsim)]
mod adversary;
#[cfg(madsim)]
mod branch;
#[cfg(madsim)]
mod cast;
#[cfg(madsim)]
pub mod chain;
#[cfg(madsim)]
pub mod chance;
#[cfg(madsim)]
pub mod cli;
#[cfg(madsim)]
mod conform;
#[cfg(madsim)]
mod crash;
#[cfg(madsim)]
pub mod defect;
#[cfg(madsim)]
mod determinism;
#[cfg(madsim)]
pub mod disk;
#[cfg(madsim)]
mod doctor;
#[cfg(madsim)]
mod engine;
#[cfg(madsim)]
mod explain;
#[cfg(madsim)]
mod explore;
#[cfg(madsim)]
mod export;
#[cfg(madsim)]
mod failing;
#[cfg(madsim)]
pub mod generate;
#[cfg(madsim)]
mod heap;
#[cfg(madsim)]
mod init;
#[cfg(madsim)]
mod input;
#[cfg(madsim)]
mod live;
#[cfg(madsim)]
pub mod network;
#[cfg(madsim)]
mod one;
#[cfg(madsim)]
mod output;
#[cfg(madsim)]
mod panics;
#[cfg(madsim)]
mod platforms;
#[cfg(madsim)]
pub mod processor;
#[cfg(madsim)]
mod query;
#[cfg(madsim)]
pub mod random;
#[cfg(madsim)]
pub mod runtime;
#[cfg(madsim)]
mod say;
#[cfg(madsim)]
mod shrink;
#[cfg(madsim)]
pub mod simulated;
#[cfg(madsim)]
mod site;
#[cfg(madsim)]
mod stopwatch;
#[cfg(madsim)]
pub mod strike;
#[cfg(madsim)]
mod swarm;
#[cfg(madsim)]
mod sweep;
#[cfg(madsim)]
mod terminal;
#[cfg(madsim)]
mod trace;
#[cfg(madsim)]
mod tuning;
#[cfg(madsim)]
mod values;
#[cfg(madsim)]
pub mod watch;
#[cfg(madsim)]
mod wires;
#[cfg(madsim)]
pub mod world;
