//! Decides whose signatures confirm an archived record.

use std::collections::BTreeSet;

use zipnet_core::archive::Link;
use zipnet_core::signatures::descriptor::Operators;
use zipnet_core::signatures::signed::SignedRecord;
use zipnet_core::types::id::{LogId, PeerId, Round};

use crate::OperatorPins;

/// The servers that a reader pins.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trust {
    /// The pins of its own settings.
    pub(crate) local: BTreeSet<PeerId>,
    pub(crate) operators: Option<Operators>,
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

    /// The servers of each operator. Empty without a descriptor.
    pub(crate) fn by_operator(&self) -> OperatorPins {
        let Some(operators) = &self.operators else { return OperatorPins::new() };
        operators.statements().map(|it| (it.operator, operators.servers_of(&it.operator))).collect()
    }

    /// The pinned servers that have not signed a record, by their operator. Local pins have none.
    pub(crate) fn missing_signers(&self, signed: &SignedRecord) -> BTreeSet<(Option<PeerId>, PeerId)> {
        let statements = self.operators.iter().flat_map(Operators::held);
        let stated =
            statements.flat_map(|it| it.declares.servers.iter().map(|server| (Some(it.operator), *server)));
        let pins = stated.chain(self.local.iter().map(|server| (None, *server)));
        pins.filter(|(_, server)| !signed.is_signed_by(server)).collect()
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
