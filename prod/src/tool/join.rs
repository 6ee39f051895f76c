//! `zipnet join`: keeps a member's client connected, and serves a page on which the member reads and writes.
//!
//! The library decides everything about rounds. `session` runs its publisher and reader, `board` holds what the page
//! shows, `page` serves it, and `memory` keeps its messages for the `period` that `keep` sets.
//! `resume` finds the member's `folder` without a descriptor, and `upgrade` converts the folders of earlier releases.
//! `settings` and `proxy` configure the client, and `service` installs the command for systemd. The arguments, and the
//! consent to a descriptor, are in [`zipnet_operator::member`].

mod board;
mod folder;
mod keep;
mod memory;
pub(super) mod page;
mod period;
mod proxy;
mod reading;
mod resume;
mod service;
pub(super) mod session;
mod settings;
mod upgrade;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_facts::duration::canonical;
use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::descriptor::summary::announcement;
use zipnet_operator::error::{CliError, Context as _, Outcome, bail};
use zipnet_operator::member::settings::Settings;
use zipnet_operator::member::{Arguments, consent};
use zipnet_operator::shell::word;
use zipnet_operator::words::{self, DISCARDS, warn};
use zipnet_operator::{check_destination, descriptor, member_request};
use zipnet_process::{core_dumps, terminal};

pub(super) use self::board::Membership;
use self::folder::MemberFolder;
use self::memory::Memory;
use self::page::Page;
use self::proxy::MemberProxy;
pub(super) use self::reading::member_access;
use super::control::publish::warn_of_remote_use;
use super::memberships::location::Locations;
use super::memberships::{self, KnownMembership};
use super::signals;
use crate::files;
use crate::tool::system::host;

