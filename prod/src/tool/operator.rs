//! Runs the commands of [`zipnet_operator`] on this machine, with the parts of the other commands that they need.

mod reader;
mod watch;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zipnet_link::config::{Config, ProxyChoice};
use zipnet_operator::Command;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::arguments::{NodeFlags, Query};
use zipnet_operator::node::{NotFound, Target};
use zipnet_operator::system::Pending;
use zipnet_operator::tools::{Look, Observer, Reader, Tools};

use super::memberships::location::{Locations, warn_of_second};
use super::state::wipe;
use super::system::host;
use super::{node, proxy};

pub(super) async fn run(command: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    command.run(&host(), &Program { environment }, environment).await
}

pub(super) struct Program<'a> {
    pub(super) environment: &'a BTreeMap<String, String>,
}

impl Tools for Program<'_> {
    fn find<'a>(&'a self, flags: &'a NodeFlags) -> Pending<'a, Result<PathBuf, NotFound>> {
        Box::pin(node::find(flags, self.environment))
    }

    fn target<'a>(&'a self, query: &'a Query) -> Pending<'a, Result<Target, NotFound>> {
        Box::pin(node::target(query, self.environment))
    }

    fn wipe<'a>(&'a self, state: &'a Path) -> Pending<'a, Result<(), CliError>> {
        Box::pin(async move { wipe::wipe(state) })
    }

    fn choose_proxy(
        &self,
        flags: &BTreeMap<String, String>,
        folder: Option<&Path>,
    ) -> Result<ProxyChoice, CliError> {
        proxy::choose(flags, folder)
    }

    fn start_reader(&self, config: Config, observer: Observer) -> Result<Box<dyn Reader>, CliError> {
        Ok(Box::new(reader::EmbeddedReader::start(config, observer)?))
    }

    fn watch<'a>(&'a self, interval: Duration, is_json: bool, look: &'a Look<'a>) -> Pending<'a, Outcome> {
        Box::pin(watch::repeat(interval, is_json, look))
    }

    fn remember_member(&self, instance: &str, folder: &Path) {
        let locations = Locations::new(self.environment, instance);
        locations.default_identity().inspect(|first| warn_of_second(first));
        locations.remember(folder);
    }
}
