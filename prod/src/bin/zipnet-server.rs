//! The command `zipnet-server`; see [`zipnet_process::process`].

use std::process::ExitCode;

use zipnet_core::types::id::Role;

fn main() -> ExitCode {
    zipnet_process::process::main(Role::Server)
}
