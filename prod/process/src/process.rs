//! A node from its flags to its exit code.

use std::collections::BTreeMap;
use std::path::Path;
use std::process;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use clap::ArgMatches;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;
use zipnet_core::crypto::key::Identity;
use zipnet_core::types::id::Role;
use zipnet_facts::{ExitCode, Fact};
use zipnet_node::config::{Config, Part};
use zipnet_node::event::Event;
use zipnet_node::metrics::{BuildInfo, Metrics};
use zipnet_node::node;
use zipnet_node::world::{Address, Link};
use zipnet_transport::platform;
use zipnet_world::attestation::Trust;
use zipnet_world::disk::{Folder, KEPT};
use zipnet_world::ground::{Ground, GroundError};
use zipnet_world::migration::{MigrationError, Plan};
use zipnet_world::network::{FAREWELL, Unanswered};
use zipnet_world::world::{RealWorld, run as run_node};
use zipnet_world::{addresses, derivation, environment};

use self::stdin::{Stdin, publish_lines};
use self::supervisor::Signals;
use crate::about::About;
use crate::admin::Listening;
use crate::allow_list::Source;
use crate::journal::Journal;
use crate::observation::{self, Observed, pages};
use crate::refusals::Refusals;
use crate::settings::Settings;
use crate::{admin, allow_list, flags};

mod check;
mod stdin;
mod supervisor;

/// How often the node looks whether its state folder is still there.
const FOLDER_LOOK: Duration = Duration::from_secs(2);

/// How long an orderly stop may take up to its last words, so that it is over in less than the documented 5 s.
const EXIT_BUDGET: Duration = Duration::from_millis(4_500);
/// What last words get in any case.
const EXIT_RESERVE: Duration = Duration::from_millis(200);

/// How long it may take to print what became of the last lines.
const LAST_FATES: Duration = Duration::from_millis(200);

/// What `main` of a node's binary is.
#[must_use]
pub fn main(role: Role) -> process::ExitCode {
    let code = match flags::parse(flags::command(role)) {
        Ok(matches) => act(role, &matches, &platform::trust()),
        Err(code) => flags::finish(code.number()),
    };
    process::ExitCode::from(code)
}

/// Does what the command line asks for, and returns the exit code. Everything that ships trusts [`platform::trust`].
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
        Ok(code) => flags::finish(code.number()),
        Err(task) => run(*task, trust, runtime, &signals),
    }
}

/// A node that is to run.
struct Task {
    config: Config,
    warnings: Vec<String>,
    environment: BTreeMap<String, String>,
    stdin: Option<Stdin>,
    server_list: Option<Source>,
}

/// Answers what can be answered without a running node; otherwise, the node that is to run.
fn answer(role: Role, matches: &ArgMatches, trust: &Trust, runtime: &Runtime) -> Result<ExitCode, Box<Task>> {
    if flags::print_generated(flags::command(role), matches) {
        return Ok(ExitCode::Stopped);
    }
    if let Some(("build-info", matches)) = matches.subcommand() {
        print_about(matches);
        return Ok(ExitCode::Stopped);
    }
    let environment = match environment::of_process() {
        Ok(environment) => environment,
        Err(mistakes) => return Ok(refuse(&mistakes)),
    };
    let settings = match Settings::collect(role, matches, &environment) {
        Ok(settings) => settings,
        Err(sentences) => return Ok(refuse(&sentences)),
    };
    if let Some(("config", matches)) = matches.subcommand()
        && let Some(("show", matches)) = matches.subcommand()
    {
        flags::print(&settings.show(role, matches.get_flag("origin")));
        return Ok(ExitCode::Stopped);
    }
    let warn_of_folder = || settings.other_folder().inspect(|text| flags::say(&format!("warning: {text}")));
    let (mut config, warnings) = match settings.config(role) {
        Ok(config) => config,
        Err(mistakes) => {
            warn_of_folder();
            return Ok(refuse(&mistakes));
        }
    };
    let stdin = role == Role::Client && matches.get_flag("stdin");
    let stdin = stdin.then(|| Stdin { within: matches.get_one("within").copied() });
    Ok(match matches.subcommand() {
        Some(("keys", _)) => {
            // The identity that a start would have. Its other warnings are left to `check`.
            warn_of_folder();
            derivation::choose(&mut config, &environment);
            match &config.secret {
                Some(secret) => {
                    flags::print(&format!("{}\n", Identity::from_secret(secret).peer()));
                    ExitCode::Stopped
                }
                None => {
                    refuse(&["ZIPNET_SECRET is not set: this client generates a new identity at every start"])
                }
            }
        }
        Some(("check", _)) => {
            let checked = runtime.block_on(check::run(config, &warnings, &environment, trust));
            checked.map_or_else(|refusal| fail(&refusal), |()| ExitCode::Stopped)
        }
        _ => {
            return Err(Box::new(Task {
                config,
                warnings,
                environment,
                stdin,
                server_list: settings.server_list(),
            }));
        }
    })
}

