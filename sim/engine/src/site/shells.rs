//! The part of a [`Site`](super::Site) that is [`Shells`]: the machines' files, and the program `zipnet`.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use zipnet_operator::member;

use super::Refusal;
use super::cast::{Cast, NodeId, instance_of};

/// Runs one command of `zipnet` at a time, on the machine of any node.
pub trait Shells {
    /// The files of all machines.
    fn files(&self) -> &dyn Files;

    /// The folder that has them.
    fn layout(&self) -> &Layout;

    /// Where other machines reach a node, as `host:port`.
    fn public_address(&self, node: NodeId) -> String;

    /// Starts a command. It runs while the site [sleeps](super::Site::sleep).
    ///
    /// # Errors
    /// Why that is not possible here.
    fn launch(&mut self, node: NodeId, invocation: Invocation) -> Result<(), Refusal>;

    /// How far that command has come.
    fn poll_command(&mut self) -> CommandState;

    /// Ends the command's call of `systemctl`.
    fn answer_systemctl(&mut self, has_succeeded: bool);

    /// Tells a running node that the file with its operator's description has changed, unless it watches that itself.
    fn reload_offer(&mut self, _: NodeId) {}
}

/// What a shell does to files. Every change is durable at once.
#[expect(clippy::missing_errors_doc, reason = "they are those of a file system")]
pub trait Files {
    /// A whole file.
    fn read(&self, path: &Path) -> io::Result<Vec<u8>>;
    /// Creates or replaces a file, and the folders above it.
    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()>;
    /// Creates a folder, and those above it.
    fn create_folder(&self, path: &Path) -> io::Result<()>;
    /// The names in a folder, in order. `None` if it is no folder.
    fn names(&self, folder: &Path) -> Option<Vec<String>>;
    /// Deletes a file, or a folder with all that is in it.
    fn delete(&self, path: &Path) -> io::Result<()>;
}

impl dyn Files + '_ {
    pub(crate) fn text(&self, path: &Path) -> Result<String, String> {
        let bytes = self.read(path).map_err(|reason| reason.kind().to_string())?;
        Ok(zipnet_facts::text::salvage(&bytes).into_owned())
    }
}

/// A folder with the root folder of each machine.
#[derive(Clone, Debug)]
pub struct Layout(pub PathBuf);

impl Layout {
    /// The folder in which every command starts. All machines see it, so people hand files over there.
    #[must_use]
    pub fn shared(&self) -> PathBuf {
        self.0.join("shared")
    }

    /// What `/` is on a machine.
    #[must_use]
    pub fn root(&self, cast: &Cast, node: NodeId) -> PathBuf {
        self.0.join(cast.name(node))
    }

    /// The state folder of a machine's node.
    #[must_use]
    pub fn state(&self, cast: &Cast, node: NodeId) -> PathBuf {
        self.root(cast, node).join("var/lib/zipnet").join(instance_of(cast.deployment(node)))
    }
}

/// The commands of `zipnet` that a scenario can run.
#[derive(clap::Parser)]
#[command(name = "zipnet", about = None, long_about = None)]
#[expect(missing_docs, missing_debug_implementations, reason = "their arguments describe them")]
pub enum Zipnet {
    Join(Box<member::Arguments>),
    #[command(flatten)]
    Operator(Box<zipnet_operator::Command>),
}

/// One call of `zipnet`.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// The program's name and its arguments, which [`Zipnet`] accepts.
    pub words: Vec<String>,
    /// Its variables.
    pub environment: BTreeMap<String, String>,
    /// After how many of its writes the machine loses its power, if it does. Only a simulation can do that.
    pub power_fails_after: Option<u32>,
}

/// How far a command has come.
#[derive(Clone, Debug)]
pub enum CommandState {
    /// It is at work.
    Running,
    /// It has called `systemctl` with these arguments, and waits for [`Shells::answer_systemctl`].
    CallsSystemctl(Vec<String>),
    /// Its machine has lost its power. The files are those that are left.
    LostPower,
    /// It has ended.
    Exited(Output),
}

/// What a program has printed, and how it has ended.
#[derive(Clone, Debug, Default)]
pub struct Output {
    /// Its exit code.
    pub code: u8,
    /// Its results.
    pub stdout: String,
    /// Its diagnostics.
    pub stderr: String,
}

impl Output {
    /// That of a program which prints only errors.
    pub(crate) fn of(result: Result<(), String>) -> Self {
        result.map_or_else(|stderr| Self { code: 1, stderr, ..Self::default() }, |()| Self::default())
    }
}
