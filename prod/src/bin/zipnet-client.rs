//! The command `zipnet-client`; see [`zipnet_prod::process`].

use std::process::ExitCode;

use zipnet_core::types::id::Role;

fn main() -> ExitCode {
    zipnet_prod::process::main(Role::Client)
}
