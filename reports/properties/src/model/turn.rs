//! One step of a node's state machine, and the assertions that models make about it: may, must, and by when.

use core::fmt;
use core::panic::Location;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use zipnet_core::machine::{self, Effect, Job, Outbox, Report};
use zipnet_core::signatures::countersign::Exchange;
use zipnet_core::step::Input;
use zipnet_core::types::id::PeerId;
use zipnet_core::types::refused::Refused;
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::Message;
use zipnet_core::wire::relay::RelayMessage;
use zipnet_core::{client, server, wire};

pub(super) type Verdict = Result<(), Broken>;

/// A rule of a model that a step breaks.
#[derive(Debug)]
pub(super) struct Broken {
    /// The violation, as a phrase that follows the node's name.
    what: String,
    /// Where the model states the rule.
    place: &'static Location<'static>,
}

impl Broken {
    /// Prefixes the description with `words`.
    pub(super) fn after(self, words: &str) -> Self {
        Self { what: format!("{words} {}", self.what), ..self }
    }

    /// Like `model/log/series.rs:120`: the path below the `src` folder of this crate, and the line.
    pub(super) fn rule(&self) -> String {
        let file = self.place.file();
        format!("{}:{}", file.rsplit_once("src/").map_or(file, |(_, path)| path), self.place.line())
    }
}

impl From<String> for Broken {
    #[track_caller]
    fn from(what: String) -> Self {
        Self { what, place: Location::caller() }
    }
}

impl From<&str> for Broken {
    #[track_caller]
    fn from(what: &str) -> Self {
        Self::from(what.to_owned())
    }
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)
    }
}

/// The longest pause between two retries, in multiples of `resend`.
pub(super) const PAUSE_MAX: u32 = 5;

/// Fails with the description `otherwise` unless the condition holds.
#[track_caller]
pub(super) fn need(holds: bool, otherwise: &str) -> Verdict {
    if holds { Ok(()) } else { Err(Broken::from(otherwise)) }
}

/// A condition for an action: whether it holds, and a clause for the case that it does not.
pub(super) type Condition = (bool, &'static str);

/// The clause of the first condition that does not hold.
pub(super) fn obstacle(conditions: &[Condition]) -> Option<&'static str> {
    conditions.iter().find(|(holds, _)| !holds).map(|(_, otherwise)| *otherwise)
}

/// Checks that an action is taken if and only if all its conditions hold.
#[track_caller]
pub(super) fn exactly(conditions: &[Condition], is_done: bool, what: &str) -> Verdict {
    match (obstacle(conditions), is_done) {
        (None, false) => Err(Broken::from(format!("fails to {what}"))),
        (Some(why), true) => Err(unjustified(what, why)),
        _ => Ok(()),
    }
}

#[track_caller]
pub(super) fn unjustified(what: &str, why: &str) -> Broken {
    Broken::from(format!("tries to {what} without a reason: {why}"))
}

/// An input and the effects that it caused.
pub(super) struct Turn<'a> {
    pub(super) now: Time,
    pub(super) input: &'a Input,
    /// The input, if it is common to all roles.
    pub(super) common: Option<&'a machine::Input>,
    pub(super) received: Option<(PeerId, Message)>,
    pub(super) effects: &'a Outbox,
    pub(super) sent: Vec<(PeerId, Rc<Message>)>,
    wakes: Time,
}

/// The input, if it is of a kind that every role takes.
pub(crate) const fn common_input(input: &Input) -> Option<&machine::Input> {
    match input {
        Input::Server(server::Input::Common(common))
        | Input::Client(client::Input::Common(common))
        | Input::Common(common) => Some(common),
        Input::Server(_) | Input::Client(_) => None,
    }
}

impl<'a> Turn<'a> {
    pub(super) fn new(now: Time, input: &'a Input, effects: &'a Outbox, wakes: Time) -> Self {
        let common = common_input(input);
        let received = match common {
            Some(machine::Input::Received { from, bytes }) => Some(*from).zip(wire::decode(bytes).ok()),
            _ => None,
        };
        let (mut sent, mut last) = (Vec::new(), None);
        for effect in effects.iter() {
            let Effect::Send { to, bytes } = effect else { continue };
            // A broadcast shares its bytes, so they are decoded once.
            last.take_if(|(same, _): &mut (&Arc<[u8]>, _)| !Arc::ptr_eq(same, bytes));
            let (_, message) = last.get_or_insert_with(|| (bytes, wire::decode(bytes).ok().map(Rc::new)));
            sent.extend(Some(*to).zip(message.clone()));
        }
        Self { now, input, common, received, effects, sent, wakes }
    }

