//! The init process of an image: it prepares the system, serves the host's control channel, and runs the node. There is no
//! shell and no login. `docs/reference/attestation.md` lists every input of the host and what confines it.

#![forbid(unsafe_code)]

use std::io::{self, Write as _};

#[cfg(target_os = "linux")]
mod boot;

fn main() {
    #[cfg(target_os = "linux")]
    if std::process::id() == 1 {
        return boot::boot();
    }
    say("this program is the init process of an image, and cannot run elsewhere");
}

/// Writes a line to the console, if there is one.
fn say(line: &str) {
    drop(writeln!(io::stderr(), "zipnet-init: {line}"));
}
