//! Executes one run as a child process and reads its result. Repeats the run to check determinism or unlinkability.

use core::ops::Range;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io::{Read, Write as _};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard};

use clap::ValueEnum as _;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use zipnet_reports_format::trace::Header;
use zipnet_reports_format::{Exit, RunResult, Verdict};
use zipnet_sim_simulated::Speech;
use zipnet_sim_world::random::Branch;
use zipnet_sim_world::util::lock;

use crate::about;
use crate::live::Folders;
use crate::live::process::own_binary;
use crate::sweep::one::{self, Extra};
use crate::sweep::{INTERRUPTED, determinism, watchdog};

/// One run to execute.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Job {
    /// Which task it belongs to.
    pub(crate) task: usize,
    /// Which part of the task.
    pub(crate) part: Part,
    /// The scenario file.
    pub(crate) scenario: PathBuf,
    /// The text of the file when it was read.
    pub(crate) text: Arc<str>,
    /// The seed.
    pub(crate) seed: u64,
    /// The binaries to run instead of a simulation.
    pub(crate) live: Option<Folders>,
    /// The defect to plant.
    pub(crate) defect: Option<String>,
    /// The random faults that replace those of the scenario.
    pub(crate) extra: Extra,
    /// Whether to execute the run twice and compare.
    pub(crate) repeat: bool,
    /// Whether to check that an outside observer cannot tell whether clients publish.
    pub(crate) unlink: bool,
    /// Where the artefacts of the run go.
    pub(crate) out: Option<PathBuf>,
    /// Where to write the trace if the run fails.
    pub(crate) trace: Option<PathBuf>,
    /// Whether to trace a passing run too, and to keep every event.
    pub(crate) trace_all: bool,
    /// The point from which randomness is reseeded.
    pub(crate) branch: Option<Branch>,
    /// The event after which every node is asked for its status.
    pub(crate) until: Option<u64>,
    /// Whether its result lists its choices.
    pub(crate) choices: bool,
}

impl Job {
    /// A run that belongs to no sweep.
    pub(crate) fn alone(scenario: PathBuf, text: Arc<str>, seed: u64, defect: Option<String>) -> Self {
        Self { scenario, text, seed, defect, ..Self::default() }
    }

    /// The run that a trace records.
    pub(crate) fn of_trace(header: &Header) -> Self {
        let Header { scenario, text, seed, defect, strike, swarm, .. } = header;
        Self {
            extra: Extra { strike: *strike, swarm: *swarm },
            ..Self::alone(scenario.into(), text.as_str().into(), *seed, defect.clone())
        }
    }

    /// The command that repeats this run.
    fn reproduce(&self) -> String {
        match &self.live {
            None => one::reproduce(&self.scenario, self.seed, self.extra, self.defect.as_deref()),
            Some(folders) => one::reproduce_live(&self.scenario, self.seed, self.extra, folders),
        }
    }
}

/// The purpose of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Part {
    /// Everything must hold.
    #[default]
    Sweep,
    /// A planted defect must be found.
    Hunt,
    /// The mistake of the mutant with this index should be noticed.
    Mutant(usize),
}

/// The outcome of a job.
#[derive(Debug)]
pub(crate) enum Outcome {
    /// The run produced a result.
    Finished(Box<RunResult>),
    /// The run produced no result, which is a bug in the simulator.
    Broken(Broken),
    /// The run was killed or never started, because the sweep is ending.
    Cut,
}

/// A run that crashed, or printed an invalid result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Broken {
    /// A one-sentence description.
    pub(crate) what: String,
    /// The end of the process's output.
    pub(crate) said: String,
    /// The command that reproduces it.
    pub(crate) reproduce: String,
}

/// Tracks the child processes of a sweep, so that they can be ended together.
#[derive(Debug, Default)]
pub(crate) struct Fence {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    closed: Option<&'static str>,
    /// The error of the first run that could not write its artifacts.
    unwritten: Option<String>,
    next: u64,
    running: BTreeMap<u64, Running>,
}

/// A running child process.
#[derive(Clone, Debug)]
struct Running {
    child: Arc<Mutex<Child>>,
    /// It has children of its own to end, so it is asked to terminate before it is killed.
    is_asked_first: bool,
}

