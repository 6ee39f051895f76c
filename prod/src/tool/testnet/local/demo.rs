//! The demo messages of `zipnet local`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures_util::future::join_all;
use zipnet_core::layout::params::RoundParams;
use zipnet_process::admin::{self, PENDING, Published};

use crate::tool::node;

/// What the clients of a local instance send.
#[derive(Clone, Copy)]
pub(super) struct Demo {
    pub(super) period: Duration,
    pub(super) is_silent: bool,
    /// Whether a person writes on the page. More demo messages would crowd that person's out, or collide with them.
    pub(super) has_page: bool,
}

impl Demo {
    /// Whether a first message is sent. Clients refuse one that is too long.
    pub(super) fn expects_message(self, params: &RoundParams) -> bool {
        !self.is_silent && message(1, "client-1").len() <= params.payload_bytes()
    }

    /// Publishes through these clients, given by name and state folder. Never returns.
    ///
    /// The first message has a round to itself, so that it cannot collide. After that, every client publishes one message
    /// after another, unless there is a page.
    pub(super) async fn publish(self, clients: &[(String, PathBuf)]) {
        if let Some((name, folder)) = clients.first().filter(|_| !self.is_silent) {
            while !self.offer(folder, message(1, name)).await {}
        }
        if self.is_silent || self.has_page {
            return std::future::pending().await;
        }
        let chat = async |(name, folder): &(String, PathBuf)| {
            for number in 2..=u64::MAX {
                self.offer(folder, message(number, name)).await;
            }
        };
        join_all(clients.iter().map(chat)).await;
    }

    /// Whether the message has landed. A failure takes a period, so that a caller does not spin.
    async fn offer(self, folder: &Path, message: String) -> bool {
        let has_landed = lands(folder, message, self.period).await;
        if !has_landed {
            tokio::time::sleep(self.period).await;
        }
        has_landed
    }
}

fn message(number: u64, client: &str) -> String {
    format!("hello number {number} of {client}")
}

/// Publishes a message, and waits until it can go into no further round.
async fn lands(folder: &Path, message: String, period: Duration) -> bool {
    let Ok(Ok(queued)) = node::local(folder).order_with("/publish", message.into_bytes()).await else {
        return false;
    };
    let path = format!("/publish/{}", queued["request"]);
    loop {
        match admin::ask(folder, &path, None)
            .await
            .map(|answer| serde_json::from_str::<Published>(&answer.body))
        {
            // The client holds each request open for a while, so this does not spin.
            Ok(Ok(published)) if published.outcome == PENDING => {}
            Ok(published) => return published.is_ok_and(|published| published.outcome == "landed"),
            // A client that is too busy to answer may still hold the message.
            Err(_) => tokio::time::sleep(period).await,
        }
    }
}
