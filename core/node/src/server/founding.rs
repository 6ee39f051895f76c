//! How the servers of a committee found a new log after setting the old one aside, regardless of their bootstrap
//! settings.
//!
//! A change of the committee secret, the parameters or the state machine creates another group, so every server sets
//! its log aside and none has a log of the new group. The voters of the old log, the *former voters*, found the new one
//! together. A former voter proceeds once it reaches a majority of them, directly or through another former voter, and
//! no linked server has a log of this group. It then writes the same first entry as all the others, a membership of all
//! former voters, and stands for election.
//!
//! No timing, partition or crash can produce two logs: the first entries are identical, votes are durable, and a leader
//! needs a majority of the former voters. The entries are identical because each founder's store id is derived from the
//! whole voter set of its old log ([`Former::store_of`]). A server that knew another set, or has another disk, is
//! therefore not among the founders. Two majorities cannot have known different sets, because the old log changes one
//! voter at a time, with a majority's agreement. Peers' claims only affect whether a server starts; they cannot make it
//! start a log that no majority agrees to.
//!
//! A former voter grants no vote before it has written its own first entry. A server that has voted cannot write that
//! entry, so if the candidates then disappeared for good, no server could found the log.
//!
//! A server whose state folder lists no former voters founds a log only if its operator requests it: with
//! `ZIPNET_NEW_LOG`, or with an empty folder and either `ZIPNET_FOUNDER` or no `ZIPNET_BOOTSTRAP`.

use core::fmt::Write as _;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::digest::{Context, Fields};
use zipnet_core::types::id::{GroupId, PeerId, RaftId, StoreId};
use zipnet_link::committee::founding::{Step, is_majority_lost};
use zipnet_link::config::parse_peer;

use crate::server::members::majority;

/// The file in the state folder that lists the former voters.
pub const FILE: &str = "former-voters";

/// The line that records [`Former::taken`].
const TAKEN: &str = "taken";

/// The line that marks a migration, and the prefixes of the lines that follow it.
const MIGRATED: &str = "migrated";
const AGGREGATOR: &str = "aggregator ";
const RETIRED: &str = "retired ";

/// How long a server is without a log before it warns about what it is waiting for.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// The founding record: the voters of the log that was set aside.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Former {
    /// The group whose log they will found.
    pub group: GroupId,
    /// The former voters, with their store ids in the old log.
    pub voters: BTreeSet<RaftId>,
    /// Whether this server has used its founder's store id. If it then loses its votes and entries, it must not use
    /// that id again.
    pub taken: bool,
    /// Set if the old log was [migrated](crate::server::migration).
    pub inherited: Option<Inherited>,
}

/// What a new log takes over from a migrated one, besides the voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inherited {
    /// The retired servers. All founders agree on them, and the first snapshot lists them.
    pub retired: BTreeSet<PeerId>,
    /// The aggregator. Founders need not agree on it: it has to be approved by a majority again.
    pub aggregator: Option<PeerId>,
}

impl Former {
    /// The store id that a former voter uses in the new group; `None` if `peer` was not a voter.
    ///
    /// The id depends on the group and on the whole voter set, so a vote cast under it cannot count among other
    /// founders.
    #[must_use]
    pub fn store_of(&self, peer: &PeerId) -> Option<StoreId> {
        self.founders().into_iter().find(|founder| founder.peer == *peer).map(|founder| founder.store)
    }

    /// The voters of the new log.
    #[must_use]
    pub fn founders(&self) -> BTreeSet<RaftId> {
        let store = |id: &RaftId| {
            let mut fields = Fields::new(Context::FounderStore);
            fields.bytes(&self.group.0).u64(self.voters.len() as u64);
            for voter in &self.voters {
                fields.bytes(&voter.peer.0).u64(voter.store.0);
            }
            fields.bytes(&id.peer.0).u64(id.store.0);
            if let Some(Inherited { retired, .. }) = &self.inherited {
                fields.count(retired.len());
                for server in retired {
                    fields.bytes(&server.0);
                }
            }
            let digest = fields.digest();
            u64::from_le_bytes(*digest.0.first_chunk().expect("a digest has 32 bytes"))
        };
        let founders: BTreeSet<RaftId> =
            self.voters.iter().map(|id| RaftId { peer: id.peer, store: StoreId(store(id)) }).collect();
        assert_eq!(founders.len(), self.voters.len(), "two former voters map to the same Raft id");
        founders
    }

