//! The flags and the start of a reader, which `tail` and `archive` share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::{ArgAction, ArgMatches, Command};
use zipnet::{Config, ConnectError, Mistakes, Reader, Round};
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ATTESTATION, BOOTSTRAP, COLLATERAL, DESCRIPTOR, INSTANCE, LAYOUT, MANIFEST, MAX_MESSAGE_BYTES,
    MIN_SERVERS, NUM_SLOTS, RELEASE_KEY, ROW_BYTES, SECRET, SECRET_FILE, SERVERS, SLOT_BYTES, STATE_DIR,
    TAG_LEN, TCP, UNIVERSE,
};
use zipnet_link::config::content_key;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_process::{flags, terminal};
use zipnet_reader::Positions;
use zipnet_transport::addresses::instance_folder;

use crate::error::{CliError, Outcome};
use crate::tool::{join, node, proxy};

/// Variables that have a flag here. The rest of the environment belongs to the nodes of this machine. Only a private
/// instance needs their secret and state folder.
const READ: [&str; 17] = [
    DESCRIPTOR,
    INSTANCE,
    UNIVERSE,
    BOOTSTRAP,
    SERVERS,
    MIN_SERVERS,
    LAYOUT,
    NUM_SLOTS,
    SLOT_BYTES,
    TAG_LEN,
    ROW_BYTES,
    MAX_MESSAGE_BYTES,
    ATTESTATION,
    MANIFEST,
    RELEASE_KEY,
    COLLATERAL,
    TCP,
];

/// Adds the flags of a reader. `from` is the help of `--from`.
pub(super) fn arguments(mut command: Command, from: &'static str) -> Command {
    for variable in READ.into_iter().filter_map(Variable::named) {
        let help = match variable.name {
            SERVERS => {
                "Servers that must be in every roster; a majority of them must have signed each record"
            }
            _ => variable.help,
        };
        let help = format!("{help}; the variable is {}", variable.name);
        command = command.arg(flags::argument(variable).help(help));
    }
    let secret_file = Variable::named(SECRET_FILE).expect("it is in the table");
    command
        .arg(proxy::argument())
        .arg(flags::argument(secret_file).help(
            "Secret of a member or a listed reader, for a private instance; the variable is ZIPNET_SECRET_FILE \
             [default: that of your membership]",
        ))
        .arg(
            flags::option("listen", "ADDR")
                .value_parser(clap::value_parser!(SocketAddr))
                .help("Address to bind to, for example because of a firewall [default: [::]:0]"),
        )
        .arg(
            flags::option("state-dir", "FOLDER")
                .help("Keep the address book and the operators' statements in this folder [default: in memory]"),
        )
        .arg(
            flags::option("archive", "URL")
                .action(ArgAction::Append)
                .value_parser(clap::builder::NonEmptyStringValueParser::new())
                .help("URL or folder of an archive to fill gaps from, before those of the descriptor and the aggregator's history; repeatable"),
        )
        .arg(flags::long_duration_option("archive-wait").help(
            "Retry archives that are unavailable or lag for this long before reporting a gap [default: 10m]",
        ))
        .arg(flags::switch("stop-at-gap").help("Exit with 1 at a gap instead of continuing after it, so that the next run tries again"))
        .arg(flags::option("from", "ROUND").value_parser(round).help(from))
}

/// The error of `--stop-at-gap`.
pub(super) const STOPPED_AT_GAP: &str = "stopped at the gap; the next run resumes before it";

/// The error of a run that ends while its reader is behind.
pub(super) const BEHIND: &str = "stopped before catching up: there are rounds that were not read yet";

/// The outcome of a run that a signal ends before any node has answered. It fails if it was to read particular rounds.
pub(super) fn stopped_while_connecting(wants_rounds: bool) -> Outcome {
    if wants_rounds { Err("stopped while connecting: no rounds were read".into()) } else { Ok(0) }
}

/// Makes a reader resume at these positions.
pub(super) fn resume(config: Config, positions: &Positions) -> Config {
    positions
        .current()
        .into_iter()
        .fold(positions.iter().fold(config, Config::earlier_position), Config::resume_after)
}

pub(crate) fn round(text: &str) -> Result<Round, &'static str> {
    let number = text.strip_prefix('r').unwrap_or(text);
    number.parse().map(Round).map_err(|_| "expected a round like r7")
}

/// Whether a variable is set, by its flag or in the environment.
pub(super) fn is_set(matches: &ArgMatches, environment: &BTreeMap<String, String>, variable: &str) -> bool {
    matches.contains_id(variable) || environment.contains_key(variable)
}

