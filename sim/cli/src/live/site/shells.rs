//! Runs the operators' commands with the real `zipnet`. Each machine is a folder, which the command takes as `DESTDIR`.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use nix::pty::openpty;
use zipnet_input::Replacement;
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::shells::{CommandState, Files, Invocation, Layout, Output};
use zipnet_sim_engine::site::{Refusal, Shells};

use crate::live::machines::Machines;
use crate::live::process::Process;
use crate::live::reader;

/// The `systemctl` that a command finds. It hands its arguments to the run, and waits for the exit code.
const SYSTEMCTL: &str = r#"#!/bin/sh
cd "$(dirname "$0")" || exit 1
printf '%s\n' "$@" >new-request && mv new-request request
until [ -e answer ]; do [ -e systemctl ] && sleep 0.05 || exit 1; done
code=$(cat answer)
rm answer
exit "$code"
"#;
/// No command asks more questions.
const ANSWERS_MAX: usize = 200;

/// The files of all machines, and the command that runs.
#[derive(Debug)]
pub(in crate::live) struct Shell {
    layout: Layout,
    /// With the terminal that its operator types on.
    command: Option<(Process, File)>,
}

impl Shell {
    pub(in crate::live) fn new(folder: &Path) -> io::Result<Self> {
        let shell = Self { layout: Layout(folder.to_owned()), command: None };
        shell.create_folder(&shell.layout.shared())?;
        shell.write(&shell.own("systemctl"), SYSTEMCTL.as_bytes())?;
        fs::set_permissions(shell.own("systemctl"), Permissions::from_mode(0o700))?;
        Ok(shell)
    }

    pub(in crate::live) const fn layout(&self) -> &Layout {
        &self.layout
    }

    /// A file through which the run talks to a command.
    fn own(&self, name: &str) -> PathBuf {
        self.layout.0.join("shell").join(name)
    }

    fn start(
        &mut self,
        binary: &Path,
        Invocation { words, mut environment, .. }: Invocation,
    ) -> io::Result<()> {
        self.create_folder(Path::new(&environment["HOME"]))?;
        environment.insert("PATH".to_owned(), format!("{}:/usr/bin:/bin", self.own("").display()));
        let terminal = openpty(None, None)?;
        let mut keyboard = File::from(terminal.master);
        keyboard.write_all("yes\n".repeat(ANSWERS_MAX).as_bytes())?;

        let mut command =
            Process::command(binary, &Vec::from_iter(words[1..].iter().map(String::as_str)), &environment)?;
        command.current_dir(self.layout.shared()).stdin(terminal.slave);
        command.stdout(File::create(self.own("stdout"))?).stderr(File::create(self.own("stderr"))?);
        self.command = Some((Process::spawn(&mut command)?, keyboard));
        Ok(())
    }

    fn poll(&mut self) -> io::Result<CommandState> {
        if let Ok(request) = fs::read_to_string(self.own("request")) {
            fs::remove_file(self.own("request"))?;
            return Ok(CommandState::CallsSystemctl(request.lines().map(str::to_owned).collect()));
        }
        let (process, _) = self.command.as_mut().expect("a command was launched");
        let Some(ended) = process.ended()? else { return Ok(CommandState::Running) };
        Ok(CommandState::Exited(Output {
            code: ended.code().unwrap_or(u8::MAX),
            stdout: fs::read_to_string(self.own("stdout"))?,
            stderr: fs::read_to_string(self.own("stderr"))?,
        }))
    }
}

impl Files for Shell {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        fs::read(path)
    }

    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        Replacement::of(path).private().write(content)
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        fs::create_dir_all(path)
    }

    fn names(&self, folder: &Path) -> Option<Vec<String>> {
        let entries = fs::read_dir(folder).ok()?.flatten();
        let mut names = Vec::from_iter(entries.map(|entry| entry.file_name().display().to_string()));
        names.sort();
        Some(names)
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }
    }
}

impl Shells for Machines<'_> {
    fn files(&self) -> &dyn Files {
        &self.shell
    }

    fn layout(&self) -> &Layout {
        &self.shell.layout
    }

    fn public_address(&self, node: NodeId) -> String {
        self.proxy.advertises(node).to_string()
    }

    fn launch(&mut self, node: NodeId, invocation: Invocation) -> Result<(), Refusal> {
        let binary = self.binaries_of(node)?.join(reader::BINARY);
        if invocation.power_fails_after.is_some() {
            self.leave_out("a power failure during a command".to_owned());
        }
        self.shell
            .start(&binary, invocation)
            .map_err(|reason| Refusal(format!("failed to start {}: {reason}", binary.display())))
    }

    fn poll_command(&mut self) -> CommandState {
        self.shell.poll().unwrap_or_else(|reason| {
            CommandState::Exited(Output {
                code: u8::MAX,
                stderr: format!("the run has lost it: {reason}"),
                ..Output::default()
            })
        })
    }

    fn answer_systemctl(&mut self, has_succeeded: bool) {
        // Without an answer, the run reaches its time limit.
        drop(self.shell.write(&self.shell.own("answer"), if has_succeeded { b"0" } else { b"1" }));
    }
}