impl Fence {
    /// Prevents further starts and ends the running processes. The first reason is kept. A second call kills any
    /// process that was asked to terminate and is still running.
    pub(crate) fn close(&self, reason: &'static str) {
        self.close_softly(reason);
        let running: Vec<_> = self.inner().running.values_mut().map(Running::end).collect();
        for (child, asked) in running {
            let mut child = lock(&child);
            // Both fail only for a process that has ended, which is what is wanted.
            drop(if asked { terminate(&child) } else { child.kill() });
        }
    }

    /// Lets no further process start; those that run may finish.
    pub(crate) fn close_softly(&self, reason: &'static str) {
        self.inner().closed.get_or_insert(reason);
    }

    /// Whether no further process may start.
    pub(crate) fn is_closed(&self) -> bool {
        self.reason().is_some()
    }

    /// Why no further process may start.
    pub(crate) fn reason(&self) -> Option<&'static str> {
        self.inner().closed
    }

    /// The error of a run that has a result but could not write all requested files.
    pub(crate) fn unwritten(&self) -> Option<String> {
        self.inner().unwritten.clone()
    }

    /// Records that a file of a run could not be written. The first error is kept.
    pub(crate) fn note_unwritten(&self, error: String) {
        self.inner().unwritten.get_or_insert(error);
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        lock(&self.inner)
    }
}

impl Running {
    /// The process, and whether it is only asked to end this time.
    fn end(&mut self) -> (Arc<Mutex<Child>>, bool) {
        (Arc::clone(&self.child), core::mem::take(&mut self.is_asked_first))
    }
}

fn terminate(child: &Child) -> std::io::Result<()> {
    let id = i32::try_from(child.id()).map_err(std::io::Error::other)?;
    Ok(kill(Pid::from_raw(id), Signal::SIGTERM)?)
}

/// Executes the run, and repeats it if the job requires that.
pub(crate) fn run(job: &Job, fence: &Fence) -> Outcome {
    match attempt(job, fence) {
        Ok(result) => Outcome::Finished(Box::new(result)),
        Err(Trouble::Cut) => Outcome::Cut,
        Err(Trouble::Broken(what, said)) => {
            Outcome::Broken(Broken { what, said, reproduce: job.reproduce() })
        }
    }
}

/// Processes the items in order and in parallel, while `goes_on` is true. Returns the results so far, in order.
pub(crate) fn in_parallel<T: Sync, R: Send>(
    items: &[T],
    jobs: usize,
    goes_on: impl Fn() -> bool + Sync,
    work: impl Fn(&T) -> R + Sync,
) -> Vec<R> {
    let waiting = Mutex::new(items.iter().enumerate());
    let next = || goes_on().then(|| lock(&waiting).next())?;
    let worker = || core::iter::from_fn(next).map(|(place, item)| (place, work(item))).collect::<Vec<_>>();
    let done: BTreeMap<_, _> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..jobs.min(items.len())).map(|_| scope.spawn(worker)).collect();
        threads
            .into_iter()
            .flat_map(|thread| thread.join().expect("runs have processes of their own"))
            .collect()
    });
    done.into_values().collect()
}

enum Trouble {
    Cut,
    Broken(String, String),
}

impl Trouble {
    fn words(self) -> String {
        match self {
            Self::Cut => "the run was interrupted".to_owned(),
            Self::Broken(what, said) => format!("{what}\n{said}"),
        }
    }
}

fn attempt(job: &Job, fence: &Fence) -> Result<RunResult, Trouble> {
    let first = start(job, &Wanted { out: job.out.as_deref(), ..Wanted::default() }, fence)?;
    // Recording every event is slow, so a run is repeated if its trace is needed.
    let trace = job.trace.as_deref().filter(|_| job.trace_all || first.verdict != Verdict::Held);
    if !job.repeat && trace.is_none() {
        return unlinked(first, job, fence);
    }
    let second = start(job, &Wanted { trace, ..Wanted::default() }, fence)?;
    if determinism::agree(&first, &second) {
        return unlinked(RunResult { repeated: true, ..first }, job, fence);
    }

    determinism::diverged(first, &second, job.reproduce(), |window| {
        let wanted = Wanted { window: Some(&window), ..Wanted::default() };
        Ok((start(job, &wanted, fence)?, start(job, &wanted, fence)?))
    })
}

