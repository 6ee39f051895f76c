//! Compares each file with the checkpoints that its node has shown to other servers while it wrote it.
//!
//! A witness logs a checkpoint moments after it was made, so the last few of each file settle nearly all comparisons.
//! For the rest, the file is read once more at the end.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zipnet_core::crypto::tree::{Frontier, Tree};
use zipnet_core::signatures::checkpoint::{Note, Origin};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_facts::Fact;
use zipnet_reports_format::audit_log::{Entry, Header};

use super::check::Judgement;
use super::files::{Files, Summary};

/// How much of the end of a file may lack a witness, in microseconds: checkpoints are seconds apart, and the last ones
/// of a process reach no witness.
pub(super) const UNSEEN_MICROS_MAX: u64 = 60_000_000;

/// How many checkpoints of a file are remembered.
const RECENT: usize = 16;

/// The result of comparing the logs with their witnesses' checkpoints.
pub(super) struct Testimony {
    pub(super) judgement: Judgement,
    /// How many checkpoints were compared.
    pub(super) cases: u64,
    /// Copies of a file that differ from it.
    pub(super) altered: Vec<String>,
    /// What a witness has seen, and is not in the files.
    pub(super) missing: Vec<String>,
    /// Nodes of which witnesses have seen a log that is not here.
    pub(super) absent: BTreeSet<PeerId>,
    /// Nodes that have deleted their oldest files, as the others have.
    pub(super) pruned: Vec<String>,
    /// By node and the name of a witness: how many facts of the node that one vouches for.
    pub(super) vouched: BTreeMap<PeerId, BTreeMap<String, usize>>,
}

/// A checkpoint that a server has logged.
#[derive(Clone, Copy)]
struct Sighting<'f> {
    witness: &'f Header,
    /// By the clock of the witness.
    at: u64,
    tree: Tree,
}

/// A position in a file: the tree up to it, the number of facts, and the time of the last one.
type Mark = (Tree, (usize, u64));

/// What is known of a file, whether it is here or not.
#[derive(Default)]
struct Watched<'f> {
    file: Option<&'f Summary<'f>>,
    marks: VecDeque<Mark>,
    recent: VecDeque<Sighting<'f>>,
    /// The checkpoints that have not been compared yet, by tree size.
    open: BTreeMap<u64, Vec<Sighting<'f>>>,
    /// By witness: when it saw the file first, and the largest checkpoint that it saw.
    seen: BTreeMap<PeerId, (u64, Sighting<'f>)>,
    /// By witness: its largest checkpoint that fits the file, and where.
    confirmed: BTreeMap<PeerId, (Sighting<'f>, (usize, u64))>,
}

#[derive(Default)]
pub(super) struct Witnesses<'f> {
    watched: BTreeMap<Origin, Watched<'f>>,
    violation: Option<Judgement>,
    cases: u64,
}

impl<'f> Witnesses<'f> {
    pub(super) fn new(files: &'f Files<'_>) -> Self {
        let watched = files.all().filter_map(|file| {
            Some((file.header.origin()?, Watched { file: Some(file), ..Watched::default() }))
        });
        Self { watched: watched.collect(), ..Self::default() }
    }

    /// Notes that a file was read up to one of its own checkpoints.
    pub(super) fn reached(&mut self, file: &Summary<'_>, tree: Tree, place: (usize, u64)) {
        let Some(origin) = file.header.origin() else { return };
        let watched = self.watched.entry(origin).or_default();
        remember(&mut watched.marks, (tree, place));
        self.compare(origin, (tree, place));
    }

