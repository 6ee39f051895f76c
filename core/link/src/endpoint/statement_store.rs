//! The operator statements that a node holds, and their file in the state folder.

use std::collections::BTreeMap;

use zipnet_core::descriptor::{Operators, Statement};
use zipnet_core::id::PeerId;
use zipnet_core::time::Time;
use zipnet_facts::ExitCode;

use crate::config::Config;
use crate::control::Exit;
use crate::descriptor::{STATEMENTS_FILE, parse_statement, statement_line};
use crate::host::{Files, Host, with_files};

/// A node's operator statements.
#[derive(Debug)]
pub(super) struct Statements {
    /// Stored, and in force.
    pub(super) current: Operators,
    /// Being written.
    pub(super) saving: Option<Operators>,
    /// Includes those that are not stored yet.
    pub(super) newest: Operators,
    /// Stored under another descriptor. They are kept in case it is used again.
    foreign: Vec<Statement>,
    /// The sequence numbers that servers and aggregators have reported.
    pub(super) reported: BTreeMap<PeerId, BTreeMap<PeerId, u64>>,
    /// Set when a peer reports a newer statement, until this node has caught up.
    pub(super) catch_up_until: Option<Time>,
}

impl Statements {
    /// The descriptor's statements, updated with the stored ones. `None` without a descriptor.
    pub(super) async fn load<H: Host>(host: &H, config: &Config) -> Result<Option<Self>, Exit> {
        let Some(descriptor) = &config.descriptor else { return Ok(None) };
        let unreadable = |why: String| Exit {
            code: ExitCode::Data,
            reason: format!(
                "failed to read the file {STATEMENTS_FILE} in the state folder: {why}; get the current descriptor \
                 from the operators, then delete that file"
            ),
        };
        let read = with_files::<H::Runtime, _, _>(host.files(), |files| files.read(STATEMENTS_FILE)).await;
        let text = read.map_err(|why| unreadable(why.to_string()))?.unwrap_or_default();
        let (mut current, mut foreign) = (descriptor.operators.clone(), Vec::new());
        for line in text.lines().filter(|line| !line.trim().is_empty()) {
            let statement = parse_statement(line).map_err(|why| unreadable(why.to_string()))?;
            if current.update(statement.clone(), host.checks()).is_err() {
                foreign.push(statement);
            }
        }
        let statements = Self {
            newest: current.clone(),
            current,
            saving: None,
            foreign,
            reported: BTreeMap::new(),
            catch_up_until: None,
        };
        // A descriptor's own statements are stored too, or an older copy of it could undo them.
        let wanted = statements.text();
        if wanted != text {
            let write = move |files: &H::Files| files.write(STATEMENTS_FILE, &wanted);
            with_files::<H::Runtime, _, _>(host.files(), write).await.map_err(|why| Exit {
                code: ExitCode::Failed,
                reason: format!(
                    "failed to save the operators' statements: {why}; check the disk of the state folder"
                ),
            })?;
        }
        Ok(Some(statements))
    }

    pub(super) const fn is_saving(&self) -> bool {
        self.saving.is_some()
    }

    pub(super) fn text(&self) -> String {
        self.newest.statements().chain(&self.foreign).map(statement_line).collect()
    }

    pub(super) fn is_behind(&self) -> bool {
        let is_newer = |(operator, sequence): (&PeerId, &u64)| {
            self.current.get(operator).is_some_and(|own| own.declares.sequence < *sequence)
        };
        self.reported.values().flatten().any(is_newer)
    }
}
