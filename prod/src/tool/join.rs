//! `zipnet join`: keeps a member's client connected, and serves a page on which the member reads and writes.
//!
//! The library decides everything about rounds. `session` runs its publisher and reader, `board` holds what the page
//! shows, and `page` serves it. `folder` has the member's files, and `service` installs the command for systemd.

mod board;
mod folder;
pub(super) mod page;
mod service;
pub(super) mod session;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Arg, ArgMatches, Command};
use zipnet::{Config, Digest};
use zipnet_core::types::id::Role;
use zipnet_facts::Variable;
use zipnet_facts::variable::{DESCRIPTOR, Holds, Origin, SECRET, STATE_DIR, Scope};
use zipnet_node::descriptor::Descriptor;
use zipnet_transport::addresses::instance_folder;

pub(super) use self::board::Membership;
use self::folder::MemberFolder;
use self::page::Page;
use super::control::publish::warn_of_remote_use;
use super::deployment::rules::words::fill;
use super::descriptor::show::{announcement, unusable};
use super::shell::word;
use super::{descriptor, signals};
use crate::error::{CliError, Context as _, Outcome, bail};
use crate::{core_dumps, flags, terminal};

/// The name of the default folder, among the state folders of its instance.
pub(super) const FOLDER: &str = "member";

pub(super) fn command() -> Command {
    let path = || clap::value_parser!(PathBuf);
    let setting = |variable: &Variable| {
        let default = variable.policy().recommended.fixed();
        let argument =
            flags::argument(variable).help(variable.help).help_heading("Settings from the operators");
        default.into_iter().fold(argument, Arg::default_value)
    };
    Command::new("join")
        .about("Run a member's client, and serve a local web page for reading and publishing messages")
        .after_help(
            "Keep it running: a member who leaves soon after writing can be identified as the author. If it runs \
             already, this prints the address of its page.",
        )
        .arg(
            Arg::new("descriptor")
                .value_name("DESCRIPTOR")
                .value_parser(path())
                .required(true)
                .help("The instance's descriptor, a file from its operators"),
        )
        .arg(descriptor::verify::fingerprint_flag())
        .arg(flags::switch("install-service").help("Keep running in the background, as a systemd user service"))
        .arg(
            flags::option("state-dir", "FOLDER")
                .value_parser(path())
                .help("Where the secret is kept [default: ~/.local/state/zipnet/INSTANCE/member]"),
        )
        .arg(
            flags::option("port", "PORT")
                .value_parser(clap::value_parser!(u16).range(1024..))
                .help("The page's port on 127.0.0.1 [default: any free port]"),
        )
        .arg(
            flags::duration_option("within")
                .default_value("1h")
                .help("How long a message may wait for its outcome"),
        )
        .args(settings().map(setting))
}

/// The settings that have a flag: those that a member needs from its group, and that the descriptor lacks. The
/// environment is ignored, so that a service behaves like the command.
fn settings() -> impl Iterator<Item = &'static Variable> {
    flags::variables(Role::Client).filter(|variable| {
        let policy = variable.policy();
        match policy.origin {
            Origin::Description | Origin::Membership => policy.scope.is_shared(),
            Origin::Node => policy.scope == Scope::Equal,
            Origin::Release => is_path(variable),
            Origin::Descriptor | Origin::Gating => false,
        }
    })
}

const fn is_path(variable: &Variable) -> bool {
    matches!(variable.holds, Holds::File | Holds::Folder)
}

pub(super) async fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let asked = signals::termination()?;
    let source: &PathBuf = matches.get_one("descriptor").expect("clap requires it");
    let descriptor = descriptor::read(source, Descriptor::parse)?;
    let path = match matches.get_one::<PathBuf>("state-dir") {
        Some(path) => path.clone(),
        None => instance_folder(environment, descriptor.operators.instance().name())
            .map_err(|_| "HOME is not set: choose a folder for the secret with --state-dir")?
            .join(FOLDER),
    };
    let path = std::path::absolute(&path).path_context("failed to use", &path)?;
    check(&descriptor, source, &path, matches.get_one("fingerprint"))?;

    let within: Duration = *matches.get_one("within").expect("it has a default");
    if within.is_zero() {
        return Err(CliError::config(["--within must be longer than 0s, or no message could be sent"]));
    }

    let installs = matches.get_flag("install-service");
    let Some(folder) = MemberFolder::lock(&path)? else {
        if installs {
            bail!("zipnet join is running with {}: stop it or its service first", path.display());
        }
        let address = folder::await_page(&path).await?;
        if folder::fingerprint(&path)? != Some(descriptor.fingerprint()) {
            bail!(
                "zipnet join is running with a descriptor that has another fingerprint: stop it or its service first"
            );
        }
        say(
            "zipnet join is running already, and keeps its descriptor and settings until it is started again.",
        );
        show_page(&address);
        return Ok(0);
    };
    folder.keep(&descriptor)?;
    let (secret, peer) = folder.identity()?;
    let config = config(matches, &folder, secret)?;
    let membership = Membership::new(&descriptor, peer, config.payload_bytes());
    introduce(&descriptor, matches.contains_id("fingerprint"), &folder.write_request(&membership.request)?);

    say("Keep this program running, also when you are not writing. Who takes part in a round is public, so \
         leaving soon after you write can identify you.");

    warn_of_remote_use(environment);

    if installs {
        let arguments = service_arguments(matches, &folder)?;
        drop(folder);
        let unit = service::install(peer, &arguments, environment).await?;
        let advice = format!("see why with: journalctl --user --unit {unit}");
        let address = folder::await_page(&path).await.advice(advice)?;
        say(
            "The service runs while you are logged in. The first of these commands keeps it running after you log \
             out, and the second ends it:",
        );
        terminal::to_stdout(&format!(
            "  loginctl enable-linger\n  systemctl --user disable --now {unit}\n\n"
        ));
        show_page(&address);
        return Ok(0);
    }

    core_dumps::turn_off().context("failed to turn off core dumps")?;
    let page = Page::bind(matches.get_one("port").copied().unwrap_or(0)).await?;
    folder.write_page(&page.address())?;
    show_page(&page.address());

    session::run(page, config, membership, within, asked).await.map(|()| 0)
}