pub(super) async fn run(arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let asked = signals::termination()?;
    let [source, given, copy] =
        [&arguments.descriptor, &arguments.state_dir, &arguments.request_to].map(Option::as_ref);
    let period = arguments.keep;
    if let Some(instance) = &arguments.instance {
        let locations = Locations::new(environment, instance);
        let path = locations.choose(given, None)?;
        let period = keep::chosen(&path, period, environment)?;
        request(&locations, &path, instance, arguments, environment)?;
        return keep::change(&path, period, environment).await.map(|()| 0);
    }

    // The guards below treat the folder's own descriptor as if the member had named it.
    let (source, given) = match source {
        Some(source) => (source.clone(), given.cloned()),
        None => {
            let folder = resume::folder(given, &arguments.typed, environment)?;
            (folder.join(descriptor::FILE), Some(folder))
        }
    };
    let source = &source;
    let given = given.as_ref();

    let descriptor = descriptor::read(&host(), source, Descriptor::parse)?;
    let instance = descriptor.operators.instance().name();
    let locations = Locations::new(environment, instance);
    let path = locations.choose(given, Some(source))?;

    let expected = arguments.fingerprint.expected.as_ref();
    let is_known = |it: &KnownMembership| it.folder == memberships::resolved(&path);
    let is_own =
        memberships::all(environment).iter().any(is_known) || service::is_installed(&path, environment);
    // A folder that may have come with the descriptor has a copy, which is no consent.
    let has_consented = is_own && memberships::owns(&path) && !upgrade::is_unconfirmed(&path);
    consent::check(&host(), &descriptor, source, (&path, has_consented), expected)?;
    let period = keep::chosen(&path, period, environment)?;

    if copy.is_some() {
        if let Some(folder) = MemberFolder::lock(&path)? {
            upgrade::upgrade(&folder, environment).await?;
            folder.keep(&descriptor)?;
        }
        keep::change(&path, period, environment).await?;
        return request(&locations, &path, instance, arguments, environment);
    }

    let within = arguments.within;
    if within.is_zero() {
        return Err(CliError::config(["--within must be longer than 0s, or no message could be sent"]));
    }

    let installs = arguments.install_service;
    let settings = Settings::read(&arguments.settings, environment);
    let proxy = MemberProxy::choose(&arguments.proxy, &path)?;
    let mut locked = MemberFolder::lock(&path)?;
    if locked.is_none() && !installs {
        proxy.check_running(&path)?;
        proxy.store(&path)?;
        keep::change(&path, period, environment).await?;
        return show_running(&path, &descriptor).await;
    }
    let warnings = settings::check(&settings, &descriptor)?;
    if locked.is_none() {
        service::stop(folder::read_identity(&path)?.1, environment).await?;
        locked = MemberFolder::lock(&path)?;
    }
    let Some(folder) = locked else {
        bail!(
            "zipnet join is running with {}: stop it, and repeat this command.\n{DISCARDS}",
            path.display()
        );
    };
    proxy.store(&path)?;
    proxy.begin_use(&folder);
    // A member who leaves can be identified, so a full disk must not stop it.
    upgrade::upgrade(&folder, environment).await.unwrap_or_else(|error| warn(&host(), &error.to_string()));
    let period = keep::at_start(&path, period);
    folder.keep(&descriptor)?;
    let (secret, peer) = folder.identity()?;
    locations.remember(&path);
    let config = settings::config(&settings, &descriptor, &folder, &secret, &proxy.choice)?;
    let membership = Membership::new(&descriptor, peer, config.payload_bytes());
    terminal::to_stdout(&format!("instance: {instance}\n{}\n\n", announcement(&descriptor)));
    match folder.write_request(&membership.request) {
        Ok(request) => show_request(&request),
        Err(error) => warn(&host(), &error.to_string()),
    }

    say(
        "Keep this program running, also when you are not writing. Readers see who takes part in a round, so \
         leaving soon after you write can identify you.",
    );

    proxy.announce(environment);
    warn_of_remote_use(environment);

    if installs {
        warnings.iter().for_each(|warning| warn(&host(), warning));
        // The service knows only the stored period.
        period.store(&path).path_context("failed to store the period in", &path)?;
        let arguments = [service_arguments(arguments, &folder), settings::words(&settings)?].concat();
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
    let page = Page::bind(arguments.port.unwrap_or(0)).await?;
    let address = page.address();
    let is_noted = folder.write_page(&address).inspect_err(|error| warn(&host(), &error.to_string())).is_ok();
    show_page(&address);

    let memory = Some(Memory::new(folder.files(), period));
    tokio::select! {
        ended = session::run(page, config, membership, memory, within, asked) => ended.map(|()| 0),
        never = folder.retry_page(&address), if !is_noted => match never {},
    }
}

/// Creates the member's secret if necessary, and its request, without connecting.
fn request(
    locations: &Locations,
    path: &Path,
    instance: &str,
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    let copy = arguments.request_to.as_ref();
    let folder = MemberFolder::lock(path)?;
    if proxy::is_given(&arguments.proxy, environment) {
        let proxy = MemberProxy::choose(&arguments.proxy, path)?;
        if folder.is_none() {
            proxy.check_running(path)?;
        }
        proxy.store(path)?;
        proxy.announce(environment);
    }
    let (_, peer) = folder.as_ref().map_or_else(|| folder::read_identity(path), MemberFolder::identity)?;
    locations.remember(path);
    let text = member_request(instance, peer);
    folder.map(|folder| folder.write_request(&text)).transpose()?;
    if let Some(copy) = copy {
        check_destination(&host(), copy, peer)?;
        files::replace(copy, text.as_bytes()).path_context("failed to write", copy)?;
    }
    let is_found = locations.choose(None, None).is_ok_and(|found| found == path);
    let option = if is_found { String::new() } else { format!(" \\\n    --state-dir {}", word(path)) };
    terminal::to_stdout(&format!(
        "peer id: {peer}\n\
         Send the operators this file under your name. It holds no secret:\n  {}\n\
         Every server's operator sees that name and when you are online, and could\n\
         pass that on. If you have lost your secret, they replace it with `rotate`.\n\
         With the descriptor, and its fingerprint from an operator whom you trust, run:\n  \
         zipnet join descriptor.json --fingerprint DIGITS{option}\n",
        word(copy.unwrap_or(&path.join(memberships::REQUEST)))
    ));
    Ok(0)
}

async fn show_running(path: &Path, descriptor: &Descriptor) -> Outcome {
    let address = folder::await_page(path).await?;
    if consent::joined_with(&host(), path)?
        .is_none_or(|running| running.fingerprint() != descriptor.fingerprint())
    {
        bail!(
            "zipnet join is running with a descriptor that has another fingerprint:\n\
             stop it or its service first, or update the service with --install-service.\n{DISCARDS}"
        );
    }
    say(&format!(
        "zipnet join is running already, and keeps its descriptor and all settings but --keep until it is started again. {DISCARDS}"
    ));
    show_page(&address);
    Ok(0)
}

/// The arguments of this command besides its settings, with the folder's own copy of the descriptor.
fn service_arguments(arguments: &Arguments, folder: &MemberFolder) -> Vec<PathBuf> {
    let mut words = vec!["join".into(), folder.descriptor(), "--state-dir".into(), folder.path().to_owned()];
    if let Some(port) = arguments.port {
        words.extend(["--port".into(), port.to_string().into()]);
    }
    words.extend(["--within".into(), canonical(arguments.within).into()]);
    words
}

fn show_request(request: &Path) {
    say(
        "If the operators have not admitted you yet, send them this file under your name. It holds no secret:",
    );
    terminal::to_stdout(&format!("  {}\n\n", word(request)));
}

fn say(paragraph: &str) {
    words::say(&host(), paragraph);
}

pub(super) fn show_page(address: &str) {
    terminal::to_stdout(&format!("Open this page, and do not share its address:\n  {address}\n"));
}
