//! Implements openraft's async runtime on madsim, using only madsim's tasks and virtual time.

use core::cell::{Cell, RefCell};
use core::fmt;
use core::future::{Future, pending};
use core::ops::{Add, AddAssign, Sub, SubAssign};
use core::pin::Pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::BTreeMap;
use std::io;

use madsim::runtime::Runtime;
use madsim::time::TimeHandle;
use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioMpsc, TokioMutex, TokioOneshot};
use zipnet_core::types::time::Time;

use crate::chain::{Kind, NodeIndex, Recorder};
use crate::disk::DiskImage;
use crate::panics;
use crate::processor::Processor;
use crate::random::Random;
use crate::watch::SimWatch;

/// The runtime of a simulated node.
///
/// The functions of [`AsyncRuntime`] have no receiver: which node they act for follows from the task that calls them.
/// [`enrol`] registers a node's context.
pub struct SimRuntime {
    runtime: Runtime,
}

impl SimRuntime {
    /// An empty simulation. A thread can run several in sequence, but not at once; two in one process share
    /// madsim's counters, so comparing chains requires a separate process for each.
    #[must_use]
    pub fn for_seed(seed: u64) -> Self {
        LOCALS.take();
        TIME.take();
        let scheduler = Random::new(seed).fork("scheduler").bits();
        Self { runtime: Runtime::with_seed_and_config(scheduler, madsim::Config::default()) }
    }
}

impl fmt::Debug for SimRuntime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimRuntime")
    }
}

/// The context that the tasks of one node share.
#[derive(Debug)]
pub struct Local {
    /// The node.
    pub node: NodeIndex,
    /// Where its timers are recorded.
    pub recorder: Recorder,
    /// The random number generator for openraft.
    pub random: Random,
    /// Where its blocking work happens.
    pub platter: DiskImage,
    /// What its tasks run on.
    pub processor: Processor,
}

thread_local! {
    /// By madsim's id of the node. A simulation is one thread.
    static LOCALS: RefCell<BTreeMap<madsim::task::NodeId, Local>> = const { RefCell::new(BTreeMap::new()) };
    /// The clock of the running simulation. Asking madsim for it takes four atomic operations.
    static TIME: RefCell<Option<TimeHandle>> = const { RefCell::new(None) };
    /// How many more tasks are spawned before the finished ones are released.
    static SPAWNS_LEFT: Cell<usize> = const { Cell::new(0) };
}

/// The fewest spawns between two releases. The finished tasks of that time take about 160 KiB.
const SPAWNS_MIN: usize = 1_024;

/// madsim keeps an allocation for each finished task of a node until the node is killed or its tasks are counted.
/// Counting visits every running task, so it waits for as many spawns. It has no effect on the schedule.
fn release_finished_tasks() {
    let count = || madsim::runtime::Handle::current().metrics().num_tasks().max(SPAWNS_MIN);
    SPAWNS_LEFT.set(SPAWNS_LEFT.get().checked_sub(1).unwrap_or_else(count));
}

/// Registers the context of a madsim node. It persists across restarts.
pub fn enrol(id: madsim::task::NodeId, local: Local) {
    LOCALS.with_borrow_mut(|locals| locals.insert(id, local));
}

/// The context of the node whose task is running; `None` in the simulator's own tasks.
fn with_local<T>(act: impl FnOnce(&mut Local) -> T) -> Option<T> {
    let id = madsim::plugin::node();
    LOCALS.with_borrow_mut(|locals| locals.get_mut(&id).map(act))
}

/// The node whose task is running.
pub fn current_node() -> Option<NodeIndex> {
    with_local(|local| local.node)
}

/// A count that rises with every event and timer of the run. Zero in the simulator's own tasks.
pub(crate) fn activity() -> u64 {
    with_local(|local| local.recorder.events() + local.recorder.timers()).unwrap_or(0)
}

/// The processor of the node whose task is running.
fn processor() -> Option<Processor> {
    with_local(|local| local.processor.clone())
}

/// Virtual time since the simulation began.
///
/// # Panics
/// Outside a simulation.
#[must_use]
pub fn now() -> Time {
    let elapsed = TIME.with_borrow(|time| time.as_ref().map(TimeHandle::elapsed));
    Time(nanos(elapsed.unwrap_or_else(|| TimeHandle::current().elapsed())))
}

/// Whether a simulation is under way in this thread.
pub(crate) fn is_running() -> bool {
    madsim::runtime::Handle::try_current().is_ok()
}

