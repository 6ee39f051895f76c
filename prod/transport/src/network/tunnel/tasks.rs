//! A runtime for quinn whose tasks end with their owner.
//!
//! quinn keeps a closed connection for three round trips, whose length the peer controls. Without this, ended tunnels would
//! take memory that no limit counts.

use core::pin::Pin;
use std::io;
use std::net::UdpSocket;
use std::sync::Arc;

use quinn::{AsyncTimer, AsyncUdpSocket, Runtime, TokioRuntime};
use tokio_util::sync::{CancellationToken, DropGuard};

#[derive(Debug)]
pub(super) struct Tasks(CancellationToken);

/// Dropping it ends the tasks.
pub(super) type Owner = DropGuard;

impl Tasks {
    pub(super) fn new() -> (Self, Owner) {
        let token = CancellationToken::new();
        (Self(token.clone()), token.drop_guard())
    }
}

impl Runtime for Tasks {
    fn new_timer(&self, at: std::time::Instant) -> Pin<Box<dyn AsyncTimer>> {
        TokioRuntime.new_timer(at)
    }

    fn spawn(&self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        drop(tokio::spawn(self.0.clone().run_until_cancelled_owned(task)));
    }

    fn wrap_udp_socket(&self, socket: UdpSocket) -> io::Result<Arc<dyn AsyncUdpSocket>> {
        TokioRuntime.wrap_udp_socket(socket)
    }

    fn now(&self) -> std::time::Instant {
        TokioRuntime.now()
    }
}
