//! Signs and stores a folder's statements.

use std::path::{Path, PathBuf};

use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::{parse_statement, statement_text};

use super::Deployment;
use crate::deployment::files::statements::{FOLDER, OFFLINE, files_in, received_name};
use crate::deployment::rules::plan::review;
use crate::descriptor;
use crate::descriptor::statements::{Key, changes, last_statement_path, read_key};
use crate::error::{CliError, bail};
use crate::system::Mode;

impl Deployment {
    /// The keys of `--key` or of `offline/` whose planned statement `fits`, beginning with the operator that has the fewest
    /// servers. A command may call this only once, because a pipe can be read only once.
    pub(crate) fn keys(
        &self,
        given: Option<&PathBuf>,
        fits: impl Fn(&Statement) -> bool,
    ) -> Result<Vec<Key>, CliError> {
        let paths = match given {
            Some(path) => vec![path.clone()],
            None => files_in(&self.files, OFFLINE, "key")?
                .iter()
                .map(|path| self.files.root().join(path))
                .collect(),
        };
        let mut keys = Vec::new();
        for path in paths {
            let identity = read_key(self.host(), &path)?;
            let Some(statement) = self.next.planned.get(&identity.peer()) else {
                bail!("{} is not the key of an operator in the descriptor", path.display());
            };
            keys.extend(fits(statement).then_some(Key { identity, path }));
        }
        keys.sort_by_key(|key| self.next.planned.servers_of(&key.identity.peer()).len());
        Ok(keys)
    }

    /// The key of the operator that names this server, or `None` if no operator does.
    pub(crate) fn key_of(&self, given: Option<&PathBuf>, server: PeerId) -> Result<Option<Key>, CliError> {
        let is_its = |statement: &Statement| statement.declares.servers.contains(&server);
        let Some(statement) = self.next.planned.statements().find(|it| is_its(it)) else { return Ok(None) };
        let missing = || {
            format!(
                "{} belongs to operator {}: pass that operator's --key, or give its change to zipnet deployment apply",
                self.name(server),
                statement.operator.short()
            )
        };
        Ok(Some(self.keys(given, is_its)?.into_iter().next().ok_or_else(missing)?))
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
        let last = self
            .host()
            .exists(&copy)
            .then(|| descriptor::read(self.host(), &copy, parse_statement))
            .transpose()?;
        if let Some(last) = last.filter(|last| last.declares.sequence > declares.sequence) {
            if last.operator != operator || last.declares.instance != declares.instance {
                bail!("{} belongs to another key or instance", copy.display());
            }
            self.risks.extend(review::catch_up(&mut declares, last.declares, &copy.to_string_lossy()));
        }
        self.next.count_changes(&self.applied);
        let mut declares = self.next.next_declaration(declares)?;
        edit(&mut declares);
        let statement = declares.sign(&key.identity);
        self.next.plan_statement(&statement)?;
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
