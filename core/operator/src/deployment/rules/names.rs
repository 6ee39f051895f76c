//! Takes members' names from another operator. A name stays with the id that it was first accepted for.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_link::config::is_hidden;

use super::description::Description;
use super::node::Kind;

const NAME_LEN_MAX: usize = 80;
/// Fewer digits of a peer id could match another node after a typing mistake.
pub(crate) const DIGITS_MIN: usize = 6;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Received {
    pub(crate) taken: BTreeMap<PeerId, String>,
    /// Why each of the others is refused.
    pub(crate) refused: Vec<String>,
}

/// `own` has this folder's names, also those of former members.
pub(crate) fn receive(
    description: &Description,
    own: &BTreeMap<PeerId, String>,
    offered: &BTreeMap<PeerId, String>,
) -> Received {
    let is_member = |(peer, _): &(&PeerId, &String)| description.members.contains(peer);
    let mut in_use = BTreeSet::from_iter(own.iter().filter(is_member).map(|(_, name)| name.to_lowercase()));
    let mut received = Received::default();
    for (member, name) in offered.iter().filter(is_member) {
        let refusal = match own.get(member) {
            Some(known) if known == name => continue,
            _ if !is_usable(name) => format!("gives {member} a name that cannot be used"),
            Some(known) => format!("calls {member} {name:?}, but it stays {known:?} here"),
            None if !in_use.insert(name.to_lowercase()) => {
                format!("calls {member} {name:?}, but another member has that name here")
            }
            None => {
                received.taken.insert(*member, name.clone());
                continue;
            }
        };
        received.refused.push(refusal);
    }
    received
}

/// Whether it is visible, and no command could take it for a node's name, a path or an id.
pub(crate) fn is_usable(name: &str) -> bool {
    let digits = pasted::digits(name);
    let is_id = digits.len() >= DIGITS_MIN && digits.chars().all(|digit| digit.is_ascii_hexdigit());
    let is_visible = name.trim() == name && !name.contains(|c: char| is_hidden(c) || c.is_control());
    let is_ambiguous = is_id || Kind::named(name).is_some() || name.contains('/');
    (1..=NAME_LEN_MAX).contains(&name.len()) && is_visible && !is_ambiguous
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_and_unambiguous_name_of_a_member_is_taken() {
        let stored =
            include_str!("../../../../../prod/tests/fixtures/9ac9bf62/independent/bob/deployment.toml");
        let mut description = Description::parse(stored).unwrap();
        let [ann, newcomer, former] = [1, 2, 3].map(|byte| PeerId([byte; 32]));
        description.members = [ann, newcomer].into();
        let own = [(ann, "ann".to_owned()), (former, "lee".to_owned())].into();

        for (member, name, outcome) in [
            (newcomer, "Zoë Ng", (1, 0)),
            (newcomer, "lee", (1, 0)),
            (ann, "ann", (0, 0)),
            (former, "kim", (0, 0)),
            (ann, "kim", (0, 1)),
            (newcomer, "Ann", (0, 1)),
            (newcomer, "an\u{200b}n", (0, 1)),
            (newcomer, "\u{1b}[2J", (0, 1)),
            (newcomer, "server-2", (0, 1)),
            (newcomer, &ann.to_string(), (0, 1)),
        ] {
            let Received { taken, refused } =
                receive(&description, &own, &[(member, name.to_owned())].into());
            assert_eq!((taken.len(), refused.len()), outcome, "{name:?}");
        }
    }
}
