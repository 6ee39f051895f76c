//! The `main` of a node: reads the settings, answers subcommands, runs the node and returns its exit code.

use std::collections::BTreeMap;
use std::path::Path;
use std::process;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use clap::ArgMatches;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::{ExitCode, Fact};
use zipnet_link::admin::Started;
use zipnet_link::config::{Config, ConfigError, Part};
use zipnet_link::connection::transport::{Address, Link as _};
use zipnet_link::control::{Controls, Exit, Handle};
use zipnet_link::event::Event;
use zipnet_link::host::is_disk_full;
use zipnet_node::metrics::{BuildInfo, Metrics};
use zipnet_transport::attestation::Trust;
use zipnet_transport::network::{FAREWELL, QuicLink, Unanswered};
use zipnet_transport::shared_reading::Sharing;
use zipnet_transport::startup::StartupError;
use zipnet_transport::{addresses, archive, environment, platform};
use zipnet_world::derivation;
use zipnet_world::disk::{Folder, KEPT};
use zipnet_world::ground::Ground;
use zipnet_world::migration::{MigrationError, Plan};
use zipnet_world::world::{RealWorld, run as run_node};

use self::stdin::{Stdin, publish_lines};
use self::supervisor::Signals;
use crate::about::About;
use crate::admin::{self, InForce};
use crate::allow_list::{self, Watched};
use crate::flags::{Action, ConfigAction, KeysAction, StdinFlags};
use crate::journal::Journal;
use crate::observation::{self, Observed};
use crate::refusals::Refusals;
use crate::settings::Settings;
use crate::{core_dumps, flags, offers, terminal};

mod check;
mod ports;
mod stdin;
mod supervisor;

/// How often the node checks that its state folder is still there.
const FOLDER_LOOK: Duration = Duration::from_secs(2);

/// How long a graceful stop may take, including closing the links. It keeps the total under the documented 5 s.
const EXIT_BUDGET: Duration = Duration::from_millis(4_500);
/// The least time that closing the links gets.
const EXIT_RESERVE: Duration = Duration::from_millis(200);

/// How long printing the outcomes of the last `--stdin` lines may take.
const LAST_FATES: Duration = Duration::from_millis(200);

/// How long a stopped client still answers, so that `zipnet publish` learns which messages were dropped.
const LAST_ANSWERS: Duration = Duration::from_millis(50);

/// The entry point of a node's binary.
pub fn main(role: Role) -> process::ExitCode {
    let code = match flags::parse(flags::command(role)) {
        Ok(matches) => act(role, &matches, &platform::trust()),
        Err(code) => terminal::finish(code.number()),
    };
    process::ExitCode::from(code)
}

/// Does what the command line asks for, and returns the exit code. The shipped binaries pass [`platform::trust`].
pub fn act(role: Role, matches: &ArgMatches, trust: &Trust) -> u8 {
    let signals = Signals::default();
    let mut builder = Builder::new_multi_thread();
    if role == Role::Client {
        // A client has one connection. More workers would only wake each other.
        builder.worker_threads(1);
    }
    let started = builder.enable_all().build().and_then(|runtime| {
        if matches.subcommand().is_none() {
            runtime.block_on(async { signals.catch() })?;
        }
        Ok(runtime)
    });
    let runtime = match started {
        Ok(runtime) => runtime,
        Err(reason) => {
            let sentence = format!("failed to start threads and listen for signals: {reason}");
            return fail(&NoStart::new(ExitCode::Failed, sentence)).number();
        }
    };
    match answer(role, matches, trust, &runtime) {
        Next::Exit(code) => terminal::finish(code.number()),
        Next::Run(task) => run(*task, trust, runtime, &signals),
    }
}

/// What a process does after it has read its command line and settings.
enum Next {
    /// It has run a subcommand or refused its settings, and exits.
    Exit(ExitCode),
    /// It runs a node.
    Run(Box<Task>),
}

