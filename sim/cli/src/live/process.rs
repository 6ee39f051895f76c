//! Starts, signals and reaps node processes, and ensures that none is left behind.
//!
//! Each node is started through `zipnet-sim guard`, which asks the kernel to kill it when its parent exits and then
//! executes the node. So no node outlives its run, however the run ends.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use clap::Args;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getppid};
use zipnet_reports_format::Exit;

use crate::ui::streams::to_stderr;

/// A process, and whose child it is.
#[derive(Debug, Args)]
pub(crate) struct Guard {
    /// The process without which the command must not go on.
    #[arg(long)]
    parent: i32,
    /// The command with its arguments.
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

/// The path of this binary. Where possible, a path that stays valid if the file is replaced meanwhile.
pub(crate) fn own_binary() -> io::Result<PathBuf> {
    let held = PathBuf::from("/proc/self/exe");
    if held.exists() { Ok(held) } else { own_path() }
}

/// Where this binary is. Linux without `/proc` does not say, so there it must have been started by its path.
pub(crate) fn own_path() -> io::Result<PathBuf> {
    std::env::current_exe().or_else(|reason| match std::env::args_os().next() {
        Some(path) if path.as_encoded_bytes().contains(&b'/') => std::fs::canonicalize(path),
        Some(_) | None => Err(io::Error::new(reason.kind(), format!("start it by its full path ({reason})"))),
    })
}

/// Replaces this process with the command. Returns only if that fails.
pub(crate) fn guard(flags: &Guard) -> Exit {
    if let Err(reason) = tie(flags.parent, Signal::SIGKILL) {
        to_stderr(&format!("error: failed to tie this process to its parent: {reason}"));
        return Exit::Internal;
    }
    let Some((program, arguments)) = flags.command.split_first() else { return Exit::Usage };
    let reason = Command::new(program).args(arguments).exec();
    to_stderr(&format!("error: failed to start {}: {reason}", program.display()));
    Exit::Internal
}

/// Asks the system to send this process a TERM when its parent is gone.
///
/// # Errors
/// If it is gone already, or the system refuses.
pub(crate) fn end_with(parent: i32) -> io::Result<()> {
    tie(parent, Signal::SIGTERM)
}

fn tie(parent: i32, signal: Signal) -> io::Result<()> {
    signal_after_parent(signal)?;
    // The parent may have ended before the system was asked.
    if getppid().as_raw() == parent { Ok(()) } else { Err(io::Error::other("the parent has ended")) }
}

/// Asks for a signal when the thread that started this process is gone.
#[cfg(target_os = "linux")]
fn signal_after_parent(signal: Signal) -> io::Result<()> {
    Ok(nix::sys::prctl::set_pdeathsig(signal)?)
}

/// This system has no parent-death signal. A run that ends kills its nodes, but they outlive a run that is killed.
#[cfg(not(target_os = "linux"))]
fn signal_after_parent(_: Signal) -> io::Result<()> {
    Ok(())
}

/// A running node. Dropping it kills it.
#[derive(Debug)]
pub(super) struct Process {
    child: Child,
    /// It is frozen.
    pub(super) paused: bool,
}

/// How a process ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// With this code.
    Code(u8),
    /// By this signal, which this run did not send.
    Signal(i32),
}

/// The code with which Rust ends a process whose main thread panicked.
const PANICKED: u8 = 101;

impl Process {
    /// Starts a binary with these arguments and exactly these variables. What it prints is appended to the files.
    ///
    /// # Errors
    /// Any operating system error.
    pub(super) fn start(
        binary: &Path,
        arguments: &[&str],
        environment: &BTreeMap<String, String>,
        stdout: &Path,
        stderr: &Path,
    ) -> io::Result<Self> {
        let append =
            |path: &Path| -> io::Result<File> { OpenOptions::new().create(true).append(true).open(path) };
        let mut command = Self::command(binary, arguments, environment)?;
        Self::spawn(command.stdin(Stdio::null()).stdout(append(stdout)?).stderr(append(stderr)?))
    }

