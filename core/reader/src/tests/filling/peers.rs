//! What a history takes from another aggregator's listing and files.

use zipnet_link::control::WantedFile;

use super::*;

#[test]
fn a_listed_log_needs_an_id_of_this_instance_and_round_parameters() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    peer.add(&pinned(1, 1..=2));
    let wanted = |listing: &str| own.archive.plan_fill(listing.as_bytes(), None).unwrap().files.len();
    assert_eq!(wanted(&peer.listing()), 1);

    let foreign = Instance::new("acme.other").unwrap().new_log([7; 32]).to_string();
    for (old, new) in [(&*LOG.to_string(), &*foreign), (&LOG.to_string(), "x"), ("zipnet archive 1", "x")] {
        assert_eq!(wanted(&peer.listing().replace(old, new)), 0, "{new} for {old}");
    }
}

#[test]
fn a_file_that_is_about_to_expire_is_not_fetched() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    peer.add(&pinned(1, 1..=2));
    calendar.pass(PERIOD_DAYS * DAY - Duration::from_secs(30));

    assert_eq!((peer.ranges(), own.fill_from(&peer)), (vec![[1, 2]], 0));
}

#[test]
fn an_expired_file_is_not_fetched_after_a_restart_whatever_its_date() {
    let calendar = Calendar::default();
    let [mut own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let records = pinned(1, 1..=6);
    own.add(&records[..4]);
    calendar.pass(PERIOD_DAYS * DAY);
    assert!(own.ranges().is_empty());

    peer.add(&records);
    own.restart();
    own.fill_from(&peer);
    assert_eq!((own.ranges(), peer.ranges()), (vec![[5, 6]], vec![[1, 6]]));
}

#[test]
fn a_missed_log_takes_its_place_between_the_others() {
    let calendar = Calendar::default();
    let [own, peer] = [Node::new(&calendar), Node::new(&calendar)];
    let [first, missed, last] = [3, 1, 2].map(|log| pinned(log, 1..=2));
    own.add(&[&first[..], &last].concat());
    peer.add(&[first, missed, last].concat());

    own.fill_from(&peer);
    assert_eq!(own.status(), peer.status());
}

#[test]
fn provisional_records_are_added_once_and_only_before_a_confirmed_one() {
    let records = with_provisional(&[1, 2, 5]);
    let own = Node::new(&Calendar::default());
    own.add(&[&records[1..3], &records[4..]].concat());

    assert_eq!(fill_first_file(&own, &records[..4]), 2);
    assert_eq!(fill_first_file(&own, &records[..4]), 0);
    assert_eq!(own.ranges(), [[1, 4]]);

    let empty = Node::new(&Calendar::default());
    assert_eq!(fill_first_file(&empty, &records[..2]), 0);
}

#[test]
fn a_repeated_signature_does_not_confirm_a_record() {
    let mut records = with_provisional(&[2]);
    let own = Node::new(&Calendar::default());
    own.add(&records[2..3]);

    let signatures = &mut records[1].note.signatures;
    signatures.push(signatures[0]);
    assert_eq!(fill_first_file(&own, &records[1..2]), 0);
}

/// Five rounds of three servers, of which these lack a signature.
fn with_provisional(rounds: &[usize]) -> Vec<Delivered> {
    let mut records = signed_by_rosters(LOG, (1..=5).map(|round| (round, vec![PINNED, 3, 4])));
    for round in rounds {
        records[round - 1].note.signatures.pop();
    }
    records
}

/// Returns how many of these records the node adds, if a peer sends them as its first file.
fn fill_first_file(node: &Node, records: &[Delivered]) -> usize {
    let mut bytes = Vec::from(HEADER);
    for delivered in records {
        bytes.extend(Entry::new(&delivered.record, &delivered.note).as_bytes());
    }

    let wanted = WantedFile {
        name: String::new(),
        bytes_max: u64::MAX,
        log: LOG,
        number: 0,
        params: params(),
        next_log: None,
        age: Duration::ZERO,
    };
    node.archive.fill(&wanted, bytes, &[key(PINNED).peer()]).unwrap()
}
