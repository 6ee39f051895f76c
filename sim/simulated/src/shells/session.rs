//! A simulated machine, as one command sees it. Its operator answers every question with yes.

use core::time::Duration;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::{future, io};

use clap::Parser as _;
use futures_channel::oneshot;
use openraft_rt::AsyncRuntime as _;
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;
use zipnet_link::admin::Answer;
use zipnet_link::config::{Config, ProxyChoice};
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::arguments::{NodeFlags, Query};
use zipnet_operator::node::{NotFound, Target};
use zipnet_operator::system::{
    Disk, Host, MemoryDisk, Nodes, Pending, Place, Services, System, Terminal, Trial,
};
use zipnet_operator::tools::{Look, Observer, Reader, Tools};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::shells::{CommandState, Invocation, Output, Zipnet};
use zipnet_sim_world::random::Random;
use zipnet_sim_world::runtime::{SimRuntime, now};
use zipnet_sim_world::{Simulation, WALL_CLOCK_START};

use super::reader::SimulatedReader;
use super::{Admin, member};
use crate::collector::Collector;

/// How long a command waits for a node's answer.
const PATIENCE: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(super) struct Session {
    pub(super) node: NodeId,
    /// It is unique in the run.
    pub(super) name: String,
    pub(super) disk: Rc<MemoryDisk>,
    pub(super) root: PathBuf,
    /// The state folder of the machine's node.
    pub(super) state: PathBuf,
    pub(super) random: RefCell<Random>,
    pub(super) simulation: Simulation,
    pub(super) collector: Collector,
    /// Set while that node runs.
    pub(super) admin: RefCell<Option<Admin>>,
    pub(super) output: RefCell<Output>,
    pub(super) progress: RefCell<Progress>,
}

#[derive(Debug, Default)]
pub(super) enum Progress {
    #[default]
    Running,
    CallsSystemctl(Vec<String>, oneshot::Sender<bool>),
    Exited,
}

/// The milliseconds since 1970.
pub(super) fn wall_clock() -> u64 {
    WALL_CLOCK_START * 1_000 + now().0 / 1_000_000
}

impl Session {
    pub(super) async fn run(self: Rc<Self>, Invocation { words, environment, .. }: Invocation) {
        let host: Host = self.clone();
        let outcome = match Zipnet::try_parse_from(words) {
            Ok(Zipnet::Operator(command)) => {
                command.run(&host, &Program(Rc::clone(&self)), &environment).await
            }
            Ok(Zipnet::Join(arguments)) => member::join(&host, &arguments, &environment).await,
            Err(error) => Err(CliError::from(error.to_string()).with_code(ExitCode::Usage.number())),
        };
        let code = outcome.unwrap_or_else(|error| {
            self.to_stderr(&format!("error: {error}"));
            error.code_or(ExitCode::Failed.number())
        });
        self.output.borrow_mut().code = code;
        self.progress.replace(Progress::Exited);
    }

    pub(super) fn state(&self) -> CommandState {
        match &*self.progress.borrow() {
            Progress::Running => CommandState::Running,
            Progress::CallsSystemctl(arguments, _) => CommandState::CallsSystemctl(arguments.clone()),
            Progress::Exited => CommandState::Exited(self.output.take()),
        }
    }

    pub(super) fn answer_systemctl(&self, has_succeeded: bool) {
        if let Progress::CallsSystemctl(_, answer) = self.progress.take() {
            answer.send(has_succeeded).unwrap_or_default();
        }
    }

    /// The node that answers in a folder.
    fn admin_in(&self, folder: &Path) -> Option<Admin> {
        self.admin.borrow().clone().filter(|_| self.disk.absolute(folder) == self.state)
    }

    /// A machine without power does nothing more.
    async fn require_power(&self) {
        if self.disk.has_failed() {
            future::pending::<()>().await;
        }
    }
}

impl System for Session {
    fn disk(&self) -> &dyn Disk {
        &*self.disk
    }

    fn services(&self) -> &dyn Services {
        self
    }

    fn nodes(&self) -> &dyn Nodes {
        self
    }

    fn now(&self) -> Time {
        now()
    }

    fn wall_clock(&self) -> u64 {
        wall_clock()
    }

