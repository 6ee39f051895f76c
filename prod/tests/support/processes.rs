//! Runs nodes as child processes, collects their output, queries them, and kills them when a test ends.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fmt::Debug;
use std::io::{BufRead as _, BufReader, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::thread::{JoinHandle, sleep};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use tempfile::TempDir;
use zipnet_core::archive::{File, file_of};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::types::id::{LogId, PeerId, Round, UniqueId};
use zipnet_link::config::parse_peer;

use super::machine::{own_host, reserved_address};

/// The timeout for anything on a busy machine. A wait ends as soon as its condition holds.
pub(crate) const PATIENCE: Duration = Duration::from_secs(180);
/// The timeout of a command that reports a refusal only when its time is up. It leaves room for a handshake to fail
/// once.
pub(crate) const REFUSED_FOR: Duration = Duration::from_secs(15);
/// The same, as a flag.
pub(crate) const WITHIN_REFUSED_FOR: &str = "--within=15s";
/// How long the pipes of a process that has ended are read. Only a child that outlives it keeps them open.
const LAST_LINES: Duration = Duration::from_secs(20);
/// The polling interval.
const LOOK: Duration = Duration::from_millis(50);

/// The binaries that are tested.
pub(crate) fn binary(name: &str) -> &'static str {
    match name {
        "server" => env!("CARGO_BIN_EXE_zipnet-server"),
        "aggregator" => env!("CARGO_BIN_EXE_zipnet-aggregator"),
        "client" => env!("CARGO_BIN_EXE_zipnet-client"),
        "zipnet" => env!("CARGO_BIN_EXE_zipnet"),
        "zipnet-tdx" => env!("CARGO_BIN_EXE_zipnet-tdx"),
        _ => panic!("there is no binary {name}"),
    }
}

/// A command for one of the tested binaries, whose environment is `variables` and nothing else.
pub(crate) fn command<K: AsRef<OsStr>, V: AsRef<OsStr>>(name: &str, variables: &BTreeMap<K, V>) -> Command {
    let mut command = Command::new(binary(name));
    command.env_clear().envs(variables);
    command
}

/// Sends a signal to a child process that was not waited for yet.
pub(crate) fn send_signal(child: &Child, signal: Signal) {
    let id = i32::try_from(child.id()).expect("process ids fit");
    kill(Pid::from_raw(id), signal).expect("it is a child that was not waited for");
}

/// A full pipe, so that a writer blocks until it is read.
pub(crate) fn full_pipe() -> (std::io::PipeReader, std::io::PipeWriter) {
    use std::io::Write as _;
    use std::os::unix::fs::OpenOptionsExt as _;
    let (reader, writer) = std::io::pipe().unwrap();
    let path = format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&writer));
    let nonblocking = 0o4000;
    let mut same = std::fs::OpenOptions::new().write(true).custom_flags(nonblocking).open(path).unwrap();
    while same.write(&[b'x'; 4096]).is_ok() {}
    while same.write(b"x").is_ok() {}
    (reader, writer)
}

/// Waits until `look` finds something.
pub(crate) fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < end, "waited {PATIENCE:?} in vain: {what}");
        sleep(LOOK);
    }
}

/// Repeats a read-only `look` until its result fits, and returns that result. A failure shows the last one.
#[track_caller]
pub(crate) fn until_fits<T: Debug>(what: &str, mut look: impl FnMut() -> T, fits: impl Fn(&T) -> bool) -> T {
    let end = Instant::now() + PATIENCE;
    loop {
        let last = look();
        if fits(&last) {
            return last;
        }
        assert!(Instant::now() < end, "waited {PATIENCE:?} in vain: {what}; the last result was {last:?}");
        sleep(LOOK);
    }
}

/// A line that a process wrote.
#[derive(Clone, Debug)]
pub(crate) struct Line {
    /// As it was written.
    pub(crate) raw: String,
    /// The stable name of the event. It is empty in the text format.
    pub(crate) event: String,
    /// The message, or the whole line in the text format.
    pub(crate) message: String,
    /// The level. It is empty in the text format.
    pub(crate) level: String,
    stream: Stream,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stream {
    Stdout,
    Stderr,
}

impl Line {
    fn read(raw: String, stream: Stream) -> Self {
        let Ok(Value::Object(json)) = serde_json::from_str(&raw) else {
            return Self { event: String::new(), message: raw.clone(), level: String::new(), raw, stream };
        };
        let field = |name: &str| json.get(name).and_then(Value::as_str).unwrap_or_default().to_owned();
        Self { event: field("event"), message: field("message"), level: field("level"), raw, stream }
    }

