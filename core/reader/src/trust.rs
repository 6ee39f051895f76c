//! Decides whose signatures confirm an archived record.

use std::collections::BTreeSet;

use zipnet_core::archive::Link;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};

/// The servers that a reader pins, and those that it pinned earlier.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trust {
    /// The pins of its own settings.
    pub(crate) local: BTreeSet<PeerId>,
    pub(crate) operators: Option<Operators>,
    /// Statements that the current ones have replaced.
    pub(crate) former: Vec<Statement>,
    /// The newest confirmed live roster, which a reader without pins relies on.
    pub(crate) roster: Vec<PeerId>,
}

impl Trust {
    /// The servers whose signatures make a record authentic by themselves. Empty if there are none.
    pub(crate) fn anchors(&self) -> Vec<PeerId> {
        match &self.operators {
            Some(operators) if operators.is_suspended() => Vec::new(),
            Some(operators) => operators.pins(&self.local).servers,
            None if self.local.is_empty() => self.roster.clone(),
            None => self.local.iter().copied().collect(),
        }
    }

    /// The pinned servers that have not signed a record. For each operator, the servers of an earlier statement suffice.
    pub(crate) fn missing_signers(&self, signed: &SignedRecord) -> Vec<PeerId> {
        let has_signed = |server: &PeerId| signed.is_signed_by(server);
        let signed_earlier = |current: &Statement| {
            let mut own = self.former.iter().filter(|it| it.operator == current.operator && !it.resigns());
            own.any(|former| former.declares.servers.iter().all(has_signed))
        };
        let statements = self.operators.iter().flat_map(Operators::held).filter(|it| !signed_earlier(it));
        let pins = statements.flat_map(|statement| &statement.declares.servers).chain(&self.local);
        pins.filter(|server| !has_signed(server)).copied().collect()
    }

    /// The logs whose last record all operators name.
    pub(crate) fn ended_logs(&self) -> Vec<LogId> {
        let statements = self.operators.iter().flat_map(Operators::held);
        let named = BTreeSet::from_iter(statements.flat_map(|it| it.declares.ended_logs.keys()));
        named.into_iter().copied().filter(|log| self.end_of(*log).is_some()).collect()
    }

    /// The latest round that any operator names as the last one of a log.
    pub(crate) fn claimed_end_of(&self, log: LogId) -> Option<Round> {
        let statements = self.operators.iter().flat_map(Operators::held);
        statements.filter_map(|it| Some(it.declares.ended_logs.get(&log)?.0)).max()
    }

    /// The last record of a log, if all operators name it.
    pub(crate) fn end_of(&self, log: LogId) -> Option<Link> {
        self.operators.as_ref()?.end_of(&log).map(|(round, digest)| Link { round, digest })
    }
}
