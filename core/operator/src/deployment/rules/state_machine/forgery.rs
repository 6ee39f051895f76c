//! A dishonest operator alters the fields of a copy at will. It can sign with any key but those of the honest operators.

use zipnet_core::checks::Strict;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_facts::variable::CADENCE;
use zipnet_link::config::descriptor::ClientSettings;

use super::edit::{SETTINGS, sign};
use super::party::{OUTSIDER, Outcome, address, id, key, node, request};
use super::{peers, pick};
use crate::deployment::rules::description::{Description, Removal};
use crate::deployment::rules::node::{Kind, Node};

/// The part of the description that is altered.
#[derive(Clone, Copy, Debug)]
pub(super) enum Forgery {
    Setting,
    ClientSettings,
    Floor,
    Members,
    Pending,
    Removal,
    Node,
    Address,
    Statement,
    Operator,
    Revisions,
}

/// What a receiver reads from the altered file, unless that is invalid.
pub(super) fn forge(original: &Description, forgeries: &[(Forgery, usize)]) -> Option<Description> {
    let mut copy = original.clone();
    if forgeries.is_empty() {
        return Some(copy);
    }
    forgeries
        .iter()
        .try_for_each(|(forgery, choice)| forgery.alter(&mut copy, choice % 4, choice / 4))
        .ok()?;
    Description::parse(&copy.text()).ok()
}

impl Forgery {
    pub(super) const ALL: &[Self] = &[
        Self::Setting,
        Self::ClientSettings,
        Self::Floor,
        Self::Members,
        Self::Pending,
        Self::Removal,
        Self::Node,
        Self::Address,
        Self::Statement,
        Self::Operator,
        Self::Revisions,
    ];

    fn alter(self, copy: &mut Description, variant: usize, choice: usize) -> Outcome<()> {
        // There are few of these, so that later forgeries reuse them.
        let sybil = OUTSIDER + 1 + choice % 5;
        let (victim, (variable, value)) = (pick(peers(copy), choice)?, pick(SETTINGS, choice)?);
        let (kind, floor) =
            (pick([Kind::Server, Kind::Aggregator, Kind::Relay], choice / 16)?, pick(1..5, choice)?);
        match (self, variant) {
            (Self::Setting, 0) => _ = copy.settings.remove(variable),
            (Self::Setting, _) => _ = copy.settings.insert(variable, value.to_owned()),
            (Self::ClientSettings, 0 | 1) => copy.descriptor.client_settings = ClientSettings::default(),
            (Self::ClientSettings, _) => copy.descriptor.client_settings.set(CADENCE, &floor.to_string())?,
            (Self::Floor, 0) => copy.descriptor.min_servers = Some(floor).filter(|floor| *floor > 1),
            (Self::Floor, 1) => set_operators(copy, floor, |_| {})?,
            (Self::Floor, _) => copy.descriptor.min_participants = floor,
            (Self::Members, 0) => _ = copy.members.remove(&victim),
            (Self::Members, count) => copy.members.extend((sybil..sybil + count).map(id)),
            (Self::Pending, 0 | 1) => copy.pending.clear(),
            (Self::Pending, 2) => copy.pending.clone_from(&copy.members),
            (Self::Pending, _) => copy.admit_pending(id(sybil))?,
            (Self::Removal, 0) => {
                copy.removals.values_mut().for_each(|removal| removal.changes = 2);
                copy.members.extend(copy.removals.keys());
            }
            (Self::Removal, 1) => _ = copy.removals.insert(victim, Removal { changes: u32::MAX, name: None }),
            (Self::Removal, 2) => copy
                .members
                .clone()
                .into_iter()
                .take(floor as usize)
                .for_each(|member| copy.remove(member, "")),
            (Self::Removal, _) => copy.remove(victim, ""),
            (Self::Node, 0) => copy.nodes.reverse(),
            (Self::Node, 1) => {
                copy.members.remove(&victim);
                copy.nodes.retain(|node| node.peer != victim);
                copy.nodes.push(Node { peer: victim, ..node(kind, sybil) });
            }
            (Self::Node, 2) => copy.nodes.insert(0, node(kind, sybil)),
            (Self::Node, _) => copy.nodes.push(node(kind, sybil)),
            (Self::Address, _) => {
                pick(&mut copy.nodes, choice)?.address = (variant > 0).then(|| address(sybil))
            }
            (Self::Statement, _) => {
                let statement = sign(copy, OUTSIDER, |declares| match variant {
                    0 => declares.servers.clear(),
                    1 => _ = declares.servers.insert(victim),
                    2 => _ = declares.servers.insert(id(sybil)),
                    _ => _ = declares.addresses.insert(victim, address(sybil)),
                })?;
                if floor > 2 {
                    copy.descriptor.operators.update(statement, &Strict)?;
                }
            }
            (Self::Operator, _) => set_operators(copy, copy.planned.min_operators(), |statements| {
                let index = choice % statements.len();
                match variant {
                    0 => _ = statements.remove(index),
                    1 => statements[index] = statements[index].declares.clone().sign(&key(sybil)),
                    2 => statements[index] = request(sybil),
                    _ => statements.push(request(sybil)),
                }
            })?,
            (Self::Revisions, 0 | 1) => copy.revisions.clear(),
            (Self::Revisions, 2) => copy.revisions.values_mut().for_each(|count| *count = 100),
            (Self::Revisions, _) => copy.revisions.values_mut().for_each(|count| *count = u32::MAX),
        }
        Ok(())
    }
}

fn set_operators(copy: &mut Description, floor: u32, edit: impl FnOnce(&mut Vec<Statement>)) -> Outcome<()> {
    let mut statements = copy.descriptor.operators.statements().cloned().collect();
    edit(&mut statements);
    copy.planned = Operators::new(copy.planned.instance().clone(), statements, Some(floor), &Strict)?;
    copy.descriptor.operators = copy.planned.clone();
    Ok(())
}
