//! Randomized values for the node parameters that operators cannot set.

use zipnet_link::config::tuning::{KNOBS, Tuning};
use zipnet_scenarios_format::tuning::Tuning as Values;
use zipnet_sim_world::random::Random;

/// The values of a run whose scenario has none. The title gives each scenario of a suite other ones for the same seed.
pub fn of_seed(seed: u64, title: &str) -> Values {
    draw(&mut Random::new(seed).fork("tuning").fork(title))
}

/// Draws what differs from production: in a quarter of all runs nothing. Otherwise, each value is that of production, the
/// least one or one in between, equally often.
pub fn draw(random: &mut Random) -> Values {
    let usual = Tuning::default();
    let mut values = Values::default();
    if random.below(4) == 0 {
        return values;
    }
    for knob in KNOBS {
        let usual = knob.get(&usual);
        let value = match random.below(3) {
            0 => usual,
            1 => knob.least,
            _ => between(random, knob.least, usual),
        };
        if value != usual {
            values.0.insert(knob.name, value);
        }
    }
    values
}

/// A value that is as likely near the least one as near the usual one: the usual one, halved some times.
fn between(random: &mut Random, least: u64, usual: u64) -> u64 {
    let halvings = (usual / least.max(1)).checked_ilog2().unwrap_or(0);
    (usual >> random.range(0, halvings.into())).max(least)
}

/// The tuning that a node is given for these values.
pub fn of(values: &Values) -> Tuning {
    let mut tuning = Tuning::default();
    for knob in KNOBS {
        if let Some(value) = values.0.get(knob.name) {
            knob.set(&mut tuning, *value);
        }
    }
    tuning
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use zipnet_scenarios_format::tuning::TUNING;

    use super::*;

    #[test]
    fn scenarios_know_the_values_of_nodes() {
        assert_eq!(TUNING, KNOBS.map(|knob| (knob.name, knob.least, knob.most)));
    }

    #[test]
    fn the_documentation_lists_the_values() {
        let pages = include_str!("../../../../docs/reference/simulator.md").replace(',', "");
        let rows = KNOBS.iter().filter(|knob| {
            let row = pages.lines().find(|line| line.starts_with(&format!("| `{}`:", knob.name)));
            let end = format!(" | {} | {} |", knob.get(&Tuning::default()), knob.least);
            row.is_some_and(|row| row.ends_with(&end))
        });
        assert_eq!(rows.count(), KNOBS.len());
    }

    #[test]
    fn each_value_is_drawn_usual_least_and_in_between() {
        let drawn: Vec<_> = (0..400).map(|seed| of(&draw(&mut Random::new(seed)))).collect();
        let usual = drawn.iter().filter(|tuning| **tuning == Tuning::default()).count();
        assert!((60..140).contains(&usual), "{usual} runs are as in production");
        for knob in KNOBS {
            let values: BTreeSet<u64> = drawn.iter().map(|tuning| knob.get(tuning)).collect();
            let usual = knob.get(&Tuning::default());
            assert!(values.contains(&usual) && values.contains(&knob.least), "{knob:?}: {values:?}");
            assert!(values.iter().all(|value| (knob.least..=usual).contains(value)), "{knob:?}: {values:?}");
        }
    }
}
