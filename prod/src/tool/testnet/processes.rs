//! Starts and stops the node processes of `zipnet local` and `zipnet bench`, and collects their log lines.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde::Deserialize as _;
use serde_json::Value;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::mpsc;
use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::TEST_SWITCH;
use zipnet_facts::{Account, Fact};
use zipnet_operator::error::{CliError, Context as _, bail};
use zipnet_operator::secret::{fresh_secret, identity};
use zipnet_process::core_dumps::DUMPABLE;
use zipnet_process::{admin, terminal};

use crate::tool::system::host;

/// How long a node may take to log its address.
const START: Duration = Duration::from_secs(20);
/// How long a graceful stop may take.
const STOP: Duration = Duration::from_secs(8);

/// A node's name, and one of its log lines.
pub(super) type LogLine = (String, Value);

/// The flag `--bin-dir`.
#[derive(clap::Args)]
pub(super) struct Binaries {
    /// Folder with the node binaries [default: the folder of this binary]
    #[arg(long, value_name = "FOLDER")]
    pub(super) bin_dir: Option<PathBuf>,
}

/// A running node.
pub(super) struct Node {
    pub(super) name: String,
    pub(super) folder: PathBuf,
    /// Its entry for `--bootstrap`.
    pub(super) peer: String,
    child: Child,
}

impl Node {
    /// The process id, while it runs.
    pub(super) fn process(&self) -> Option<u32> {
        self.child.id()
    }

    /// Fails once the process has ended.
    pub(super) fn check(&mut self) -> Result<(), CliError> {
        match self.child.try_wait() {
            Ok(Some(status)) => Err(format!("{} exited unexpectedly: {status}", self.name).into()),
            Ok(None) | Err(_) => Ok(()),
        }
    }

    /// Fails once the process has ended, unless it was stopped gracefully.
    pub(super) fn check_unless_stopped(&mut self) -> Result<(), CliError> {
        match self.child.try_wait() {
            Ok(Some(status)) if !status.success() => self.check(),
            Ok(_) | Err(_) => Ok(()),
        }
    }
}