/// The settings of a node that is about to run.
struct Task {
    config: Config,
    warnings: Vec<String>,
    environment: BTreeMap<String, String>,
    stdin: Option<Stdin>,
    watched: Vec<Watched>,
    started: Started,
}

/// Handles subcommands and invalid settings, and says what is left to do.
fn answer(role: Role, matches: &ArgMatches, trust: &Trust, runtime: &Runtime) -> Next {
    let action = matches.subcommand().map(|_| flags::typed::<Action>(matches));
    if let Some(Action::Generated(generated)) = &action {
        return Next::Exit(generated.print(flags::command(role)));
    }
    if let Some(Action::BuildInfo) = action {
        let format = matches.get_one::<String>(zipnet_facts::variable::FORMAT);
        print_about(format.is_some_and(|format| format == "json"));
        return Next::Exit(ExitCode::Stopped);
    }
    let environment = match environment::of_process() {
        Ok(environment) => environment,
        Err(mistakes) => return Next::Exit(refuse(&mistakes)),
    };
    let settings = match Settings::collect(role, matches, &environment) {
        Ok(settings) => settings,
        Err(sentences) => return Next::Exit(refuse(&sentences)),
    };
    if let Some(Action::Config(ConfigAction::Show { origin })) = action {
        terminal::to_stdout(&settings.show(role, origin));
        return Next::Exit(ExitCode::Stopped);
    }
    let warn_of_folder =
        || settings.other_folder().inspect(|text| terminal::to_stderr(&format!("warning: {text}")));
    let (mut config, warnings) = match settings.config(role) {
        Ok(config) => config,
        Err(mistakes) => {
            warn_of_folder();
            return Next::Exit(refuse(&mistakes));
        }
    };
    let StdinFlags { stdin, within } =
        if role == Role::Client { flags::typed(matches) } else { StdinFlags::default() };
    if stdin && !config.is_test {
        return Next::Exit(refuse(&[ConfigError::OnlyForTests { what: "--stdin" }.to_string()]));
    }
    let stdin = stdin.then_some(Stdin { within });
    Next::Exit(match action {
        Some(Action::Keys(KeysAction::Id)) => {
            // The identity that a start would have. Its other warnings are left to `check`.
            warn_of_folder();
            derivation::choose(&mut config, &environment);
            match &config.secret {
                Some(secret) => {
                    terminal::to_stdout(&format!("{}\n", Identity::from_secret(secret).peer()));
                    ExitCode::Stopped
                }
                None => {
                    refuse(&["ZIPNET_SECRET is not set: this client generates a new identity at every start"])
                }
            }
        }
        Some(Action::Check) => {
            let checked = runtime.block_on(check::run(config, &warnings, &environment, trust));
            checked.map_or_else(|refusal| fail(&refusal), |()| ExitCode::Stopped)
        }
        _ => {
            return Next::Run(Box::new(Task {
                started: Started::new(&settings.variables(), &config),
                watched: settings.watched(&config),
                config,
                warnings,
                environment,
                stdin,
            }));
        }
    })
}

/// Prints the output of `build-info`.
pub fn print_about(is_json: bool) {
    let about = About::this();
    if is_json {
        terminal::raw_to_stdout(&(serde_json::to_string(&about).expect("it is plain data") + "\n"));
    } else {
        terminal::to_stdout(&about.to_string());
    }
}

fn refuse<T: ToString>(mistakes: &[T]) -> ExitCode {
    for mistake in mistakes {
        terminal::to_stderr(&format!("error: {}", mistake.to_string()));
    }
    ExitCode::Config
}

/// Why a process ends before its node starts.
struct NoStart {
    code: ExitCode,
    sentence: String,
}

impl NoStart {
    const fn new(code: ExitCode, sentence: String) -> Self {
        Self { code, sentence }
    }

    fn failed_to(what: &str, reason: &std::io::Error) -> Self {
        Self::new(ExitCode::Failed, format!("failed to {what}: {reason}"))
    }

