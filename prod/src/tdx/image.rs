//! `zipnet-tdx image`: builds guest images from source, and boots them in a virtual machine.

use zipnet_operator::error::Outcome;

mod boot;
mod build;

/// Build and boot TDX guest images, which contain a node and firmware that boots only that node.
#[derive(clap::Subcommand)]
pub(super) enum Command {
    Build(build::Arguments),
    Boot(boot::Arguments),
}

pub(super) fn run(command: &Command) -> Outcome {
    match command {
        Command::Build(arguments) => build::run(arguments),
        Command::Boot(arguments) => boot::run(arguments),
    }
}
