//! Runs the commands of [`zipnet_operator`] on this machine, with the parts of the other commands that they need.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_operator::Command;
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::node::arguments::{NodeFlags, Query};
use zipnet_operator::node::{NotFound, Target};
use zipnet_operator::system::Pending;
use zipnet_operator::tools::{Publication, Tools};

use super::descriptor::publish;
use super::memberships::location::{Locations, warn_of_second};
use super::state::wipe;
use super::system::host;
use super::{node, proxy};

pub(super) async fn run(command: &Command, environment: &BTreeMap<String, String>) -> Outcome {
    command.run(&host(), &Program { environment }, environment).await
}

struct Program<'a> {
    environment: &'a BTreeMap<String, String>,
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

    fn publish<'a>(&'a self, publication: Publication<'a>) -> Pending<'a, Result<(), CliError>> {
        Box::pin(async move {
            let Publication { statement, descriptor, secret_file, proxy, is_forced, within, key } =
                publication;
            let publication = publish::Publication {
                statement,
                descriptor,
                bootstrap: None,
                proxy: proxy::choose(proxy, secret_file.as_deref().and_then(Path::parent))?,
                secret_file,
                refreshes: true,
                is_forced,
                within,
                key,
            };
            publish::publish(&publication).await
        })
    }

    fn remember_member(&self, instance: &str, folder: &Path) {
        let locations = Locations::new(self.environment, instance);
        locations.default_identity().inspect(|first| warn_of_second(first));
        locations.remember(folder);
    }
}
