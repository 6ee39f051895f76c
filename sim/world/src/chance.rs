//! The choice sequence: every nondeterministic decision of the simulated environment, in order.
//!
//! Each decision is made on an [`Occasion`]: a fault's third injection, a link's 17th envelope. It depends on the seed, the
//! name of its [`Stream`] and its index there, and on nothing else. So a build that sends one more heartbeat gets the same
//! faults, and its envelopes take as long as they did.
//!
//! A scenario may list its choices. Then the seed decides none, and unlisted ones take defaults, which enables shrinking
//! (MacIver and Donaldson, "Test-Case Reduction via Test-Case Generation", 2020).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use zipnet_scenarios_values::choice::Choice;
use zipnet_scenarios_values::value::{Scalar, Spread};
use zipnet_scenarios_values::words::{Aspect, Concern};

use crate::random::{self, Random};
use crate::util::lock;

/// The default of `takes`: the median, in permille.
const MEDIAN: u64 = 500;

/// All decisions of a run. Clones share state.
#[derive(Clone, Debug)]
pub struct Chance {
    seed: u64,
    state: Arc<Mutex<State>>,
}

type Name = (Concern, String);

#[derive(Debug, Default)]
struct State {
    /// The choices of the scenario, by stream and index. A stream takes its own when it is opened.
    listed: Option<BTreeMap<Name, BTreeMap<u64, Choice>>>,
    /// Where each stream is in `streams`.
    places: BTreeMap<Name, usize>,
    streams: Vec<StreamState>,
    /// The non-default choices so far, if they are recorded.
    made: Option<Vec<Choice>>,
}

#[derive(Debug)]
struct StreamState {
    name: Name,
    random: Random,
    /// The index of the next occasion.
    index: u64,
    listed: BTreeMap<u64, Choice>,
}

impl State {
    /// A branch draws its own decisions, even if the scenario lists choices.
    fn follows_list(&self) -> bool {
        self.listed.is_some() && random::branch() == 0
    }
}

/// The seed decides everything.
impl From<u64> for Chance {
    fn from(seed: u64) -> Self {
        Self::new(seed, None)
    }
}

impl Chance {
    /// The seed decides, unless choices are listed.
    #[must_use]
    pub fn new(seed: u64, listed: Option<&[Choice]>) -> Self {
        let listed = listed.map(|choices| {
            let mut streams: BTreeMap<Name, BTreeMap<_, _>> = BTreeMap::new();
            for choice in choices {
                let stream = streams.entry((choice.concern, choice.subject.clone())).or_default();
                stream.insert(choice.index, choice.clone());
            }
            streams
        });
        Self { seed, state: Arc::new(Mutex::new(State { listed, ..State::default() })) }
    }

    /// The seed of the run.
    #[must_use]
    pub const fn seed(&self) -> u64 {
        self.seed
    }

    /// Starts recording every non-default choice.
    pub fn record(&self) {
        self.state().made = Some(Vec::new());
    }

    /// Ends the recording. A scenario that lists these choices has the same run.
    #[must_use]
    pub fn recorded(&self) -> Vec<Choice> {
        self.state().made.take().unwrap_or_default()
    }

    /// The stream of this name. Requesting it again continues at its current position.
    #[must_use]
    pub fn stream(&self, concern: Concern, subject: &str) -> Stream {
        let State { listed, places, streams, .. } = &mut *self.state();
        let place = *places.entry((concern, subject.to_owned())).or_insert_with_key(|name| {
            let random = Random::new(self.seed).fork(&format!("{concern} {subject}"));
            let listed = listed.as_mut().and_then(|listed| listed.remove(name)).unwrap_or_default();
            streams.push(StreamState { name: name.clone(), random, index: 0, listed });
            streams.len() - 1
        });
        Stream { chance: self.clone(), place }
    }

    /// The listed choices whose occasions have not come.
    pub fn unused(&self) -> Vec<Choice> {
        let state = self.state();
        let unopened = state.listed.iter().flat_map(BTreeMap::values);
        let streams = unopened.chain(state.streams.iter().map(|stream| &stream.listed));
        streams.flat_map(BTreeMap::values).cloned().collect()
    }

    /// Equal for two runs of a seed in which each stream of this concern had equally many occasions.
    pub fn standing(&self, concern: Concern) -> u64 {
        let state = self.state();
        let streams = state.streams.iter().filter(|stream| stream.name.0 == concern);
        streams.fold(0, |all, stream| all ^ stream.random.standing())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

/// The occasions of one concern and subject.
#[derive(Clone, Debug)]
pub struct Stream {
    chance: Chance,
    place: usize,
}

/// What determines the time of a stream's next occasion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The seed.
    Drawn,
    /// The scenario: after so many milliseconds of the run.
    At(u64),
    /// The scenario: there is none.
    Never,
}

impl Stream {
    /// Decides what happens on the next occasion.
    pub fn decide<T>(&self, decide: impl FnOnce(&mut Occasion) -> T) -> T {
        let (index, mut occasion) = {
            let mut state = self.chance.state();
            let (follows, records) = (state.follows_list(), state.made.is_some());
            let stream = &mut state.streams[self.place];
            let index = stream.index;
            stream.index += 1;
            let listed = follows.then(|| stream.listed.remove(&index));
            // One number for each occasion, however many it needs.
            let random = Random::new(stream.random.bits());
            (index, Occasion { random, listed, made: records.then(Vec::new) })
        };
        let decided = decide(&mut occasion);
        if let Some(values) = occasion.made.filter(|values| !values.is_empty()) {
            let mut state = self.chance.state();
            let (concern, subject) = state.streams[self.place].name.clone();
            state.made.get_or_insert_default().push(Choice { concern, subject, index, values });
        }
        decided
    }

