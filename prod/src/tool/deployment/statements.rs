//! The operators' statements in a deployment folder. A signed one waits in `statements/` until it is published.

use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches};
use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_node::descriptor::{parse_statement, statement_text};

use super::folder::Deployment;
use super::writes::Mode;
use crate::error::{CliError, bail};
use crate::flags;
use crate::tool::descriptor::changes::statement_risks;
use crate::tool::descriptor::create::adopt;
use crate::tool::descriptor::sign::{changes, read_key};
use crate::tool::descriptor::{self, last_statement_path};

const FOLDER: &str = "statements";
/// Where `init` writes the operators' keys.
pub(super) const OFFLINE: &str = "offline";

/// An operator's offline key.
pub(super) struct Key {
    identity: Identity,
    /// The absolute path of the key file.
    path: PathBuf,
}

pub(super) fn key_flag() -> Arg {
    flags::option("key", "FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .help("The operator's offline key [default: one in FOLDER/offline]")
}

/// Adds the statements that wait in the folder to the planned ones.
pub(super) fn read_planned(deployment: &mut Deployment) -> Result<(), CliError> {
    for (path, statement) in stored(deployment)? {
        adopt(&mut deployment.planned, &statement)
            .map_err(|reason| deployment.files.unreadable(&path, reason))?;
    }
    Ok(())
}

fn stored(deployment: &Deployment) -> Result<Vec<(PathBuf, Statement)>, CliError> {
    let paths = files_in(deployment, FOLDER, "json")?.into_iter();
    paths
        .map(|path| {
            Ok((path.clone(), descriptor::read(&deployment.files.root().join(path), parse_statement)?))
        })
        .collect()
}

fn files_in(deployment: &Deployment, folder: &str, extension: &str) -> Result<Vec<PathBuf>, CliError> {
    let names = deployment.files.names(Path::new(folder))?.into_iter();
    Ok(names
        .filter(|name| name.extension() == Some(extension.as_ref()))
        .map(|name| Path::new(folder).join(name))
        .collect())
}

impl Deployment {
    /// The key of `--key` or of `offline/` whose statement `fits`. Of several, that of the operator with the fewest
    /// servers.
    pub(super) fn key(
        &self,
        matches: &ArgMatches,
        fits: impl Fn(&Declaration) -> bool,
    ) -> Result<Option<Key>, CliError> {
        let paths = match matches.get_one::<PathBuf>("key") {
            Some(path) => vec![path.clone()],
            None => files_in(self, OFFLINE, "key")?.iter().map(|path| self.files.root().join(path)).collect(),
        };
        let mut keys = Vec::new();
        for path in paths {
            let identity = read_key(&path)?;
            let Some(statement) = self.planned.get(&identity.peer()) else {
                bail!("{} is not the key of an operator in the descriptor", path.display());
            };
            let path = std::path::absolute(&path).map_err(|reason| self.files.unreadable(&path, reason))?;
            keys.extend(
                fits(&statement.declares).then(|| (statement.declares.servers.len(), Key { identity, path })),
            );
        }
        Ok(keys.into_iter().min_by_key(|(servers, _)| *servers).map(|(_, key)| key))
    }

    /// The key of the operator that names this server, or `None` if no operator does.
    pub(super) fn key_of(&self, matches: &ArgMatches, server: PeerId) -> Result<Option<Key>, CliError> {
        let is_its = |declares: &Declaration| declares.servers.contains(&server);
        let Some(statement) = self.planned.statements().find(|it| is_its(&it.declares)) else {
            return Ok(None);
        };
        let missing = || {
            format!(
                "{} belongs to operator {}: pass that operator's --key, or give its statement to zipnet deployment apply",
                self.name(server),
                statement.operator.short()
            )
        };
        Ok(Some(self.key(matches, is_its)?.ok_or_else(missing)?))
    }

    /// Signs an operator's next statement, and returns the file that it waits in.
    pub(super) fn sign(
        &mut self,
        key: &Key,
        name: &str,
        edit: impl FnOnce(&mut Declaration),
    ) -> Result<String, CliError> {
        let operator = key.identity.peer();
        let mut declares = self.planned.get(&operator).expect("the key is an operator's").declares.clone();
        let copy = last_statement_path(&key.path);
        let last = copy.exists().then(|| descriptor::read(&copy, parse_statement)).transpose()?;
        if let Some(last) = last.filter(|last| last.declares.sequence > declares.sequence) {
            if last.operator != operator || last.declares.instance != declares.instance {
                bail!("{} belongs to another key or instance", copy.display());
            } else if last.declares.servers == declares.servers {
                declares = last.declares;
            } else {
                declares.sequence = last.declares.sequence;
                self.risks.push(format!(
                    "this undoes {}, a newer statement that names other servers. If that one was published, give it to \
                     zipnet deployment apply first",
                    copy.display()
                ));
            }
        }
        declares.sequence =
            declares.sequence.checked_add(1).ok_or("this key has used its last sequence number")?;
        edit(&mut declares);
        let statement = declares.sign(&key.identity);
        self.files.write(copy, statement_text(&statement), Mode::Public);
        let path = self.plan(&statement, name)?;
        let file = key.path.file_name().unwrap_or_default().display();
        self.report.changed(&path, format!("signed with {file}"));
        Ok(path)
    }

    /// Makes a statement its operator's newest, and returns the file that it waits in.
    pub(super) fn plan(&mut self, statement: &Statement, name: &str) -> Result<String, CliError> {
        let before = self.planned.clone();
        if let Some(newer) = adopt(&mut self.planned, statement)? {
            let sequence = statement.declares.sequence;
            bail!("statement {sequence} is outdated: the folder has statement {newer} of that operator");
        }
        let advice = |risk| {
            format!(
                "this stops all rounds, because then {risk}. Add another server first, or lower that floor with zipnet deployment set \
                 --force and --min-operators or --min-servers"
            )
        };
        self.risks.extend(statement_risks(&self.descriptor, &before, &self.planned).into_iter().map(advice));
        let path = format!("{FOLDER}/{name}.json");
        let previous = before.get(&statement.operator).expect("it was adopted");
        if previous != statement {
            self.files.write(&path, statement_text(statement), Mode::Public);
            for line in changes(&previous.declares, &statement.declares) {
                self.report.changed(&path, line);
            }
        }
        Ok(path)
    }

    /// The file of a waiting statement that drops this server, if the published one still names it.
    pub(super) fn unpublished_removal(&self, server: PeerId) -> Result<Option<String>, CliError> {
        let published =
            self.descriptor.operators.statements().find(|it| it.declares.servers.contains(&server));
        let planned = published.and_then(|statement| self.planned.get(&statement.operator));
        let found = stored(self)?.into_iter().find(|(_, statement)| Some(statement) == planned);
        Ok(found.map(|(path, _)| path.display().to_string()))
    }
}
