//! The distribution of the send delay, and the count of rounds in a row, on a client and its keyring.
//!
//! With a delay of D, a waiting message goes into a round with a probability of 1/(D + 1), whatever came before. The
//! tests compare that with the observed frequency after each kind of history, and after each length of wait.

use std::collections::BTreeMap;

use zipnet_core::checks::Strict;
use zipnet_core::client::{Client, Input};
use zipnet_core::machine::{self, Done, Effect, Report, RequestId};
use zipnet_core::types::id::Digest;
use zipnet_core::wire::message::Message;

use super::cast::{Cast, Plan, Play, RESEND, aggregator};

const IS_SLOW: bool = matches!(env!("CARGO_CRATE_NAME").as_bytes(), b"slow");
/// A correct client fails one comparison with at most twice this probability. The keyring's seed is fixed.
const FALSE_ALARM: f64 = 1e-5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Pattern {
    /// Several messages always wait.
    Backlog,
    /// Each message follows three rounds without one.
    Occasional,
    /// Every round is disclaimed, so messages return to the queue.
    Disclaimed,
    /// Two of three rounds are below the client's participant floor.
    SmallRounds,
    /// This and the following absences come before every third round.
    MissedRounds,
    LostLink,
    Suspended,
}

const PATTERNS: [Pattern; 7] = {
    use Pattern::{Backlog, Disclaimed, LostLink, MissedRounds, Occasional, SmallRounds, Suspended};
    [Backlog, Occasional, Disclaimed, SmallRounds, MissedRounds, LostLink, Suspended]
};

/// A round into which a waiting message could go.
struct Chance {
    pattern: Pattern,
    /// The number of unused chances since the client last wrote.
    waited: u32,
    follows_absence: bool,
    is_used: bool,
}

#[test]
fn the_delay_is_geometric_after_any_history() {
    let (delays, rounds): (&[u32], _) = if IS_SLOW { (&[1, 3, 10], 1_000) } else { (&[3], 300) };
    for &delay in delays {
        assert_eq!(check(delay, &observe(delay, &PATTERNS, rounds, |_| false)), Ok(()), "a delay of {delay}");
    }
}

#[test]
fn a_shortened_delay_is_noticed() {
    let capped = observe(3, &[Pattern::Backlog], 300, |chance| chance.waited == 4);
    assert!(check(3, &capped).is_err(), "no message waits for more than four rounds");
    if IS_SLOW {
        assert!(check(3, &observe(2, &PATTERNS, 300, |_| false)).is_err(), "the mean is one round too low");
        let hasty =
            observe(3, &[Pattern::LostLink], 3_000, |chance| chance.follows_absence && chance.waited > 2);
        assert!(check(3, &hasty).is_err(), "an absence ends a long wait");
    }
}

/// Shows a client `rounds` rounds of each pattern, and asserts its count of rounds in a row after each. `is_forced`
/// plants a defect, by overriding the keyring's coin.
fn observe(delay: u32, patterns: &[Pattern], rounds: u64, is_forced: fn(&Chance) -> bool) -> Vec<Chance> {
    let cast = Cast::new();
    let client = Client::new(cast.client_config(), Strict);
    let mut play = Play::new(cast, client);
    play.feed(play.cast.link("aggregator"));
    play.feed(Input::SendDelay(delay));
    play.feed(Input::ParticipantFloor(2));
    let mut plan = Plan { roster: vec![0], ..Plan::round(0) };
    let place = play.cast.registry(plan.version, &plan.clients).proof(&play.cast.client(0));
    let (mut chances, mut waited, mut written_in) = (Vec::new(), 0, 0);
    for (pattern, count) in patterns.iter().flat_map(|pattern| (0..rounds).map(|count| (*pattern, count))) {
        let follows_absence = count % 3 == 0 && interrupt(&mut play, pattern, &mut plan);
        if pattern != Pattern::Disclaimed {
            plan.previous = (plan.round, Digest::default());
        }
        plan.round += 1;
        plan.min_participants = if pattern == Pattern::SmallRounds && count % 3 != 0 { 1 } else { 2 };
        let is_resting = pattern == Pattern::Occasional && plan.round <= written_in + 3;
        if pattern == Pattern::Backlog || play.machine.backlog().0 == 0 && !is_resting {
            play.feed(Input::Publish { request: RequestId(plan.round), payload: b"hello".into() });
        }
        let may_write = play.machine.backlog().0 > 0 && plan.min_participants == 2;
        let chance = Chance { pattern, waited, follows_absence, is_used: false };
        if is_forced(&chance) {
            play.feed(machine::Input::Done(Done::CoinTossed(true)));
        }

        play.wait(RESEND);
        let live = play.cast.live(&plan);
        let shown = Message::LiveFor { live: Box::new(live.clone()), place: place.clone() };
        let has_message =
            |effect: &Effect| matches!(effect, Effect::Report(Report::Sealed { request: Some(_), .. }));
        let is_used = play.hear(aggregator(&play), &shown).iter().any(has_message);
        if pattern == Pattern::Disclaimed {
            let disclaimers = play.cast.disclaim(&live.header, &plan.roster);
            play.hear(aggregator(&play), &Message::Disclaimed { disclaimers });
        }

        assert_eq!(play.machine.rounds_in_a_row(play.now), 0, "no round of {pattern:?} has a record");
        if may_write {
            chances.push(Chance { is_used, ..chance });
            (waited, written_in) = if is_used { (0, plan.round) } else { (waited + 1, written_in) };
        }
    }
    chances
}

/// Causes the pattern's absence, and returns whether it has one.
fn interrupt(play: &mut Play<Client<Strict>>, pattern: Pattern, plan: &mut Plan) -> bool {
    match pattern {
        Pattern::MissedRounds => plan.round += 1 + plan.round % 5,
        Pattern::LostLink => {
            play.feed(machine::Input::Unlinked { peer: aggregator(play) });
            play.feed(play.cast.link("aggregator"));
        }
        Pattern::Suspended => drop(play.feed(Input::Resumed)),
        Pattern::Backlog | Pattern::Occasional | Pattern::Disclaimed | Pattern::SmallRounds => return false,
    }
    true
}

/// Applies the Chernoff bound to each group of chances. In a group's key, `None` matches any value.
fn check(delay: u32, chances: &[Chance]) -> Result<(), String> {
    let mut groups = BTreeMap::<_, (f64, f64)>::new();
    for chance in chances {
        for pattern in [None, Some(chance.pattern)] {
            for (waited, absent) in
                [(None, None), (Some(chance.waited), None), (None, Some(chance.follows_absence))]
            {
                let (all, used) = groups.entry((pattern, waited, absent)).or_default();
                (*all, *used) = (*all + 1.0, *used + f64::from(chance.is_used));
            }
        }
    }
    assert!(!groups.is_empty(), "no message has waited");
    let term = |seen: f64, expected: f64| if seen > 0.0 { seen * (seen / expected).ln() } else { 0.0 };
    for (group, (all, used)) in groups {
        let expected = all / f64::from(delay + 1);
        if term(used, expected) + term(all - used, all - expected) > -FALSE_ALARM.ln() {
            return Err(format!(
                "the client wrote in {used} of {all} rounds with (pattern, wait, absence) {group:?}"
            ));
        }
    }
    Ok(())
}