    /// For occasions that occur at random, such as fault injections: those that a scenario does not list are skipped.
    pub fn skip_to_next(&self) -> Next {
        let mut state = self.chance.state();
        if !state.follows_list() {
            return Next::Drawn;
        }
        let stream = &mut state.streams[self.place];
        let Some((index, choice)) = stream.listed.first_key_value() else { return Next::Never };
        stream.index = *index;
        choice.value(Aspect::At).map_or(Next::Never, Next::At)
    }
}

/// One moment at which something is decided.
#[derive(Debug)]
pub struct Occasion {
    random: Random,
    /// If the scenario lists its choices: the one for this occasion, if there is one.
    listed: Option<Option<Choice>>,
    made: Option<Vec<(Aspect, u64)>>,
}

impl Occasion {
    /// Decides an aspect; `None` is the default. `draw` derives the value from the seed.
    pub fn choose(&mut self, aspect: Aspect, draw: impl FnOnce(&mut Random) -> Option<u64>) -> Option<u64> {
        // Drawn in any case, so that `fill` gives the same bytes.
        let drawn = draw(&mut self.random);
        let value = self.listed.as_ref().map_or(drawn, |choice| choice.as_ref()?.value(aspect));
        if let (Some(made), Some(value)) = (&mut self.made, value) {
            made.push((aspect, value));
        }
        value
    }

    /// A count, 0 by default.
    pub fn count(&mut self, aspect: Aspect, draw: impl FnOnce(&mut Random) -> u64) -> u64 {
        self.choose(aspect, |random| Some(draw(random)).filter(|count| *count > 0)).unwrap_or(0)
    }

    /// Whether an event with probability `permille` happens. A listed choice cannot force an impossible event.
    pub fn happens(&mut self, aspect: Aspect, permille: u32) -> bool {
        self.count(aspect, |random| random.permille(permille).into()) > 0 && permille > 0
    }

    /// How long something takes, as a quantile of its distribution in permille.
    pub fn takes(&mut self) -> u64 {
        self.choose(Aspect::Takes, |random| Some(random.below(1_000))).unwrap_or(MEDIAN)
    }

    /// One of the values that a scenario allows, the smallest by default.
    pub fn within<T: Scalar>(&mut self, aspect: Aspect, spread: &Spread<T>) -> u64 {
        let (least, greatest) = (spread.0.least().to_u64(), spread.0.greatest().to_u64());
        let draw = |random: &mut Random| spread.draw(&mut |bound| random.below(bound)).to_u64();
        let chosen = self.choose(aspect, |random| Some(draw(random)).filter(|value| *value > least));
        chosen.unwrap_or(least).clamp(least, greatest)
    }

    /// One of these nodes, each with a unique number. The first is the default, and replaces a choice that is absent.
    pub fn node<T: Copy>(&mut self, nodes: &[T], number: impl Fn(T) -> u64) -> Option<T> {
        let draw = |random: &mut Random| random.pick(nodes).copied().filter(|_| nodes.len() > 1).map(&number);
        let chosen = self.choose(Aspect::Node, draw);
        nodes.iter().find(|node| Some(number(**node)) == chosen).or(nodes.first()).copied()
    }

    /// Random bytes that are not recorded as a choice, because their value does not matter.
    pub fn fill(&mut self, out: &mut [u8]) {
        self.random.fill(out);
    }
}

/// How many choices of one run were also made in another. Injection times are ignored: they follow from earlier steps.
pub fn applied(before: &[Choice], now: &[Choice]) -> usize {
    let timeless = |choice: &Choice| {
        let mut choice = choice.clone();
        choice.values.retain(|(aspect, _)| *aspect != Aspect::At);
        choice
    };
    let now: BTreeSet<_> = now.iter().map(timeless).collect();
    before.iter().filter(|choice| now.contains(&timeless(choice))).count()
}

/// The choices in these lines of a result. Those of another version that this one does not know are left out.
pub fn read(lines: &[String]) -> Vec<Choice> {
    lines.iter().filter_map(|line| line.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takes(chance: &Chance, subject: &str, count: usize) -> Vec<u64> {
        (0..count).map(|_| chance.stream(Concern::Disk, subject).decide(Occasion::takes)).collect()
    }

    #[test]
    fn no_occasion_shifts_another() {
        let alone = takes(&Chance::from(7), "a", 4);
        let chance = Chance::from(7);
        assert_ne!(takes(&chance, "b", 4), alone);
        chance.stream(Concern::Disk, "a").decide(|occasion| occasion.fill(&mut [0; 99]));
        assert_eq!(takes(&chance, "a", 3), alone[1..]);
    }

    #[test]
    fn listed_choices_win_over_the_seed_and_the_rest_is_plain() {
        let first = Chance::from(7);
        first.record();
        let drawn = takes(&first, "a", 3);
        takes(&first, "b", 1);
        let all = first.recorded();
        let mut fewer = all.clone();
        fewer.remove(1);
        let second = Chance::new(8, Some(&fewer));
        second.record();
        assert_eq!(takes(&second, "a", 4), [drawn[0], MEDIAN, drawn[2], MEDIAN]);
        assert_eq!(second.unused(), all[3..]);
        assert_eq!(applied(&all, &second.recorded()), 2);
    }
}