    /// Compares the checkpoint in a `witnessed` fact. Ignores other facts.
    pub(super) fn told(&mut self, witness: &'f Header, entry: &Entry) {
        let (Fact::Witnessed { peer, checkpoint }, Role::Server) = (&entry.account.fact, witness.role) else {
            return;
        };
        let is_genuine = |note: &Note| {
            matches!(note.checkpoint.origin, Origin::Audit { node, .. } if node == *peer && node != witness.node)
                && note.is_signed_by(peer)
        };
        let Some(Note { checkpoint, .. }) = checkpoint.parse().ok().filter(is_genuine) else {
            return self.violate(
                format!("{} has forged a checkpoint of {}", witness.name(), peer.short()),
                entry.at,
            );
        };
        let (sighting, size) =
            (Sighting { witness, at: entry.at, tree: checkpoint.tree }, checkpoint.tree.size);
        let watched = self.watched.entry(checkpoint.origin).or_default();
        let rival = watched
            .recent
            .iter()
            .find(|other| other.tree.size == size && other.tree != sighting.tree)
            .copied();
        remember(&mut watched.recent, sighting);
        let (_, largest) = watched.seen.entry(witness.node).or_insert((entry.at, sighting));
        if largest.tree.size <= size {
            *largest = sighting;
        }
        if watched.file.is_some_and(|file| size <= file.tree.size) {
            watched.open.entry(size).or_default().push(sighting);
        }
        let mark = watched.marks.iter().find(|(tree, _)| tree.size == size).copied();
        if let Some(rival) = rival {
            let (node, one, other) = (peer.short(), rival.witness.name(), witness.name());
            self.violate(
                format!("{node} has signed two versions of its log, for {one} and for {other}"),
                entry.at,
            );
        }
        mark.into_iter().for_each(|mark| self.compare(checkpoint.origin, mark));
    }

    /// Finishes the comparison after the last fact.
    pub(super) fn conclude(mut self, files: &Files<'_>) -> Testimony {
        let altered = files.all().flat_map(|file| self.read_again(file, &files.copies)).collect();
        let mut vouched: BTreeMap<PeerId, BTreeMap<String, usize>> = BTreeMap::new();
        let (mut unseen, mut short) = (BTreeSet::new(), BTreeMap::<String, u64>::new());
        for (file, watched) in self.watched.values().filter_map(|watched| Some((watched.file?, watched))) {
            for (Sighting { witness, .. }, (facts, _)) in watched.confirmed.values() {
                *vouched.entry(file.header.node).or_default().entry(witness.name()).or_default() += facts;
            }
            let covered =
                watched.confirmed.values().map(|(_, place)| *place).max().filter(|(facts, _)| *facts > 0);
            let lasts = file.between.1.saturating_sub(covered.map_or(file.between.0, |(_, at)| at));
            if lasts > UNSEEN_MICROS_MAX {
                unseen.insert(format!("the last {} s of {}", lasts / 1_000_000, file.header.file_name()));
            } else if covered.is_none() {
                // A node could forge many short processes in place of a long one.
                *short.entry(file.header.name()).or_default() += lasts;
            }
        }
        short.retain(|_, lasts| *lasts > UNSEEN_MICROS_MAX);
        unseen.extend(
            short.iter().map(|(node, lasts)| format!("{} s in short files of {node}", lasts / 1_000_000)),
        );
        unseen.extend(
            files.all().filter(|it| !vouched.contains_key(&it.header.node)).map(|it| it.header.name()),
        );
        let judgement = match self.violation.take() {
            Some(violation) => violation,
            None if unseen.is_empty() => Judgement::Verified,
            None => Judgement::CannotTell {
                why: format!("no other log vouches for {}", Vec::from_iter(unseen).join("; ")),
            },
        };
        let (missing, absent, pruned) = Default::default();
        let mut testimony =
            Testimony { judgement, cases: self.cases, altered, missing, absent, pruned, vouched };
        self.miss(files, &mut testimony);
        testimony
    }

