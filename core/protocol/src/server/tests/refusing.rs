//! Tests of how a server excludes clients that its operator refuses or that fail attestation.

use super::*;

fn refused<C: Checks>(play: &Play<C>) -> Vec<PeerId> {
    play.server.committee().refused_by(&play.cast.server(0)).copied().collect()
}

#[test]
fn listed_clients_are_refused_one_after_the_other_and_withdrawn_when_they_are_not_listed() {
    let mut play = Play::at(Step::Enrolled);
    assert!(refuse(&mut play, &[3]).is_empty(), "it is not registered");
    assert_eq!(kinds(&refuse(&mut play, &[0, 2, 3])), ["refuse-client"]);
    let lost = play.proposed.pop_front();
    assert_eq!(kinds(&play.wait(RESEND)), ["refuse-client"], "until the log has it");
    assert_eq!(play.proposed.front(), lost.as_ref());
    let effects = play.settle();
    assert_eq!(kinds(&effects), ["refuse-client"], "the second once the first is in");
    let both = [play.cast.client(0), play.cast.client(2)];
    assert_eq!(refused(&play), both);
    assert!(play.wait(RESEND).is_empty());

    assert_eq!(kinds(&refuse(&mut play, &[2])), ["refuse-client"]);
    play.settle();
    assert_eq!(refused(&play), both[1..]);
    refuse(&mut play, &[]);
    play.settle();
    assert_eq!(refused(&play), []);
}

#[test]
fn a_refused_client_that_comes_back_is_refused_again() {
    let mut play = Play::at(Step::Enrolled);
    refuse(&mut play, &[0]);
    play.settle();
    // A key change ends this server's refusals, and the client may register again after some rounds.
    let client = play.cast.clients[0].bundle.clone();
    play.wait(REKEY);
    play.settle();
    assert!(play.server.is_registered());
    assert_eq!(refused(&play), []);
    for _ in 0..committee::BARRED_ROUNDS {
        play.now = play.now.after(PERIOD);
        play.open_next();
        play.settle();
    }
    let effects = play.change_clients(vec![client.clone()], vec![]);
    let again = |command: &&Command| matches!(command, Command::RefuseClient(refusal) if refusal.client == client.peer && refusal.refuse);
    assert_eq!(proposals(&effects).into_iter().filter(again).count(), 1, "{effects:?}");
}

#[test]
fn only_a_server_that_takes_part_and_has_caught_up_refuses() {
    let mut play = Play::at(Step::Enrolled);
    play.feed(Input::CaughtUp(false));
    assert!(refuse(&mut play, &[0]).is_empty());
    assert_eq!(kinds(&play.feed(Input::CaughtUp(true))), ["refuse-client"]);
    play.feed(machine::Input::Stop);
    play.proposed.clear();
    assert!(!kinds(&play.wait(RESEND)).contains(&"refuse-client"));
    let mut play = Play::at(Step::Approved);
    play.depart(0);
    play.proposed.clear();
    play.change_clients(vec![play.cast.clients[0].bundle.clone()], vec![]);
    assert!(!kinds(&refuse(&mut play, &[0])).contains(&"refuse-client"), "it has departed");
}

#[test]
fn a_header_is_signed_without_the_listed_clients_and_never_otherwise() {
    let mut play = Play::at(Step::Enrolled);
    refuse(&mut play, &[1]);
    play.proposed.clear();
    let header = play.header();
    let command = wire::encode_command(&Command::OpenRound(header)).to_vec();
    let mut inputs = vec![Input::Committed { index: 99, command }];
    // The signature got lost, and the operator has changed the list.
    inputs.extend([vec![], vec![0, 1, 2]].map(|listed: Vec<usize>| {
        let clients = listed.iter().map(|client| play.cast.client(*client)).collect();
        Input::Refuse { clients }
    }));
    let mut signatures = Vec::new();
    for input in inputs {
        play.now = play.now.after(RESEND);
        let mut out = Outbox::new();
        play.server.handle(play.now, input, &mut out);
        while let Some(effect) = out.pop() {
            if let Effect::Work(job @ Job::SignHeader { .. }) = effect {
                match play.cast.servers[0].keyring.perform(&job, || [0x5a; 32]) {
                    Done::HeaderSigned(signature) => signatures.push(signature),
                    other => panic!("{other:?}"),
                }
            }
        }
    }
    let [first, again, last] = &signatures[..] else { panic!("{signatures:?}") };
    assert_eq!(first.refused.iter_ones().collect::<Vec<_>>(), [1]);
    assert_eq!((first, first), (again, last));
}

/// A registry of `count` synthetic clients.
pub(super) fn registry(template: &Bundle, count: u8) -> ClientRegistry {
    let numbered = |number| Bundle { peer: PeerId([number; 32]), ..template.clone() };
    let all = (1..=count).map(numbered).collect();
    ClientRegistry::from_parts(crate::types::id::RegistryVersion(1), Counter(1), all).unwrap()
}

