//! Tests how operator statements are verified, and how they change a node's pins.

use alloc::string::ToString;
use alloc::vec;

use super::*;
use crate::checks::Strict;
use crate::crypto::key::NodeSecret;

fn key(number: u8) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes([number; 32]))
}

/// The server of operator `number` is `key(number + 10)`.
fn server(number: u8) -> PeerId {
    key(number + 10).peer()
}

fn declaration(sequence: u64, servers: &[PeerId]) -> Declaration {
    let servers = servers.iter().copied().collect();
    Declaration { instance: "acme".to_string(), sequence, servers, ..Declaration::default() }
}

fn three(min_operators: Option<u32>) -> Operators {
    let statements = (1..=3).map(|number| declaration(1, &[server(number)]).sign(&key(number))).collect();
    Operators::new(Instance::new("acme").expect("a valid name"), statements, min_operators, &Strict)
        .expect("valid statements")
}

fn pinned(operators: &Operators) -> BTreeSet<PeerId> {
    operators.pins(&BTreeSet::new()).servers.into_iter().collect()
}

#[test]
fn only_an_operators_key_changes_its_pins() {
    let mut operators = three(None);
    let successor = declaration(2, &[server(4)]);
    // Neither the server's own identity nor another operator's signature replaces the server.
    let stolen = successor.clone().sign(&key(11));
    assert_eq!(operators.update(stolen.clone(), &Strict), Err(Invalid::UnknownOperator(server(1))));
    for forged in [stolen, successor.clone().sign(&key(2))] {
        let forged = Statement { operator: key(1).peer(), ..forged };
        assert_eq!(operators.update(forged, &Strict), Err(Invalid::BadSignature(key(1).peer())));
    }
    let elsewhere = Declaration { instance: "other".to_string(), ..successor.clone() }.sign(&key(1));
    assert_eq!(operators.update(elsewhere, &Strict), Err(Invalid::OtherInstance(key(1).peer())));
    assert_eq!(operators, three(None));

    assert_eq!(operators.update(successor.sign(&key(1)), &Strict), Ok(true));
    assert_eq!(pinned(&operators), [server(2), server(3), server(4)].into());
}

#[test]
fn the_signature_covers_every_field() {
    let signed = declaration(1, &[server(1)]).sign(&key(1));
    let changes: [fn(&mut Declaration); 5] = [
        |it| it.instance.push('x'),
        |it| it.sequence += 1,
        |it| it.servers.clear(),
        |it| drop(it.addresses.insert(server(1), "a:1".to_string())),
        |it| _ = it.ended_logs.insert(LogId([1; 32]), (Round(1), Digest([2; 32]))),
    ];
    for change in changes {
        let mut changed = signed.clone();
        change(&mut changed.declares);
        assert_eq!(changed.verify(&Strict), Err(Invalid::BadSignature(key(1).peer())));
    }
}

#[test]
fn a_sequence_number_never_goes_back() {
    let mut operators = three(None);
    assert_eq!(operators.update(declaration(5, &[server(4)]).sign(&key(1)), &Strict), Ok(true));
    for sequence in [1, 4, 5] {
        assert_eq!(operators.update(declaration(sequence, &[server(1)]).sign(&key(1)), &Strict), Ok(false));
    }
    assert!(!pinned(&operators).contains(&server(1)));
}

/// The operators after these statements of the first one, each with a sequence number and the numbers of its servers.
fn merged(statements: &[(u64, &[u8])]) -> Operators {
    let mut operators = three(None);
    for (sequence, servers) in statements {
        let servers = Vec::from_iter(servers.iter().copied().map(server));
        let (statement, before) = (declaration(*sequence, &servers).sign(&key(1)), operators.clone());
        let changed = operators.merge(statement.clone(), &Strict);
        assert_eq!(changed, Ok(operators != before));
        assert_eq!(operators.merge(statement, &Strict), Ok(false));
    }
    operators
}

#[test]
fn conflicting_statements_are_both_pinned_until_a_later_one() {
    assert_eq!(pinned(&merged(&[(2, &[4]), (2, &[5])])), [2, 3, 4, 5].map(server).into());
    assert_eq!(merged(&[(2, &[4]), (2, &[5]), (3, &[6]), (2, &[5])]), merged(&[(3, &[6])]));
    let pins = merged(&[(2, &[]), (2, &[4])]).pins(&BTreeSet::new());
    assert!(!pins.suspended && pins.by_operator.contains(&[server(4)].into()), "{pins:?}");

    let forged = Statement { operator: key(1).peer(), ..declaration(1, &[server(4)]).sign(&key(2)) };
    assert_eq!(three(None).merge(forged, &Strict), Err(Invalid::BadSignature(key(1).peer())));
}

