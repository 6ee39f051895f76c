//! The addresses and the CPU time that concurrent tests share.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// The loopback address of this test process. No other process has it, because it contains the process id.
pub(crate) fn own_host() -> Ipv4Addr {
    // Process ids have at most 22 bits.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    Ipv4Addr::new(127, 64 | high, middle, low)
}

/// An address for UDP or TCP that no other test gets, even while nothing listens there.
///
/// Its port is below 32768, where the range begins from which Linux picks ports.
pub(crate) fn reserved_address() -> SocketAddr {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(5_000);
    // Only a service that listens on all addresses can hold the port. The probe uses another address, because a process
    // that is being spawned keeps a copy of every socket for a moment.
    let [_, high, middle, low] = own_host().octets();
    let probe = Ipv4Addr::new(127, 128 | high, middle, low);
    loop {
        let port = NEXT_PORT.fetch_add(1, Ordering::Relaxed);
        assert!(port < 32_768, "no port is left on {probe}");
        if UdpSocket::bind((probe, port)).is_ok() && TcpListener::bind((probe, port)).is_ok() {
            return SocketAddr::from((own_host(), port));
        }
    }
}

/// Held by a test that saturates the CPU, or that checks a tight time limit. Such tests run one at a time.
pub(crate) fn cpu_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// How long `action` takes, without the time by which the machine is late in waking a sleeping thread.
pub(crate) fn time_without_stalls(action: impl FnOnce()) -> Duration {
    const TICK: Duration = Duration::from_millis(10);
    let (running, ended) = mpsc::channel::<()>();
    let clock = thread::spawn(move || {
        let mut time = Duration::ZERO;
        while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
            time += TICK;
        }
        time
    });
    action();
    drop(running);
    clock.join().unwrap()
}

/// Runs the cases of a test at the same time, so that their waits overlap.
pub(crate) fn concurrently<T: Send>(cases: impl IntoIterator<Item = T>, check: impl Fn(T) + Sync) {
    let check = &check;
    thread::scope(|scope| {
        for case in cases {
            scope.spawn(move || check(case));
        }
    });
}
