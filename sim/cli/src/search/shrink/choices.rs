//! Shrinking candidates: the recorded choices of a run that can be removed or simplified.

use core::ops::Range;
use std::collections::BTreeSet;

use zipnet_scenarios_format::choice::Choice;
use zipnet_scenarios_format::words::{Aspect, Concern};

use super::parts::ranges;

/// Above this count, choices are not removed singly: shrinking the scenario pays more, as it makes every run shorter.
const FEW: usize = 64;

/// A set of choices to try removing together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Cut {
    Concern(Concern),
    /// All choices that name this node, fault or kind of message.
    Naming(String),
    Span(Range<usize>),
}

impl Cut {
    pub(super) fn apply(&self, choices: &[Choice]) -> Vec<Choice> {
        let stays = |(place, choice): &(usize, &Choice)| match self {
            Self::Concern(concern) => choice.concern != *concern,
            Self::Naming(name) => choice.subject.split(' ').all(|word| word != name),
            Self::Span(span) => !span.contains(place),
        };
        choices.iter().enumerate().filter(stays).map(|(_, choice)| choice.clone()).collect()
    }
}

/// The cuts to try, in order. Each removes at least one choice.
pub(super) fn cuts(choices: &[Choice]) -> Vec<Cut> {
    let mut cuts: Vec<_> = ranges(choices.len()).into_iter().take(3 * FEW).map(Cut::Span).collect();
    let concerns: BTreeSet<_> = choices.iter().map(|choice| choice.concern).collect();
    let names = choices.iter().filter(|_| choices.len() > FEW).flat_map(|choice| choice.subject.split(' '));
    let names = names.collect::<BTreeSet<_>>().into_iter().map(|name| Cut::Naming(name.to_owned()));
    // Insert after the cut that removes all choices.
    let place = cuts.len().min(1);
    cuts.splice(place..place, concerns.into_iter().rev().map(Cut::Concern).chain(names));
    cuts
}

/// The same choices if all messages and disks take their usual time.
pub(super) fn calm(choices: &[Choice]) -> Vec<Choice> {
    choices.iter().filter_map(|choice| plain(choice, Aspect::Takes)).collect()
}

/// The lists in which one choice is simpler: an aspect has its default, or a fault starts or ends sooner.
pub(super) fn simpler(choices: &[Choice]) -> Vec<Vec<Choice>> {
    let mut lists = Vec::new();
    for (place, choice) in choices.iter().enumerate().filter(|_| choices.len() <= FEW) {
        let aspects = choice.values.iter().map(|(aspect, _)| *aspect);
        let plain = aspects.filter(|aspect| *aspect != Aspect::At).filter_map(|aspect| plain(choice, aspect));
        for other in
            plain.chain([Aspect::At, Aspect::For].into_iter().filter_map(|time| halved(choice, time)))
        {
            let mut list = choices.to_vec();
            list[place] = other;
            lists.push(list);
        }
    }
    lists
}

/// A choice without an aspect; none if nothing is left of it.
fn plain(choice: &Choice, aspect: Aspect) -> Option<Choice> {
    let mut choice = choice.clone();
    choice.values.retain(|(other, _)| *other != aspect);
    (!choice.values.is_empty()).then_some(choice)
}

/// A choice with half of a time, in whole seconds.
fn halved(choice: &Choice, time: Aspect) -> Option<Choice> {
    let mut choice = choice.clone();
    let (_, millis) = choice.values.iter_mut().find(|(aspect, millis)| *aspect == time && *millis > 0)?;
    *millis = *millis / 2_000 * 1_000;
    Some(choice)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &[&str]) -> Vec<Choice> {
        lines.iter().map(|line| line.parse().unwrap()).collect()
    }

    #[test]
    fn every_change_is_a_step_down() {
        let all =
            read(&["disk a #0 takes=1", "link a b ping #4 takes=9 lost=1", "fault cut #1 at_ms=4120 node=2"]);
        assert!(cuts(&all).iter().all(|cut| cut.apply(&all).len() < all.len()));
        assert_eq!(cuts(&[]), []);
        assert_eq!(calm(&all), read(&["link a b ping #4 lost=1", "fault cut #1 at_ms=4120 node=2"]));
        assert_eq!(
            simpler(&all[2..]).concat(),
            read(&["fault cut #1 at_ms=4120", "fault cut #1 at_ms=2000 node=2"])
        );
        assert!(simpler(&read(&["fault cut #1 at_ms=0"])).is_empty());
    }
}
