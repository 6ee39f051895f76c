//! `zipnet init`: a whole deployment with all of its secrets, on one machine.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::{Declaration, ENTRIES_MAX, Statement};
use zipnet_core::types::instance::Instance;
use zipnet_facts::variable::COMMITTEE_SECRET_FILE;
use zipnet_link::config::descriptor::{Descriptor, statement_text};

use super::founding::{self, FoundingFlags, count};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::new_node::fresh_identity;
use crate::deployment::files::statements::OFFLINE;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{self, Kind, Node, address};
use crate::descriptor;
use crate::descriptor::statements::last_statement_path;
use crate::descriptor::summary::announcement;
use crate::error::{CliError, Outcome, bail};
use crate::secret::{fresh_secret, identity};
use crate::shell::quoted;
use crate::system::{Host, Mode};
use crate::words::fill;
use crate::writes::Files;

const TRIAL: &str = "This machine sees every secret, so its operator can identify authors. For real use, each operator and \
     member creates its own secret with zipnet deployment request.";

const OFFLINE_NOTE: &str = "Move these operator keys to offline storage, and delete them here. No node needs them.\n\
     A key decides which servers the clients pin. Keep its .last file beside it.\n";

/// Write the keys, descriptor and hardened settings of a trial deployment into a new folder.
#[derive(clap::Args)]
#[command(
    override_usage = "zipnet init [OPTIONS] <FOLDER> --instance <NAME> --clients <N>\n       --servers <HOST:PORT,...> \
        --aggregators <HOST:PORT,...>",
    after_help = TRIAL
)]
pub(crate) struct Arguments {
    /// Folder to create; it must not exist.
    folder: PathBuf,
    #[command(flatten)]
    instance: InstanceFlag,
    /// Addresses of at least three servers.
    #[arg(long, value_name = "HOST:PORT,...", required = true, value_delimiter = ',', value_parser = address)]
    servers: Vec<String>,
    /// Addresses of the aggregator, then of its standbys.
    #[arg(long, value_name = "HOST:PORT,...", required = true, value_delimiter = ',', value_parser = address)]
    aggregators: Vec<String>,
    /// Addresses of relays.
    #[arg(long, value_name = "HOST:PORT,...", value_delimiter = ',', value_parser = address)]
    relays: Vec<String>,
    /// Base URL of an archive; may be repeated.
    #[arg(long, value_name = "URL")]
    archive: Vec<String>,
    /// Number of clients; only these may take part.
    #[arg(long, value_name = "N", value_parser = count(2))]
    clients: u16,
    /// Number of operator keys; servers are assigned in turn.
    #[arg(long, value_name = "N", value_parser = count(1), default_value = "1")]
    operators: u16,
    #[command(flatten)]
    founding: FoundingFlags,
    /// Print the summary and the next steps, and write nothing.
    #[arg(long)]
    dry_run: bool,
}

/// The name of a new instance.
#[derive(clap::Args)]
pub(super) struct InstanceFlag {
    /// Name of the instance, such as acme.mixer.mainnet.
    #[arg(id = "instance", long = "instance", value_name = "NAME", value_parser = instance)]
    pub(super) name: String,
}

fn instance(text: &str) -> Result<String, String> {
    Instance::new(text).map_err(|reason| reason.to_string())?;
    (node::is_plain(text) && !text.starts_with('_')).then(|| text.to_owned()).ok_or_else(|| {
        "expected letters, digits, '.', '_' and '-', starting with a letter or digit".to_owned()
    })
}

/// Writes the folder, or nothing.
pub(crate) fn run(host: &Host, arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let folder = &arguments.folder;
    let mut deployment = deployment(host, arguments, environment)?;
    let exists = || format!("{} exists, and init never overwrites: choose a new folder", folder.display());
    if host.exists(folder) {
        return Err(exists().into());
    }
    deployment.plan()?;
    let is_dry = arguments.dry_run;
    if !is_dry {
        host.disk().create_folder(folder, Mode::Secret).and_then(|()| host.sync_entry(folder)).map_err(
            |reason| match reason.kind() {
                ErrorKind::AlreadyExists => exists().into(),
                _ => CliError::from(reason).context(format!("failed to create {}", folder.display())),
            },
        )?;
        // A change that fails before its commit point leaves the folder empty.
        deployment.save().inspect_err(|_| drop(host.disk().remove_folder(folder)))?;
    }
    let traffic = founding::traffic(&deployment.next, &arguments.founding);
    host.to_stdout(&next_steps(&mut deployment, &traffic, is_dry));
    founding::warn_of_stalls(host, &deployment.next);
    Ok(0)
}

