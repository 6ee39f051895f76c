//! The operator statements that a node holds, and their file in the state folder.

use std::collections::BTreeMap;
use std::io;

use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_facts::ExitCode;

use crate::committee::consensus::Fault;
use crate::config::descriptor::{STATEMENTS_FILE, parse_statement, statement_line};
use crate::config::{Config, Part};
use crate::control::Exit;
use crate::event::Event;
use crate::host::{Files, Host, is_disk_full, with_files};

/// A node's operator statements.
#[derive(Debug)]
pub(crate) struct Statements {
    /// In force, and stored unless `awaits_space` is set.
    pub(crate) current: Operators,
    /// Whether the disk was full, so that the write has to be repeated.
    pub(crate) awaits_space: bool,
    /// Being written.
    pub(crate) saving: Option<Operators>,
    /// Includes those that are not stored yet.
    pub(crate) newest: Operators,
    /// Stored under another descriptor, which may be used again, or a reader's superseded ones, which release 0.1.1 uses.
    unused: Vec<Statement>,
    /// The sequence numbers that servers and aggregators have reported.
    pub(crate) reported: BTreeMap<PeerId, BTreeMap<PeerId, u64>>,
    /// Set when a peer reports a newer statement, until this node has caught up.
    pub(crate) catch_up_until: Option<Time>,
}

impl Statements {
    /// The descriptor's statements, updated with the stored ones. `None` without a descriptor.
    pub(crate) async fn load<H: Host>(host: &H, config: &Config) -> Result<Option<Self>, Exit> {
        let Some(descriptor) = &config.descriptor else { return Ok(None) };
        let unreadable = |why: String| Exit {
            code: ExitCode::Data,
            reason: format!(
                "failed to read the file {STATEMENTS_FILE} in the state folder: {why}; get the current descriptor \
                 from the operators, then delete that file"
            ),
        };
        let read = with_files::<H::Runtime, _, _>(host.files(), |files| files.read(STATEMENTS_FILE)).await;
        let text = match read {
            Ok(text) => text.unwrap_or_default(),
            Err(why) if why.kind() == io::ErrorKind::InvalidData => return Err(unreadable(why.to_string())),
            Err(why) => {
                return Err(Exit::broken(Fault::Disk, &format!("read the file {STATEMENTS_FILE}: {why}")));
            }
        };
        let mut statements = Self {
            current: descriptor.operators.clone(),
            awaits_space: false,
            saving: None,
            newest: descriptor.operators.clone(),
            unused: Vec::new(),
            reported: BTreeMap::new(),
            catch_up_until: None,
        };
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let statement = parse_statement(line).map_err(|why| unreadable(why.to_string()))?;
            let is_foreign = statements.newest.merge(statement.clone(), host.checks()).is_err();
            let is_superseded = statements.newest.held().all(|held| *held != statement);
            if is_foreign || is_superseded && matches!(config.part, Part::Reader(_)) {
                statements.unused.push(statement);
            }
        }
        statements.current = statements.newest.clone();
        // A descriptor's own statements are stored too, or an older copy of it could undo them.
        let wanted = statements.text();
        if wanted != text {
            let write = move |files: &H::Files| files.write(STATEMENTS_FILE, &wanted);
            match with_files::<H::Runtime, _, _>(host.files(), write).await {
                Ok(()) => {}
                // No peer can undo them, because the next start reads them from the descriptor again.
                Err(why) if may_stay_unsaved(config, &why) => {
                    statements.awaits_space = true;
                    host.observe(Event::FileFailed(format!(
                        "failed to save the descriptor's statements: {why}; this node uses them, but would not notice \
                         an older descriptor at its next start"
                    )));
                }
                Err(why) => {
                    let reason = format!(
                        "failed to save the operators' statements: {why}; check the disk of the state folder"
                    );
                    return Err(Exit { code: ExitCode::Failed, reason });
                }
            }
        }
        Ok(Some(statements))
    }

    /// `described` has the statements of the descriptor.
    pub(crate) fn check_state(&self, described: &Operators) {
        let is_repeated = self.awaits_space && self.is_saving();
        assert!(
            is_repeated || self.is_saving() == (self.newest != self.current),
            "new statements are not being saved, or a save is running without any"
        );
        let ages = [described, &self.current, self.saving.as_ref().unwrap_or(&self.current), &self.newest];
        for first in described.statements() {
            let sequences = ages.map(|age| age.get(&first.operator).map(|it| it.declares.sequence));
            assert!(
                sequences.is_sorted(),
                "an older statement has replaced a newer one: sequences {sequences:?}"
            );
        }
    }

    pub(crate) const fn is_saving(&self) -> bool {
        self.saving.is_some()
    }

    pub(crate) fn text(&self) -> String {
        self.newest.held().chain(&self.unused).map(statement_line).collect()
    }

    /// A warning for each operator that has two statements in force.
    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.current.conflicts().map(|statement| {
            format!(
                "operator {} has signed different statements with sequence number {}: clients and readers pin the \
                 servers of both until it publishes a later one. If it did not sign both, its key is stolen",
                statement.operator.short(),
                statement.declares.sequence
            )
        })
    }

    pub(crate) fn is_behind(&self) -> bool {
        let is_newer = |(operator, sequence): (&PeerId, &u64)| {
            self.current.get(operator).is_some_and(|own| own.declares.sequence < *sequence)
        };
        self.reported.values().flatten().any(is_newer)
    }
}

/// Whether a node uses statements that it has failed to save. On a full disk, refusing them would keep the older pins that
/// a restart can at worst restore, and would also stall the rounds.
pub(crate) fn may_stay_unsaved(config: &Config, failure: &io::Error) -> bool {
    is_disk_full(failure) && !matches!(config.part, Part::Server(_))
}
