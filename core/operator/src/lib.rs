//! The commands with which operators create, change and control a deployment.
//!
//! They have no I/O of their own, and reach their machine only through [`system`] and [`tools`],
//! so that a simulation can run them.
//!
//! - `deployment`: `zipnet init` and `zipnet deployment`
//! - [`inspect`] and `control`: the commands that ask and control a running node, which they reach through [`node`]
//! - [`descriptor`]: `zipnet descriptor`, and the documents that it signs
//! - [`member`]: the arguments of `zipnet join`, and what it accepts
//! - [`writes`] and the small modules: what these share with the other commands of `zipnet`

#![forbid(unsafe_code)]

mod control;
mod deployment;
pub mod descriptor;
pub mod error;
pub mod file_names;
pub mod folder_version;
pub mod inspect;
pub mod member;
pub mod node;
pub mod parameters;
mod progress;
pub mod secret;
pub mod shell;
pub mod system;
pub mod tools;
pub mod words;
pub mod writes;

use std::collections::BTreeMap;

use self::control::{approve, leave, retire, stop, transfer_leadership, wait};
pub use self::deployment::files::report::{APPLIED, NOTHING_TO_CHANGE};
pub use self::deployment::files::request::check_destination;
pub use self::deployment::rules::draft::{Draft, NodeFiles};
pub use self::deployment::rules::node::{Kind, Node};
pub use self::deployment::rules::request::member_request;
use self::error::Outcome;
use self::system::Host;
use self::tools::Tools;

/// These commands, with their arguments.
#[derive(clap::Subcommand)]
#[command(about = None, long_about = None)]
#[expect(
    missing_docs,
    missing_debug_implementations,
    private_interfaces,
    reason = "callers only parse and run it"
)]
pub enum Command {
    Init(deployment::init::Arguments),
    #[command(subcommand)]
    Deployment(deployment::Command),
    #[command(subcommand)]
    Descriptor(descriptor::commands::Command),
    /// Print a new random secret of 64 hexadecimal digits.
    Keys,
    Status(inspect::status::Arguments),
    Health(inspect::health::Arguments),
    Nodes(inspect::nodes::Arguments),
    Members(inspect::members::Arguments),
    Plan(inspect::plan::Arguments),
    Refuse(control::refuse::Arguments),
    Wait(wait::Arguments),
    Stop(stop::Arguments),
    Leave(leave::Arguments),
    Retire(retire::Arguments),
    TransferLeadership(transfer_leadership::Arguments),
    Approve(approve::Arguments),
}

impl Command {
    /// Runs it on a machine, with these variables.
    pub async fn run(
        &self,
        host: &Host,
        tools: &dyn Tools,
        environment: &BTreeMap<String, String>,
    ) -> Outcome {
        match self {
            Self::Init(arguments) => deployment::init::run(host, arguments, environment),
            Self::Deployment(command) => deployment::run(host, tools, command, environment).await,
            Self::Descriptor(command) => descriptor::commands::run(host, tools, command, environment).await,
            Self::Keys => {
                host.to_stdout(&secret::fresh_secret(host));
                Ok(0)
            }
            Self::Status(arguments) => inspect::status::run(host, tools, arguments).await,
            Self::Health(arguments) => inspect::health::run(host, tools, arguments).await,
            Self::Nodes(arguments) => inspect::nodes::run(host, tools, arguments).await,
            Self::Members(arguments) => inspect::members::run(host, tools, arguments).await,
            Self::Plan(arguments) => inspect::plan::run(host, tools, arguments).await,
            Self::Refuse(arguments) => control::refuse::run(host, tools, arguments).await,
            Self::Wait(arguments) => wait::run(host, tools, arguments).await,
            Self::Stop(arguments) => stop::run(host, tools, arguments).await,
            Self::Leave(arguments) => leave::run(host, tools, arguments).await,
            Self::Retire(arguments) => retire::run(host, tools, arguments).await,
            Self::TransferLeadership(arguments) => transfer_leadership::run(host, tools, arguments).await,
            Self::Approve(arguments) => approve::run(host, tools, arguments).await,
        }
    }
}