#[test]
fn the_order_of_conflicting_statements_does_not_matter() {
    let mut statements: [(u64, &[u8]); 4] = [(2, &[4]), (2, &[]), (2, &[5]), (2, &[6])];
    let first = merged(&statements);
    for turn in 0..8 {
        if turn == 4 {
            statements.reverse()
        } else {
            statements.rotate_left(1)
        }
        assert_eq!(merged(&statements), first);
    }
}

#[test]
fn resignations_below_the_minimum_suspend_the_pins() {
    for (min_operators, allowed) in [(None, 0), (Some(2), 1), (Some(1), 2)] {
        let mut operators = three(min_operators);
        for number in 1..=3 {
            operators.update(declaration(2, &[]).sign(&key(number)), &Strict).expect("valid statements");
            // Local pins do not stand in for operators.
            let pins = operators.pins(&[server(9)].into());
            assert_eq!(pins.suspended, number > allowed);
            assert!(pins.servers.contains(&server(9)) && !pins.servers.contains(&server(number)));
        }
    }
}

#[test]
fn contradictory_descriptors_are_rejected() {
    let new = |statements, min| {
        Operators::new(Instance::new("acme").expect("a valid name"), statements, min, &Strict).err()
    };
    let one = || declaration(1, &[server(1)]).sign(&key(1));
    assert_eq!(new(vec![], None), Some(Invalid::OperatorCount));
    assert_eq!(new(vec![one()], Some(0)), Some(Invalid::MinOperators { count: 1 }));
    assert_eq!(new(vec![one()], Some(2)), Some(Invalid::MinOperators { count: 1 }));
    assert_eq!(new(vec![one(), one()], None), Some(Invalid::Duplicate(key(1).peer())));
    let online = declaration(1, &[server(1)]).sign(&key(11));
    assert_eq!(new(vec![online], None), Some(Invalid::OnlineKey(server(1))));
}

#[test]
fn a_log_has_ended_once_all_active_operators_agree_where() {
    let (log, end) = (LogId([1; 32]), (Round(7), Digest([2; 32])));
    let ending = |number, sequence, end| {
        let ended_logs = [(log, end)].into();
        Declaration { ended_logs, ..declaration(sequence, &[server(number)]) }.sign(&key(number))
    };
    let mut operators = three(Some(2));
    let mut after = |statement| {
        operators.merge(statement, &Strict).expect("valid statements");
        operators.end_of(&log)
    };
    assert_eq!(after(ending(1, 2, end)), None);
    assert_eq!(after(ending(2, 2, end)), None);
    assert_eq!(after(ending(3, 2, (Round(6), end.1))), None);
    assert_eq!(after(ending(3, 3, end)), Some(end));
    // A conflicting statement withdraws an end only by naming another.
    assert_eq!(after(declaration(3, &[server(3)]).sign(&key(3))), Some(end));
    assert_eq!(after(ending(3, 4, end)), Some(end));
    assert_eq!(after(ending(3, 4, (Round(6), end.1))), None);
    assert_eq!(after(declaration(5, &[]).sign(&key(3))), Some(end));
    assert_eq!(after(declaration(4, &[]).sign(&key(2))), None);
}

#[test]
fn a_statement_beyond_the_limits_is_rejected() {
    let with_address = |len: usize| {
        let addresses = [(server(1), "a".repeat(len))].into();
        Declaration { addresses, ..declaration(1, &[server(1)]) }.sign(&key(1))
    };
    assert_eq!(with_address(200).verify(&Strict), Ok(()));
    assert_eq!(with_address(201).verify(&Strict), Err(Invalid::TooLarge));
}

#[test]
fn a_statement_has_at_most_64_addresses_and_64_ended_logs() {
    for (addresses, logs, fits) in [(64, 64, true), (65, 0, false), (0, 65, false)] {
        let addresses = (0..addresses).map(|it| (PeerId([it; 32]), "host:1".to_string())).collect();
        let ended_logs = (0..logs).map(|it| (LogId([it; 32]), (Round(1), Digest::default()))).collect();
        let statement = Declaration { addresses, ended_logs, ..declaration(1, &[server(1)]) }.sign(&key(1));
        assert_eq!(statement.verify(&Strict).is_ok(), fits);
    }
}