/// Whether this is a member's folder, or that of the member's client in it.
pub(super) fn owns(path: &Path) -> bool {
    let is_members =
        |path: &Path| path.join(folder::REQUEST).exists() && path.join(descriptor::FILE).exists();
    is_members(path) || (path.ends_with("client") && path.parent().is_some_and(is_members))
}

/// Refuses a descriptor that is unusable, or is not the one that the member expects or has joined with.
fn check(
    descriptor: &Descriptor,
    source: &Path,
    folder: &Path,
    expected: Option<&Digest>,
) -> Result<(), CliError> {
    descriptor::verify::check_fingerprint(descriptor, source, expected)?;
    let (actual, source) = (descriptor.fingerprint(), source.display());
    if expected.is_none() && folder::fingerprint(folder)?.is_some_and(|earlier| earlier != actual) {
        bail!(
            "{source} has another fingerprint than the descriptor that you joined with. If an operator whom you \
             trust has announced a new fingerprint, pass that one with --fingerprint"
        );
    }
    unusable(descriptor).map_or(Ok(()), |reason| Err(reason.into()))
}

fn config(matches: &ArgMatches, folder: &MemberFolder, secret: String) -> Result<Config, CliError> {
    let text = |path: PathBuf| {
        path.to_str().map(str::to_owned).ok_or_else(|| format!("the path {} is not UTF-8", path.display()))
    };
    let own =
        [(SECRET, secret), (DESCRIPTOR, text(folder.descriptor())?), (STATE_DIR, text(folder.client())?)];
    let given = settings()
        .filter_map(|&Variable { name, .. }| Some((name, matches.get_one::<String>(name)?.clone())));
    let variables = given.chain(own).map(|(name, value)| (name.to_owned(), value)).collect();
    let name_flag = |text: String, variable: &Variable| {
        let flag = format!("--{}", flags::argument(variable).get_long().unwrap_or_default());
        text.replace(variable.name, &flag)
    };
    Config::from_variables(&variables)
        .map_err(|mistakes| CliError::config(settings().fold(mistakes.to_string(), name_flag).lines()))
}

/// The arguments of this command, with the folder's own copy of the descriptor and with absolute paths.
fn service_arguments(matches: &ArgMatches, folder: &MemberFolder) -> Result<Vec<PathBuf>, CliError> {
    let mut words = vec!["join".into(), folder.descriptor(), "--state-dir".into(), folder.path().to_owned()];
    for argument in command().get_arguments() {
        let (id, Some(flag)) = (argument.get_id().as_str(), argument.get_long()) else { continue };
        let setting = Variable::named(id);
        if setting.is_none() && !["port", "within"].contains(&id) {
            continue;
        }
        for value in matches.get_raw(id).into_iter().flatten().map(Path::new) {
            let value =
                if setting.is_some_and(is_path) { std::path::absolute(value)? } else { value.to_owned() };
            words.extend([format!("--{flag}").into(), value]);
        }
    }
    Ok(words)
}

fn introduce(descriptor: &Descriptor, is_compared: bool, request: &Path) {
    let name = descriptor.operators.instance().name();
    terminal::to_stdout(&format!("instance: {name}\n{}\n\n", announcement(descriptor)));
    if !is_compared {
        say(
            "Compare the fingerprint with one from an operator whom you trust, received over another channel. If they \
             differ, or the announced sequences are higher, stop here.",
        );
    }
    say(
        "If the operators have not admitted you yet, send them this file under your name. It holds no secret:",
    );
    terminal::to_stdout(&format!("  {}\n\n", word(request)));
}

fn say(paragraph: &str) {
    terminal::to_stdout(&format!("{}\n\n", fill(paragraph, "", "")));
}

pub(super) fn show_page(address: &str) {
    terminal::to_stdout(&format!("Open this page, and do not share its address:\n  {address}\n"));
}
