//! Small-scope mutation (Winter et al., OOPSLA 2023): one field of a message gets a nearby value, or one that it had
//! in another message. Such values probe the boundaries of a receiver's checks.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zipnet_sim_world::random::Random;

use super::parts::remember;

/// How many values of each field are remembered.
const VALUES_MAX: usize = 8;

/// The fields of records and their signatures that hold the messages of a round, or count them.
pub(super) const BROADCAST_FIELDS: [&str; 2] = ["broadcast", "messages"];

#[derive(Default)]
pub(super) struct Mutator {
    /// Past values of fields, by field name.
    known: BTreeMap<String, Vec<Value>>,
    /// Whether it leaves the [`BROADCAST_FIELDS`] alone.
    spares_broadcasts: bool,
}

impl Mutator {
    pub(super) const fn new(spares_broadcasts: bool) -> Self {
        Self { known: BTreeMap::new(), spares_broadcasts }
    }

    /// Changes one field, unless the result is not a valid value of this type.
    pub(super) fn mutate<T: Serialize + DeserializeOwned>(&mut self, thing: &mut T, random: &mut Random) {
        let Ok(mut whole) = serde_json::to_value(&*thing) else { return };
        self.change("", &mut whole, random);
        if let Ok(changed) = serde_json::from_value(whole) {
            *thing = changed;
        }
    }

    fn change(&mut self, name: &str, value: &mut Value, random: &mut Random) {
        if self.spares_broadcasts && BROADCAST_FIELDS.contains(&name) {
            return;
        }
        let known = self.known.entry(name.to_owned()).or_default();
        let other =
            random.pick(known).filter(|_| random.permille(if value.is_object() { 50 } else { 300 })).cloned();
        remember(known, value.clone(), VALUES_MAX);
        match (value, other) {
            (value, Some(other)) => *value = other,
            (Value::Object(fields), None) => {
                let place = random.index(fields.len().max(1));
                if let Some((name, field)) = fields.iter_mut().nth(place) {
                    self.change(name, field, random);
                }
            }
            // A coded header is a pair of its fields and its repeat.
            (Value::Array(pair), None) if pair.len() == 2 && pair[0].get("params").is_some() => {
                let place = usize::from(random.permille(300));
                self.change(["fields of a header", "repeat"][place], &mut pair[place], random);
            }
            (Value::Array(items), None) if !items.is_empty() => {
                let place = random.index(items.len());
                match (random.below(8), items[place].as_u64()) {
                    (0 | 1, _) => _ = items.remove(place),
                    (2, Some(_)) => items.fill(0.into()),
                    // The new byte always differs from the old one.
                    (_, Some(byte)) => items[place] = (byte ^ 1 << random.below(3)).into(),
                    (2, None) => items.insert(place, items[place].clone()),
                    (3, None) => items[place] = items[0].clone(),
                    (4, None) => items.reverse(),
                    _ => self.change(&format!("one of {name}"), &mut items[place], random),
                }
            }
            (Value::Number(number), None) => {
                let own = number.as_u64().unwrap_or_default();
                *number = [0, own.saturating_sub(1), own.saturating_sub(1), own.saturating_add(1)]
                    [random.index(4)]
                .into();
            }
            (Value::String(digits), None) => *digits = digits.chars().rev().collect(),
            (Value::Bool(is_so), None) => *is_so = !*is_so,
            (Value::Array(_) | Value::Null, None) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zipnet_core::layout::coded::{Code, LotRange};
    use zipnet_core::layout::params::RoundParams;
    use zipnet_core::types::id::Digest;
    use zipnet_core::wire::message::{Floors, Header, Repeat};
    use zipnet_core::wire::registry::ClientRegistry;

    use super::*;

    #[test]
    fn one_field_changes_by_a_little() {
        let (mut mutator, mut random) = (Mutator::default(), Random::new(1));
        let mutants = (0..200).map(|_| {
            let mut floors = Floors { participants: 5, servers: Some(3) };
            mutator.mutate(&mut floors, &mut random);
            (floors.participants, floors.servers.unwrap())
        });
        assert_eq!(
            mutants.collect::<BTreeSet<_>>(),
            [(5, 3), (0, 3), (4, 3), (6, 3), (5, 0), (5, 2), (5, 4)].into()
        );
    }

    #[test]
    fn each_part_of_a_repeat_is_mutated() {
        let (mut mutator, mut random) = (Mutator::default(), Random::new(1));
        let repeat = Repeat { first: Digest(random.bytes()), lots: LotRange { start: 5, end: 9 } };
        let (log, round, nonce, group, previous, servers, aggregator) = Default::default();
        let clients = ClientRegistry::new().set();
        let (params, min_participants) = (RoundParams::coded(Code::DEFAULT), 2);
        let first = Header {
            log,
            round,
            nonce,
            group,
            params,
            previous,
            servers,
            clients,
            min_participants,
            aggregator,
            repeat: None,
        };
        let mutate = |turn: u32| {
            let mut header = Header { repeat: (!turn.is_multiple_of(4)).then_some(repeat), ..first.clone() };
            let before = header.repeat;
            mutator.mutate(&mut header, &mut random);
            (before, header.repeat)
        };
        let changes: Vec<_> = (0..1_000).map(mutate).collect();
        assert!(changes.contains(&(Some(repeat), None)) && changes.contains(&(None, Some(repeat))));
        let mutants: Vec<_> = changes.iter().filter_map(|(_, after)| *after).collect();
        assert!(mutants.iter().any(|mutant| mutant.first != repeat.first));
        assert!(mutants.iter().any(|mutant| mutant.lots.start != 5));
        assert!(mutants.iter().any(|mutant| mutant.lots.end != 9));
    }
}
