//! The command `zipnet-tdx`; see [`zipnet_prod::tdx`].

use std::process::ExitCode;

fn main() -> ExitCode {
    zipnet_prod::tdx::main()
}
