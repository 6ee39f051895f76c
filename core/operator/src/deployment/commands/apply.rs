//! `zipnet deployment apply`: follows an edit of the description, another operator's copy or offer of it, or a
//! statement.

use std::path::{Path, PathBuf};

use clap::ArgGroup;
use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_facts::untrusted::one_line;
use zipnet_facts::variable::COMMITTEE_SECRET_FILE;
use zipnet_flags::digits;
use zipnet_link::config::Warning;
use zipnet_link::config::descriptor::parse_statement;

use super::arguments::ChangeFlags;
use super::offers::{self, Offered};
use super::running;
use crate::deployment::files::folder::{Deployment, is_described, naming};
use crate::deployment::files::member_names;
use crate::deployment::files::node_folder::{self, MEMBER_NAMES};
use crate::deployment::files::own_key::OWN_KEY;
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::{particulars, receive, review, risk};
use crate::descriptor::Fingerprint;
use crate::error::{CliError, Context as _, bail};
use crate::system::Mode;
use crate::writes::Files;

/// Do what is due: show the other operators' changes and ask, then update, install and restart your nodes; needs no
/// operator key.
#[derive(clap::Args)]
#[command(
    group = ArgGroup::new("source").args(["file", "from"]),
    after_help = "Without a terminal, it takes an offer only with --from. A new server takes the file \
        committee-secret that is beside FILE, and every server takes the names in member-names there."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Another operator's deployment.toml, which is merged into this one, or a signed statement.
    file: Option<PathBuf>,
    /// Consider only what this server offers to your running node.
    #[arg(long, value_name = "SERVER")]
    pub(super) from: Option<String>,
    /// Do not ask, whatever is offered by now; takes no names, and nothing that lowers your floor.
    #[arg(long, requires = "from", conflicts_with = "force")]
    pub(super) yes: bool,
    /// Let these pending members count for your floor once they take part, without asking.
    #[arg(long, value_name = "PEER", value_delimiter = ',', value_parser = digits::id)]
    accept: Vec<PeerId>,
    /// Your public operator key, for the folder of a further server, which then verifies it.
    #[arg(long, value_name = "DIGITS", value_parser = digits::id)]
    own_key: Option<PeerId>,
    /// Take only its nodes, members and statements.
    #[arg(long, requires = "source")]
    keep_settings: bool,
    /// Also replace the floors, lists and descriptors that were edited in nodes' folders.
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    pub(super) fingerprint: Fingerprint,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

impl Arguments {
    /// Whether the change is another operator's.
    pub(super) const fn has_source(&self) -> bool {
        self.file.is_some() || self.from.is_some()
    }
}

/// A server whose offer is to be merged.
#[derive(Clone, Copy)]
pub(super) struct Sender<'a> {
    /// What names it in this folder.
    pub(super) server: &'a str,
    /// The description before this command took any offer.
    pub(super) start: Option<&'a Description>,
}

