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

mod about;
mod adversary;
mod branch;
mod cast;
pub mod chain;
pub mod chance;
pub mod cli;
mod conform;
mod crash;
pub mod defect;
mod determinism;
pub mod disk;
mod doctor;
mod engine;
mod explain;
mod explore;
mod export;
mod failing;
pub mod generate;
mod heap;
mod init;
mod input;
mod live;
pub mod network;
mod one;
mod output;
mod panics;
mod platforms;
pub mod processor;
mod query;
pub mod random;
pub mod runtime;
mod say;
mod shrink;
pub mod simulated;
mod site;
mod stopwatch;
pub mod strike;
mod swarm;
mod sweep;
mod terminal;
mod trace;
mod tuning;
mod values;
pub mod watch;
mod wires;
pub mod world;
