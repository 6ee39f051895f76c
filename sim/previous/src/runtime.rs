//! The simulated tasks and timers, behind the traits of the previous release's openraft.

use core::ops::{Add, AddAssign, Sub, SubAssign};
use core::time::Duration;
use std::io;
use std::sync::RwLockReadGuard;

use old_rt::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use old_rt::{AsyncRuntime, Instant};
use openraft_rt::AsyncRuntime as _;
use openraft_rt::watch::{Watch as _, WatchReceiver as _, WatchSender as _};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::runtime::{Elapsed, SimInstant, SimRuntime, Sleep, Timeout};
use zipnet_sim_world::watch::{Receiver, Sender, SimWatch};

use crate::Old;

impl AsyncRuntime for Old<SimRuntime> {
    type JoinError = madsim::task::JoinError;
    type JoinHandle<T: Send + 'static> = madsim::task::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = Old<SimInstant>;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + Send> = Timeout<T>;
    type ThreadLocalRng = Random;
    type Mpsc = old_rt_tokio::TokioMpsc;
    type Watch = Old<SimWatch>;
    type Oneshot = old_rt_tokio::TokioOneshot;
    type Mutex<T: Send + 'static> = old_rt_tokio::TokioMutex<T>;

    fn spawn<T: Future<Output: Send + 'static> + Send + 'static>(future: T) -> Self::JoinHandle<T::Output> {
        SimRuntime::spawn(future)
    }

    fn sleep(duration: Duration) -> Sleep {
        SimRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Sleep {
        SimRuntime::sleep_until(deadline.0)
    }

    fn timeout<R, F: Future<Output = R> + Send>(duration: Duration, future: F) -> Timeout<F> {
        SimRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + Send>(deadline: Self::Instant, future: F) -> Timeout<F> {
        SimRuntime::timeout_at(deadline.0, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        SimRuntime::is_panic(error)
    }

    fn thread_rng() -> Random {
        SimRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(SimRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }

    async fn spawn_blocking<F: FnOnce() -> T + Send + 'static, T: Send + 'static>(
        function: F,
    ) -> io::Result<T> {
        SimRuntime::spawn_blocking(function).await
    }
}

impl Instant for Old<SimInstant> {
    fn now() -> Self {
        Self(openraft_rt::Instant::now())
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        openraft_rt::Instant::checked_add(&self.0, duration).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        openraft_rt::Instant::checked_sub(&self.0, duration).map(Self)
    }
}

impl Add<Duration> for Old<SimInstant> {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl Sub<Duration> for Old<SimInstant> {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl Sub for Old<SimInstant> {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.0 - earlier.0
    }
}

impl AddAssign<Duration> for Old<SimInstant> {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl SubAssign<Duration> for Old<SimInstant> {
    fn sub_assign(&mut self, duration: Duration) {
        self.0 -= duration;
    }
}

impl Watch for Old<SimWatch> {
    type Sender<T: Send + Sync> = Old<Sender<T>>;
    type Receiver<T: Send + Sync> = Old<Receiver<T>>;
    type Ref<'a, T: Send + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: Send + Sync>(init: T) -> (Self::Sender<T>, Self::Receiver<T>) {
        let (sender, receiver) = SimWatch::channel(init);
        (Old(sender), Old(receiver))
    }
}

impl<T: Send + Sync> WatchSender<Old<SimWatch>, T> for Old<Sender<T>> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.0.send(value).map_err(|error| SendError(error.0))
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.0.send_if_modified(modify)
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.borrow_watched()
    }

    fn subscribe(&self) -> Old<Receiver<T>> {
        Old(self.0.subscribe())
    }
}

impl<T: Send + Sync> WatchReceiver<Old<SimWatch>, T> for Old<Receiver<T>> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        self.0.changed().await.map_err(|_| RecvError(()))
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.borrow_watched()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        self.0.borrow_and_update()
    }
}