/// Also returns whose offer it has merged, in words.
pub(super) async fn run(
    mut files: Files,
    arguments: &Arguments,
    sender: Option<Sender<'_>>,
) -> Result<(Deployment, Option<String>), CliError> {
    let (mut statement, mut other, mut warnings) = (None, None, Vec::new());
    if let Some(path) = &arguments.file {
        let text = files.host().text(path).path_context("failed to read", path)?;
        if text.trim_start_matches(pasted::is_blank).starts_with('{') {
            statement = Some(parse_statement(&text).path_context("failed to read", path)?);
        } else {
            other = Some((path, Description::parse(&text).path_context("failed to read", path)?));
            if is_described(&files) {
                warnings = file::warnings(&text);
            } else {
                files.write(file::NAME, text, Mode::Public);
            }
        }
    }
    let mut deployment = running::open(files).await?;
    if let Some(statement) = statement {
        deployment.next.follow(&statement)?;
    } else if let Some((path, other)) = other {
        merge(&mut deployment, &other, &warnings, &path.to_string_lossy(), arguments)?;
        take_files_beside(&mut deployment, path)?;
    }

    let mut origin = None;
    if let Some(sender) = sender {
        origin = Some(take_offer(&mut deployment, sender, arguments).await?);
    }

    if let Some(key) = &arguments.own_key {
        let known = deployment.ownership()?.keys;
        if known.is_empty() {
            deployment.files.write(OWN_KEY, format!("{key}\n"), Mode::Public);
        } else if !known.contains(key) {
            bail!("this folder belongs to another operator key: leave out --own-key");
        }
    }
    for member in &arguments.accept {
        if !deployment.next.members.contains(member) {
            bail!("--accept names {}, which is not a member", member.short());
        }
        deployment.newcomers.decide(*member, true);
    }
    if deployment.is_first && arguments.fingerprint.expected.is_none() {
        if deployment.is_member() && arguments.file.is_some() {
            bail!(
                "anyone can write a description, and its author could identify your messages. Ask an operator whom \
                 you trust for the fingerprint, over another channel, and pass it as --fingerprint"
            );
        }
        let note =
            "anyone can write a description: compare the fingerprint with that of an operator whom you trust";
        deployment.report.note(file::NAME, note);
    }
    let admitted = deployment.next.beyond(&deployment.applied, Kind::Client);
    if !admitted.is_empty() && !deployment.is_member() {
        let ids = Vec::from_iter(admitted.iter().map(ToString::to_string)).join(" ");
        deployment.report.note(
            file::NAME,
            &format!("compare the new members' ids with those that they have told you: {ids}"),
        );
    }
    if !deployment.is_member() && origin.is_none() {
        for reader in deployment.next.beyond(&deployment.applied, Kind::Reader) {
            deployment
                .report
                .note(file::NAME, &format!("lets {reader} read every message: ask whose id that is"));
        }
    }
    deployment.overrides.everything = arguments.overwrite;
    Ok((deployment, origin))
}

/// Returns whose offer it is, in words.
async fn take_offer(
    deployment: &mut Deployment,
    sender: Sender<'_>,
    arguments: &Arguments,
) -> Result<String, CliError> {
    const SOURCE: &str = "the offer";

    let Offered { description, names, origin } = offers::fetch(deployment, sender.server).await?;
    let before = deployment.next.clone();
    merge(deployment, &description, &[], SOURCE, arguments)?;
    // Several small offers must not add up to what a single one could not do.
    if let Some(start) = sender.start.filter(|start| start.members != before.members) {
        risk::collect(
            &mut deployment.risks,
            review::large_turnover_with(&deployment.newcomers.accepted, start, &deployment.next),
        );
    }

    let known = member_names::all(&deployment.files)?;
    for line in particulars::lines(&before, &deployment.next, &known) {
        deployment.report.note(SOURCE, &one_line(&line));
    }

    // Later commands take a name for its id, so a person must have seen the two together.
    if deployment.has_server() && !arguments.yes {
        naming::receive(deployment, &names.members, SOURCE)?;
        deployment.claimed_bots = names.bots;
    }
    Ok(origin)
}

/// Takes what only servers get from the folder of a received description.
fn take_files_beside(deployment: &mut Deployment, description: &Path) -> Result<(), CliError> {
    if !deployment.has_server() {
        return Ok(());
    }
    let beside = Files::new(deployment.host(), description.parent().unwrap_or(description));
    let source = beside.root().join(MEMBER_NAMES);
    naming::receive(deployment, &member_names::all(&beside)?, &source.to_string_lossy())?;

    let Deployment { files, folders, report, .. } = deployment;
    for server in folders.iter().filter(|folder| folder.is_new) {
        let Some(path) = server.file(COMMITTEE_SECRET_FILE).filter(|path| !files.exists(path)) else {
            continue;
        };
        let name = Path::new(path.file_name().unwrap_or_default());
        let source = beside.root().join(name);
        if let Some(secret) = node_folder::read_secret(&beside, name) {
            files.write(&path, secret.path_context("failed to use", &source)? + "\n", Mode::Secret);
            report.note(&server.name, &format!("has copied {}, so delete that file", source.display()));
        }
    }
    Ok(())
}

/// Merges another operator's copy, which `source` names. A file and an offer pass the same checks.
fn merge(
    deployment: &mut Deployment,
    other: &Description,
    warnings: &[Warning],
    source: &str,
    arguments: &Arguments,
) -> Result<(), CliError> {
    for warning in warnings {
        deployment.report.note(source, &one_line(&warning.to_string()));
    }

    let keeps_settings = arguments.keep_settings;
    let merged =
        receive::merge(&deployment.applied, &deployment.next, other, keeps_settings, &deployment.holder());
    deployment.accept(merged.context(format!("failed to use {source}"))?);
    Ok(())
}
