//! Compares each file with the checkpoints that its node has shown to other servers while it wrote it.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checkpoint::{Note, Origin};
use zipnet_core::id::{PeerId, Role};
use zipnet_core::tree::{Frontier, Tree};
use zipnet_facts::Fact;

use super::check::{Check, Judgement};
use crate::audit_log::{AuditLog, Entry, Header};

/// How much of the end of a file may lack a witness, in microseconds: checkpoints are seconds apart, and the last ones of a
/// process reach nobody.
const UNSEEN_MICROS_MAX: u64 = 60_000_000;

/// What the logs say about each other.
pub(super) struct Witnesses {
    pub(super) check: Check,
    /// What a witness has seen, and is not in the files.
    pub(super) missing: Vec<String>,
    /// The same for what nobody has to hand in: old files, and the logs of other nodes.
    pub(super) beyond: BTreeSet<String>,
    /// By node and the name of a witness: how many facts of the node that one vouches for.
    pub(super) vouched: BTreeMap<PeerId, BTreeMap<String, usize>>,
}

/// A checkpoint that a server tells of.
struct Sighting<'a> {
    witness: &'a Header,
    /// By the clock of the witness.
    at: u64,
    node: PeerId,
    origin: Origin,
    tree: Tree,
}

impl Witnesses {
    pub(super) fn of(logs: &[AuditLog]) -> Self {
        let (sightings, mut violation) = sightings(logs);
        let mut by_file: BTreeMap<(Origin, u64), Vec<&Sighting<'_>>> = BTreeMap::new();
        for seen in &sightings {
            let alike = by_file.entry((seen.origin, seen.tree.size)).or_default();
            if let Some(other) = alike.first().filter(|other| other.tree != seen.tree) {
                let (node, one, other) = (seen.node.short(), other.witness.name(), seen.witness.name());
                let detail = format!("{node} has signed two versions of its log, for {one} and for {other}");
                violation.get_or_insert(Judgement::Violated { detail, at: Some(seen.at) });
            }
            alike.push(seen);
        }
        // Of several copies of a file, each is compared, and the longest counts.
        let mut files = BTreeMap::new();
        let mut sizes: BTreeMap<Origin, BTreeMap<String, usize>> = BTreeMap::new();
        for log in logs {
            let Some(origin) = log.header.origin() else { continue };
            let longest = files.entry(origin).or_insert(log);
            if longest.leaves.len() < log.leaves.len() {
                *longest = log;
            }
            let mut frontier = Frontier::default();
            for (leaf, size) in log.leaves.iter().zip(1_usize..) {
                frontier.push(*leaf);
                for seen in by_file.get(&(origin, size as u64)).into_iter().flatten() {
                    let witness = seen.witness.name();
                    if seen.tree == frontier.tree() {
                        let most = sizes.entry(origin).or_default().entry(witness).or_default();
                        *most = size.max(*most);
                    } else {
                        let file = log.header.file_name();
                        let detail = format!(
                            "{file} was rewritten: {witness} has that node's signature over other lines 1 to {size}"
                        );
                        violation.get_or_insert(Judgement::Violated { detail, at: Some(seen.at) });
                    }
                }
            }
        }
        let mut vouched: BTreeMap<PeerId, BTreeMap<String, usize>> = BTreeMap::new();
        let (mut unseen, mut unknown) = (BTreeSet::new(), BTreeMap::<String, u64>::new());
        for (origin, log) in &files {
            let mut covered = 0;
            for (witness, size) in sizes.remove(origin).unwrap_or_default() {
                // The header is no fact, nor is a line that is not understood.
                let facts = size.saturating_sub(log.leaves.len().saturating_sub(log.entries.len()));
                *vouched.entry(log.header.node).or_default().entry(witness).or_default() += facts;
                covered = facts.max(covered);
            }
            let lasts = span(log.entries.get(covered..).unwrap_or_default());
            if lasts > UNSEEN_MICROS_MAX {
                unseen.insert(format!("the last {} s of {}", lasts / 1_000_000, log.header.file_name()));
            } else if covered == 0 {
                // Many short processes could be made up instead of a long one.
                *unknown.entry(log.header.name()).or_default() += lasts;
            }
        }
        unknown.retain(|_, lasts| *lasts > UNSEEN_MICROS_MAX);
        unseen.extend(
            unknown.iter().map(|(node, lasts)| format!("{} s in short files of {node}", lasts / 1_000_000)),
        );
        let alone = logs.iter().filter(|log| !vouched.contains_key(&log.header.node));
        unseen.extend(alone.map(|log| log.header.name()));
        let judgement = violation.unwrap_or_else(|| {
            if unseen.is_empty() {
                return Judgement::Verified;
            }
            Judgement::CannotTell {
                why: format!("no other log vouches for {}", Vec::from_iter(unseen).join("; ")),
            }
        });
        let (missing, beyond) = missing(&sightings, &files);
        let sentence = "No node has rewritten what it had shown to other servers.";
        Self { check: Check { name: "witnesses", sentence, judgement }, missing, beyond, vouched }
    }
}