/// Repeats a passing run twice in the outside view, once with silent clients, and checks that the two look the same.
/// Does nothing unless the job asks for it.
fn unlinked(first: RunResult, job: &Job, fence: &Fence) -> Result<RunResult, Trouble> {
    if !job.unlink || first.verdict != Verdict::Held {
        return Ok(first);
    }
    let pair = |window: Option<&Range<u64>>| {
        let wanted = |speech| Wanted { window, outside: Some(speech), ..Wanted::default() };
        Ok((start(job, &wanted(Speech::All), fence)?, start(job, &wanted(Speech::Nobody), fence)?))
    };
    let (writes, silent) = pair(None)?;
    if determinism::agree(&writes, &silent) {
        return Ok(RunResult { unlinked: silent.unlinked, ..first });
    }

    determinism::told_apart(first, (writes, &silent), &job.reproduce(), |window| pair(Some(&window)))
}

/// The outputs that are wanted from a run besides its result.
#[derive(Clone, Copy, Default)]
struct Wanted<'a> {
    /// Its artifacts, in this folder.
    out: Option<&'a Path>,
    /// A trace, in this file.
    trace: Option<&'a Path>,
    /// These events as text.
    window: Option<&'a Range<u64>>,
    /// Only what an outside observer sees.
    outside: Option<Speech>,
    /// A failure at this poll of a node, which did not return before.
    endless_poll: Option<u64>,
}

/// Repeats an earlier run, and returns some of its events as text.
pub(crate) fn again(job: &Job, window: Option<&Range<u64>>, fence: &Fence) -> Result<RunResult, String> {
    start(job, &Wanted { window, ..Wanted::default() }, fence).map_err(Trouble::words)
}

/// Repeats an earlier run, and writes its trace.
pub(crate) fn again_into(job: &Job, trace: &Path, fence: &Fence) -> Result<RunResult, String> {
    start(job, &Wanted { trace: Some(trace), ..Wanted::default() }, fence).map_err(Trouble::words)
}

/// Where a build that measures coverage writes its counts.
#[expect(clippy::disallowed_methods, reason = "no run depends on it")]
fn coverage_file() -> Option<(&'static str, OsString)> {
    const VARIABLE: &str = "LLVM_PROFILE_FILE";
    std::env::var_os(VARIABLE).map(|file| (VARIABLE, file))
}

/// Starts this binary again for one run, and waits for its answer.
fn start(job: &Job, wanted: &Wanted<'_>, fence: &Fence) -> Result<RunResult, Trouble> {
    let broken = |what: String| Trouble::Broken(what, String::new());
    let binary = own_binary().map_err(|reason| broken(format!("failed to find its own binary: {reason}")))?;
    let mut command = Command::new(binary);
    // A run depends on its scenario and seed, so it gets no environment that could tell two machines apart.
    command.env_clear().args(arguments(job, wanted));
    command.envs(coverage_file());
    if job.live.is_some() {
        // Nodes need a place for their folders, and its location does not affect their behavior.
        command.env("TMPDIR", std::env::temp_dir());
    } else {
        // With transparent huge pages for its heap, a short run has a quarter of the page faults. Only glibc reads this.
        // The larger thread cache serves nearly all small allocations.
        command.env("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1:glibc.malloc.tcache_count=1000");
    }
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

    let (number, child) = {
        let mut inner = fence.inner();
        if inner.closed.is_some() && wanted.window.is_none() {
            return Err(Trouble::Cut);
        }
        let child = command.spawn().map_err(|reason| broken(format!("failed to start a run: {reason}")))?;
        let (number, child) = (inner.next, Arc::new(Mutex::new(child)));
        inner.next += 1;
        let running = Running { child: Arc::clone(&child), is_asked_first: job.live.is_some() };
        inner.running.insert(number, running);
        (number, child)
    };
    let (stdin, stdout, stderr) = {
        let mut child = lock(&child);
        (child.stdin.take(), child.stdout.take(), child.stderr.take())
    };
    if let Some(mut stdin) = stdin {
        // A child that has already exited reports its own error.
        drop(stdin.write_all(job.text.as_bytes()));
    }
    let (stdout, stderr) = std::thread::scope(|scope| {
        let stderr = scope.spawn(move || read(stderr));
        (read(stdout), stderr.join().unwrap_or_default())
    });
    // Both pipes are closed, so the process has exited or is about to. Holding the lock cannot block an attempt to kill
    // it.
    let status = lock(&child).wait();
    fence.inner().running.remove(&number);

    let status = status.map_err(|reason| broken(format!("failed to wait for a run: {reason}")))?;
    let said = String::from_utf8_lossy(&stderr).into_owned();
    if status.code() == Some(Exit::Configuration.code().into())
        && let Ok(result) = one::answer(&String::from_utf8_lossy(&stdout))
    {
        fence.inner().unwritten.get_or_insert(said);
        return Ok(result);
    }
    if wanted.endless_poll.is_none()
        && let Some(poll) = watchdog::endless_poll(&String::from_utf8_lossy(&stdout))
    {
        return start(job, &Wanted { endless_poll: Some(poll), ..*wanted }, fence);
    }
    if is_interrupted(status, job) {
        // A signal to the process group may reach a run before the sweep has handled its own.
        fence.close_softly(INTERRUPTED);
    }
    if !status.success() {
        return Err(if fence.is_closed() && (status.code().is_none() || job.live.is_some()) {
            Trouble::Cut
        } else {
            Trouble::Broken(format!("the run ended with {status} and without a result"), said)
        });
    }
    one::answer(&String::from_utf8_lossy(&stdout)).map_err(|refusal| Trouble::Broken(refusal, said))
}