fn deployment(
    host: &Host,
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> Result<Deployment, CliError> {
    let given = |addresses: &[String]| Vec::from_iter(addresses.iter().cloned().map(Some));
    let addresses = [
        given(&arguments.servers),
        given(&arguments.aggregators),
        given(&arguments.relays),
        vec![None; arguments.clients.into()],
        given(&arguments.archive),
    ];
    let (mut nodes, mut identities) = (Vec::new(), Vec::new());
    for (kind, addresses) in Kind::ALL.into_iter().zip(addresses) {
        let mut fresh = Vec::from_iter(addresses.iter().map(|_| fresh_identity(host)));
        // The client list is sorted by id, and so has the order of the folders.
        if kind == Kind::Client {
            fresh.sort();
        }
        nodes.extend(fresh.iter().zip(addresses).map(|((peer, _), address)| Node::new(kind, *peer, address)));
        identities.extend(fresh);
    }
    founding::number(&mut nodes)?;

    let mut files = Files::new(host, &arguments.folder);
    let instance = &arguments.instance.name;
    let create = |(node, identity): (&Node, _)| {
        NodeFolder::create(&mut files, &node.name, instance, node.address.as_deref(), identity)
    };
    let mut folders = Vec::from_iter(nodes.iter().zip(identities).map(create));
    folders[0].start_the_log();
    let secret = fresh_secret(host);
    for path in folders.iter().filter_map(|it| it.file(COMMITTEE_SECRET_FILE)) {
        files.write(path, secret.clone(), Mode::Secret);
    }
    let statements = operators(host, &mut files, &nodes, instance, arguments.operators.into())?;
    let description = founding::describe(host, statements, nodes, &arguments.founding, environment)?;
    Descriptor::parse(&description.descriptor.text())?;
    Ok(Deployment::new(files, description, folders))
}

/// Writes each operator's key and first statement, and returns those statements.
fn operators(
    host: &Host,
    files: &mut Files,
    nodes: &[Node],
    instance: &str,
    count: usize,
) -> Result<Vec<Statement>, CliError> {
    let (folder, of_kind) = (Path::new(OFFLINE), |kind| nodes.iter().filter(move |node| node.kind == kind));
    let servers = of_kind(Kind::Server).count();
    if count > servers {
        bail!("--operators exceeds the number of servers: each operator needs one");
    } else if servers.div_ceil(count) + of_kind(Kind::Aggregator).count() > ENTRIES_MAX {
        bail!("a statement holds at most {ENTRIES_MAX} addresses: use more --operators or fewer nodes");
    }
    files.write(folder.join("README"), OFFLINE_NOTE, Mode::Public);
    let sign = |index: usize| {
        let servers = || of_kind(Kind::Server).skip(index).step_by(count);
        let dialed = servers().chain(of_kind(Kind::Aggregator));
        let declaration = Declaration {
            instance: instance.to_owned(),
            sequence: 1,
            servers: servers().map(|server| server.peer).collect(),
            addresses: dialed.filter_map(|node| Some((node.peer, node.address.clone()?))).collect(),
            ..Declaration::default()
        };
        let (path, secret) = (folder.join(format!("operator-{}.key", index + 1)), fresh_secret(host));
        let statement =
            declaration.sign(&identity(&secret).expect("a fresh secret has 64 hexadecimal digits"));
        files.write(last_statement_path(&path), statement_text(&statement), Mode::Public);
        files.write(path, secret, Mode::Secret);
        statement
    };
    Ok((0..count).map(sign).collect())
}

fn next_steps(deployment: &mut Deployment, traffic: &str, is_dry: bool) -> String {
    let description = &deployment.next;
    let mut summary = format!(
        "{} {} for {}\n{}\n",
        if is_dry { "would create" } else { "created" },
        quoted(deployment.files.root()),
        description.instance(),
        founding::counts(description)
    );
    // The keys of a dry run are discarded.
    if !is_dry {
        summary += &(announcement(&description.descriptor) + "\n");
    }
    let (report, file) = (&mut deployment.report, descriptor::FILE);
    report.step("Move offline/ to offline storage. It has the operator keys.", &[]);
    report.step(
        "Copy each node's folder to its machine. Unless the node runs here, then delete its files secret and committee-secret: together they \
         let their holder impersonate the committee. Keep the rest, which `zipnet deployment` changes.",
        &[],
    );
    report.step(
        "Start the nodes in any order, each from its folder. For a server:",
        &[
            "sudo ./install                     # as a systemd service, or",
            "zipnet-server --config node.env    # by hand",
        ],
    );
    report.step(
        "Try it:",
        &[
            "zipnet publish --state-dir client-1/state hello",
            &format!("zipnet tail --descriptor {file} --secret-file client-1/secret"),
        ],
    );

    let sharing = format!("Give readers {file}, and its fingerprint over another channel.");
    if deployment.next.descriptor.is_private {
        report.step(
            &format!("{sharing} One that is not a member also needs a key:"),
            &["zipnet deployment add . reader"],
        );
    } else {
        report.step(&sharing, &[]);
    }
    report.step(
        "Monitor the servers, aggregators and relays at their ZIPNET_METRICS, which has a status page too.",
        &[],
    );
    let [traffic, trial] = [traffic, TRIAL].map(|text| fill(text, "", ""));
    let steps = report.steps(deployment.files.root());
    format!("{summary}\n{}\n\n{traffic}\n\n{trial}\n{steps}", founding::promise(description))
}
