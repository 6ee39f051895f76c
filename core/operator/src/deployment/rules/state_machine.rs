//! Operators change their copies of the description, and apply each other's late, out of order or never.
//!
//! - `party`: a folder in memory; `edit`: the honest commands; `forgery`: what a dishonest operator sends
//! - `promises`: what must hold for the files of each node
//!
//! `SEED` selects other sequences, and `ZIPNET_FULL_SEARCH` runs twenty times as many.

mod edit;
mod forgery;
mod party;
mod promises;

use std::collections::BTreeSet;
use std::env;
use std::ops::Range;

use proptest::collection::vec;
use proptest::prelude::{Strategy, any, prop_oneof};
use proptest::prop_assert_eq;
use proptest::sample::select;
use proptest::test_runner::{Config, RngSeed, TestCaseError, TestCaseResult, TestRunner};
use zipnet_core::types::id::PeerId;

use self::edit::Edit;
use self::forgery::Forgery;
use self::party::{Flags, MEMBER, Manner, Party};
use super::description::Description;
use super::node::Kind;
use super::plan::risk::Risk;

#[derive(Clone, Debug)]
enum Action {
    Edit {
        party: usize,
        edit: Edit,
        choice: usize,
    },
    /// Applies the copy that was written `age` changes ago, after these alterations.
    Apply {
        party: usize,
        age: usize,
        forgeries: Vec<(Forgery, usize)>,
        manner: Manner,
        flags: Flags,
    },
}

#[derive(Clone)]
struct World {
    parties: Vec<Party>,
    /// Every description that an operator has written, the newest first.
    copies: Vec<Description>,
    /// The nodes and members that any command has added.
    added: BTreeSet<PeerId>,
    removed: BTreeSet<PeerId>,
}

#[test]
fn a_dishonest_operator_breaks_no_promise() {
    let action = || prop_oneof![1 => edits(), 3 => applications(Forgery::ALL, 0..4)];
    let sequences = prop_oneof![15 => vec(action(), 1..3), 1 => vec(action(), 6..16)];
    search(2000, sequences, |mut world, actions| world.run(actions)).unwrap();
}

#[test]
fn honest_operators_converge() {
    // Forcing an old file over one's own takes changes back on purpose.
    let honest = applications(Forgery::ALL, 0..1).prop_filter("a rollback", |action| {
        !matches!(action, Action::Apply { manner: Manner::Replace, flags: Flags { force: true, .. }, .. })
    });
    search(100, vec(prop_oneof![edits(), honest], 1..24), |mut world, actions| {
        world.run(actions)?;
        world.converge()
    })
    .unwrap();
}

#[test]
fn an_overlooked_risk_breaks_a_promise() {
    let breaks = |forgery: &'static [Forgery], overlooks: fn(&Risk) -> bool, promise: &str| {
        let outcome = search(500, vec(applications(forgery, 1..2), 1), |mut world, actions| {
            world.parties.iter_mut().for_each(|party| party.overlooks = overlooks);
            world.run(actions)
        });
        assert!(outcome.as_ref().is_err_and(|failure| failure.contains(promise)), "{promise}: {outcome:?}");
    };
    breaks(&[Forgery::Floor], |risk| matches!(risk, Risk::Descriptor(_)), "a protection is weaker");
    breaks(&[Forgery::Setting], |risk| matches!(risk, Risk::Unconfirmed(_)), "can be singled out");
    breaks(&[Forgery::Operator], |risk| *risk == Risk::UnconfirmedOperators, "the operators have changed");
    breaks(&[Forgery::Node], |risk| matches!(risk, Risk::UnsignedServer(_)), "no operator has named");
    breaks(&[Forgery::Address], |risk| matches!(risk, Risk::OwnNodeMoved(_)), "the node was moved");
    breaks(&[Forgery::Members], |risk| matches!(risk, Risk::ManyMembers { .. }), "too many members");
}

fn edits() -> impl Strategy<Value = Action> {
    (0..MEMBER, select(Edit::ALL), 0..1000_usize).prop_map(|(party, edit, choice)| Action::Edit {
        party,
        edit,
        choice,
    })
}

fn applications(forgeries: &'static [Forgery], count: Range<usize>) -> impl Strategy<Value = Action> {
    let manner = select(&[Manner::Merge, Manner::Merge, Manner::KeepSettings, Manner::Replace]);
    let flags = (proptest::bool::weighted(0.2), any::<bool>())
        .prop_map(|(force, fingerprint)| Flags { force, fingerprint });
    let (age, forgeries) =
        (select(&[0, 0, 0, 1, 2, 3, 5, 8]), vec((select(forgeries), 0..1000_usize), count));
    (0..=MEMBER, age, forgeries, manner, flags).prop_map(|(party, age, forgeries, manner, flags)| {
        Action::Apply { party, age, forgeries, manner, flags }
    })
}

