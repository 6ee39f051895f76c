//! `/counts`: the messages by kind, timers and syncs of this process since the first such request.
//!
//! Only the admin socket serves it, because a client's timers can show whether it has a message.

use std::collections::BTreeMap;
use std::sync::{LazyLock, Mutex, MutexGuard, PoisonError};

use axum::response::Response;
use zipnet_node::kinds::Kinds;
use zipnet_transport::activity::{self, Activity};

use crate::observation::json;

#[derive(Default)]
struct Counts {
    kinds: Kinds,
    timers: u64,
    syncs: u64,
}

fn counts() -> MutexGuard<'static, Counts> {
    static COUNTS: LazyLock<Mutex<Counts>> = LazyLock::new(Mutex::default);
    COUNTS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn count(activity: Activity<'_>) {
    match activity {
        Activity::Sent(channel, message) => _ = counts().kinds.count(channel, message),
        Activity::TimerSet => counts().timers += 1,
        Activity::Synced => counts().syncs += 1,
    }
}

pub(super) async fn page() -> Response {
    activity::observe(count);
    let Counts { kinds, timers, syncs } = &*counts();
    let sent = kinds.sent().into_iter().map(|(kind, count)| (format!("sent {kind}"), count));
    let others = [("timers set".to_owned(), *timers), ("syncs".to_owned(), *syncs)];
    json(&BTreeMap::from_iter(sent.chain(others)))
}
