//! This machine, as the commands of [`zipnet_operator`] see it.

mod disk;
mod nodes;
mod services;

use std::io::{self, IsTerminal as _};
use std::rc::Rc;
use std::sync::LazyLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use zipnet_core::types::time::Time;
use zipnet_operator::system::{Disk, Host, Nodes, Pending, Services, System, Terminal};
use zipnet_process::terminal;

use super::signals;

#[derive(Debug)]
struct ThisMachine;

pub(crate) fn host() -> Host {
    Rc::new(ThisMachine)
}

impl System for ThisMachine {
    fn disk(&self) -> &dyn Disk {
        &disk::FileSystem
    }

    fn services(&self) -> &dyn Services {
        &services::Systemd
    }

    fn nodes(&self) -> &dyn Nodes {
        &nodes::Sockets
    }

    fn now(&self) -> Time {
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        Time::default().after(START.elapsed())
    }

    fn wall_clock(&self) -> u64 {
        milliseconds(SystemTime::now())
    }

    fn sleep(&self, duration: Duration) -> Pending<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }

    fn random(&self) -> [u8; 32] {
        zipnet_transport::system::random()
    }
}

impl Terminal for ThisMachine {
    fn to_stdout(&self, text: &str) {
        terminal::to_stdout(text);
    }

    fn raw_to_stdout(&self, text: &str) {
        terminal::raw_to_stdout(text);
    }

    fn columns(&self) -> Option<u16> {
        console::Term::stdout().size_checked().map(|(_, columns)| columns)
    }

    fn fitted(&self, text: &str) -> String {
        terminal::fitted_to_stdout(text)
    }

    fn to_stderr(&self, text: &str) {
        terminal::to_stderr(text);
    }

    fn can_ask(&self) -> bool {
        io::stdin().is_terminal()
    }

    fn read_answer(&self) -> io::Result<Option<String>> {
        io::stdin().lines().next().transpose()
    }

    fn ignore_interrupts(&self) {
        // The handlers stay installed.
        drop(signals::termination());
    }
}

fn milliseconds(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH).map_or(0, |it| u64::try_from(it.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use zipnet_core::crypto::key::NodeSecret;
    use zipnet_operator::secret::fresh_secret;

    use super::*;

    #[test]
    fn fresh_secrets_are_long_and_differ() {
        let (one, other) = (fresh_secret(&host()), fresh_secret(&host()));
        assert_ne!(one, other);
        assert_eq!(one.len(), 65);
        assert!(!NodeSecret::is_short(one.trim()));
    }
}