fn arguments(job: &Job, wanted: &Wanted<'_>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = vec![
        "one".into(),
        path_flag("--scenario", &job.scenario),
        // The file may have been changed since it was read.
        "--read-stdin".into(),
    ];
    arguments.extend(["--build".into(), about::build().short().into()]);
    arguments.extend(["--seed".into(), job.seed.to_string().into()]);
    match &job.defect {
        Some(name) => arguments.extend(["--defect".into(), name.into()]),
        None => arguments.push("--no-defect".into()),
    }
    if job.choices {
        arguments.push("--choices".into());
    }
    arguments.extend(job.extra.flag().map(OsString::from));
    if let Some(Folders { bin, upgrade_from }) = &job.live {
        arguments.push(path_flag("--live", bin));
        arguments.extend(upgrade_from.iter().map(|folder| path_flag("--upgrade-from", folder)));
        arguments.extend(["--parent".into(), std::process::id().to_string().into()]);
    }
    if let Some(out) = wanted.out {
        arguments.push(path_flag("--out", out));
    }
    if let Some(trace) = wanted.trace {
        arguments.push(path_flag("--trace", trace));
        arguments.extend(job.trace_all.then(|| "--whole".into()));
    }
    if let Some(speech) = wanted.outside.and_then(|speech| speech.to_possible_value()) {
        arguments.extend(["--outside".into(), speech.get_name().into()]);
    }
    if let Some(Branch { event, number, ends }) = job.branch {
        arguments.extend(["--branch".into(), format!("{event}:{number}:{ends}").into()]);
    }
    if let Some(event) = job.until {
        arguments.extend(["--until".into(), event.to_string().into()]);
    }
    if let Some(poll) = wanted.endless_poll {
        arguments.extend(["--endless-poll".into(), poll.to_string().into()]);
    }
    if let Some(window) = wanted.window {
        arguments.extend(["--window".into(), format!("{}..{}", window.start, window.end).into()]);
    }
    arguments
}

/// One argument, so that a path that begins with a hyphen is no option.
fn path_flag(flag: &str, path: &Path) -> OsString {
    [flag.as_ref(), "=".as_ref(), path.as_os_str()].into_iter().collect()
}

/// Whether a run was asked to end from outside. A run on real processes handles the signal, and exits without a result.
fn is_interrupted(status: ExitStatus, job: &Job) -> bool {
    let signal = status.signal().and_then(|number| Signal::try_from(number).ok());
    matches!(signal, Some(Signal::SIGINT | Signal::SIGTERM | Signal::SIGHUP))
        || job.live.is_some() && status.code() == Some(Exit::Inconclusive.code().into())
}

fn read(pipe: Option<impl Read>) -> Vec<u8> {
    let mut bytes = Vec::new();
    if let Some(mut pipe) = pipe {
        // What was read before an error is kept; if it is not enough, the answer is refused.
        drop(pipe.read_to_end(&mut bytes));
    }
    bytes
}
