//! Runs the operators' real commands on the simulated machines, whose files are on one disk in memory.
//!
//! - `session`: a machine as one command sees it
//! - `admin`: what a node answers to that command
//! - `reader`: the reader through which it sends a statement
//! - `member`: `zipnet join`, up to the start of its service

mod admin;
mod member;
mod reader;
mod session;

use std::cell::RefCell;
use std::io;
use std::path::Path;
use std::rc::Rc;

use madsim::task::JoinHandle;
use zipnet_link::config::descriptor::STATEMENTS_FILE;
use zipnet_link::connection::offer::Offer;
use zipnet_operator::system::{Disk as _, MemoryDisk};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::shells::{CommandState, Files, Invocation, Layout};
use zipnet_sim_engine::site::{Refusal, Shells};

pub(crate) use self::admin::Admin;
use self::session::Session;
use crate::machines::Machines;

/// The files of all machines, and the command that runs.
#[derive(Debug)]
pub(crate) struct Shell {
    layout: Layout,
    disk: Rc<MemoryDisk>,
    command: Option<(Rc<Session>, JoinHandle<()>)>,
    /// How many commands have been started.
    commands: u64,
}

impl Default for Shell {
    fn default() -> Self {
        let layout = Layout("/machines".into());
        Self { disk: Rc::new(MemoryDisk::new(&layout.shared(), &[])), layout, command: None, commands: 0 }
    }
}

impl Files for Shell {
    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.disk.read(path)
    }

    fn write(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        self.disk.put(path, content);
        Ok(())
    }

    fn create_folder(&self, path: &Path) -> io::Result<()> {
        self.disk.put_folder(path);
        Ok(())
    }

    fn names(&self, folder: &Path) -> Option<Vec<String>> {
        Some(self.disk.list(folder).ok()?.iter().map(|name| name.display().to_string()).collect())
    }

    fn delete(&self, path: &Path) -> io::Result<()> {
        self.disk.delete(path);
        Ok(())
    }
}

impl Shells for Machines {
    fn files(&self) -> &dyn Files {
        &self.shell
    }

    fn layout(&self) -> &Layout {
        &self.shell.layout
    }

    fn public_address(&self, node: NodeId) -> String {
        self.address(node)
    }

    fn launch(&mut self, node: NodeId, invocation: Invocation) -> Result<(), Refusal> {
        self.shell.commands += 1;
        let name = format!("command-{}", self.shell.commands);
        let root = self.shell.layout.root(&self.cast, node);
        self.shell.disk.put_folder(&root.join("root"));
        // Earlier commands, also those of other machines, have ended long enough ago.
        self.shell.disk.restart(|| true);
        self.shell.disk.fail_after(invocation.power_fails_after);
        let session = Rc::new(Session {
            node,
            disk: Rc::clone(&self.shell.disk),
            root,
            state: self.shell.layout.state(&self.cast, node),
            random: RefCell::new(self.simulation.random(&name).in_all_branches()),
            name,
            simulation: self.simulation.clone(),
            collector: self.collector.clone(),
            admin: RefCell::default(),
            output: RefCell::default(),
            progress: RefCell::default(),
        });
        self.connect(&session);
        self.shell.command = Some((Rc::clone(&session), madsim::task::spawn_local(session.run(invocation))));
        Ok(())
    }

    fn poll_command(&mut self) -> CommandState {
        let (session, task) = self.shell.command.as_ref().expect("a command was launched");
        if self.shell.disk.has_failed() {
            task.abort();
            let mut random = session.random.borrow_mut();
            self.shell.disk.restart(|| random.permille(500));
            return CommandState::LostPower;
        }
        self.connect(session);
        session.state()
    }

    fn answer_systemctl(&mut self, has_succeeded: bool) {
        let (session, _) = self.shell.command.as_ref().expect("a command was launched");
        self.connect(session);
        session.answer_systemctl(has_succeeded);
    }

    fn reload_offer(&mut self, node: NodeId) {
        self.give_offer(node);
    }
}

impl Machines {
    /// Lets a command reach the current process of its machine's node.
    fn connect(&self, session: &Session) {
        let machine = self.get(session.node);
        let is_up = machine.process.is_some();
        session.admin.replace(machine.admin.clone().filter(|_| is_up));

        let socket = session.state.join("admin.sock");
        if !is_up {
            return self.shell.disk.delete(&socket);
        }
        self.shell.disk.put(&socket, &[]);
        if let Some(statements) = machine.host.platter().text(STATEMENTS_FILE) {
            self.shell.disk.put(&session.state.join(STATEMENTS_FILE), statements.as_bytes());
        }
    }

    /// Shows commands whether a node has state. The state itself is on the node's own disk.
    pub(crate) fn show_state(&self, node: NodeId, exists: bool) {
        if !self.cast.is_operated() {
            return;
        }
        let state = self.shell.layout.state(&self.cast, node);
        if exists {
            self.shell.disk.put(&state.join("database"), &[])
        } else {
            self.shell.disk.delete(&state)
        }
    }

    /// What commands have installed for a node to offer.
    pub(crate) fn installed_offer(&self, node: NodeId) -> Option<Offer> {
        Offer::parse(self.cast.installed(node)?.files.offer.as_ref()?).ok()
    }
}