/// Prints what this binary was built as.
pub fn print_about(matches: &ArgMatches) {
    let about = About::this();
    // Nodes have one format for everything.
    let format = |name| matches.try_get_one::<String>(name).ok().flatten();
    let text = match format("format").or_else(|| format("ZIPNET_FORMAT")).map(String::as_str) {
        Some("json") => serde_json::to_string(&about).expect("it is plain data") + "\n",
        _ => about.to_string(),
    };
    flags::print(&text);
}

fn refuse<T: ToString>(mistakes: &[T]) -> ExitCode {
    for mistake in mistakes {
        flags::say(&format!("error: {}", mistake.to_string()));
    }
    ExitCode::Config
}

/// Why a process ends before its node begins.
struct NoStart {
    code: ExitCode,
    sentence: String,
}

impl NoStart {
    const fn new(code: ExitCode, sentence: String) -> Self {
        Self { code, sentence }
    }

    fn metrics(address: &Address, reason: &std::io::Error) -> Self {
        Self::new(ExitCode::Failed, format!("failed to listen on ZIPNET_METRICS={address}: {reason}"))
    }
}

impl From<GroundError> for NoStart {
    fn from(refusal: GroundError) -> Self {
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
    flags::say(&format!("error: {}", refusal.sentence));
    refusal.code
}

/// Runs the node.
fn run(task: Task, trust: &Trust, runtime: Runtime, signals: &Signals) -> u8 {
    let Task { config, warnings, environment, stdin, server_list } = task;
    let journal = match Journal::start(config.format, &config.log_filter) {
        Ok(journal) => journal,
        Err(sentence) => return refuse(&[sentence]).number(),
    };
    stop_on_panic(&journal);
    let code = runtime.block_on(async {
        let ground = Ground::take(config, &environment, trust.clone())?;
        serve(ground, &warnings, &journal, signals, stdin, server_list).await
    });
    let written = journal.close();
    // Blocking work that is under way must not hold up the end: what it was for is over.
    runtime.shutdown_background();
    match code {
        // Whoever does not read lines would hold up this one as well.
        Ok(code) if !written => code.number(),
        Err(refusal) if !written => refusal.code.number(),
        Ok(code) => flags::finish(code.number()),
        Err(refusal) => fail(&refusal).number(),
    }
}

/// A panic anywhere is a broken invariant: the process says so and ends, rather than going on with half of its tasks.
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
        // Whoever does not read them does not keep a broken process.
        let _written = journal.close();
        process::exit(ExitCode::Broken.number().into());
    }));
}