    /// Formats the record for [`FILE`]: the group, the `taken` flag, the inherited state, then one voter per line.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = format!("group {}\n", self.group);
        if self.taken {
            text.push_str(TAKEN);
            text.push('\n');
        }
        if let Some(Inherited { retired, aggregator }) = &self.inherited {
            text.extend([MIGRATED, "\n"]);
            text.extend(aggregator.map(|peer| format!("{AGGREGATOR}{peer}\n")));
            text.extend(retired.iter().map(|peer| format!("{RETIRED}{peer}\n")));
        }
        for RaftId { peer, store } in &self.voters {
            writeln!(text, "{peer} {}", store.0).expect("writing to a string does not fail");
        }
        text
    }

    /// Parses the contents of [`FILE`]; `None` if they are malformed.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        let mut lines = text.lines().peekable();
        let group = GroupId(parse_peer(lines.next()?.strip_prefix("group ")?)?.0);
        let taken = lines.next_if_eq(&TAKEN).is_some();
        let mut inherited = lines.next_if_eq(&MIGRATED).map(|_| Inherited::default());
        if let Some(inherited) = &mut inherited {
            let mut next = |prefix| lines.next_if(|line| line.starts_with(prefix))?.strip_prefix(prefix);
            if let Some(peer) = next(AGGREGATOR) {
                inherited.aggregator = Some(parse_peer(peer)?);
            }
            while let Some(peer) = next(RETIRED) {
                inherited.retired.insert(parse_peer(peer)?);
            }
        }
        let voter = |line: &str| {
            let (peer, store) = line.split_once(' ')?;
            Some(RaftId { peer: parse_peer(peer)?, store: StoreId(store.parse().ok()?) })
        };
        Some(Self { group, voters: lines.map(voter).collect::<Option<_>>()?, taken, inherited })
    }
}

/// The input of [`step`]: what a server without a log knows about itself and its peers.
#[derive(Clone, Debug, Default)]
pub struct Sight {
    /// This server.
    pub me: RaftId,
    /// The voters of the log that it would found. Empty unless its founding record includes it.
    pub founders: BTreeSet<RaftId>,
    /// The linked servers, and whether each has a log of this group other than the one that the founders would start.
    pub linked: BTreeMap<RaftId, bool>,
    /// The servers that each linked server claims to reach.
    pub reach: BTreeMap<PeerId, BTreeSet<PeerId>>,
    /// The voters that each linked server reports for its own log.
    pub named: BTreeMap<PeerId, BTreeSet<RaftId>>,
    /// Whether it has already voted, which prevents it from writing a first entry.
    pub voted: bool,
}

/// Decides the next step of a server without a log, by the rules in the module documentation.
#[must_use]
pub fn step(sight: &Sight) -> Step {
    if let Some((id, _)) = sight.linked.iter().find(|(_, has_log)| **has_log) {
        let present: Vec<_> = sight.linked.keys().chain([&sight.me]).collect();
        let is_lost =
            |voter: &&RaftId| present.iter().any(|id| id.peer == voter.peer && id.store != voter.store);
        let voters = sight.named.get(&id.peer);
        let is_hopeless =
            voters.is_some_and(|all| is_majority_lost(all.len(), all.iter().filter(is_lost).count()));
        return if is_hopeless { Step::MajorityLost(id.peer) } else { Step::Follow(id.peer) };
    }
    if !sight.founders.contains(&sight.me) {
        return Step::Ask;
    }
    let is_here = |id: &&RaftId| **id == sight.me || sight.linked.contains_key(*id);
    let (here, away): (Vec<&RaftId>, Vec<&RaftId>) = sight.founders.iter().partition(is_here);
    let needed = majority(sight.founders.len());
    // A founder that connects the others can be elected only if they have written the first entry too.
    let joins = |one: &RaftId| {
        let reached = sight.reach.get(&one.peer);
        let joined = |id: &&RaftId| *id == one || reached.is_some_and(|reached| reached.contains(&id.peer));
        sight.founders.iter().filter(joined).count() >= needed
    };
    if here.len() < needed && !here.iter().any(|id| joins(id)) {
        return Step::Wait { needed, missing: away.into_iter().map(|id| id.peer).collect() };
    }
    if sight.voted { Step::Chose } else { Step::Found }
}