    /// Checks an action that is still pending: it must not be due yet, and the machine must wake up in time for it.
    #[track_caller]
    pub(super) fn by(&self, due: Time, what: &str) -> Verdict {
        exactly(&[(due <= self.now, "it is not due")], false, what)?;
        if self.wakes <= due { Ok(()) } else { Err(Broken::from(format!("sets no timer to {what}"))) }
    }

    /// Checks that an action is taken as soon as it is due, and no sooner.
    #[track_caller]
    pub(super) fn at(&self, due: Time, is_done: bool, what: &str) -> Verdict {
        match (is_done, due) {
            (false, _) => self.by(due, what),
            (true, due) if due <= self.now => Ok(()),
            (true, Time::NEVER) => Err(unjustified(what, "it is not due at any time")),
            (true, due) => Err(unjustified(what, &format!("it is due only in {:?}", due.since(self.now)))),
        }
    }

    /// The relay message that was received, with its sender.
    pub(super) fn relay_received(&self) -> Option<(PeerId, RelayMessage)> {
        let machine::Input::Received { from, bytes } = self.common? else { return None };
        Some((*from, RelayMessage::decode(bytes)?.ok()?))
    }

    /// The relay messages that were sent, with their receivers.
    pub(super) fn relay_sent(&self) -> impl Iterator<Item = (PeerId, RelayMessage)> {
        self.effects.iter().filter_map(|effect| match effect {
            Effect::Send { to, bytes } => Some((*to, RelayMessage::decode(bytes)?.ok()?)),
            _ => None,
        })
    }

    /// The exchanges that were sent, with their receivers.
    pub(super) fn exchanged(&self) -> impl Iterator<Item = (PeerId, &'a Exchange)> {
        self.effects.iter().filter_map(|effect| match effect {
            Effect::Exchange { to, exchange } => Some((*to, &**exchange)),
            _ => None,
        })
    }

    pub(super) fn jobs(&self) -> impl Iterator<Item = &'a Job> {
        self.effects.iter().filter_map(|effect| if let Effect::Work(job) = effect { Some(job) } else { None })
    }

    pub(super) fn reports(&self) -> impl Iterator<Item = &'a Report> {
        self.effects.iter().filter_map(|effect| match effect {
            Effect::Report(report) | Effect::Past(report) => Some(report),
            _ => None,
        })
    }

    /// Why the machine has refused its input, if it has.
    pub(super) fn refusal(&self) -> Option<Refused> {
        self.reports()
            .find_map(|report| if let Report::Refused { reason, .. } = report { Some(*reason) } else { None })
    }

    /// Whether the step sends a matching message to `peer`.
    pub(super) fn tells(&self, peer: &PeerId, is_it: impl Fn(&Message) -> bool) -> bool {
        self.sent.iter().any(|(to, message)| to == peer && is_it(message))
    }

    /// The peers that the step sends a matching message to.
    pub(super) fn told(&self, is_it: impl Fn(&Message) -> bool) -> BTreeSet<PeerId> {
        self.sent.iter().filter(|(_, message)| is_it(message)).map(|(to, _)| *to).collect()
    }

    /// Whether the step sends a matching message to any peer.
    pub(super) fn says(&self, is_it: impl Fn(&Message) -> bool) -> bool {
        self.sent.iter().any(|(_, message)| is_it(message))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duty_is_done_neither_early_nor_late_and_is_not_overslept() {
        let (input, effects) = (Input::Common(machine::Input::Tick), Outbox::new());
        let turn = Turn::new(Time(10), &input, &effects, Time(20));
        let verdict =
            |due, is_done| turn.at(Time(due), is_done, "act").err().map(|broken| broken.to_string());
        assert_eq!([verdict(10, true), verdict(20, false)], [None, None]);
        assert_eq!(verdict(10, false).unwrap(), "fails to act");
        assert_eq!(verdict(11, true).unwrap(), "tries to act without a reason: it is due only in 1ns");
        assert_eq!(verdict(19, false).unwrap(), "sets no timer to act");
    }

    #[test]
    fn an_unjustified_action_is_reported_with_the_condition_that_fails() {
        let conditions = [(true, "it has no key"), (false, "no message waits")];
        let broken = exactly(&conditions, true, "write").unwrap_err();
        assert_eq!(broken.to_string(), "tries to write without a reason: no message waits");
        assert!(
            exactly(&conditions, false, "write").is_ok()
                && exactly(&conditions[..1], false, "write").is_err()
        );
    }
}