    /// The value after `name=` in the message.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.message.split_whitespace().find_map(|word| word.strip_prefix(name)?.strip_prefix('='))
    }
}

#[derive(Debug, Default)]
struct Said {
    lines: Mutex<Vec<Line>>,
    more: Condvar,
}

/// A process. It is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Process {
    name: String,
    child: Child,
    said: Arc<Said>,
    listeners: [JoinHandle<()>; 2],
}

impl Process {
    /// Starts a process whose environment is `variables` and nothing else.
    pub(crate) fn start(name: &str, command: &mut Command, variables: &BTreeMap<String, String>) -> Self {
        let mut child = spawn_piped(command.env_clear().envs(variables));
        let said = Arc::new(Said::default());
        let listeners = [
            listen(child.stdout.take().expect("it is piped"), Stream::Stdout, &said),
            listen(child.stderr.take().expect("it is piped"), Stream::Stderr, &said),
        ];
        Self { name: name.to_owned(), child, said, listeners }
    }

    /// Starts one of the tested binaries.
    pub(crate) fn of(name: &str, arguments: &[&str], variables: &BTreeMap<String, String>) -> Self {
        Self::start(name, Command::new(binary(name)).args(arguments), variables)
    }

    /// Everything that it has written.
    pub(crate) fn lines(&self) -> Vec<Line> {
        self.said.lines.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Waits for a line, among those that were written already or come. `from` lines are skipped.
    pub(crate) fn wait_for(&self, from: usize, what: &str, fits: impl Fn(&Line) -> bool) -> (usize, Line) {
        let end = Instant::now() + PATIENCE;
        let mut lines = self.said.lines.lock().unwrap_or_else(PoisonError::into_inner);
        let mut seen = from;
        loop {
            if let Some((place, line)) = lines.iter().enumerate().skip(seen).find(|(_, line)| fits(line)) {
                return (place, line.clone());
            }
            seen = seen.max(lines.len());
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                drop(lines);
                panic!("{} did not say {what} within {PATIENCE:?}{}", self.name, self.tail());
            }
            (lines, _) = self.said.more.wait_timeout(lines, left).unwrap_or_else(PoisonError::into_inner);
        }
    }

    /// Waits for a line with this event.
    pub(crate) fn wait_event(&self, event: &str) -> Line {
        self.wait_for(0, event, |line| line.event == event).1
    }

    /// Waits for a line with this text in it.
    pub(crate) fn wait_text(&self, text: &str) -> Line {
        self.wait_for(0, text, |line| line.message.contains(text)).1
    }

    /// The identifier of the process.
    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        send_signal(&self.child, signal);
    }

    /// Sends SIGTERM and asserts that the process exits with code 0.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.signal(Signal::SIGTERM);
        self.assert_exits(0);
    }

    /// Waits for the end of the process and asserts its exit code.
    #[track_caller]
    pub(crate) fn assert_exits(&mut self, code: i32) {
        assert_eq!(self.code(), code, "{}", self.tail());
    }

    /// Waits for the end of the process. `None` if it goes on.
    pub(crate) fn ended_within(&mut self, within: Duration) -> Option<ExitStatus> {
        let end = Instant::now() + within;
        loop {
            if let Some(status) = self.child.try_wait().expect("it is a child") {
                return Some(status);
            }
            if Instant::now() >= end {
                return None;
            }
            sleep(Duration::from_millis(10));
        }
    }

    /// Waits for the end of the process and gives its exit code.
    pub(crate) fn code(&mut self) -> i32 {
        let Some(status) = self.ended_within(PATIENCE) else {
            panic!("{} did not end within {PATIENCE:?}{}", self.name, self.tail());
        };
        self.read_last_lines();
        status.code().unwrap_or_else(|| panic!("{} was ended by signal {:?}", self.name, status.signal()))
    }

    /// Waits for a line with this text, sends SIGTERM, and returns the result.
    pub(crate) fn stop_after(mut self, text: &str) -> Ended {
        self.wait_text(text);
        self.signal(Signal::SIGTERM);
        let (code, lines) = (self.code(), self.lines());
        let written = |stream: Stream| -> String {
            lines.iter().filter(|line| line.stream == stream).map(|line| line.raw.clone() + "\n").collect()
        };
        Ended { code, stdout: written(Stream::Stdout), stderr: written(Stream::Stderr) }
    }

    fn read_last_lines(&self) {
        let end = Instant::now() + LAST_LINES;
        while !self.listeners.iter().all(JoinHandle::is_finished) && Instant::now() < end {
            sleep(Duration::from_millis(2));
        }
    }

    /// Ends it at once, as a power failure would.
    pub(crate) fn kill(&mut self) {
        // This fails only if the process has already ended.
        drop(self.child.kill());
        drop(self.child.wait());
        self.read_last_lines();
    }

    /// The last lines, for failures.
    pub(crate) fn tail(&self) -> String {
        let lines = self.lines();
        let skipped = lines.len().saturating_sub(40);
        lines.iter().skip(skipped).map(|line| format!("\n    {}: {}", self.name, line.raw)).collect()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        // The cause of a failure is often in the log of another node than the one that was checked.
        if std::thread::panicking() {
            #[expect(clippy::print_stderr, reason = "the test harness shows it beside the failure")]
            {
                eprintln!("{}", self.tail());
            }
        }
    }
}

