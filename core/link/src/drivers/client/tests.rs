//! The driver of a client without peers, on a machine that can be suspended.

use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join;
use openraft_rt::{AsyncRuntime, Instant as _};
use zipnet_core::checks::Strict;

use super::*;
use crate::config::Build;
use crate::control::{Receipt, control};
use crate::host::lock;
use crate::sample::Offline;

type Runtime = <Offline as Host>::Runtime;
type Instant = <Runtime as AsyncRuntime>::Instant;

const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone)]
struct Laptop {
    started: Instant,
    slept: Arc<Mutex<Duration>>,
    /// In a virtual machine, only the wall clock shows a suspension.
    is_virtual: bool,
}

impl Host for Laptop {
    type Runtime = Runtime;
    type Link = <Offline as Host>::Link;
    type Files = <Offline as Host>::Files;
    type Checks = Strict;

    fn link(&self) -> &Self::Link {
        Offline.link()
    }

    fn files(&self) -> Self::Files {
        None
    }

    fn checks(&self) -> &Strict {
        &Strict
    }

    fn now(&self) -> Time {
        if self.is_virtual { self.awake() } else { self.awake().after(*lock(&self.slept)) }
    }

    fn awake(&self) -> Time {
        Time(0).after(self.started.elapsed())
    }

    fn wall_clock(&self) -> u64 {
        (self.started.elapsed() + *lock(&self.slept)).as_secs()
    }

    fn entropy(&self) -> [u8; 32] {
        Offline.entropy()
    }

    fn observe(&self, _: Event) {}
}

#[test]
fn receipts_tell_a_suspension_from_a_deadline() {
    sleep_for_eight_hours(false);
}

#[test]
fn messages_expire_while_a_virtual_machine_sleeps() {
    sleep_for_eight_hours(true);
}

fn sleep_for_eight_hours(is_virtual: bool) {
    let env = [("ZIPNET_INSTANCE", "acme"), ("DANGER_ZIPNET_TEST", "true")];
    let env = env.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let (config, _) = Config::from_env(Role::Client, &env, Build::CURRENT).unwrap();
    let Part::Client(part) = &config.part else { unreachable!() };
    let (host, (handle, mut controls)) =
        (Laptop { started: Instant::now(), slept: Arc::default(), is_virtual }, control());
    #[expect(clippy::async_yields_async, reason = "a receipt is awaited later")]
    let submit = async |request, within| {
        handle.submit_with(RequestId(request), vec![1], within).await.unwrap().unwrap()
    };
    let publisher = async {
        assert_eq!(settled(submit(1, Some(Duration::from_millis(5))).await).await, (Outcome::Dropped, false));
        let waiting = [submit(2, Some(HOUR)).await, submit(3, Some(9 * HOUR)).await, submit(4, None).await];
        *lock(&host.slept) = 8 * HOUR;
        let later = submit(5, Some(HOUR)).await;
        for receipt in waiting {
            assert_eq!(settled(receipt).now_or_never(), Some((Outcome::Dropped, true)));
        }
        assert_eq!(later.now_or_never(), None);
        handle.stop();
    };
    let client = run(&host, &config, part, &mut controls, Box::new(|_| {}));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    assert_eq!(runtime.block_on(join(client, publisher)).0, Ok(Exit::clean()));
}

async fn settled(mut receipt: Receipt) -> (Outcome, bool) {
    let settled = poll_fn(|context| receipt.poll_settled(context)).await.unwrap();
    (settled.fate.outcome, settled.by_suspension)
}
