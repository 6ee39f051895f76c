//! `zipnet deployment create`: describes a new instance from the requests of its operators and members.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zipnet_facts::variable::COMMITTEE_SECRET_FILE;

use super::arguments::ChangeFlags;
use super::founding::{self, FoundingFlags};
use crate::deployment::files::folder::{Deployment, is_described, naming, read_folders};
use crate::deployment::rules::description::file;
use crate::deployment::rules::node::{self, Kind, Node};
use crate::deployment::rules::request::Request;
use crate::error::{CliError, Context as _, bail};
use crate::secret::fresh_secret;
use crate::system::Mode;
use crate::writes::Files;

/// Write the deployment.toml of a new instance from the public files of zipnet deployment request.
#[derive(clap::Args)]
#[command(
    after_help = "Run it in the folder of one server's request. That server gets a new committee secret, and \
        starts the log."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    pub(super) folder: PathBuf,
    /// The files of zipnet deployment request. The aggregator's comes before those of its standbys.
    #[arg(required = true)]
    request: Vec<PathBuf>,
    #[command(flatten)]
    founding: FoundingFlags,
    #[command(flatten)]
    pub(super) change: ChangeFlags,
}

pub(crate) fn run(
    mut files: Files,
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> Result<Deployment, CliError> {
    let host = &files.host().clone();
    if is_described(&files) {
        bail!("{} describes an instance already: change it with add, remove or set", files.root().display());
    }
    let (mut statements, mut nodes, mut requests) = (Vec::new(), Vec::new(), Vec::new());
    for path in &arguments.request {
        match Request::read(host, path)? {
            Request::Operator(statement) => {
                for server in &statement.declares.servers {
                    let address = statement.declares.addresses.get(server).map_or("", String::as_str);
                    let address = node::address(address).path_context("failed to use", path)?;
                    nodes.push(Node::new(Kind::Server, *server, Some(address)));
                }
                statements.push(statement);
            }
            Request::Node { node, .. } if node.kind == Kind::Server => {
                bail!("{} is not signed: its operator must repeat the request with --key", path.display());
            }
            Request::Node { instance, node } => {
                requests.push((node.peer, path.as_path(), instance));
                nodes.push(node);
            }
        }
    }
    founding::number(&mut nodes)?;
    let description = founding::describe(host, statements, nodes, &arguments.founding, environment)?;
    for (_, path, instance) in &requests {
        description.check_instance(instance).path_context("failed to use", path)?;
    }
    let members = requests
        .iter()
        .filter(|it| description.members.contains(&it.0))
        .map(|(peer, path, _)| (*peer, *path));
    let members = Vec::from_iter(members);

    let (mut folders, pins) = (read_folders(&files)?, description.pins());
    let Some(first) = folders.iter_mut().find(|it| it.is_new && it.peer.is_some_and(|it| pins.contains(&it)))
    else {
        bail!(
            "{} has none of these servers: run this in the folder of one server's request",
            files.root().display()
        );
    };
    first.start_the_log();
    if let Some(path) = first.file(COMMITTEE_SECRET_FILE).filter(|path| !files.exists(path)) {
        files.write(path, fresh_secret(host), Mode::Secret);
    }
    let mut deployment = Deployment::new(files, description, folders);
    naming::record(&mut deployment, &members)?;
    let traffic = founding::traffic(&deployment.next, &arguments.founding);
    deployment.report.note(file::NAME, &traffic);
    Ok(deployment)
}