/// All that are signed by the node that they are about, by time; and the finding against a witness that has made one up.
fn sightings(logs: &[AuditLog]) -> (Vec<Sighting<'_>>, Option<Judgement>) {
    let (mut sightings, mut violation) = (Vec::new(), None);
    for log in logs.iter().filter(|log| log.header.role == Role::Server) {
        let witness = &log.header;
        for Entry { at, account } in &log.entries {
            let Fact::Witnessed { peer, checkpoint } = &account.fact else { continue };
            if let Ok(note) = checkpoint.parse::<Note>()
                && let origin @ Origin::Audit { node, .. } = note.checkpoint.origin
                && node == *peer
                && node != witness.node
                && note.is_signed_by(&node)
            {
                sightings.push(Sighting { witness, at: *at, node, origin, tree: note.checkpoint.tree });
            } else {
                let detail = format!("{} has made up a checkpoint of {}", witness.name(), peer.short());
                violation.get_or_insert(Judgement::Violated { detail, at: Some(*at) });
            }
        }
    }
    sightings.sort_by_key(|seen| seen.at);
    (sightings, violation)
}

/// What was seen and is not in the files: what should be there, and what need not.
fn missing(
    sightings: &[Sighting<'_>],
    files: &BTreeMap<Origin, &AuditLog>,
) -> (Vec<String>, BTreeSet<String>) {
    let begin = |log: &AuditLog| log.entries.first().map_or(u64::MAX, |entry| entry.at);
    let mut oldest: BTreeMap<PeerId, &AuditLog> = BTreeMap::new();
    for log in files.values() {
        let known = oldest.entry(log.header.node).or_insert(log);
        if begin(log) < begin(known) {
            *known = log;
        }
    }
    // What each witness saw first of the files that are here.
    let mut first = BTreeMap::new();
    for seen in sightings.iter().filter(|seen| files.contains_key(&seen.origin)) {
        first.entry((seen.witness.node, seen.node)).or_insert(seen);
    }
    // When the files that are here claim to begin, by the clock of each witness.
    let mut claimed = BTreeMap::new();
    for seen in sightings {
        // The first line of a file is no entry.
        let last = usize::try_from(seen.tree.size.saturating_sub(2)).ok();
        let Some(entry) = files.get(&seen.origin).zip(last).and_then(|(log, last)| log.entries.get(last))
        else {
            continue;
        };
        let since = seen.at.saturating_sub(entry.at.saturating_sub(begin(oldest[&seen.node])));
        let earliest = claimed.entry((seen.witness.node, seen.node)).or_insert(since);
        *earliest = since.min(*earliest);
    }
    let (mut missing, mut beyond) = (BTreeMap::new(), BTreeSet::new());
    for seen in sightings {
        let Some(oldest) = oldest.get(&seen.node) else {
            beyond.insert(format!("the log of {}, which other servers have seen", seen.node.short()));
            continue;
        };
        let Origin::Audit { process, file, .. } = seen.origin else { continue };
        let have = files.get(&seen.origin).map_or(0, |log| log.leaves.len() as u64);
        // Old files are deleted. The witness says which are old: their node could claim any time.
        let is_old = first
            .get(&(seen.witness.node, seen.node))
            .is_some_and(|first| seen.at < first.at && Some(first.origin) == oldest.header.origin());
        let since = claimed.get(&(seen.witness.node, seen.node));
        let is_claimed = since.is_some_and(|since| seen.at > since.saturating_add(UNSEEN_MICROS_MAX));
        if have < seen.tree.size && is_old && !is_claimed {
            beyond.insert(format!("older files of {}, which other servers have seen", oldest.header.name()));
        } else if have < seen.tree.size {
            let file =
                Header { process: format!("{process:016x}"), file, ..oldest.header.clone() }.file_name();
            let (witness, size) = (seen.witness.name(), seen.tree.size);
            missing.insert(
                seen.origin,
                format!("{witness} has seen {size} lines of {file}, and {have} are here"),
            );
        }
    }
    (missing.into_values().collect(), beyond)
}

/// From the earliest to the latest, in microseconds.
fn span(entries: &[Entry]) -> u64 {
    let times = || entries.iter().map(|entry| entry.at);
    times().max().unwrap_or(0) - times().min().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit_log::Writer;
    use crate::audit_log::tests::{entry, identity, signing};

    const SECOND: u64 = 1_000_000;

    #[test]
    fn only_the_oldest_files_may_be_gone() {
        let files: Vec<_> =
            (0..3).map(|process| file(process, &[process * 100, process * 100 + 5])).collect();
        let witness = witness(files.iter().flat_map(|(_, shown)| shown));
        for (given, missing) in [(&[0, 1, 2][..], 0), (&[1, 2], 0), (&[], 0), (&[0, 2], 1), (&[0], 2)] {
            let logs: Vec<_> = given.iter().map(|it| files[*it].0.clone()).chain([witness.clone()]).collect();
            assert_eq!(Witnesses::of(&logs).missing.len(), missing, "{given:?}");
        }
        // Another file in the place of the oldest does not make that one old.
        let logs = [file(9, &[0, 5]).0, files[1].0.clone(), files[2].0.clone(), witness];
        assert_eq!(Witnesses::of(&logs).missing.len(), 1);
    }

    #[test]
    fn a_node_that_stops_showing_checkpoints_is_not_vouched_for() {
        let (log, shown) = file(0, &[0, 5, 50, 100]);
        for (count, is_said) in [(1, true), (2, false)] {
            let witness = witness(&shown[..count]);
            let found = Witnesses::of(&[log.clone(), log.clone(), witness.clone()]);
            assert_eq!(found.vouched[&log.header.node][&witness.header.name()], count);
            let Judgement::CannotTell { why } = found.check.judgement else { panic!("the witness has none") };
            assert_eq!(why.contains("the last "), is_said, "{why}");
        }
    }

    #[test]
    fn a_past_that_was_witnessed_is_not_replaced_by_one_that_is_made_up() {
        let (_, real) = file(0, &[100, 200, 300]);
        let (late, shown) = file(1, &[400, 405]);
        let found = Witnesses::of(&[late, witness(real.iter().chain(&shown))]);
        assert!(found.missing.is_empty() && found.beyond.iter().any(|what| what.starts_with("older files")));

        let (backdated, shown) = file(1, &[0, 405]);
        let made_up = [file(2, &[100, 150]).0, file(3, &[200, 250]).0];
        let found = Witnesses::of(&[made_up, [backdated, witness(real.iter().chain(&shown[1..]))]].concat());
        assert_eq!(found.missing.len(), 1);
        assert!(
            matches!(found.check.judgement, Judgement::CannotTell { why } if why.contains("100 s in short files"))
        );
    }

    #[test]
    fn two_versions_of_a_log_convict_without_that_log() {
        let (one, other) = (file(0, &[1]).1, file(0, &[2]).1);
        let found = Witnesses::of(&[witness(one.iter().chain(&other))]);
        assert!(matches!(found.check.judgement, Judgement::Violated { .. }));
        assert!(found.beyond.iter().any(|what| what.starts_with("the log of")));
    }

    /// A file with a fact at each of these seconds, and what a witness tells after each.
    fn file(process: u64, seconds: &[u64]) -> (AuditLog, Vec<(u64, Fact)>) {
        written(1, process, seconds.iter().map(|second| (second * SECOND, Fact::GoesOn)))
    }

    fn witness<'a>(shown: impl IntoIterator<Item = &'a (u64, Fact)>) -> AuditLog {
        written(2, 0, shown.into_iter().cloned()).0
    }

    fn written(
        node: u8,
        process: u64,
        facts: impl Iterator<Item = (u64, Fact)>,
    ) -> (AuditLog, Vec<(u64, Fact)>) {
        let header = Header { process: format!("{process:016x}"), ..signing(node) };
        let (mut bytes, mut shown) = (Vec::new(), Vec::new());
        let mut writer = Writer::new(&mut bytes, &header, identity(node)).unwrap();
        for ((at, fact), seq) in facts.zip(0..) {
            writer.tell(&entry(&header, at, seq, fact)).unwrap();
            let (checkpoint, signature) = writer.flush().unwrap();
            let note = Note { checkpoint, signatures: vec![(header.node, signature)] };
            shown.push((at, Fact::Witnessed { peer: header.node, checkpoint: note.to_string() }));
        }
        drop(writer);
        (AuditLog::read(&bytes).unwrap().unwrap(), shown)
    }
}