    /// Compares the checkpoints that are still open, and the copies of the file. Returns the copies that differ.
    fn read_again(&mut self, file: &Summary<'_>, copies: &[Summary<'_>]) -> Vec<String> {
        let Some(origin) = file.header.origin() else { return Vec::new() };
        let mut copies: Vec<_> = copies.iter().filter(|copy| copy.header.origin() == Some(origin)).collect();
        copies.retain(|copy| copy.tree != file.tree);
        let is_needed = !copies.is_empty() || !self.watched[&origin].open.is_empty();
        let (mut frontier, mut size, mut place) = (Frontier::default(), 0, (0, 0));
        let mut reader = is_needed.then(|| file.input.open().ok()).flatten();
        while let Some(lines) = reader.as_mut().and_then(|reader| reader.signed().ok()?) {
            for line in lines {
                frontier.push(line.leaf);
                size += 1;
                place = line.entry.map_or(place, |entry| (place.0 + 1, entry.at));
                copies.retain(|copy| copy.tree.size != size || copy.tree != frontier.tree());
                if self.watched[&origin].open.contains_key(&size) {
                    self.compare(origin, (frontier.tree(), place));
                }
            }
        }
        let (path, name) = (file.input.name(), file.header.file_name());
        copies
            .iter()
            .map(|copy| format!("{path} and {} are two versions of {name}", copy.input.name()))
            .collect()
    }

    fn compare(&mut self, origin: Origin, (tree, place): Mark) {
        let Some(watched) = self.watched.get_mut(&origin) else { return };
        let (Some(file), Some(sightings)) = (watched.file, watched.open.remove(&tree.size)) else { return };
        self.cases += sightings.len() as u64;
        for sighting in sightings.iter().filter(|sighting| sighting.tree == tree) {
            let largest = watched.confirmed.entry(sighting.witness.node).or_insert((*sighting, place));
            if largest.0.tree.size < tree.size {
                *largest = (*sighting, place);
            }
        }
        if let Some(other) = sightings.iter().find(|sighting| sighting.tree != tree) {
            let (file, witness, size) = (file.header.file_name(), other.witness.name(), tree.size);
            let detail = format!(
                "{file} was rewritten: {witness} has that node's signature over a different version of \
                 lines 1 to {size}"
            );
            self.violate(detail, other.at);
        }
    }

    fn violate(&mut self, detail: String, at: u64) {
        self.violation.get_or_insert(Judgement::Violated { detail, at: Some(at) });
    }

    /// Finds what witnesses have seen and is not in the files.
    fn miss(&self, files: &Files<'_>, testimony: &mut Testimony) {
        let mut oldest: BTreeMap<PeerId, &Summary<'_>> = BTreeMap::new();
        for file in files.all() {
            oldest.entry(file.header.node).or_insert(file);
        }
        // By witness and node, and by the witness's clock: when it first saw a file that is here, and when the files
        // claim to begin.
        let mut first: BTreeMap<(PeerId, PeerId), (u64, Origin)> = BTreeMap::new();
        let mut claimed: BTreeMap<(PeerId, PeerId), u64> = BTreeMap::new();
        for (origin, watched) in &self.watched {
            let Some(node) = watched.file.map(|file| file.header.node) else { continue };
            for (witness, (at, _)) in &watched.seen {
                let earliest = first.entry((*witness, node)).or_insert((*at, *origin));
                *earliest = (*at, *origin).min(*earliest);
            }
            for (witness, (seen, (_, at))) in &watched.confirmed {
                let since = seen.at.saturating_sub(at.saturating_sub(oldest[&node].between.0));
                claimed.entry((*witness, node)).and_modify(|it| *it = since.min(*it)).or_insert(since);
            }
        }
        let mut lacking = Vec::new();
        for (origin, watched) in &self.watched {
            let Origin::Audit { node, process, file } = *origin else { continue };
            let Some(oldest) = oldest.get(&node) else {
                testimony.absent.insert(node);
                continue;
            };
            let have = watched.file.map_or(0, |file| file.tree.size);
            let name =
                Header { process: format!("{process:016x}"), file, ..oldest.header.clone() }.file_name();
            for (witness, (_, seen)) in watched.seen.iter().filter(|(_, (_, seen))| have < seen.tree.size) {
                // The witness's clock decides which files are old, because their node could claim any time.
                let is_old = first
                    .get(&(*witness, node))
                    .is_some_and(|(at, origin)| seen.at < *at && Some(*origin) == oldest.header.origin())
                    && claimed
                        .get(&(*witness, node))
                        .is_none_or(|it| seen.at <= it.saturating_add(UNSEEN_MICROS_MAX));
                let (by, size) = (seen.witness.name(), seen.tree.size);
                let text = format!("{by} has seen {size} lines of {name}, but only {have} are here");
                lacking.push((*origin, node, *witness, is_old, text));
            }
        }
        // Nodes delete old files, but that is no excuse if the witness still has all of its own.
        let mut pruned: BTreeSet<_> = lacking.iter().filter(|it| it.3).map(|(_, node, ..)| *node).collect();
        testimony.pruned.extend(pruned.iter().map(|node| oldest[node].header.name()));
        pruned.extend(oldest.values().filter(|file| file.header.file > 0).map(|file| file.header.node));
        lacking.retain(|(_, _, witness, is_old, _)| !is_old || !pruned.contains(witness));
        lacking.dedup_by_key(|(origin, ..)| *origin);
        testimony.missing.extend(lacking.into_iter().map(|(.., text)| text));
    }
}

fn remember<T>(recent: &mut VecDeque<T>, item: T) {
    if recent.len() == RECENT {
        recent.pop_front();
    }
    recent.push_back(item);
}

#[cfg(test)]
mod tests;
