//! Checks by the true time that a message goes only into a round near the moment that was drawn for it. One that
//! appears later can be the only one that still waits, and one that appears sooner has lost its send delay.

use core::time::Duration;
use std::collections::BTreeMap;

use zipnet_core::client::{Delay, Input};
use zipnet_core::machine::{Effect, Job, Report, RequestId};
use zipnet_core::step::{self, Step};
use zipnet_core::types::time::Time;
use zipnet_core::wire::ticks::Ticks;

use crate::cluster::grace;

/// How late a header may come, and how long a gap between two rounds' times may be closed.
const HEADER_DELAY_MAX: Duration = Duration::from_secs(17);

/// How long a message waits while its client seals no round.
const PATIENCE_MIN: Duration = Duration::from_secs(300);

/// The messages of one process of a client that have no outcome yet.
#[derive(Debug, Default)]
pub(super) struct Moments {
    cadence: u32,
    /// The period in its descriptor.
    period: Option<Duration>,
    /// The random numbers of its send delay.
    delay: Delay,
    /// The ticks of the last first round that it has sealed, and when.
    last: Option<(Ticks, Time)>,
    messages: BTreeMap<RequestId, Message>,
}

#[derive(Clone, Copy, Debug)]
struct Message {
    sent: Time,
    /// When its delay ends.
    earliest: Time,
    /// The latest that its moment can be. `None` if that depends on other messages, or on the client's first round.
    latest: Option<Time>,
    is_sealed: bool,
}

impl Moments {
    pub(super) fn step(&mut self, now: Time, step: Step<'_>) {
        let (input, effects) = match step {
            Step::Client(config) => return self.cadence = config.cadence,
            Step::Took { input: step::Input::Client(input), effects, .. } => (input, effects),
            _ => return,
        };
        match input {
            Input::RoundPeriod(period) => self.period = Some(*period),
            Input::SendDelay { rounds, seed } => self.delay = Delay::new(*rounds, *seed),
            Input::Publish { request, .. } if effects.is_empty() => self.accept(now, *request),
            _ => {}
        }
        for effect in effects.iter() {
            match effect {
                Effect::Work(Job::Seal { header, .. } | Job::SealCoded { header, .. })
                    if header.repeat.is_none() =>
                {
                    self.last = Some((header.ticks(), now));
                }
                Effect::Report(Report::Published { request, .. }) => _ = self.messages.remove(request),
                _ => {}
            }
        }
    }

    fn accept(&mut self, now: Time, request: RequestId) {
        let period = self.last.map(|(ticks, _)| self.period.unwrap_or(ticks.period()));
        let tick = period.map(|period| period.saturating_mul(self.cadence.max(1)));
        let earliest = now.after(tick.unwrap_or_default().saturating_mul(self.delay.draw()));

        let is_alone = self.messages.values().all(|other| other.is_sealed);
        let latest = tick.filter(|_| is_alone).map(|tick| earliest.after(tick));
        self.messages.insert(request, Message { sent: now, earliest, latest, is_sealed: false });
    }

    /// Checks a message that has just been sealed for a first round. The error completes a sentence about it.
    pub(super) fn sealed(&mut self, now: Time, request: RequestId) -> Result<(), String> {
        let Some((message, (ticks, shown))) = self.messages.get_mut(&request).zip(self.last) else {
            return Ok(());
        };
        message.is_sealed = true;
        if now < message.earliest {
            return Err(format!("{} ms before its delay has ended", message.earliest.since(now).as_millis()));
        }

        let reach = ticks.span() + ticks.period() + HEADER_DELAY_MAX;
        match message.latest.map(|latest| shown.since(latest)).filter(|waited| *waited > reach) {
            Some(waited) => {
                Err(format!("{} s after its moment, in a round for a later time", waited.as_secs()))
            }
            None => Ok(()),
        }
    }

    /// When a message was sent, if the client still has it.
    pub(super) fn sent_at(&self, request: RequestId) -> Option<Time> {
        Some(self.messages.get(&request)?.sent)
    }

    /// Whether the round for a message's moment can have passed, or cannot come any more.
    pub(super) fn may_have_missed(&self, now: Time, request: RequestId) -> bool {
        self.messages.get(&request).is_some_and(|message| {
            self.last.is_some_and(|(_, shown)| message.earliest <= shown)
                || message.earliest.after(PATIENCE_MIN) <= now.after(grace::CLIENT_TIMERS)
        })
    }
}