/// Like [`config`], with a warning if the reader has no node to contact.
pub(super) fn checked_config(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
    is_offline: bool,
) -> Result<Config, CliError> {
    if ![INSTANCE, DESCRIPTOR].iter().any(|variable| is_set(matches, environment, variable)) {
        return Err(CliError::config([
            "name the instance's descriptor with --descriptor, or in ZIPNET_DESCRIPTOR",
        ]));
    }
    if !is_offline
        && ![BOOTSTRAP, DESCRIPTOR].iter().any(|variable| is_set(matches, environment, variable))
        && !matches.contains_id("state-dir")
    {
        terminal::to_stderr("warning: --bootstrap is not set, so this reader has no node to contact");
    }
    let mut variables = variables(matches, environment);
    let access = match load_descriptor(&mut variables) {
        Some(descriptor) if descriptor.is_private && !is_offline => {
            PrivateAccess::find(&descriptor, matches, environment)?
        }
        Some(_) | None => PrivateAccess::default(),
    };
    variables
        .extend(matches.get_one::<String>(SECRET_FILE).map(|path| (SECRET_FILE.to_owned(), path.clone())));
    variables.extend(access.secret);

    let explain = |mistakes: Mistakes| CliError::config(mistakes.to_string().lines());
    let config = config(&variables, matches).map_err(explain)?.client_folders(access.client_folders);
    let key_folder = variables.get(SECRET_FILE).and_then(|file| Path::new(file).parent());
    let proxy = proxy::choose(matches, key_folder.or(access.member_folder.as_deref()))?;
    config.proxy(&proxy.danger_text()).map_err(explain)
}

/// Reads the descriptor's file into the variables, because a pipe can be read only once. Any mistake is left to the
/// configuration, which reports it with the others.
fn load_descriptor(variables: &mut BTreeMap<String, String>) -> Option<Descriptor> {
    let text = zipnet_input::text(variables.get(DESCRIPTOR)?.as_ref(), zipnet_input::FILE_BYTES_MAX).ok()?;
    let descriptor = Descriptor::parse(&text).ok();
    variables.insert(content_key(DESCRIPTOR), text);
    descriptor
}

/// How a reader gets at a private instance.
#[derive(Default)]
struct PrivateAccess {
    /// The variable with its secret, unless the flag names one.
    secret: Option<(String, String)>,
    /// Where a client may run through which it can read.
    client_folders: Vec<PathBuf>,
    member_folder: Option<PathBuf>,
}

impl PrivateAccess {
    fn find(
        descriptor: &Descriptor,
        matches: &ArgMatches,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, CliError> {
        let client_folders = Vec::from_iter(environment.get(STATE_DIR).map(PathBuf::from));
        let mut access = Self { client_folders, ..Self::default() };
        if matches.contains_id(SECRET_FILE) {
            return Ok(access);
        }

        if let Some((name, value)) =
            [SECRET_FILE, SECRET].into_iter().find_map(|name| environment.get_key_value(name))
        {
            access.secret = Some((name.clone(), value.clone()));
        } else if let Some(member) = join::member_access(descriptor, environment)? {
            access.secret = Some((SECRET.to_owned(), member.secret));
            access.client_folders.push(member.client_folder);
            access.member_folder = Some(member.folder);
        } else if let Ok(parent) = instance_folder(environment, descriptor.operators.instance().name()) {
            access.client_folders.extend(node::folders(&parent));
        }
        Ok(access)
    }
}

/// The values of the variables that a reader uses, from their flags or the environment.
pub(super) fn variables(
    matches: &ArgMatches,
    environment: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let value = |name: &str| matches.get_one::<String>(name).or_else(|| environment.get(name)).cloned();
    READ.into_iter().filter_map(|name| Some((name.to_owned(), value(name)?))).collect()
}

pub(super) fn config(variables: &BTreeMap<String, String>, matches: &ArgMatches) -> Result<Config, Mistakes> {
    let mut config = Config::from_variables(variables)?;
    if let Some(address) = matches.get_one::<SocketAddr>("listen") {
        config = config.listen(*address);
    }
    if let Some(from) = matches.get_one::<Round>("from") {
        config = config.from(*from);
    }
    if let Some(wait) = matches.get_one("archive-wait") {
        config = config.archive_wait(*wait);
    }
    if let Some(folder) = matches.get_one::<String>("state-dir") {
        config = config.state_dir(Path::new(folder));
    }
    Ok(matches.get_many::<String>("archive").into_iter().flatten().fold(config, Config::archive))
}

/// Starts a reader that prints its warnings.
pub(super) async fn connect(config: Config, is_offline: bool) -> Result<Reader, CliError> {
    let unreachable = Arc::new(AtomicBool::new(false));
    let told = Arc::clone(&unreachable);
    let config = config.on_warning(move |warning| {
        told.fetch_or(warning.name() == "unreachable", Ordering::Relaxed);
        terminal::to_stderr(&format!(
            "{}: {warning}",
            if warning.name() == "resumed" { "note" } else { "warning" }
        ));
    });
    let reader = if is_offline { Reader::offline(config) } else { Reader::connect_alone(config).await };
    reader.map_err(|reason| match reason {
        ConnectError::ConnectTimeout { instance, after, .. } if unreachable.load(Ordering::Relaxed) => {
            format!(
                "ConnectTimeout: no bootstrap peer of instance {instance} was reached within {} ms; see \
                 the warnings above",
                after.as_millis()
            )
            .into()
        }
        ConnectError::Config(mistakes) => CliError::config(mistakes.to_string().lines()),
        reason => reason.into(),
    })
}
