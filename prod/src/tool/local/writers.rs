//! The demo messages of `zipnet local`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_core::params::RoundParams;

use crate::admin::{self, PENDING, Published};
use crate::tool::node::order_with;

/// Which clients publish in a round. The others send cover traffic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Writers {
    None,
    /// One client, because two could draw the same slot.
    InTurn,
    /// For the coded layout, which delivers concurrent messages.
    All,
}

impl Writers {
    /// Whether a message will be broadcast. Clients refuse one that is too long.
    pub(super) fn will_publish(self, params: &RoundParams) -> bool {
        self != Self::None && message(1, "client-1").len() <= params.payload_bytes()
    }

    /// Publishes through these clients, given by name and state folder. Never returns.
    pub(super) async fn publish(self, clients: &[(String, PathBuf)], period: Duration) {
        for number in 1..=u64::MAX {
            for (name, folder) in clients.iter().filter(|_| self != Self::None) {
                // A client that is not ready yet keeps the message.
                match order_with(folder, "/publish", message(number, name).into_bytes()).await {
                    Ok(Ok(queued)) if self == Self::InTurn => {
                        wait_for_outcome(folder, &format!("/publish/{}", queued["request"]), period).await;
                    }
                    Ok(Err(_)) | Err(_) if self == Self::InTurn => tokio::time::sleep(period).await,
                    Ok(_) | Err(_) => {}
                }
            }
            if self != Self::InTurn {
                tokio::time::sleep(period).await;
            }
        }
    }
}

impl fmt::Display for Writers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::None => "the clients send only cover traffic",
            Self::InTurn => "the clients take turns to publish",
            Self::All => "each client publishes in every round",
        })
    }
}

fn message(number: u64, client: &str) -> String {
    format!("hello number {number} of {client}")
}

/// Waits until the message at this path can go into no further round.
async fn wait_for_outcome(folder: &Path, path: &str, period: Duration) {
    loop {
        let Ok(answer) = admin::ask(folder, path, None).await else {
            // A client that is too busy to answer may still hold the message.
            tokio::time::sleep(period).await;
            continue;
        };
        // A request that the client no longer knows has had its outcome.
        if !serde_json::from_str::<Published>(&answer.body).is_ok_and(|it| it.outcome == PENDING) {
            return;
        }
    }
}