#[cfg(test)]
mod tests {
    use zipnet_link::committee::founding::explain;

    use super::*;
    use crate::sample::{peer, raft};

    fn former(group: u8, voters: &[RaftId]) -> Former {
        Former {
            group: GroupId([group; 32]),
            voters: voters.iter().copied().collect(),
            taken: false,
            inherited: None,
        }
    }

    #[test]
    fn what_was_noted_is_read_and_nothing_else() {
        let taken = Former { taken: true, ..former(7, &[raft(1, 10)]) };
        for noted in [former(7, &[raft(1, 10), raft(2, u64::MAX)]), former(8, &[]), taken] {
            assert_eq!(Former::from_text(&noted.text()), Some(noted));
        }
        let text = former(7, &[raft(1, 10)]).text();
        let lower = |text: &str| text.replacen("0101", "+1+1", 1);
        for bad in [
            "",
            "group 07\n",
            &text[1..],
            &text.replace(" 10", ""),
            &text.replace("10\n", "x\n"),
            &lower(&text),
        ] {
            assert_eq!(Former::from_text(bad), None, "{bad}");
        }
    }

    #[test]
    fn all_who_knew_the_same_voters_name_the_same_founders_and_nobody_else_does() {
        let voters = [raft(1, 10), raft(2, 20), raft(3, 30)];
        let founders = former(7, &voters).founders();
        let peers: Vec<_> = founders.iter().map(|id| id.peer).collect();
        assert_eq!(peers, voters.map(|id| id.peer));
        // Another group, an added or removed voter, or another disk each yield a disjoint set of founders.
        let others = [
            former(8, &voters),
            former(7, &[raft(1, 10), raft(2, 20), raft(3, 30), raft(4, 40)]),
            former(7, &voters[..2]),
            former(7, &[raft(1, 10), raft(2, 20), raft(3, 31)]),
            former(7, &founders.iter().copied().collect::<Vec<_>>()),
        ];
        for other in others {
            assert!(other.founders().is_disjoint(&founders), "{other:?}");
        }
        assert_eq!(former(7, &voters).store_of(&peer(4)), None);
    }

    #[test]
    fn founders_of_a_migrated_log_agree_on_the_retired_servers() {
        let migrated = |retired: &[u8], aggregator: Option<u8>| {
            let retired = retired.iter().copied().map(peer).collect();
            let inherited = Inherited { retired, aggregator: aggregator.map(peer) };
            Former { inherited: Some(inherited), ..former(7, &[raft(1, 10), raft(2, 20)]) }
        };
        for noted in [migrated(&[], None), Former { taken: true, ..migrated(&[4, 5], Some(9)) }] {
            assert_eq!(Former::from_text(&noted.text()), Some(noted));
        }
        assert_eq!(Former::from_text(&migrated(&[4], None).text().replace("retired 04", "retired ")), None);

        let founders = migrated(&[4], Some(9)).founders();
        assert_eq!(migrated(&[4], Some(8)).founders(), founders);
        for other in [migrated(&[], Some(9)), migrated(&[5], Some(9)), migrated(&[4, 5], Some(9))] {
            assert!(other.founders().is_disjoint(&founders), "{other:?}");
        }
        let rotated = Former { inherited: None, ..migrated(&[], None) };
        assert!(rotated.founders().is_disjoint(&migrated(&[], None).founders()));
    }

