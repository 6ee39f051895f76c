//! The flags and the start of a reader, which `tail` and `archive` share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::Arg;
use clap::builder::NonEmptyStringValueParser;
use zipnet::{Config, ConnectError, Mistakes, Reader, Round};
use zipnet_facts::Variable;
use zipnet_facts::variable::{
    ATTESTATION, BOOTSTRAP, COLLATERAL, DESCRIPTOR, INSTANCE, LAYOUT, MANIFEST, MAX_MESSAGE_BYTES,
    MIN_SERVERS, NUM_SLOTS, RELEASE_KEY, ROW_BYTES, SECRET, SECRET_FILE, SERVERS, SLOT_BYTES, STATE_DIR,
    TAG_LEN, TCP, UNIVERSE,
};
use zipnet_flags::table::{Table, Values};
use zipnet_flags::{ProxyFlag, digits};
use zipnet_link::config::content_key;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_process::{flags, terminal};
use zipnet_reader::Positions;
use zipnet_transport::addresses::instance_folder;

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

/// The flags of a reader.
#[derive(clap::Args)]
pub(super) struct ReaderFlags {
    #[command(flatten)]
    variables: Values<ReaderVariables>,
    #[arg(
        long,
        value_name = "ADDR",
        help = "Address to bind to, for example because of a firewall [default: [::]:0]"
    )]
    listen: Option<SocketAddr>,
    /// Keep the address book and the operators' statements in this folder [default: in memory]
    #[arg(long, value_name = "FOLDER")]
    state_dir: Option<PathBuf>,
    /// URL or folder of an archive to fill gaps from, before those of the descriptor and the aggregator's history;
    /// repeatable.
    #[arg(long, value_name = "URL", value_parser = NonEmptyStringValueParser::new())]
    pub(super) archive: Vec<String>,
    /// Retry archives that are unavailable or lag for this long before reporting a gap [default: 10m]
    #[arg(long, value_name = "TIME", value_parser = flags::long_duration)]
    archive_wait: Option<Duration>,
    /// Exit with 1 at a gap instead of continuing after it, so that the next run tries again.
    #[arg(long)]
    pub(super) stop_at_gap: bool,
    /// First round to print, such as r7; a gap after it is a failure [default: the oldest that the nodes keep]
    #[arg(long, value_name = "ROUND", value_parser = digits::round)]
    pub(super) from: Option<Round>,
}

/// The flags that stand for variables.
struct ReaderVariables;

impl Table for ReaderVariables {
    fn arguments() -> impl Iterator<Item = Arg> {
        let described = READ.into_iter().filter_map(Variable::named).map(|variable| {
            let help = match variable.name {
                SERVERS => {
                    "Servers that must be in every roster; a majority of them must have signed each record"
                }
                _ => variable.help,
            };
            flags::argument(variable).help(format!("{help}; the variable is {}", variable.name))
        });
        let secret_file = flags::argument(Variable::named(SECRET_FILE).expect("it is in the table")).help(
            "Secret of a member or a listed reader, for a private instance; the variable is ZIPNET_SECRET_FILE \
             [default: that of your membership]",
        );
        described.chain(ProxyFlag::arguments()).chain([secret_file])
    }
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

/// Whether a variable is set, by its flag or in the environment.
pub(super) fn is_set(
    arguments: &ReaderFlags,
    environment: &BTreeMap<String, String>,
    variable: &str,
) -> bool {
    arguments.variables.contains_key(variable) || environment.contains_key(variable)
}

/// Like [`config`], with a warning if the reader has no node to contact.
pub(super) fn checked_config(
    arguments: &ReaderFlags,
    environment: &BTreeMap<String, String>,
    is_offline: bool,
) -> Result<Config, CliError> {
    if ![INSTANCE, DESCRIPTOR].iter().any(|variable| is_set(arguments, environment, variable)) {
        return Err(CliError::config([
            "name the instance's descriptor with --descriptor, or in ZIPNET_DESCRIPTOR",
        ]));
    }
    if !is_offline
        && ![BOOTSTRAP, DESCRIPTOR].iter().any(|variable| is_set(arguments, environment, variable))
        && arguments.state_dir.is_none()
    {
        terminal::to_stderr("warning: --bootstrap is not set, so this reader has no node to contact");
    }
    let mut variables = variables(arguments, environment);
    let access = match load_descriptor(&mut variables) {
        Some(descriptor) if descriptor.is_private && !is_offline => {
            PrivateAccess::find(&descriptor, arguments, environment)?
        }
        Some(_) | None => PrivateAccess::default(),
    };
    variables.extend(arguments.variables.get(SECRET_FILE).map(|path| (SECRET_FILE.to_owned(), path.clone())));
    variables.extend(access.secret);

    let explain = |mistakes: Mistakes| CliError::config(mistakes.to_string().lines());
    let config = config(&variables, arguments).map_err(explain)?.client_folders(access.client_folders);
    let key_folder = variables.get(SECRET_FILE).and_then(|file| Path::new(file).parent());
    let proxy = proxy::choose(&arguments.variables, key_folder.or(access.member_folder.as_deref()))?;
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
        arguments: &ReaderFlags,
        environment: &BTreeMap<String, String>,
    ) -> Result<Self, CliError> {
        let client_folders = Vec::from_iter(environment.get(STATE_DIR).map(PathBuf::from));
        let mut access = Self { client_folders, ..Self::default() };
        if arguments.variables.contains_key(SECRET_FILE) {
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
    arguments: &ReaderFlags,
    environment: &BTreeMap<String, String>,
) -> BTreeMap<String, String> {
    let value = |name: &str| arguments.variables.get(name).or_else(|| environment.get(name)).cloned();
    READ.into_iter().filter_map(|name| Some((name.to_owned(), value(name)?))).collect()
}

pub(super) fn config(
    variables: &BTreeMap<String, String>,
    arguments: &ReaderFlags,
) -> Result<Config, Mistakes> {
    let mut config = Config::from_variables(variables)?;
    if let Some(address) = &arguments.listen {
        config = config.listen(*address);
    }
    if let Some(from) = &arguments.from {
        config = config.from(*from);
    }
    if let Some(wait) = &arguments.archive_wait {
        config = config.archive_wait(*wait);
    }
    if let Some(folder) = &arguments.state_dir {
        config = config.state_dir(folder);
    }
    Ok(arguments.archive.iter().fold(config, Config::archive))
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