    fn sleep(&self, duration: Duration) -> Pending<'_, ()> {
        Box::pin(SimRuntime::sleep(duration))
    }

    fn random(&self) -> [u8; 32] {
        self.random.borrow_mut().bytes()
    }
}

impl Terminal for Session {
    fn to_stdout(&self, text: &str) {
        self.output.borrow_mut().stdout += text;
    }

    fn to_stderr(&self, text: &str) {
        self.output.borrow_mut().stderr += &format!("{text}\n");
    }

    fn can_ask(&self) -> bool {
        true
    }

    fn read_answer(&self) -> io::Result<Option<String>> {
        Ok(Some("yes".to_owned()))
    }

    fn ignore_interrupts(&self) {}
}

impl Services for Session {
    fn root(&self) -> PathBuf {
        self.root.clone()
    }

    fn systemctl<'a>(&'a self, arguments: &'a [&'a str]) -> Pending<'a, Result<(), CliError>> {
        Box::pin(async move {
            self.require_power().await;
            let (answer, answered) = oneshot::channel();
            self.progress.replace(Progress::CallsSystemctl(
                arguments.iter().map(|it| (*it).to_owned()).collect(),
                answer,
            ));
            if answered.await? {
                Ok(())
            } else {
                Err(format!("systemctl {} has failed", arguments.join(" ")).into())
            }
        })
    }

    fn started_at(&self, _: &str, _: Option<&Path>) -> Option<u64> {
        self.admin.borrow().as_ref().map(|admin| admin.started_at)
    }

    /// The node is of the same build as the command, which has checked the settings itself.
    fn try_settings(&self, _: &Trial) -> Result<(), CliError> {
        Ok(())
    }
}

impl Nodes for Session {
    fn ask<'a>(
        &'a self,
        place: &'a Place,
        path: &'a str,
        body: Option<Vec<u8>>,
    ) -> Pending<'a, Result<Answer, String>> {
        Box::pin(async move {
            let Place::Folder(folder) = place else {
                return Err("a simulated node has no endpoint".to_owned());
            };
            self.require_power().await;
            let answer = async { self.admin_in(folder)?.answer(path, body).await };
            let host: &dyn System = self;
            host.timeout(PATIENCE, answer)
                .await
                .flatten()
                .ok_or_else(|| format!("no node answers in {}", folder.display()))
        })
    }

    fn is_answered<'a>(&'a self, state: &'a Path) -> Pending<'a, bool> {
        Box::pin(future::ready(self.is_in_use(state)))
    }

    fn is_in_use(&self, state: &Path) -> bool {
        self.admin_in(state).is_some()
    }
}

/// The other parts of the program.
struct Program(Rc<Session>);

impl Tools for Program {
    fn find<'a>(&'a self, flags: &'a NodeFlags) -> Pending<'a, Result<PathBuf, NotFound>> {
        Box::pin(future::ready(Ok(flags.state_dir.clone().unwrap_or_else(|| self.0.state.clone()))))
    }

    fn target<'a>(&'a self, query: &'a Query) -> Pending<'a, Result<Target, NotFound>> {
        Box::pin(async {
            let host: Host = self.0.clone();
            match &query.endpoint {
                Some(endpoint) => Ok(Target::remote(&host, endpoint)),
                None => Ok(Target::local(&host, &self.find(&query.node).await?)),
            }
        })
    }

    fn wipe<'a>(&'a self, state: &'a Path) -> Pending<'a, Result<(), CliError>> {
        Box::pin(async {
            self.0.require_power().await;
            self.0.disk.delete(state);
            Ok(())
        })
    }

    fn choose_proxy(&self, _: &BTreeMap<String, String>, _: Option<&Path>) -> Result<ProxyChoice, CliError> {
        Ok("none".parse::<ProxyChoice>()?)
    }

    fn start_reader(&self, config: Config, observer: Observer) -> Result<Box<dyn Reader>, CliError> {
        Ok(Box::new(SimulatedReader::start(&self.0, config, observer)))
    }

    fn watch<'a>(&'a self, _: Duration, _: bool, _: &'a Look<'a>) -> Pending<'a, Outcome> {
        Box::pin(future::ready(Err("nobody would end --watch".into())))
    }

    fn remember_member(&self, _: &str, _: &Path) {}
}