    fn metrics(address: &Address, reason: &std::io::Error) -> Self {
        Self::new(ExitCode::Failed, format!("failed to listen on ZIPNET_METRICS={address}: {reason}"))
    }
}

impl From<StartupError> for NoStart {
    fn from(refusal: StartupError) -> Self {
        let code = if refusal.is_config() { ExitCode::Config } else { ExitCode::Failed };
        Self::new(code, refusal.to_string())
    }
}

impl From<MigrationError> for NoStart {
    fn from(error: MigrationError) -> Self {
        Self::new(error.code, error.to_string())
    }
}

fn fail(refusal: &NoStart) -> ExitCode {
    terminal::to_stderr(&format!("error: {}", refusal.sentence));
    refusal.code
}

/// Runs the node.
fn run(task: Task, trust: &Trust, runtime: Runtime, signals: &Signals) -> u8 {
    let Task { config, mut warnings, environment, stdin, watched, started } = task;
    warnings.extend(core_dumps::turn_off_or_warn(&environment));
    let journal = match Journal::start(config.format, &config.log_filter) {
        Ok(journal) => journal,
        Err(sentence) => return refuse(&[sentence]).number(),
    };
    stop_on_panic(&journal);
    let code = runtime.block_on(async {
        let ground = Ground::take(config, &environment, trust.clone())?;
        serve(ground, &warnings, &journal, signals, stdin, watched, started).await
    });
    let written = journal.close();
    // Blocking tasks that are still running must not delay the exit.
    runtime.shutdown_background();
    match code {
        // If the consumer of the log is stuck, printing an error would block too.
        Ok(code) if !written => code.number(),
        Err(refusal) if !written => refusal.code.number(),
        Ok(code) => terminal::finish(code.number()),
        Err(refusal) => fail(&refusal).number(),
    }
}

/// Makes any panic log the broken invariant and end the process, which must not continue with half of its tasks.
pub fn stop_on_panic(journal: &Journal) {
    let journal = journal.clone();
    std::panic::set_hook(Box::new(move |panic| {
        if zipnet_node::integrity::catches_panics() {
            return;
        }
        let place = panic.location().map(|place| format!(" at {}:{}", place.file(), place.line()));
        let text = format!("{}{}", panic.payload_as_str().unwrap_or("a panic"), place.unwrap_or_default());
        journal.tell(Fact::Fatal { text: text.clone() });
        journal.tell(Fact::Exiting { code: ExitCode::Broken, reason: text });
        // A stuck consumer of the log must not keep a broken process alive.
        let _written = journal.close();
        process::exit(ExitCode::Broken.number().into());
    }));
}

