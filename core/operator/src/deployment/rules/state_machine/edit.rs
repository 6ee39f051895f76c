//! The commands with which an honest operator changes its own copy.

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Declaration, Statement};
use zipnet_facts::variable::{KEY_LIFETIME, MAX_ABSENT, SEND_DELAY};

use super::party::{Flags, MEMBER, OUTSIDER, Outcome, Party, address, id, key, node, request};
use super::{peers, pick};
use crate::deployment::rules::description::Description;
use crate::deployment::rules::node::Kind;

/// Values on both sides of the recommended ones.
pub(super) const SETTINGS: [(&str, &str); 7] = [
    (MAX_ABSENT, "0"),
    (MAX_ABSENT, "2"),
    (MAX_ABSENT, "50%"),
    (SEND_DELAY, "0"),
    (SEND_DELAY, "9"),
    (KEY_LIFETIME, "2m"),
    (KEY_LIFETIME, "24h"),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Edit {
    Add,
    AdmitPending,
    Count,
    Remove,
    Set,
    SetFloor,
    Move,
    AddServer,
    RemoveServer,
    Publish,
    ChangeOperators,
}

impl Edit {
    pub(super) const ALL: &[Self] = &[
        Self::Add,
        Self::AdmitPending,
        Self::Count,
        Self::Remove,
        Self::Set,
        Self::SetFloor,
        Self::Move,
        Self::AddServer,
        Self::RemoveServer,
        Self::Publish,
        Self::ChangeOperators,
    ];

    /// `fresh` is a number that no node or address has.
    pub(super) fn run(self, party: &Party, choice: usize, fresh: usize) -> Outcome<Party> {
        let mut next = party.description.clone();
        match self {
            Self::Add => {
                next.admit(node(pick([Kind::Client, Kind::Aggregator, Kind::Relay], choice)?, fresh))?
            }
            Self::AdmitPending => next.admit_pending(id(fresh))?,
            Self::Count => next.count(*pick(&party.description.pending, choice)?)?,
            Self::Remove => {
                let others = &peers(&next) - &(0..=MEMBER).map(id).collect();
                let peer = pick(
                    others.into_iter().filter(|peer| next.kind_of(*peer) != Some(Kind::Server)),
                    choice,
                )?;
                next.remove(peer, "");
            }
            Self::Set => {
                let (variable, value) = pick(SETTINGS, choice)?;
                next.settings.insert(variable, value.to_owned());
            }
            Self::SetFloor => next.descriptor.min_participants = pick(2..6, choice)?,
            Self::Move => next.relocate(party.peer, &address(pick([fresh, fresh, party.number], choice)?))?,
            Self::AddServer => {
                next.admit(node(Kind::Server, fresh))?;
                sign(&mut next, party.number, |declares| {
                    declares.servers.insert(id(fresh));
                    declares.addresses.insert(id(fresh), address(fresh));
                })?;
            }
            Self::RemoveServer => {
                let own = next.planned.servers_of(&key(party.number).peer());
                let server = pick(own.into_iter().filter(|server| *server != party.peer), choice)?;
                next.remove(server, "");
                sign(&mut next, party.number, |declares| _ = declares.servers.remove(&server))?;
            }
            Self::Publish => {
                let statement = sign(&mut next, party.number, |_| {})?;
                next.descriptor.operators.update(statement, &Strict)?;
            }
            // The operators agree on one such change at a time.
            Self::ChangeOperators if party.number != 0 => {
                return Err("the first operator proposes this".into());
            }
            Self::ChangeOperators => {
                let (adds, removes) = pick([(true, true), (true, false), (false, true)], choice)?;
                if adds {
                    next.add_operator(&request(fresh))?;
                }
                if removes {
                    next.remove_operator(key(OUTSIDER).peer())?;
                }
            }
        }
        party.change(next, Vec::new(), Flags::ALL)
    }
}

/// Plans the next statement of an operator.
pub(super) fn sign(
    description: &mut Description,
    operator: usize,
    edit: impl FnOnce(&mut Declaration),
) -> Outcome<Statement> {
    let key = key(operator);
    let last = description.planned.get(&key.peer()).ok_or("it is not an operator")?;
    let mut declares = description.next_declaration(last.declares.clone())?;
    edit(&mut declares);
    let statement = declares.sign(&key);
    description.plan_statement(&statement)?;
    Ok(statement)
}
