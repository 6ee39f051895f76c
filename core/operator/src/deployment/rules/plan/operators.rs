//! Tells a change of the operators from the other changes of a descriptor.

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::Operators;
use zipnet_link::config::descriptor::Descriptor;

use super::risk::{Risk, Turnover};
use crate::descriptor::changes;

/// `None` if both have the same operators.
pub(crate) fn turnover(old: &Descriptor, new: &Descriptor) -> Option<Turnover> {
    let [leaving, entering] = [(old, new), (new, old)].map(|(one, other)| {
        let only = changes::operators_only_in(one, other);
        only.map(|statement| (statement.operator, statement.declares.servers.clone())).collect()
    });
    Some(Turnover { leaving, entering })
        .filter(|change| !change.leaving.is_empty() || !change.entering.is_empty())
}

/// Consent to other operators covers nothing else, except an operator floor that falls because too few remain.
pub(super) fn descriptor_risks(old: &Descriptor, new: &Descriptor) -> Vec<Risk> {
    let (turnover, mut base) = (turnover(old, new), old.clone());
    if turnover.is_some() {
        let statements =
            new.operators.statements().map(|next| old.operators.get(&next.operator).unwrap_or(next));
        let floor = Some(old.operators.min_operators()).filter(|floor| *floor as usize <= statements.len());
        let operators =
            Operators::new(old.operators.instance().clone(), statements.cloned().collect(), floor, &Strict);
        base.operators = operators.unwrap_or(base.operators);
    }
    let mut others = changes::risks(&base, new);
    others
        .extend(changes::stall(new).filter(|stall| changes::stall(old).is_none() && !others.contains(stall)));
    turnover.map(Risk::Operators).into_iter().chain(others.into_iter().map(Risk::Descriptor)).collect()
}
