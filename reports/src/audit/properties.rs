//! Checks the audit logs against those properties that need only facts.

use zipnet_core::types::time::Time;
use zipnet_facts::Fact;
use zipnet_properties::{self as properties, Cluster, Fault, Property, Seen, Subject};

use super::check::{Check, Judgement};
use super::merge::{Event, Placed};

/// The audited properties, each with the part of it that the logs of servers and aggregators can show.
const CLAIMS: [(&str, &str); 11] = [
    ("complete-roster", "each server gives its partial"),
    ("participant-floor", "no round is below its floor"),
    ("round-numbers", "round numbers only rise"),
    ("keystream-once", "a server unblinds a round once"),
    ("chain", "a record links to the previous one"),
    ("agreement", "one record per round"),
    ("durability", "a restart loses no log entry"),
    ("one-leader", "one leader and one log per term"),
    ("disclaimers", "no disclaimer after a partial"),
    ("votes", "a server keeps its one vote"),
    ("manners", "no unexplained refusal or link"),
];

/// The names of the properties that only a simulation can check.
#[must_use]
pub fn need_simulation() -> Vec<&'static str> {
    let names = properties::all().into_iter().map(|property| property.name());
    names.filter(|name| CLAIMS.iter().all(|(known, _)| known != name)).collect()
}

/// Each property is checked up to its first violation.
pub(super) struct Properties {
    all: Vec<(Box<dyn Property>, &'static str, Option<Judgement>)>,
    subjects: Vec<Option<Subject>>,
    cluster: Cluster,
    begin: Option<i64>,
}

impl Properties {
    pub(super) fn new() -> Self {
        let claim = |name| CLAIMS.iter().find(|(known, _)| *known == name).map(|(_, claim)| *claim);
        let all =
            properties::all().into_iter().filter_map(|it| claim(it.name()).map(|claim| (it, claim, None)));
        Self { all: all.collect(), subjects: Vec::new(), cluster: Cluster::default(), begin: None }
    }

    pub(super) fn see(&mut self, placed: &Placed<'_>) {
        let Placed { time, node, header, ref event, .. } = *placed;
        if self.subjects.len() <= node {
            self.subjects.resize(node + 1, None);
        }
        let subject = self.subjects[node].get_or_insert_with(|| Subject {
            node,
            name: header.name(),
            peer: header.node,
            role: header.role,
            is_byzantine: false,
        });
        let since = u64::try_from(time.saturating_sub(*self.begin.get_or_insert(time))).unwrap_or_default();
        let lost;
        let (seen, at) = match event {
            Event::Told(entry) => (Seen::Fact(&entry.account.fact), Some(entry.at)),
            Event::Missing(count) => {
                lost = Fact::LinesLost { count: *count };
                (Seen::Fact(&lost), None)
            }
            Event::Replaced => (Seen::Fault(Fault::DiskLost), None),
            Event::Ended(Some(code)) => (Seen::Exited { code: *code }, None),
            Event::Ended(None) => (Seen::Killed, None),
        };
        let now = Time(since.saturating_mul(1_000));
        self.cluster.see(now, subject, seen);
        for (property, _, violation) in self.all.iter_mut().filter(|(.., violation)| violation.is_none()) {
            let broken = property.see(now, subject, seen, &self.cluster).err();
            *violation = broken.map(|detail| Judgement::Violated { detail, at });
        }
    }

    pub(super) fn forget(&mut self) {
        self.all.iter_mut().for_each(|(property, ..)| property.forget());
    }

    pub(super) fn checks(self) -> impl Iterator<Item = Check> {
        self.all.into_iter().map(|(property, claim, violation)| {
            Check::new(property.name(), claim, property.cases(), violation.unwrap_or(Judgement::Verified))
        })
    }
}