impl AsyncRuntime for SimRuntime {
    type JoinError = madsim::task::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = madsim::task::JoinHandle<T>;
    type Sleep = Sleep;
    type Instant = SimInstant;
    type TimeoutError = Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = Timeout<T>;
    type ThreadLocalRng = Random;
    type Mpsc = TokioMpsc;
    type Watch = SimWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // With its type erased, madsim's task code is compiled once per output type instead of once per future.
        let future: Pin<Box<dyn Future<Output = T::Output> + Send>> = Box::pin(future);
        if let Some(processor) = processor() {
            release_finished_tasks();
            madsim::task::spawn(processor.runs(panics::contained(future)))
        } else {
            madsim::task::spawn(future)
        }
    }

    fn sleep(duration: Duration) -> Sleep {
        Sleep::after(duration)
    }

    fn sleep_until(deadline: SimInstant) -> Sleep {
        Sleep::after(deadline - <SimInstant as openraft_rt::Instant>::now())
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep(duration) }
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: SimInstant, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Self::sleep_until(deadline) }
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> Random {
        // The generator is returned by value, so each caller gets a different child.
        with_local(|local| Random::new(local.random.bits())).unwrap_or_else(|| Random::new(0))
    }

    fn new(_threads: usize) -> Self {
        Self::for_seed(0)
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        let output = self.runtime.block_on(async {
            TIME.set(Some(TimeHandle::current()));
            future.await
        });
        TIME.take();
        output
    }

    /// Runs the function inline, after the time that the disk takes. If the power failed meanwhile, the caller is
    /// gone: it never resumes, and so cannot acknowledge a write that did not happen.
    async fn spawn_blocking<F, T>(function: F) -> Result<T, io::Error>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        let delay = with_local(|local| local.platter.delay());
        Sleep::by(None, delay.unwrap_or_default()).await;
        let disk = with_local(|local| local.platter.clone());
        if disk.as_ref().is_some_and(DiskImage::is_off) {
            pending::<()>().await;
        }
        let result = function();
        if disk.as_ref().is_some_and(DiskImage::is_off) {
            pending::<()>().await;
        }
        Ok(result)
    }
}

/// Waits in virtual time, at least one millisecond as tokio does.
///
/// madsim's future of this name adds a timer at every poll and removes none; this one adds one for each task that it
/// is polled from.
#[derive(Debug)]
pub struct Sleep {
    inner: madsim::time::Sleep,
    /// The clock that it uses, unless that is virtual time, and the deadline on that clock.
    alarm: Option<(Processor, Time)>,
    registered: Option<Waker>,
    done: bool,
}

impl Sleep {
    fn after(duration: Duration) -> Self {
        Self::by(processor(), duration)
    }

    fn by(clock: Option<Processor>, duration: Duration) -> Self {
        // A sleep longer than any run never completes, which avoids an overflow.
        let duration = duration.min(Duration::from_secs(1 << 32));
        let time = TimeHandle::current();
        let inner = time.sleep(clock.as_ref().map_or(duration, |clock| clock.soonest(duration)));
        let end = clock.as_ref().map(|clock| clock.awake(Time(nanos(time.elapsed()))).after(duration));
        Self { inner, alarm: clock.zip(end), registered: None, done: false }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        if self.inner.is_elapsed() {
            if let Some((processor, end)) = self.alarm.take()
                && processor.awake(now()) < end
            {
                let left = end.since(processor.awake(now()));
                *self = Self::by(Some(processor), left);
                return self.poll(context);
            }
            if !self.done {
                self.done = true;
                let _: Option<()> = with_local(|local| {
                    local.processor.count_timer();
                    local.recorder.record(now(), local.node, Kind::Timer, &[], String::new);
                });
            }
            return Poll::Ready(());
        }
        if self.registered.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
            return Poll::Pending;
        }
        self.registered = Some(context.waker().clone());
        Pin::new(&mut self.inner).poll(context)
    }
}

/// A future with a deadline; the future is polled first.
pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F> fmt::Debug for Timeout<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Timeout").field("sleep", &self.sleep).finish_non_exhaustive()
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, Elapsed>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        if let Poll::Ready(output) = self.future.as_mut().poll(context) {
            return Poll::Ready(Ok(output));
        }
        Pin::new(&mut self.sleep).poll(context).map(|()| Err(Elapsed))
    }
}

/// The deadline of a [`Timeout`] passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("wait: the deadline passed")]
pub struct Elapsed;

/// A moment by the clock of a node.
///
/// The simulation begins a year after the first moment that can be expressed, so that "an hour ago" exists from the
/// beginning. Arithmetic saturates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimInstant(u64);

const YEAR: u64 = 365 * 86_400 * 1_000_000_000;

impl openraft_rt::Instant for SimInstant {
    fn now() -> Self {
        let now = now();
        Self(with_local(|local| local.processor.awake(now)).unwrap_or(now).0.saturating_add(YEAR))
    }

    fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration.as_nanos().try_into().ok()?).map(Self)
    }

    fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration.as_nanos().try_into().ok()?).map(Self)
    }
}

impl Add<Duration> for SimInstant {
    type Output = Self;

    fn add(self, duration: Duration) -> Self {
        Self(self.0.saturating_add(nanos(duration)))
    }
}

impl AddAssign<Duration> for SimInstant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl Sub<Duration> for SimInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0.saturating_sub(nanos(duration)))
    }
}

impl Sub for SimInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }
}

impl SubAssign<Duration> for SimInstant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}
