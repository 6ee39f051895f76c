//! The threads and source addresses of the clients that run in this process.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::runtime::{Handle, Runtime};
use zipnet_operator::error::{CliError, Context as _};

/// The source address of the first client.
const FIRST_SOURCE: Ipv4Addr = Ipv4Addr::new(127, 1, 0, 1);

/// A separate runtime, so that thousands of runnable clients do not delay the tasks that read the nodes' logs.
/// Dropping it ends its tasks.
pub(super) struct Workers(Option<Runtime>);

impl Workers {
    pub(super) fn new() -> Result<Self, CliError> {
        let runtime = Runtime::new().context("failed to start threads")?;
        Ok(Self(Some(runtime)))
    }

    pub(super) fn handle(&self) -> &Handle {
        self.0.as_ref().expect("only shutting down takes it").handle()
    }

    /// Ends the tasks, and waits until their sockets are closed.
    pub(super) async fn stop(mut self) {
        let runtime = self.0.take();
        tokio::task::spawn_blocking(move || drop(runtime)).await.unwrap_or_default();
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Calls `bind` with a loopback address that no other client has, because nodes limit connections per address. Falls
/// back to 127.0.0.1 on systems that have no other.
pub(super) fn bind_client<T>(
    client: usize,
    bind: impl Fn(SocketAddr) -> io::Result<T>,
) -> Result<T, CliError> {
    let offset = u32::from(u16::try_from(client).map_err(|_| "there are too many clients")?);
    match bind((Ipv4Addr::from_bits(FIRST_SOURCE.to_bits() + offset), 0).into()) {
        Err(reason) if reason.kind() == io::ErrorKind::AddrNotAvailable => {
            bind((Ipv4Addr::LOCALHOST, 0).into())
        }
        bound => bound,
    }
    .with_context(|| format!("failed to open the socket of client {client}"))
}