/// Runs sequences on deployments of both generations, and returns the simplest that fails.
#[expect(clippy::disallowed_methods, reason = "a longer search is asked for by variables")]
fn search(
    cases: u32,
    sequences: impl Strategy<Value = Vec<Action>>,
    test: impl Fn(World, &[Action]) -> TestCaseResult,
) -> Result<(), String> {
    let seed = env::var("SEED").map_or(0, |seed| seed.parse().unwrap());
    let cases = if env::var_os("ZIPNET_FULL_SEARCH").is_some() { 20 * cases } else { cases };
    let config =
        Config { cases, rng_seed: RngSeed::Fixed(seed), failure_persistence: None, ..Config::default() };
    let worlds = [false, true].map(World::new);
    TestRunner::new(config)
        .run(&(0..worlds.len(), sequences), |(world, actions)| test(worlds[world].clone(), &actions))
        .map_err(|failure| format!("SEED={seed}: {failure:?}"))
}

impl World {
    fn new(is_recent: bool) -> Self {
        let first = party::founded(is_recent);
        let parties = (0..=MEMBER).map(|number| Party::new(number, &first)).collect();
        Self { parties, added: peers(&first), removed: BTreeSet::new(), copies: vec![first] }
    }

    fn run(&mut self, actions: &[Action]) -> TestCaseResult {
        for action in actions {
            match action {
                Action::Edit { party, edit, choice } => self.edit(*party, *edit, *choice)?,
                Action::Apply { party, age, forgeries, manner, flags } => {
                    if let Some(copy) = forgery::forge(&self.copies[age % self.copies.len()], forgeries) {
                        self.apply(*party, &copy, *manner, *flags)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn edit(&mut self, number: usize, edit: Edit, choice: usize) -> TestCaseResult {
        let old = &self.parties[number];
        let Ok(new) = edit.run(old, choice, 100 + self.copies.len()) else { return Ok(()) };
        if edit == Edit::Publish {
            promises::after_publishing(&new)?;
        }
        let (before, after) = (peers(&old.description), peers(&new.description));
        self.added.extend(&after - &before);
        self.removed.extend(&before - &after);
        self.store(new)
    }

    fn apply(&mut self, number: usize, copy: &Description, manner: Manner, flags: Flags) -> TestCaseResult {
        let old = &self.parties[number];
        let Ok(new) = old.apply(copy, manner, flags) else { return Ok(()) };
        if new.description == old.description {
            return Ok(());
        }
        promises::after_applying(old, &new, flags)?;
        if let Ok(again) = new.apply(copy, manner, flags) {
            prop_assert_eq!(&again.description, &new.description, "applying it twice changes something");
        }
        self.store(new)
    }

    fn store(&mut self, party: Party) -> TestCaseResult {
        promises::always(&party)?;
        let number = party.number;
        if number != MEMBER {
            self.copies.insert(0, party.description.clone());
        }
        self.parties[number] = party;
        Ok(())
    }

    /// The first operator collects all copies, and passes the result on. No change may be lost.
    fn converge(&mut self) -> TestCaseResult {
        let homes = Vec::from_iter(self.parties.iter().map(|party| (party.peer, party.address(party.peer))));
        for (to, from) in (1..MEMBER).map(|from| (0, from)).chain((1..=MEMBER).map(|to| (to, 0))) {
            let merged = self.parties[to].apply(&self.parties[from].description, Manner::Merge, Flags::ALL);
            self.store(
                merged.map_err(|reason| TestCaseError::fail(format!("{to} refuses {from}: {reason}")))?,
            )?;
        }
        let first = &self.parties[0].description;
        for party @ Party { description: own, .. } in &self.parties {
            prop_assert_eq!(peers(own), &self.added - &self.removed);
            prop_assert_eq!(&own.descriptor, &first.descriptor);
            prop_assert_eq!(&own.planned, &first.planned);
            prop_assert_eq!(&own.settings, &first.settings);
            prop_assert_eq!(own.entries(Kind::Aggregator), first.entries(Kind::Aggregator));
            prop_assert_eq!(own.revision().digest, first.revision().digest);
            for (peer, address) in &homes {
                prop_assert_eq!(&party.address(*peer), address);
            }
        }
        Ok(())
    }
}

fn peers(description: &Description) -> BTreeSet<PeerId> {
    description.nodes.iter().map(|node| node.peer).chain(description.members.iter().copied()).collect()
}

fn pick<T>(options: impl IntoIterator<Item = T>, choice: usize) -> party::Outcome<T> {
    let mut options = Vec::from_iter(options);
    let index = choice.checked_rem(options.len()).ok_or("there is nothing to choose from")?;
    Ok(options.swap_remove(index))
}