/// Starts the node and the tasks around it, and stops those tasks when the node has ended.
async fn serve(
    ground: Ground,
    warnings: &[String],
    journal: &Journal,
    signals: &Signals,
    stdin: Option<Stdin>,
    watched: Vec<Watched>,
    started: Started,
) -> Result<ExitCode, NoStart> {
    journal.identify(ground.me);
    let migrated = migrate(&ground)?;
    let (handle, mut controls) = zipnet_link::control::control();
    if let Some(archive) = archive::of_node(&ground.config, ground.folder.path()) {
        controls.archive_in(Arc::new(archive));
    }
    signals.stop(&handle);
    if let (Some(folder), Some(secret)) = (&ground.config.audit_log, &ground.config.secret) {
        journal.keep(Path::new(folder), &ground.config, Identity::from_secret(secret), handle.clone());
    }
    let warned = warnings.iter().chain(&ground.derivation_warnings).cloned();
    for text in warned.chain(ground.warning()).chain(migrated) {
        journal.tell(Fact::Warning { text });
    }
    let Ground { config, folder, link, me, passing, criteria, .. } = ground;
    addresses::leave_note(&folder, me, &link.address())
        .map_err(|reason| NoStart::failed_to("write the state folder", &reason))?;
    for text in folder.take_warnings() {
        journal.tell(Fact::Warning { text });
    }

    let observed = start_metrics(&config, me, &handle);
    let departed = Arc::new(OnceLock::new());
    let sink = event_sink(&config, &link, observed.clone(), journal.clone(), Arc::clone(&departed));
    let world =
        RealWorld::new(link.clone(), folder.clone(), Arc::new(sink)).with_build_name(&About::this().short());

    let refusals = match config.role() {
        Role::Server => Some(
            Refusals::start(folder.clone(), handle.clone())
                .map_err(|sentence| NoStart::new(ExitCode::Config, sentence))?,
        ),
        Role::Aggregator | Role::Client => None,
    };
    let in_force = InForce::new(started, handle.clone());
    start_endpoints(&config, &folder, &link, observed.clone(), refusals.clone(), in_force.clone(), journal)
        .await?;
    let watching = tokio::spawn(watch_folder(folder.clone(), journal.clone()));
    if let Some(refusals) = refusals {
        drop(tokio::spawn(refusals.watch(warn_in(journal.clone()))));
    }
    for file in watched {
        let warn = warn_in(journal.clone());
        drop(tokio::spawn(allow_list::watch(file, observed.clone(), in_force.clone(), warn)));
    }
    if let Some(path) = offers::file_of(&config) {
        drop(tokio::spawn(offers::watch(path, handle.clone(), warn_in(journal.clone()))));
    }
    if let Some((criteria, fact)) = criteria {
        journal.tell(fact);
        let lines = journal.clone();
        drop(tokio::spawn(criteria.watch(handle.clone(), move |fact| lines.tell(fact))));
    }
    let (ended, end) = oneshot::channel();
    let params = config.build.params;
    let publishing =
        stdin.map(|stdin| tokio::spawn(publish_lines(stdin, handle.clone(), journal.clone(), params, end)));

    drop(tokio::spawn(supervisor::notify_start(handle.clone())));
    let sharing = Sharing::start(&config, folder.path(), handle.clone()).map_err(warn_in(journal.clone()));
    let exit = run_to_exit(world, config, controls).await;
    drop(sharing);

    let spent = departed.get().map_or(Duration::ZERO, Instant::elapsed);
    link.shut_down(EXIT_BUDGET.saturating_sub(spent).clamp(EXIT_RESERVE, FAREWELL)).await;
    admin::SOCKET.close(folder.path());
    let unpublished = match publishing {
        Some(publishing) => !finish_publishing(publishing, ended).await,
        None => false,
    };
    watching.abort();
    passing.forget();
    Ok(if exit.code == ExitCode::Stopped && unpublished { ExitCode::Failed } else { exit.code })
}

/// Migrates the state folder if it has an older format. Returns a warning if it did.
fn migrate(ground: &Ground) -> Result<Option<String>, NoStart> {
    let plan = Plan::of(ground.folder.path(), &ground.config, ground.me)?;
    plan.apply(&ground.folder, &ground.config)?;
    Ok(plan.migrates().then(|| {
        format!(
            "migrated the state folder from format 1: the voters of the old log start a new one, from r1. The old files \
             are in {}; zipnet rounds --legacy prints their records",
            ground.folder.path().join(KEPT).display()
        )
    }))
}

/// Creates the node's metrics, whose clock starts with this call.
fn start_metrics(config: &Config, me: PeerId, handle: &Handle) -> Observed {
    let about = BuildInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        wire_version: config.build.wire_version,
        machine_version: config.build.machine_version,
        role: config.role(),
    };
    let floor = match &config.part {
        Part::Server(part) => Some(part.floors.participants),
        Part::Aggregator(_) | Part::Client(_) | Part::Reader(_) => None,
    };
    let started = Instant::now();
    let now = move || {
        zipnet_core::types::time::Time(u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX))
    };
    let mut metrics = Metrics::new(now(), config.instance.name(), me, &about, floor);
    if let Part::Server(part) = &config.part
        && let Some(servers) = &part.allowed
    {
        metrics.list_servers(servers);
    }
    Observed::new(handle.clone(), metrics, now)
}

