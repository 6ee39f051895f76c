//! `zipnet deployment cancel`: takes back what is only planned.

use std::path::{Path, PathBuf};

use zipnet_core::types::id::PeerId;

use super::arguments::ChangeFlags;
use crate::deployment::files::folder::{DAMAGED, Deployment};
use crate::deployment::files::node_folder::APPLIED;
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::node::{self, Kind, Node};
use crate::descriptor;
use crate::error::{CliError, Context as _, bail};
use crate::system::Mode;
use crate::writes::Files;

/// Take back an operator's unpublished changes to its list of servers, by signing a newer statement with its key.
#[derive(clap::Args)]
#[command(
    after_help = "A signature cannot be withdrawn, so this signs a newer statement that names the published \
        servers."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// The operator's offline key [default: one in FOLDER/offline]
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Instead, restore deployment.toml and descriptor.json as they were last applied. The edited files are kept as
    /// NAME.cancelled.
    #[arg(long, conflicts_with = "key")]
    pub(super) edits: bool,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

/// This happens before the folder is read, because an edited file may be invalid.
pub(crate) fn restore(files: &mut Files) -> Result<Vec<&'static str>, CliError> {
    let applied = files.text(Path::new(APPLIED))?.ok_or("no description has been applied in this folder")?;
    let descriptor = Description::parse(&applied).context(APPLIED).advice(DAMAGED)?.descriptor.text();
    let mut restored = Vec::new();
    for (name, text) in [(file::NAME, applied), (descriptor::FILE, descriptor)] {
        let edited = files.read(Path::new(name))?;
        if files.update(name, text, Mode::Public) {
            edited.into_iter().for_each(|it| files.write(format!("{name}.cancelled"), it, Mode::Public));
            restored.push(name);
        }
    }
    Ok(restored)
}

pub(crate) fn run(deployment: &mut Deployment, arguments: &Arguments) -> Result<(), CliError> {
    let (published, planned) =
        (deployment.next.descriptor.operators.clone(), deployment.next.planned.clone());
    let is_pending = |operator: &PeerId| published.servers_of(operator) != planned.servers_of(operator);
    if !planned.statements().any(|it| is_pending(&it.operator)) {
        bail!(
            "no change to the servers is waiting to be published. Take back other changes with add, remove, move or set"
        );
    }
    let [key] = &deployment.keys(arguments.key.as_ref(), |it| is_pending(&it.operator))?[..] else {
        bail!("pass the offline key of the operator whose change is to be cancelled as --key");
    };
    let operator = key.identity.peer();
    let (old, new) =
        (&published.get(&operator).expect("it is an operator").declares, planned.servers_of(&operator));
    deployment.sign(key, &format!("cancel-{}", operator.short()), |declares| {
        declares.addresses.retain(|peer, _| !new.contains(peer));
        declares
            .addresses
            .extend(old.addresses.clone().into_iter().filter(|(peer, _)| old.servers.contains(peer)));
        declares.servers.clone_from(&old.servers);
    })?;
    let description = &mut deployment.next;
    // A successor may have been replaced in turn.
    let added = description
        .of_kind(Kind::Server)
        .filter(|it| it.operator == Some(operator) && !old.servers.contains(&it.peer));
    let is_planned =
        |it: &&Node| new.contains(&it.peer) || it.replaces.is_some_and(|it| old.servers.contains(&it));
    for node in Vec::from_iter(added.filter(is_planned).cloned()) {
        description.remove(node.peer, &node.name);
    }
    for peer in old.servers.difference(&new) {
        let node =
            Node::new(Kind::Server, *peer, old.addresses.get(peer).and_then(|it| node::address(it).ok()));
        let name = description.removals.get(peer).and_then(|it| it.name.clone());
        description.admit(Node {
            name: name.filter(|it| Kind::named(it) == Some(Kind::Server)).unwrap_or(node.name),
            ..node
        })?;
    }
    Ok(())
}
