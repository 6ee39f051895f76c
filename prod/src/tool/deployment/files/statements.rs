//! The operators' keys, and their statements in `statements/`, from where they are published.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{Arg, ArgMatches};
use zipnet_core::crypto::key::Identity;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_node::descriptor::{parse_statement, statement_text};

use super::folder::Deployment;
use super::writes::{Files, Mode};
use crate::error::{CliError, bail};
use crate::tool::deployment::rules::description::Description;
use crate::tool::descriptor::create::adopt;
use crate::tool::descriptor::sign::{changes, read_key};
use crate::tool::descriptor::{self, last_statement_path};
use crate::{files, flags, terminal};

const FOLDER: &str = "statements";
/// Where `init` writes the operators' keys.
pub(crate) const OFFLINE: &str = "offline";

/// An operator's offline key.
pub(crate) struct Key {
    pub(crate) identity: Identity,
    path: PathBuf,
}

pub(crate) fn key_flag() -> Arg {
    flags::option("key", "FILE")
        .value_parser(clap::value_parser!(PathBuf))
        .help("The operator's offline key [default: one in FOLDER/offline]")
}

pub(crate) fn stored(files: &Files) -> Result<BTreeMap<PathBuf, Statement>, CliError> {
    let paths = files_in(files, FOLDER, "json")?.into_iter();
    paths
        .map(|path| Ok((path.clone(), descriptor::read(&files.root().join(path), parse_statement)?)))
        .collect()
}

/// Plans the stored statements that are newer than the description's.
pub(crate) fn plan_stored(
    description: &mut Description,
    stored: &BTreeMap<PathBuf, Statement>,
    files: &Files,
) -> Result<(), CliError> {
    for (path, statement) in stored {
        if description.planned.get(&statement.operator).is_some() {
            adopt(&mut description.planned, statement).map_err(|reason| files.unreadable(path, reason))?;
        }
    }
    Ok(())
}

/// Keeps a copy beside each key, so that it never signs two statements with one number. A key may come from a pipe.
pub(crate) fn record_signed(signed: &BTreeMap<PathBuf, Statement>) {
    for (path, statement) in signed {
        if let Err(reason) = files::replace(path, statement_text(statement).as_bytes()) {
            terminal::to_stderr(&format!(
                "warning: failed to write {}: {reason}; sign this key's next statement in a folder that has this change",
                path.display()
            ));
        }
    }
}

/// The stored statements that a command has signed in this folder.
pub(crate) fn signed_here(stored: &BTreeMap<PathBuf, Statement>) -> impl Iterator<Item = &Statement> {
    let own =
        stored.iter().filter(|(path, statement)| path.file_stem() != Some(received_name(statement).as_ref()));
    own.map(|(_, statement)| statement)
}

fn received_name(statement: &Statement) -> String {
    format!("{}-{}", statement.operator.short(), statement.declares.sequence)
}

fn files_in(files: &Files, folder: &str, extension: &str) -> Result<Vec<PathBuf>, CliError> {
    let names = files.names(Path::new(folder))?.into_iter();
    Ok(names
        .filter(|name| name.extension() == Some(extension.as_ref()))
        .map(|name| Path::new(folder).join(name))
        .collect())
}

impl Deployment {
    /// The keys of `--key` or of `offline/` whose planned statement `fits`, beginning with the operator that has the fewest
    /// servers. A command may call this only once, because a pipe can be read only once.
    pub(crate) fn keys(
        &self,
        matches: &ArgMatches,
        fits: impl Fn(&Statement) -> bool,
    ) -> Result<Vec<Key>, CliError> {
        let paths = match matches.get_one::<PathBuf>("key") {
            Some(path) => vec![path.clone()],
            None => files_in(&self.files, OFFLINE, "key")?
                .iter()
                .map(|path| self.files.root().join(path))
                .collect(),
        };
        let mut keys = Vec::new();
        for path in paths {
            let identity = read_key(&path)?;
            let Some(statement) = self.next.planned.get(&identity.peer()) else {
                bail!("{} is not the key of an operator in the descriptor", path.display());
            };
            keys.extend(fits(statement).then_some(Key { identity, path }));
        }
        keys.sort_by_key(|key| self.next.planned.servers_of(&key.identity.peer()).len());
        Ok(keys)
    }

    /// The key of the operator that names this server, or `None` if no operator does.
    pub(crate) fn key_of(&self, matches: &ArgMatches, server: PeerId) -> Result<Option<Key>, CliError> {
        let is_its = |statement: &Statement| statement.declares.servers.contains(&server);
        let Some(statement) = self.next.planned.statements().find(|it| is_its(it)) else { return Ok(None) };
        let missing = || {
            format!(
                "{} belongs to operator {}: pass that operator's --key, or give its change to zipnet deployment apply",
                self.name(server),
                statement.operator.short()
            )
        };
        Ok(Some(self.keys(matches, is_its)?.into_iter().next().ok_or_else(missing)?))
    }

    /// Signs and plans an operator's next statement. `name` is that of its file.
    pub(crate) fn sign(
        &mut self,
        key: &Key,
        name: &str,
        edit: impl FnOnce(&mut Declaration),
    ) -> Result<PathBuf, CliError> {
        let operator = key.identity.peer();
        let mut declares =
            self.next.planned.get(&operator).expect("the key is an operator's").declares.clone();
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
        adopt(&mut self.next.planned, &statement)?;
        self.signed.insert(copy, statement.clone());
        let path = self.store(statement, name);
        let file = key.path.file_name().unwrap_or_default().display();
        self.report.changed(&path.to_string_lossy(), format!("signed with {file}"));
        Ok(path)
    }

    /// Gives each planned statement a file. A statement that names a server which is removed before it was ever pinned loses
    /// its file, because publishing it would stop all rounds.
    pub(crate) fn store_statements(&mut self) {
        for statement in Vec::from_iter(self.next.unpublished().cloned()) {
            if self.statement_file(statement.operator).is_none() {
                let name = received_name(&statement);
                self.store(statement, &name);
            }
        }
        let next = &self.next;
        let is_cancelled = |_: &PathBuf, it: &mut Statement| {
            let [published, planned] =
                [&next.descriptor.operators, &next.planned].map(|all| all.sequences().remove(&it.operator));
            let is_gone = |server: &PeerId| next.is_removed(*server) && !next.is_published(*server);
            let sequence = Some(it.declares.sequence);
            published < sequence && sequence < planned && it.declares.servers.iter().any(is_gone)
        };
        for (path, _) in self.statements.extract_if(.., is_cancelled) {
            self.report.changed(&path.to_string_lossy(), "deleted, because it is cancelled".to_owned());
            self.files.delete(path);
        }
    }

    fn store(&mut self, statement: Statement, name: &str) -> PathBuf {
        let path = format!("{FOLDER}/{name}.json");
        self.files.write(&path, statement_text(&statement), Mode::Public);
        // Clients have the published one, whatever has been planned since.
        let published = self.next.descriptor.operators.get(&statement.operator).expect("it is an operator's");
        changes(&published.declares, &statement.declares)
            .into_iter()
            .for_each(|line| self.report.changed(&path, line));
        self.statements.insert(path.clone().into(), statement);
        path.into()
    }

    /// The file of an operator's newest statement.
    pub(crate) fn statement_file(&self, operator: PeerId) -> Option<&Path> {
        let newest = self.next.planned.get(&operator)?;
        self.statements.iter().find(|(_, it)| *it == newest).map(|(path, _)| path.as_path())
    }
}