/// Passes each event to the metrics, the supervisor and the log. Sets `departed` when the node begins to stop.
fn event_sink(
    config: &Config,
    link: &QuicLink,
    observed: Observed,
    journal: Journal,
    departed: Arc<OnceLock<Instant>>,
) -> impl Fn(Event) + Send + Sync + use<> {
    let unanswered = Unanswered::new(link.clone(), &config.bootstrap);
    let for_link = journal.clone();
    link.warn_of_old_peers(move |text| for_link.tell(Fact::Warning { text: text.to_owned() }));
    move |event: Event| {
        if matches!(event, Event::Departing) {
            // Only the first event counts.
            departed.set(Instant::now()).unwrap_or_default();
        }
        observed.observe(&event);
        supervisor::notify(&event);
        if let Some(text) = unanswered.observe(&event) {
            journal.tell(Fact::Warning { text });
        }
        if let Some(fact) = event.fact() {
            journal.tell(fact);
        }
    }
}

/// Serves the TCP ports and the admin socket.
async fn start_endpoints(
    config: &Config,
    folder: &Folder,
    link: &QuicLink,
    observed: Observed,
    refusals: Option<Refusals>,
    in_force: InForce,
    journal: &Journal,
) -> Result<(), NoStart> {
    let listening = ports::open(config, link, observed.clone(), warn_in(journal.clone())).await?;

    let socket = match admin::SOCKET.open(folder.path()) {
        Ok(socket) => socket,
        Err(reason) if is_disk_full(&reason) && config.role() != Role::Server => {
            let text = format!(
                "failed to open the admin socket: {reason}; the zipnet command cannot reach this node until you free \
                 some space and restart it"
            );
            journal.tell(Fact::Warning { text });
            return Ok(());
        }
        Err(reason) => return Err(NoStart::failed_to("open the admin socket", &reason)),
    };
    let routes = in_force.routes().merge(listening.route());
    drop(tokio::spawn(observation::serve(socket, routes.merge(admin::routes(observed, refusals)))));
    Ok(())
}

/// A function that logs its argument as a warning.
fn warn_in(journal: Journal) -> impl Fn(String) {
    move |text| journal.tell(Fact::Warning { text })
}

/// Runs the node's event loop until it ends.
async fn run_to_exit(world: RealWorld, config: Config, controls: Controls) -> Exit {
    // On a worker, the event loop exchanges messages with its connections without waking another thread. A server's
    // steps can be long, so it keeps this thread.
    if config.role() == Role::Server {
        run_node(world, config, controls).await
    } else {
        let is_client = config.role() == Role::Client;
        let exit = tokio::spawn(run_node(world, config, controls)).await.expect("a panic ends the process");
        // Every client waits, so that the time of its exit does not depend on messages.
        if is_client {
            tokio::time::sleep(LAST_ANSWERS).await;
        }
        exit
    }
}

/// Ends the task that publishes standard input. Returns whether it has reported success in time.
async fn finish_publishing(publishing: JoinHandle<bool>, ended: oneshot::Sender<()>) -> bool {
    // The task may have ended already.
    ended.send(()).unwrap_or_default();
    // A stuck consumer of the outcomes must not delay the exit.
    matches!(tokio::time::timeout(LAST_FATES, publishing).await, Ok(Ok(true)))
}

/// Warns once if the state folder is deleted or replaced while the node runs.
async fn watch_folder(folder: Folder, journal: Journal) {
    while folder.is_in_place() {
        tokio::time::sleep(FOLDER_LOOK).await;
    }
    let text = format!(
        "the state folder {} was deleted or replaced: nothing that this node writes will survive a \
         restart, and the zipnet command cannot reach it. Restart it as you would after a lost disk",
        folder.path().display()
    );
    journal.tell(Fact::Warning { text });
}
