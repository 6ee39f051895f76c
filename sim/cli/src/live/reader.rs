//! Runs `zipnet tail` as the reader of each deployment. It independently verifies every signature, roster and chain
//! link.

use core::time::Duration;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use zipnet_core::types::time::Time;
use zipnet_facts::variable::TEST_SWITCH;
use zipnet_input::Replacement;

use super::process::Process;
use super::tail::Tail;

/// The file name of its binary.
pub(super) const BINARY: &str = "zipnet";

/// The delay before a reader that has exited is restarted.
const PAUSE: Duration = Duration::from_secs(2);

/// A reader. It starts as soon as a node's address is known, and restarts whenever it exits.
#[derive(Debug)]
pub(super) struct Reader {
    binary: PathBuf,
    instance: String,
    env: BTreeMap<String, String>,
    listens: SocketAddr,
    state: PathBuf,
    printed: Tail,
    complaints: PathBuf,
    /// The file of its listed key, in a private instance.
    key: Option<PathBuf>,
    process: Option<Process>,
    /// When it may begin.
    next: Time,
}

impl Reader {
    /// The reader of an instance; it does not run yet. What it prints goes below `logs`.
    pub(super) fn new(
        name: &str,
        instance: &str,
        binaries: &Path,
        mut env: BTreeMap<String, String>,
        listens: SocketAddr,
        state: &Path,
        logs: &Path,
    ) -> Self {
        // It follows whichever servers the scenario runs, so it has neither a descriptor nor pins.
        env.insert(TEST_SWITCH.to_owned(), true.to_string());
        Self {
            binary: binaries.join(BINARY),
            instance: instance.to_owned(),
            env,
            listens,
            state: state.join(name),
            printed: Tail::new(logs.join(format!("{name}.out"))),
            complaints: logs.join(format!("{name}.log")),
            key: None,
            process: None,
            next: Time::default(),
        }
    }

    pub(super) fn give_key(&mut self, secret: &str) -> io::Result<()> {
        let path = self.state.with_extension("secret");
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        Replacement::of(&path).private().write(secret.as_bytes())?;
        self.key = Some(path);
        Ok(())
    }

    /// Restarts it if these variables are new to it.
    pub(super) fn follow(&mut self, env: BTreeMap<String, String>) {
        if env.iter().any(|(name, value)| self.env.get(name) != Some(value)) {
            self.env.extend(env);
            self.process = None;
        }
    }

    /// The argument with which a command reads as this reader does.
    pub(super) fn key_argument(&self) -> Option<String> {
        self.key.as_ref().map(|path| format!("--secret-file={}", path.display()))
    }

    /// Starts it if it does not run and `peers` are known. The lines that it has printed since the last call.
    ///
    /// # Errors
    /// Any operating system error.
    pub(super) fn look(&mut self, now: Time, peers: &str) -> io::Result<Vec<String>> {
        if let Some(process) = &mut self.process
            && process.ended()?.is_some()
        {
            self.process = None;
            self.next = now.after(PAUSE);
        }
        if self.process.is_none() && self.next <= now && !peers.is_empty() {
            let arguments = [
                "tail",
                "--format=json",
                &format!("--instance={}", self.instance),
                &format!("--bootstrap={peers}"),
                &format!("--listen={}", self.listens),
                &format!("--state-dir={}", self.state.display()),
            ];
            let key = self.key_argument();
            let arguments = Vec::from_iter(arguments.into_iter().chain(key.as_deref()));
            let (out, complaints) = (self.printed.path(), &self.complaints);
            let process = Process::start(&self.binary, &arguments, &self.env, out, complaints)?;
            self.process = Some(process);
        }
        self.printed.lines(false)
    }
}