async fn serve(
    ground: Ground,
    warnings: &[String],
    journal: &Journal,
    signals: &Signals,
    stdin: Option<Stdin>,
    server_list: Option<Source>,
) -> Result<ExitCode, NoStart> {
    journal.identify(ground.me);
    let plan = Plan::of(ground.folder.path(), &ground.config, ground.me)?;
    plan.apply(&ground.folder, &ground.config)?;
    let migrated = plan.migrates().then(|| {
        format!(
            "migrated the state folder from format 1: the voters of the old log start a new one, from r1. The old files \
             are in {}; zipnet rounds --legacy prints their records",
            ground.folder.path().join(KEPT).display()
        )
    });
    let (handle, controls) = node::control();
    signals.stop(&handle);
    if let (Some(folder), Some(secret)) = (&ground.config.audit_log, &ground.config.secret) {
        journal.keep(Path::new(folder), &ground.config, Identity::from_secret(secret), handle.clone());
    }
    let warned = warnings.iter().chain(&ground.derivation_warnings).cloned();
    for text in warned.chain(ground.warning()).chain(migrated) {
        journal.tell(Fact::Warning { text });
    }
    let Ground { config, folder, link, me, passing, criteria, .. } = ground;
    let failed = |what: &str, reason: std::io::Error| {
        NoStart::new(ExitCode::Failed, format!("failed to {what}: {reason}"))
    };
    addresses::leave_note(&folder, me, &link.address())
        .map_err(|reason| failed("write the state folder", reason))?;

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
    let metrics = Metrics::new(now(), config.instance.name(), me, &about, floor);
    let observed = Observed::new(handle.clone(), metrics, now);
    let departed = Arc::new(OnceLock::new());
    let sink = {
        let (observed, journal) = (observed.clone(), journal.clone());
        let departed = Arc::clone(&departed);
        let unanswered = Unanswered::new(link.clone(), &config.bootstrap);
        move |event: Event| {
            if matches!(event, Event::Departing) {
                // A stop begins once.
                departed.set(Instant::now()).unwrap_or_default();
            }
            observed.observe(&event);
            supervisor::notify(about.role, &event);
            if let Some(text) = unanswered.observe(&event) {
                journal.tell(Fact::Warning { text });
            }
            if let Some(fact) = event.fact() {
                journal.tell(fact);
            }
        }
    };
    let world =
        RealWorld::new(link.clone(), folder.clone(), Arc::new(sink)).with_build_name(&About::this().short());

    let refusals = match config.role() {
        Role::Server => Some(
            Refusals::start(folder.clone(), handle.clone())
                .map_err(|sentence| NoStart::new(ExitCode::Config, sentence))?,
        ),
        Role::Aggregator | Role::Client => None,
    };
    let mut listening =
        Listening { udp_port: link.local_address().ok().map(|local| local.port()), metrics_port: None };
    if let Some(address) = &config.metrics {
        let listener =
            observation::listen(&address.0).await.map_err(|reason| NoStart::metrics(address, &reason))?;
        listening.metrics_port = listener.local_addr().ok().map(|local| local.port());
        drop(tokio::spawn(observation::serve(listener, pages().with_state(observed.clone()))));
    }
    let socket = admin::open(folder.path()).map_err(|reason| failed("open the admin socket", reason))?;
    drop(tokio::spawn(observation::serve(
        socket,
        admin::routes(observed, refusals.clone()).merge(listening.route()),
    )));
    let watching = tokio::spawn(watch_folder(folder.clone(), journal.clone()));
    if let Some(refusals) = refusals {
        let lines = journal.clone();
        let warn = move |text| lines.tell(Fact::Warning { text });
        drop(tokio::spawn(refusals.watch(warn)));
    }
    let client_list = config.allowed_clients_file.as_ref().map(|path| Source::Clients(path.into()));
    let servers = if let Part::Server(part) = &config.part { part.allowed.as_ref() } else { None };
    for (source, peers) in
        client_list.zip(config.allowed_clients.as_deref()).into_iter().chain(server_list.zip(servers))
    {
        let lines = journal.clone();
        let warn = move |text| lines.tell(Fact::Warning { text });
        drop(tokio::spawn(allow_list::watch(source, peers.clone(), handle.clone(), warn)));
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

    // On a worker, the event loop exchanges messages with its connections without waking another thread. A server's steps
    // can be long, so it keeps this thread.
    let exit = if config.role() == Role::Server {
        run_node(world, config, controls).await
    } else {
        tokio::spawn(run_node(world, config, controls)).await.expect("a panic ends the process")
    };
    let spent = departed.get().map_or(Duration::ZERO, Instant::elapsed);
    link.shut_down(EXIT_BUDGET.saturating_sub(spent).clamp(EXIT_RESERVE, FAREWELL)).await;
    admin::close(folder.path());
    let unpublished = match publishing {
        Some(publishing) => {
            // It may have ended before.
            ended.send(()).unwrap_or_default();
            // Whoever does not read what became of lines does not hold up the end.
            !matches!(tokio::time::timeout(LAST_FATES, publishing).await, Ok(Ok(true)))
        }
        None => false,
    };
    watching.abort();
    passing.forget();
    Ok(if exit.code == ExitCode::Stopped && unpublished { ExitCode::Failed } else { exit.code })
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