fn spawn_piped(command: &mut Command) -> Child {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.spawn().expect("the binaries are built before their tests")
}

fn listen(from: impl Read + Send + 'static, stream: Stream, said: &Arc<Said>) -> JoinHandle<()> {
    let said = Arc::clone(said);
    std::thread::spawn(move || {
        for line in BufReader::new(from).lines() {
            let Ok(line) = line else { return };
            said.lines.lock().unwrap_or_else(PoisonError::into_inner).push(Line::read(line, stream));
            said.more.notify_all();
        }
    })
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ended {
    /// Asserts the exit code.
    #[track_caller]
    pub(crate) fn assert_code(&self, code: i32) -> &Self {
        assert_eq!(self.code, code, "{}{}", self.stdout, self.stderr);
        self
    }

    /// Asserts that standard output contains `text`.
    #[track_caller]
    pub(crate) fn assert_stdout(&self, text: &str) -> &Self {
        assert!(self.stdout.contains(text), "{text:?} is not in: {}", self.stdout);
        self
    }

    /// Asserts that standard error contains `text`.
    #[track_caller]
    pub(crate) fn assert_stderr(&self, text: &str) -> &Self {
        assert!(self.stderr.contains(text), "{text:?} is not in: {}", self.stderr);
        self
    }

    /// Parses standard output as one JSON value.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

/// Runs `zipnet` to its end, with an empty environment.
pub(crate) fn zipnet(arguments: &[&str]) -> Ended {
    run("zipnet", arguments, &for_tests())
}

/// The environment in which a reader or an audit needs no trusted servers.
pub(crate) fn for_tests() -> BTreeMap<String, String> {
    variables([("DANGER_ZIPNET_TEST", "true")])
}

/// Runs a command to its end.
pub(crate) fn run(name: &str, arguments: &[&str], variables: &BTreeMap<String, String>) -> Ended {
    let mut child = spawn_piped(command(name, variables).args(arguments));
    let collect = |mut from: Box<dyn Read + Send>| {
        std::thread::spawn(move || {
            let mut text = String::new();
            // Output that is not UTF-8 reads as empty.
            drop(from.read_to_string(&mut text));
            text
        })
    };
    let stdout = collect(Box::new(child.stdout.take().expect("it is piped")));
    let stderr = collect(Box::new(child.stderr.take().expect("it is piped")));
    let end = Instant::now() + PATIENCE;
    let status = loop {
        if let Some(status) = child.try_wait().expect("it is a child") {
            break status;
        }
        if Instant::now() >= end {
            drop(child.kill());
            drop(child.wait());
            panic!("{name} {arguments:?} did not end within {PATIENCE:?}");
        }
        sleep(Duration::from_millis(5));
    };
    let text = |reader: JoinHandle<String>| reader.join().expect("reading does not panic");
    let (stdout, stderr) = (text(stdout), text(stderr));
    let code = status.code().unwrap_or_else(|| panic!("{name} was ended by {status}: {stderr}"));
    Ended { code, stdout, stderr }
}

/// A page of the node that uses a state folder: the status and the body. `None` if no node answers.
pub(crate) fn page(folder: &Path, path: &str) -> Option<(u16, String)> {
    let mut stream = UnixStream::connect(folder.join("admin.sock")).ok()?;
    exchange(&mut stream, path)
}

/// Asks for a page over any connection.
pub(crate) fn exchange(stream: &mut (impl Read + std::io::Write), path: &str) -> Option<(u16, String)> {
    write!(stream, "GET {path} HTTP/1.1\r\nhost: zipnet\r\nconnection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (head, body) = answer.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some((status, body.to_owned()))
}

/// Environment variables.
pub(crate) fn variables<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// The least that a server needs, with the secret of `name` and its state in `folder`.
pub(crate) fn server_variables(name: &str, folder: &Path) -> BTreeMap<String, String> {
    variables([
        ("ZIPNET_INSTANCE", NAME),
        ("ZIPNET_SECRET", &secret_of(name)),
        ("ZIPNET_COMMITTEE_SECRET", COMMITTEE_SECRET),
        ("ZIPNET_STATE_DIR", &folder.display().to_string()),
        ("ZIPNET_LISTEN", "127.0.0.1:0"),
    ])
}

/// A node of an [`Instance`].
#[derive(Debug)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) role: &'static str,
    pub(crate) folder: PathBuf,
    /// Its environment, for the next start as well.
    pub(crate) variables: BTreeMap<String, String>,
    /// Its entry for `--bootstrap`. It is empty before the first start.
    pub(crate) peer: String,
    /// What is run with which arguments, if not the binary of its role.
    pub(crate) program: Option<(PathBuf, Vec<&'static str>)>,
    process: Option<Process>,
}

impl Node {
    /// Its peer id, as its program prints it.
    pub(crate) fn printed_id(&self) -> String {
        run(self.role, &["keys", "id"], &self.variables).stdout.trim().to_owned()
    }

    /// A further node of this role, with a name, an identity and a folder of its own.
    pub(crate) fn sibling(&self, name: &str) -> Self {
        let folder = self.folder.with_file_name(name);
        let mut variables = self.variables.clone();
        variables.insert("ZIPNET_SECRET".to_owned(), secret_of(name));
        variables.insert("ZIPNET_STATE_DIR".to_owned(), folder.display().to_string());
        variables.insert("ZIPNET_BOOTSTRAP".to_owned(), self.peer.clone());
        variables.remove("ZIPNET_METRICS");
        let program = self.program.clone();
        Self {
            name: name.to_owned(),
            role: self.role,
            folder,
            variables,
            peer: String::new(),
            program,
            process: None,
        }
    }

    /// Sets a variable for the next start.
    pub(crate) fn set(&mut self, name: &str, value: impl Into<String>) {
        self.variables.insert(name.to_owned(), value.into());
    }

    /// The process that runs, or ran last.
    pub(crate) fn process(&self) -> &Process {
        self.process.as_ref().unwrap_or_else(|| panic!("{} was never started", self.name))
    }

    pub(crate) fn process_mut(&mut self) -> &mut Process {
        self.process.as_mut().unwrap_or_else(|| panic!("{} was never started", self.name))
    }

    /// The peer id.
    pub(crate) fn id(&self) -> &str {
        self.peer.split('@').next().unwrap_or_default()
    }

    /// Starts it, again if need be, and does not wait.
    pub(crate) fn begin(&mut self) {
        // The previous process must be gone before the next one opens its folder.
        self.process = None;
        self.reserve_port();
        let mut command = match &self.program {
            Some((program, arguments)) => {
                let mut command = Command::new(program);
                command.args(arguments);
                command
            }
            None => Command::new(binary(self.role)),
        };
        self.process = Some(Process::start(&self.name, &mut command, &self.variables));
    }

    /// Saves a port for a node that has none, so that no other socket takes it while the node is down.
    fn reserve_port(&self) {
        let file = self.folder.join("port");
        if !file.exists() {
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.folder).unwrap();
            std::fs::write(file, format!("{}\n", reserved_address().port())).unwrap();
        }
    }

    /// Starts it and waits until it is up.
    pub(crate) fn start(&mut self) {
        self.begin();
        let up = self.process().wait_for(0, "up", |line| line.event == "up" || line.event == "exiting").1;
        assert_eq!(up.event, "up", "{}", self.process().tail());
        self.peer = up.field("peer").expect("the line has it").to_owned();
    }

    /// Sends SIGTERM and asserts that the process exits with code 0.
    #[track_caller]
    pub(crate) fn stop(&mut self) {
        self.process_mut().stop();
    }

    /// A page of it.
    pub(crate) fn page(&self, path: &str) -> Option<(u16, String)> {
        page(&self.folder, path)
    }

    /// Runs `zipnet` with this node's state folder.
    pub(crate) fn tool(&self, arguments: &[&str]) -> Ended {
        zipnet(&[arguments, &["--state-dir", &self.folder.display().to_string()]].concat())
    }

    /// A JSON page, or null while the node does not answer.
    pub(crate) fn data(&self, path: &str) -> Value {
        let body = self.page(path).filter(|(status, _)| *status == 200).map(|(_, body)| body);
        body.and_then(|body| serde_json::from_str(&body).ok()).unwrap_or_default()
    }

    /// The peer ids of the servers that have a vote, as its status shows them; none while it does not answer.
    pub(crate) fn voters(&self) -> Vec<String> {
        let status = self.data("/status");
        let voters =
            status["servers"].as_array().into_iter().flatten().filter(|server| server["vote"] == "voter");
        voters.map(|server| server["peer"].as_str().expect("a server has a peer id").to_owned()).collect()
    }

    /// A metric, summed over all labels that contain `label`.
    pub(crate) fn metric(&self, name: &str, label: &str) -> u64 {
        let (_, text) = self.page("/metrics").unwrap_or_default();
        let fits = |line: &&str| {
            line.strip_prefix(name).is_some_and(|rest| rest.starts_with('{')) && line.contains(label)
        };
        let values =
            text.lines().filter(fits).filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
        values.sum()
    }

    /// The newest round that a server holds.
    pub(crate) fn round(&self) -> u64 {
        self.data("/status")["finalized_round"].as_u64().unwrap_or(0)
    }

    /// Waits until the archive in `folder` has a confirmed record of this round of this server's log.
    pub(crate) fn wait_archived(&self, folder: &Path, round: u64) {
        let (status, round) = (self.data("/status"), Round(round));
        let params: RoundParams = serde_json::from_value(status["parameters"].clone()).unwrap();
        let log = status["log"].as_str().expect("it has a log");
        let PeerId(id) = parse_peer(log).expect("a log id has the format of a peer id");
        let number = file_of(round);
        let path = folder.join(log).join(format!("{number:08}.partial"));
        let archived = || -> Vec<Round> {
            let file = File::parse(std::fs::read(&path).unwrap_or_default(), LogId(id), number, &params);
            file.entries().iter().filter(|entry| entry.confirmed).map(|entry| entry.round).collect()
        };
        until_fits(&format!("{round} in the archive"), archived, |rounds| rounds.contains(&round));
    }

    /// Waits until this server has logged `count` more finalized rounds.
    pub(crate) fn wait_rounds(&self, count: usize) {
        self.wait_rounds_after(self.process().lines().len(), count);
    }

    /// The same, counted from this line on.
    fn wait_rounds_after(&self, mut from: usize, count: usize) {
        let process = self.process();
        for _ in 0..count {
            let finalized = |line: &Line| line.event == "round-finalized";
            (from, _) = process.wait_for(from, "round finalized", finalized);
            from += 1;
        }
    }
}

/// A whole instance of processes on loopback, in a folder that goes away with it.
#[derive(Debug)]
pub(crate) struct Instance {
    pub(crate) servers: Vec<Node>,
    pub(crate) aggregator: Node,
    pub(crate) clients: Vec<Node>,
    scratch: TempDir,
}

/// What every server of an [`Instance`] shares.
pub(crate) const COMMITTEE_SECRET: &str = "c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00c0ffee00";
/// The instance of [`Instance`].
pub(crate) const NAME: &str = "acme.tests";

impl Instance {
    /// An instance of which nothing runs yet. `tune` completes the environment of each node.
    pub(crate) fn new(clients: usize, tune: impl Fn(&mut Node)) -> Self {
        let scratch = tempfile::tempdir().expect("the machine has a temporary folder");
        let node = |role: &'static str, number: usize| {
            let name = format!("{role}-{number}");
            let folder = scratch.path().join(&name);
            let secret = secret_of(&name);
            let mut variables = variables([
                ("ZIPNET_INSTANCE", NAME),
                ("ZIPNET_SECRET", &secret),
                ("ZIPNET_STATE_DIR", &folder.display().to_string()),
                ("ZIPNET_LISTEN", &format!("{}:0", own_host())),
                ("ZIPNET_FORMAT", "json"),
                ("ZIPNET_ANNOUNCE_INTERVAL", "2s"),
                ("DANGER_ZIPNET_TEST", "true"),
            ]);
            let mut set = |name: &str, value: &str| drop(variables.insert(name.to_owned(), value.to_owned()));
            match role {
                "server" => {
                    set("ZIPNET_COMMITTEE_SECRET", COMMITTEE_SECRET);
                    set("ZIPNET_MIN_PARTICIPANTS", "2");
                    set("ZIPNET_ROUND_PERIOD", "300ms");
                    set("ZIPNET_ROUND_DEADLINE", "5s");
                }
                "aggregator" => set("ZIPNET_FOLD_DEADLINE", "300ms"),
                // At this level, a client logs the outcomes of its messages.
                _ => set("RUST_LOG", "info,zipnet_node::roles::client=debug"),
            }
            let mut node =
                Node { name, role, folder, variables, peer: String::new(), program: None, process: None };
            tune(&mut node);
            node
        };
        let servers = (1..=3).map(|number| node("server", number)).collect();
        let aggregator = node("aggregator", 1);
        let clients = (1..=clients).map(|number| node("client", number)).collect();
        Self { servers, aggregator, clients, scratch }
    }

    /// An instance in which the first round is finalized on every server.
    pub(crate) fn start(clients: usize, tune: impl Fn(&mut Node)) -> Self {
        let mut instance = Self::new(clients, tune);
        instance.start_all();
        instance
    }

    /// Starts every node, the first server without a bootstrap, and waits for three rounds on every server.
    pub(crate) fn start_all(&mut self) {
        let mut bootstrap: Option<String> = None;
        for node in self.nodes_mut() {
            if let Some(bootstrap) = &bootstrap {
                node.set("ZIPNET_BOOTSTRAP", bootstrap);
            }
            node.start();
            bootstrap.get_or_insert_with(|| node.peer.clone());
        }
        self.wait_rounds(3);
    }

    /// Waits until every server that runs has finalized so many rounds more.
    pub(crate) fn wait_rounds(&self, count: usize) {
        let lines: Vec<_> = self.servers.iter().map(|server| server.process().lines().len()).collect();
        for (server, from) in self.servers.iter().zip(lines) {
            server.wait_rounds_after(from, count);
        }
    }

    /// Waits until every server is linked with every other one.
    pub(crate) fn wait_linked(&self) {
        for server in &self.servers {
            until("links between all servers", || {
                let status = server.data("/status");
                let linked = status["servers"].as_array()?.iter().filter(|other| other["linked"] == true);
                (linked.count() == self.servers.len()).then_some(())
            });
        }
    }

    /// Suspends the clients during `action`, so that new rounds do not evict the records that it reads.
    pub(crate) fn with_rounds_paused(&self, action: impl FnOnce()) {
        self.clients.iter().for_each(|client| client.process().signal(Signal::SIGSTOP));
        action();
        self.clients.iter().for_each(|client| client.process().signal(Signal::SIGCONT));
        self.wait_rounds(2);
    }

    /// Every node, servers first.
    pub(crate) fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Node> {
        let Self { servers, aggregator, clients, .. } = self;
        servers.iter_mut().chain([aggregator]).chain(clients)
    }

    /// The servers and the aggregator.
    pub(crate) fn servers_and_aggregator(&self) -> impl Iterator<Item = &Node> {
        self.servers.iter().chain([&self.aggregator])
    }

    /// Where the state folders are.
    pub(crate) fn folder(&self) -> &Path {
        self.scratch.path()
    }

    /// Which server leads, as all three of them say.
    pub(crate) fn leader(&self) -> usize {
        until("one leader", || {
            let leads = |server: &Node| server.metric("mosaik_groups_leader_is_local", "") == 1;
            let leaders: Vec<_> = (0..3).filter(|number| leads(&self.servers[*number])).collect();
            let [leader] = leaders[..] else { return None };
            Some(leader)
        })
    }
}

/// Tunes an instance in which no node fails: a busy machine then neither abandons a round nor leaves a client out of
/// it.
pub(crate) fn patient(node: &mut Node) {
    match node.role {
        "server" => node.set("ZIPNET_ROUND_DEADLINE", "2m"),
        "aggregator" => node.set("ZIPNET_FOLD_DEADLINE", "1m"),
        _ => {}
    }
}

/// Tunes an instance in which nodes do fail: a slow client gets most of the round deadline for its envelope.
pub(crate) fn long_fold(node: &mut Node) {
    if node.role == "aggregator" {
        node.set("ZIPNET_FOLD_DEADLINE", "4s");
    }
}

/// The secret of a node by its name: digits, since a text would be stretched at each of many starts.
pub(crate) fn secret_of(name: &str) -> String {
    UniqueId::from_text(&format!("the secret of {name} in these tests")).to_string()
}