    #[test]
    fn a_log_is_founded_by_a_majority_that_reaches_no_other_log() {
        let founders: BTreeSet<_> = (1..=5).map(|number| raft(number, 1)).collect();
        let sight = |linked: &[(RaftId, bool)]| Sight {
            me: raft(3, 1),
            founders: founders.clone(),
            linked: linked.iter().copied().collect(),
            ..Sight::default()
        };
        let (first, second, strange) = ((raft(1, 1), false), (raft(2, 1), false), (raft(9, 1), false));
        let missing = |numbers: &[u8]| numbers.iter().copied().map(peer).collect();
        let table: [(&[_], Step); 7] = [
            (&[], Step::Wait { needed: 3, missing: missing(&[1, 2, 4, 5]) }),
            (&[first, strange], Step::Wait { needed: 3, missing: missing(&[2, 4, 5]) }),
            (&[first, second], Step::Found),
            // A server with another disk is not a founder.
            (&[first, (raft(2, 2), false)], Step::Wait { needed: 3, missing: missing(&[2, 4, 5]) }),
            (&[first, (raft(2, 1), true)], Step::Follow(peer(2))),
            (&[first, second, (raft(9, 1), true)], Step::Follow(peer(9))),
            (&[first, second, strange], Step::Found),
        ];
        for (linked, expected) in table {
            assert_eq!(step(&sight(linked)), expected, "{linked:?}");
        }
        // It suffices that one linked founder reaches a majority.
        let reached = |by: u8, numbers: &[u8]| {
            let peers = numbers.iter().copied().map(peer).collect();
            Sight { reach: [(peer(by), peers)].into(), ..sight(&[first, strange]) }
        };
        assert_eq!(step(&reached(1, &[3, 4])), Step::Found);
        assert_eq!(step(&reached(1, &[3, 1, 9])), Step::Wait { needed: 3, missing: missing(&[2, 4, 5]) });
        assert_eq!(
            step(&reached(9, &[1, 2, 3, 4, 5])),
            Step::Wait { needed: 3, missing: missing(&[2, 4, 5]) }
        );
        let stranger = Sight { me: raft(3, 2), ..sight(&[first, second]) };
        assert_eq!(step(&stranger), Step::Ask, "it is none of them with this disk");
        assert_eq!(step(&Sight { founders: BTreeSet::new(), ..sight(&[first, second]) }), Step::Ask);
        // This server and another one are back with new disks.
        let survivor = |voters: &[RaftId]| Sight {
            me: raft(3, 2),
            named: [(peer(1), voters.iter().copied().collect())].into(),
            ..sight(&[(raft(1, 1), true), (raft(2, 2), false)])
        };
        let five: Vec<_> = founders.iter().copied().collect();
        assert_eq!(step(&survivor(&five[..3])), Step::MajorityLost(peer(1)));
        assert_eq!(step(&survivor(&five)), Step::Follow(peer(1)));
        let alone = Sight { founders: [raft(3, 1)].into(), ..sight(&[]) };
        assert_eq!(step(&alone), Step::Found);
        assert_eq!(step(&Sight { voted: true, ..alone }), Step::Chose);
    }

    #[test]
    fn whoever_waits_in_vain_reads_what_decides() {
        let waits = explain(&Step::Wait { needed: 2, missing: vec![peer(2)] }).expect("it waits");
        assert!(waits.contains("0202020202") && waits.contains("ZIPNET_NEW_LOG=true"), "{waits}");
        assert!(explain(&Step::Ask).expect("it waits").contains("ZIPNET_NEW_LOG=true"));
        assert!(explain(&Step::Chose).expect("it waits").contains("ZIPNET_NEW_LOG=true"));
        let follows = explain(&Step::Follow(peer(2))).expect("it waits");
        assert!(follows.contains("0202020202") && follows.contains("ZIPNET_ALLOWED_SERVERS"), "{follows}");
        assert_eq!(explain(&Step::Found), None);
    }
}