    /// The command for [`Self::spawn`], with exactly these variables.
    pub(super) fn command(
        binary: &Path,
        arguments: &[&str],
        environment: &BTreeMap<String, String>,
    ) -> io::Result<Command> {
        let mut command = Command::new(own_binary()?);
        command
            .args(["guard", "--parent", &std::process::id().to_string(), "--"])
            .arg(binary)
            .args(arguments);
        command.env_clear().envs(environment);
        // Ctrl-C must reach only the run, which then ends its nodes.
        command.process_group(0);
        Ok(command)
    }

    pub(super) fn spawn(command: &mut Command) -> io::Result<Self> {
        Ok(Self { child: command.spawn()?, paused: false })
    }

    /// How it ended, if it did.
    ///
    /// # Errors
    /// Any operating system error.
    pub(super) fn ended(&mut self) -> io::Result<Option<Ended>> {
        Ok(self.child.try_wait()?.map(Ended::of))
    }

    /// Appends the path of the executable that the kernel reports for it to a file. Does nothing if the process has
    /// exited, or on a system without `/proc`.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub(super) fn record_executable(&self, file: &Path) -> io::Result<()> {
        // Only root can read this link of a process that has turned off core dumps.
        let executable = std::fs::read_link(format!("/proc/{}/exe", self.id())).or_else(|_| {
            let command = std::fs::read_to_string(format!("/proc/{}/cmdline", self.id()))?;
            std::fs::canonicalize(command.split('\0').next().unwrap_or_default())
        });
        let Ok(executable) = executable else { return Ok(()) };
        writeln!(OpenOptions::new().create(true).append(true).open(file)?, "{}", executable.display())
    }

    /// Requests a graceful shutdown.
    pub(super) fn terminate(&mut self) {
        self.resume();
        self.signal(Signal::SIGTERM);
    }

    /// Freezes the process.
    pub(super) fn pause(&mut self) {
        self.signal(Signal::SIGSTOP);
        self.paused = true;
    }

    /// Resumes a frozen process.
    pub(super) fn resume(&mut self) {
        if core::mem::take(&mut self.paused) {
            self.signal(Signal::SIGCONT);
        }
    }

    /// Its process ID. It cannot be reused until [`Process::ended`] has reported the exit.
    pub(super) fn id(&self) -> Pid {
        Pid::from_raw(i32::try_from(self.child.id()).expect("the system's numbers of processes are small"))
    }

    fn signal(&self, signal: Signal) {
        // This fails only for a process that has exited, which the next poll detects.
        kill(self.id(), signal).unwrap_or_default();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if !matches!(self.child.try_wait(), Ok(None)) {
            return;
        }
        // A kill can end a write between two pages, and so cut an audit log short. A stop lets the write finish.
        self.signal(Signal::SIGSTOP);
        if let Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) =
            waitpid(self.id(), Some(WaitPidFlag::WUNTRACED))
        {
            return;
        }
        // Both fail only for a process that has ended.
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

impl Ended {
    fn of(status: ExitStatus) -> Self {
        match (status.code().and_then(|code| u8::try_from(code).ok()), status.signal()) {
            (Some(code), _) => Self::Code(code),
            (None, signal) => Self::Signal(signal.unwrap_or(0)),
        }
    }

    /// The exit code; none if a signal ended it.
    pub(super) const fn code(self) -> Option<u8> {
        match self {
            Self::Code(code) => Some(code),
            Self::Signal(_) => None,
        }
    }
}

impl core::fmt::Display for Ended {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        match self {
            Self::Code(PANICKED) => write!(f, "code {PANICKED}, which is a panic"),
            Self::Code(code) => write!(f, "code {code}"),
            Self::Signal(number) => match Signal::try_from(*number) {
                Ok(signal) => write!(f, "the signal {signal}"),
                Err(_) => write!(f, "the signal {number}"),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_told_apart() {
        assert_eq!(Ended::of(ExitStatus::from_raw(77 << 8)).code(), Some(77));
        assert_eq!(Ended::of(ExitStatus::from_raw(9)), Ended::Signal(9));
        assert_eq!(Ended::Signal(9).code(), None);
        assert_eq!(Ended::Signal(9).to_string(), "the signal SIGKILL");
        assert!(Ended::Code(101).to_string().contains("panic"));
    }
}
