//! `zipnet deployment apply`: follows an edit of the description, another operator's copy or offer of it, or a
//! statement.

use std::io::BufRead as _;
use std::path::PathBuf;

use clap::ArgGroup;
use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_facts::variable::BOOTSTRAP;
use zipnet_input::FILE_BYTES_MAX;
use zipnet_link::config::Warning;
use zipnet_link::config::descriptor::parse_statement;
use zipnet_process::terminal;

use super::arguments::ChangeFlags;
use super::offers;
use crate::digits;
use crate::error::{CliError, Context as _, bail};
use crate::tool::deployment::files::folder::{Deployment, is_described};
use crate::tool::deployment::files::own_key::OWN_KEY;
use crate::tool::deployment::rules::description::{Description, file};
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::{particulars, receive};
use crate::tool::descriptor::verify::Fingerprint;
use crate::tool::writes::{Files, Mode};

/// Update the nodes' files from deployment.toml, after merging another operator's copy or statement if one is
/// given; needs no operator key.
#[derive(clap::Args)]
#[command(group = ArgGroup::new("source").args(["file", "from"]))]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// Another operator's deployment.toml, which is merged into this one, or a signed statement.
    file: Option<PathBuf>,
    /// Merge the description that this server offers to your running node, after showing the change and asking.
    #[arg(long, value_name = "SERVER")]
    from: Option<String>,
    /// Do not ask, whatever is offered by now.
    #[arg(long, requires = "from", conflicts_with = "force")]
    pub(super) yes: bool,
    /// Install, and restart the services that need it. A server first waits for all other voters.
    #[arg(long, conflicts_with = "dry_run")]
    pub(super) restart: bool,
    /// Your public operator key, for the folder of a further server, which then verifies it.
    #[arg(long, value_name = "DIGITS", value_parser = digits::id)]
    own_key: Option<PeerId>,
    /// After the first round: give the first server its bootstrap peers.
    #[arg(long)]
    founded: bool,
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

/// Also returns whose offer it has merged, in words.
pub(crate) async fn run(
    mut files: Files,
    arguments: &Arguments,
) -> Result<(Deployment, Option<String>), CliError> {
    let (mut statement, mut other, mut warnings) = (None, None, Vec::new());
    if let Some(path) = &arguments.file {
        let text = zipnet_input::text(path, FILE_BYTES_MAX).path_context("failed to read", path)?;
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
    let mut deployment = Deployment::open(files)?;
    if let Some(statement) = statement {
        deployment.next.follow(&statement)?;
    } else if let Some((path, other)) = other {
        merge(&mut deployment, &other, &warnings, &path.to_string_lossy(), arguments)?;
    }

    let mut origin = None;
    if let Some(server) = &arguments.from {
        let (description, whose) = offers::fetch(&deployment, server).await?;
        merge(&mut deployment, &description, &[], "the offer", arguments)?;
        for line in particulars::lines(&deployment.applied, &deployment.next) {
            deployment.report.note("the offer", &terminal::one_line(&line));
        }
        origin = Some(whose);
    }

    if let Some(key) = &arguments.own_key {
        let known = deployment.ownership()?.keys;
        if known.is_empty() {
            deployment.files.write(OWN_KEY, format!("{key}\n"), Mode::Public);
        } else if !known.contains(key) {
            bail!("this folder belongs to another operator key: leave out --own-key");
        }
    }
    for folder in deployment.folders.iter_mut().filter(|folder| arguments.founded && folder.is_active()) {
        folder.next.settings.enable(BOOTSTRAP);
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

/// Merges another operator's copy, which `source` names. A file and an offer pass the same checks.
fn merge(
    deployment: &mut Deployment,
    other: &Description,
    warnings: &[Warning],
    source: &str,
    arguments: &Arguments,
) -> Result<(), CliError> {
    for warning in warnings {
        deployment.report.note(source, &terminal::one_line(&warning.to_string()));
    }

    let keeps_settings = arguments.keep_settings;
    let merged =
        receive::merge(&deployment.applied, &deployment.next, other, keeps_settings, &deployment.holder());
    deployment.accept(merged.context(format!("failed to use {source}"))?);
    Ok(())
}

/// Fails unless the operator agrees to the change that was just shown. It repeats whose change that is, because a long one
/// would scroll that out of view.
pub(super) fn confirm(origin: &str) -> Result<(), CliError> {
    terminal::to_stdout(&format!("\n{origin}\n\nApply this? Type yes or no:\n"));

    let mut answer = String::new();
    std::io::stdin().lock().read_line(&mut answer).context("failed to read the answer")?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ if answer.is_empty() => {
            bail!("nothing was changed, because there was no answer. In a script, pass --yes")
        }
        _ => bail!("nothing was changed"),
    }
}