#[test]
fn a_server_leaves_out_no_more_clients_than_it_may_refuse() {
    let mut play = Play::at(Step::Enrolled);
    refuse(&mut play, &[0]);
    play.settle();
    let registry = |count| registry(&play.cast.clients[1].bundle, count);
    for (count, left_out) in [(10, 10), (20, 15), (80, 19)] {
        play.server.unwanted = registry(count).iter().map(|(peer, _)| *peer).collect();
        let fewer = play.server.leaves_out(&registry(count)).map(|places| places.count_ones());
        assert_eq!(fewer, Some(left_out), "one is out already");
        assert_eq!(play.server.leaves_out(&ClientRegistry::new()), Some(Bitmap::new(0)));
    }
}

#[test]
fn nothing_is_refused_between_a_signature_and_its_entry() {
    let mut play = Play::at(Step::Enrolled);
    assert_eq!(kinds(&play.open_next()), ["sign-header"]);
    assert!(refuse(&mut play, &[0]).is_empty());
    assert_eq!(kinds(&play.settle()), ["refuse-client"]);
}

#[test]
fn a_leader_opens_no_round_that_is_too_small_without_whom_it_refuses() {
    let mut play = Play::at(Step::Enrolled);
    refuse(&mut play, &[0, 1]);
    play.proposed.clear();
    assert!(opened(&play.lead(0)).is_empty(), "one of three clients is left, and two are needed");
    play.proposed.clear();
    assert_eq!(opened(&refuse(&mut play, &[0])).len(), 1);
}

/// A server that requires attestation of clients.
fn gated() -> Play<Strict> {
    let mut play = Play::at(Step::Enrolled);
    play.server.config.gates_clients = true;
    play
}

fn judge(play: &mut Play<Strict>, client: usize, admitted: bool) -> Vec<Effect> {
    let client = PadParty::from(&play.cast.clients[client].bundle);
    play.feed(Input::ClientJudged { client, admitted })
}

/// Removes a client from the registry.
fn expire(play: &mut Play<Strict>, client: usize) {
    let Bundle { peer, epoch, .. } = play.cast.clients[client].bundle;
    play.change_clients(vec![], vec![(peer, epoch)]);
}

/// The places of the clients that each proposed header signature excludes.
pub(super) fn left_out(effects: &[Effect]) -> Vec<Vec<u32>> {
    let refused = |command: &Command| match command {
        Command::SignHeader(signature) => Some(signature.refused.iter_ones().collect()),
        _ => None,
    };
    proposals(effects).into_iter().filter_map(refused).collect()
}

#[test]
fn a_server_that_requires_attestation_excludes_unattested_clients() {
    let mut play = gated();
    judge(&mut play, 0, true);
    judge(&mut play, 1, false);
    let effects = play.open_next();
    assert_eq!(left_out(&effects), [[0; 0]; 0], "the third one has just come");
    assert_eq!(left_out(&judge(&mut play, 2, true)), [[1]], "its verdict is there");
    // A later result does not change the signature.
    play.proposed.clear();
    judge(&mut play, 0, false);
    assert_eq!(left_out(&play.wait(RESEND)), [[1]]);
}

#[test]
fn a_round_waits_for_a_verdict_for_a_moment_only() {
    let mut play = gated();
    judge(&mut play, 0, true);
    assert!(left_out(&play.open_next()).is_empty());
    assert_eq!(left_out(&play.wait(RESEND)), [[1, 2]]);
}

#[test]
fn a_verdict_is_about_one_round_key_and_ends_with_it() {
    let mut play = gated();
    judge(&mut play, 0, true);
    expire(&mut play, 0);
    judge(&mut play, 0, true);
    assert!(play.server.judged.is_empty(), "it is not registered");
    let other = PadParty { peer: play.cast.client(1), round_key: PublicKey([9; 32]) };
    play.feed(Input::ClientJudged { client: other, admitted: true });
    assert_eq!(play.server.unfit(play.server.committee().clients()).len(), 2);
}

#[test]
fn a_server_signs_nothing_if_more_clients_are_unfit_than_it_may_leave_out() {
    let mut play = gated();
    let template = &play.cast.clients[0].bundle;
    for (count, signs) in [(16, true), (17, false), (80, false)] {
        let clients = registry(template, count);
        let left_out = play.server.leaves_out(&clients).map(|places| places.count_ones());
        assert_eq!(left_out, signs.then_some(count.into()));
    }
    assert_eq!(play.server.unfit_clients(), Some(3), "nobody is left without them");
    judge(&mut play, 0, true);
    judge(&mut play, 1, true);
    assert_eq!(play.server.unfit_clients(), None, "two are enough");
}

#[test]
fn a_change_of_the_registry_takes_no_verdict_from_an_open_round() {
    let mut play = gated();
    judge(&mut play, 0, true);
    judge(&mut play, 1, true);
    assert!(left_out(&play.open_next()).is_empty());
    expire(&mut play, 0);
    assert_eq!(play.server.unjudged(), [PadParty::from(&play.cast.clients[2].bundle)]);
    assert_eq!(left_out(&judge(&mut play, 2, true)), [[0_u32; 0]]);
}