/// What all nodes of the instance have in common.
pub(super) struct Network {
    binaries: PathBuf,
    scratch: PathBuf,
    /// Removes `scratch` when dropped, unless `--keep` was given.
    _temporary: Option<TempDir>,
    instance: &'static str,
    committee_secret: String,
    /// Extra variables for every server.
    pub(super) servers: Vec<(&'static str, String)>,
    /// Extra variables for the aggregator.
    pub(super) aggregator: Vec<(&'static str, String)>,
    /// Extra variables for every client.
    pub(super) clients: Vec<(&'static str, String)>,
    /// Whether this process may read the nodes' counters in `/proc` without being root.
    pub(super) is_dumpable: bool,
    log: &'static str,
    secrets: BTreeMap<String, String>,
    bootstrap: Option<String>,
    said: mpsc::UnboundedSender<LogLine>,
    /// The log lines of all nodes.
    pub(super) log_lines: mpsc::UnboundedReceiver<LogLine>,
}

impl Network {
    /// Prepares the folder, and starts nothing.
    ///
    /// # Errors
    /// If the nodes' binaries are missing, or the folder cannot be created or holds an earlier run.
    pub(super) fn new(
        binaries: &Binaries,
        kept: Option<&Path>,
        instance: &'static str,
        log: &'static str,
    ) -> Result<Self, CliError> {
        let binaries = find(binaries)?;
        let (scratch, temporary) = match kept {
            Some(folder) => {
                refuse_earlier_run(folder)?;
                std::fs::create_dir_all(folder).path_context("failed to create the folder", folder)?;
                (folder.to_owned(), None)
            }
            None => {
                let folder = tempfile::Builder::new().prefix("zipnet-").tempdir();
                let folder = folder.context("failed to create a temporary folder")?;
                (folder.path().to_owned(), Some(folder))
            }
        };
        let (said, log_lines) = mpsc::unbounded_channel();
        Ok(Self {
            binaries,
            scratch,
            _temporary: temporary,
            instance,
            committee_secret: fresh_secret(&host()).trim().to_owned(),
            servers: Vec::new(),
            aggregator: Vec::new(),
            clients: Vec::new(),
            is_dumpable: false,
            log,
            secrets: BTreeMap::new(),
            bootstrap: None,
            said,
            log_lines,
        })
    }

    pub(super) const fn instance(&self) -> &'static str {
        self.instance
    }

    /// The path of this name in the instance's folder.
    pub(super) fn folder(&self, name: &str) -> PathBuf {
        self.scratch.join(name)
    }

    /// The secret of a node, which need not have started yet.
    pub(super) fn secret(&mut self, name: &str) -> &str {
        self.secrets.entry(name.to_owned()).or_insert_with(|| fresh_secret(&host()).trim().to_owned())
    }

    /// The peer id of a node, which need not have started yet.
    pub(super) fn peer(&mut self, name: &str) -> PeerId {
        identity(self.secret(name)).expect("a fresh secret has 64 hexadecimal digits").peer()
    }

    /// Starts a node, and waits until it logs its address. A name that was started before keeps its identity and state.
    ///
    /// # Errors
    /// If the node exits, or does not start in time.
    pub(super) async fn start(&mut self, role: &str, name: &str) -> Result<Node, CliError> {
        let folder = self.folder(name);
        let secret = self.secret(name).to_owned();
        let mut variables: BTreeMap<&str, String> = BTreeMap::from([
            ("ZIPNET_INSTANCE", self.instance.to_owned()),
            ("ZIPNET_SECRET", secret),
            ("ZIPNET_LISTEN", "127.0.0.1:0".to_owned()),
            ("ZIPNET_FORMAT", "json".to_owned()),
            ("RUST_LOG", self.log.to_owned()),
            (DUMPABLE, self.is_dumpable.to_string()),
            // The servers list no clients, so that any can join.
            (TEST_SWITCH, "true".to_owned()),
        ]);
        match role {
            "server" => {
                variables.insert("ZIPNET_COMMITTEE_SECRET", self.committee_secret.clone());
                variables.extend(self.servers.iter().cloned());
            }
            "aggregator" => variables.extend(self.aggregator.iter().cloned()),
            _ => {
                // At this level, clients log the outcomes of their messages.
                variables.insert("RUST_LOG", format!("{},zipnet_node::roles::client=debug", self.log));
                variables.extend(self.clients.iter().cloned());
            }
        }
        if let Some(bootstrap) = &self.bootstrap {
            variables.insert("ZIPNET_BOOTSTRAP", bootstrap.clone());
        }
        let path = self.binaries.join(format!("zipnet-{role}"));
        let mut child = Command::new(&path)
            // Unlike a variable, this tells the nodes apart in a list of processes.
            .arg(format!("--state-dir={}", folder.display()))
            .env_clear()
            .envs(variables)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            // Ctrl-C is for this process, which stops the others in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .path_context("failed to start", &path)?;
        let lines = child.stderr.take().expect("it was asked for");
        let listener = tokio::spawn(listen(name.to_owned(), lines, self.said.clone()));
        let mut others = Vec::new();
        let up = async {
            while let Some((who, line)) = self.log_lines.recv().await {
                let text = line["message"].as_str().unwrap_or_default();
                if who != name {
                    others.push((who, line));
                } else if let Ok(Account { fact: Fact::Up { peer, address, .. }, .. }) =
                    Account::deserialize(&line)
                {
                    return Some(
                        address.map_or_else(|| peer.to_string(), |address| format!("{peer}@{address}")),
                    );
                } else if line["event"] == "exiting" || line["event"].is_null() {
                    terminal::to_stderr(&format!("{name}: {text}"));
                }
            }
            None
        };
        let peer = tokio::select! {
            // A node's last lines are shown before its exit is reported.
            biased;
            Some(peer) = up => peer,
            _ = listener => bail!("{name} exited while it was starting"),
            () = tokio::time::sleep(START) => bail!("{name} did not start within {} s", START.as_secs()),
        };
        // Lines that other nodes logged meanwhile are queued again.
        others.into_iter().for_each(|said| self.said.send(said).unwrap_or_default());
        self.bootstrap.get_or_insert_with(|| peer.clone());
        Ok(Node { name: name.to_owned(), folder, peer, child })
    }

    /// Stops the nodes gracefully, the servers last.
    ///
    /// # Errors
    /// If a node fails, or has to be killed.
    pub(super) async fn stop(&self, nodes: Vec<Node>) -> Result<(), CliError> {
        let mut failures = Vec::new();
        let (servers, others): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|node| node.name.starts_with("server"));
        for group in [others, servers] {
            for node in &group {
                // A node that does not answer is killed below.
                drop(admin::ask(&node.folder, "/stop", Some(Vec::new())).await);
            }
            for mut node in group {
                match tokio::time::timeout(STOP, node.child.wait()).await {
                    Ok(Ok(status)) if status.success() => {}
                    Ok(Ok(status)) => failures.push(format!("{} exited with {status}", node.name)),
                    Ok(Err(_)) | Err(_) => {
                        failures.push(format!(
                            "{} did not stop within {} s and was killed",
                            node.name,
                            STOP.as_secs()
                        ));
                        drop(node.child.kill().await);
                    }
                }
            }
        }
        if failures.is_empty() { Ok(()) } else { Err(failures.join("; ").into()) }
    }
}

/// The secrets of a run are not stored, so no later run can open its servers' state.
fn refuse_earlier_run(folder: &Path) -> Result<(), CliError> {
    if folder.join("server-1/node.redb").exists() {
        bail!(
            "{} holds an earlier run, which cannot be resumed.\n\
             Move or delete that folder, or give --keep another one.",
            folder.display()
        );
    }
    Ok(())
}

fn find(binaries: &Binaries) -> Result<PathBuf, CliError> {
    let folder = match &binaries.bin_dir {
        Some(folder) => folder.clone(),
        None => {
            let this =
                std::env::current_exe().context("failed to find this command").advice("set --bin-dir")?;
            this.parent().map(Path::to_owned).unwrap_or_default()
        }
    };
    for name in ["zipnet-server", "zipnet-aggregator", "zipnet-client"] {
        if !folder.join(name).exists() {
            bail!(
                "{} has no {name}: build everything with cargo build --bins, and with --release if this command was, or set --bin-dir",
                folder.display()
            );
        }
    }
    Ok(folder)
}

/// Forwards a node's log lines. A line that is not JSON, such as a configuration error, becomes the `message`.
async fn listen(name: String, lines: ChildStderr, said: mpsc::UnboundedSender<LogLine>) {
    let mut lines = BufReader::new(lines).lines();
    while let Ok(Some(line)) = lines.next_line().await {
        let line = serde_json::from_str(&line).unwrap_or_else(|_| serde_json::json!({ "message": line }));
        if said.send((name.clone(), line)).is_err() {
            return;
        }
    }
}
