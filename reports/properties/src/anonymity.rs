//! The `anonymity` property: a coalition of all servers but one learns only sums over whole anonymity sets.
//!
//! A violation reveals a way to isolate a client's message, such as a missing or reused pad, a second partial under one
//! header, or a message that is sealed again although its first round can be read.
//!
//! The module `authors` compares the size of each anonymity set with the promise.

mod algebra;
mod authors;
mod counting;
mod senders;
mod series;

#[cfg(test)]
mod tests;

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use litemap::LiteMap;
use zipnet_core::checks::{Mixed, Mixture};
use zipnet_core::machine::RequestId;
use zipnet_core::types::id::{Digest, PeerId, Role, Round};
use zipnet_core::types::time::Time;
use zipnet_facts::Fact;

use self::algebra::{Sum, eliminate, is_sum_of};
use self::authors::Promises;
pub(crate) use self::authors::allowed_absences;
use self::senders::{Sender, Senders};
use self::series::Writer;
use crate::cluster::Cluster;
use crate::observation::{Internal, Seen, Subject};
use crate::property::Property;

/// How many headers are kept. An older one is checked a last time and dropped.
const HEADERS_MAX: usize = 64;

/// Identifies a pad by its first bytes, wherever it is used.
type Pad = [u8; Mixed::HEAD];

/// The sequence number of a header, in order of first appearance.
type Place = u64;

/// Checks anonymity by linear algebra over the bytes that keyrings mix.
///
/// The adversary controls all servers of a roster but one, the aggregator, the network and every Byzantine client. It
/// knows every pad except those between the remaining server and honest clients, and it sees each envelope and partial
/// as it is made. Every pad-free sum of vectors that it can compute must consist of whole anonymity sets. The anonymity
/// set of a header is the honest clients whose pads are in that server's first partial. The check is repeated with each
/// honest server as the remaining one.
///
/// Sums do not capture intersection attacks: an adversary that can read two rounds with the same message can intersect
/// their participants. So a vector whose message was sealed again under another header must not be in any known sum.
///
/// The rounds of a series can be intersected too. So an honest server of the first roster must hide every repeat, and
/// unblind it over the same anonymity set. A message may then be in several vectors of its series. The module `series`
/// checks each client's part.
///
/// The check is independent of the protocol's floors, promises and registries. It uses rounds and rosters only to learn
/// which nodes take part and when to check.
#[derive(Debug, Default)]
pub struct Anonymity {
    next: Place,
    headers: LiteMap<Place, Trace>,
    places: LiteMap<Digest, Place>,
    /// The headers under which each pad was used.
    uses: BTreeSet<(Pad, Place)>,
    /// For each header, the others with which it shares a pad.
    links: BTreeMap<Place, BTreeSet<Place>>,
    /// The headers that have gained an envelope or partial since they were last checked.
    unjudged: BTreeSet<Place>,
    /// [`Cluster::once_byzantine`], as of the last observation.
    byzantine: BTreeSet<PeerId>,
    names: LiteMap<PeerId, String>,
    /// By client and request: the series in which it was sealed last, and the headers. A deadline reports an outcome
    /// during a series, so these need not include the first one.
    sealed: BTreeMap<(PeerId, RequestId), (Digest, Vec<Digest>)>,
    /// By node, because two machines may have one identity.
    writers: LiteMap<usize, Writer>,
    senders: Senders,
    promises: Promises,
    counting: counting::Counting,
    /// How many finalized rounds had an anonymity set of each size. A round counts with the smallest set of any honest
    /// server in its roster.
    crowds: BTreeMap<u64, u64>,
}

/// The envelopes and partials made under one header.
#[derive(Debug)]
struct Trace {
    digest: Digest,
    round: Round,
    /// For a repeat: the first header of its series.
    first: Option<Digest>,
    roster: Vec<PeerId>,
    envelopes: Vec<Envelope>,
    partials: Vec<Partial>,
    /// Clients whose message under this header was sealed again under another one.
    again: BTreeSet<PeerId>,
    /// Whether a node has reported the round as finalized or abandoned.
    ended: bool,
    /// Whether its anonymity set was counted in `crowds`.
    counted: bool,
}

#[derive(Debug)]
struct Envelope {
    client: PeerId,
    /// A hash that distinguishes the vectors of one client under one header.
    body: [u8; 32],
    pads: Vec<(PeerId, Pad)>,
    sender: Sender,
}

#[derive(Debug)]
struct Partial {
    server: PeerId,
    aggregate: Digest,
    pads: Vec<(PeerId, Pad)>,
}

/// The unknown that stands for a client's plaintext vector under a header.
#[derive(Clone, Copy, Debug)]
struct Vector {
    client: PeerId,
    place: Place,
}

/// The equations that one coalition can set up for a group of headers that share pads.
#[derive(Debug)]
struct Equations {
    /// Each is a sum of pads and vectors, plus one unknown that marks its source.
    sums: Vec<Sum>,
    /// The envelope or partial from which each sum comes.
    sources: Vec<(Source, Place)>,
    vectors: Vec<Vector>,
    pads: Range<usize>,
    /// The range of unknowns that stand for vectors.
    open: Range<usize>,
    /// For each header, the sum over its whole anonymity set.
    crowds: Vec<Sum>,
}

#[derive(Clone, Copy, Debug)]
enum Source {
    /// The envelope of a client.
    Envelope(PeerId),
    /// A server's partial for an aggregate.
    Partial(PeerId, Digest),
}

impl Property for Anonymity {
    fn name(&self) -> &'static str {
        "anonymity"
    }

    fn see(&mut self, _: Time, subject: &Subject, seen: Seen<'_>, cluster: &Cluster) -> Result<(), String> {
        if self.byzantine.len() < cluster.once_byzantine().len() {
            self.byzantine.clone_from(cluster.once_byzantine());
            // From here on the adversary knows this node's pads, so every header is checked again.
            self.unjudged.extend(self.headers.keys());
        }
        if seen.begins() {
            self.names.insert(subject.peer, subject.name.clone());
        }
        if seen.begins() || seen.is_gap() {
            // Request ids start over in each process.
            self.sealed.retain(|(client, _), _| *client != subject.peer);
        }
        match subject.role {
            Role::Client => self.senders.see(subject.node, seen),
            Role::Server => {
                self.counting.see(subject.peer, seen).map_err(|what| format!("{} {what}", subject.name))?;
                self.promises.see(subject.peer, seen, || self.counting.newcomers(&subject.peer));
            }
            Role::Aggregator => {}
        }
        if subject.role == Role::Client && !self.byzantine.contains(&subject.peer) {
            let writer = self.writers.entry(subject.node).or_default();
            writer.see(seen).map_err(|what| format!("{} {what}", subject.name))?;
        }
        match seen {
            Seen::Internal(Internal::Mixed(mixed)) => self.mixed(subject, mixed),
            Seen::Internal(Internal::Sealed { request, header }) => {
                self.sealed(subject.peer, request, header)
            }
            _ => seen.fact().map_or(Ok(()), |fact| self.told(subject, fact)),
        }
    }

    fn follows_steps(&self) -> bool {
        true
    }

    fn cases(&self) -> u64 {
        self.crowds.values().sum()
    }

    fn cannot_tell(&self, _: &Cluster) -> Option<&'static str> {
        (self.next == 0).then_some("the contents of envelopes and partials are not visible")
    }

    fn anonymity_sets(&self) -> Option<&BTreeMap<u64, u64>> {
        Some(&self.crowds)
    }
}

impl Anonymity {
    fn mixed(&mut self, subject: &Subject, mixed: &Mixed<'_>) -> Result<(), String> {
        let place = self.place(mixed)?;
        for (_, pad) in mixed.pads {
            self.uses.insert((*pad, place));
            for (_, other) in self.uses.range((*pad, Place::MIN)..=(*pad, Place::MAX)) {
                if *other != place {
                    self.links.entry(place).or_default().insert(*other);
                    self.links.entry(*other).or_default().insert(place);
                }
            }
        }
        self.unjudged.insert(place);
        let trace = self.headers.get_mut(&place).expect("a header has its place as long as it is remembered");
        let pads = mixed.pads.to_vec();
        match mixed.what {
            Mixture::Envelope { payload } => {
                let sender = self.senders.sealed(subject.node, mixed.header, payload.is_some());
                let body = *blake3::hash(mixed.body).as_bytes();
                trace.envelopes.push(Envelope { client: subject.peer, body, pads, sender });
                Ok(())
            }
            Mixture::Partial { aggregate } => {
                trace.partials.push(Partial { server: subject.peer, aggregate, pads });
                self.unmasked(&subject.peer, place, mixed)
            }
        }
    }

    /// Checks a round for which a server has made a partial.
    fn unmasked(&mut self, server: &PeerId, place: Place, mixed: &Mixed<'_>) -> Result<(), String> {
        let (trace, participants) =
            (&self.headers[&place], BTreeSet::from_iter(mixed.pads.iter().map(|it| it.0)));
        if self.byzantine.contains(server) {
            Ok(())
        } else {
            self.judge_authors(server, trace, &participants)
        }
    }

    /// Returns the place of a header, adding it if needed. The oldest header is checked before it is evicted.
    fn place(&mut self, mixed: &Mixed<'_>) -> Result<Place, String> {
        if let Some(place) = self.places.get(&mixed.digest) {
            return Ok(*place);
        }
        if self.headers.len() == HEADERS_MAX
            && let Some(oldest) = self.headers.keys().next().copied()
        {
            if self.unjudged.contains(&oldest) {
                self.judge(oldest)?;
            }
            self.forget(oldest);
        }
        let place = self.next;
        self.next += 1;
        self.places.insert(mixed.digest, place);
        self.headers.insert(
            place,
            Trace {
                digest: mixed.digest,
                round: mixed.header.round,
                first: mixed.header.repeat.map(|repeat| repeat.first),
                roster: mixed.header.servers.iter().map(|server| server.peer).collect(),
                envelopes: Vec::new(),
                partials: Vec::new(),
                again: BTreeSet::new(),
                ended: false,
                counted: false,
            },
        );
        Ok(place)
    }

    fn forget(&mut self, place: Place) {
        let Some(trace) = self.headers.remove(&place) else { return };
        self.places.remove(&trace.digest);
        self.unjudged.remove(&place);
        for (_, pad) in trace.pads() {
            self.uses.remove(&(*pad, place));
        }
        for other in self.links.remove(&place).unwrap_or_default() {
            if let Some(links) = self.links.get_mut(&other) {
                links.remove(&place);
            }
        }
    }

    fn told(&mut self, subject: &Subject, fact: &Fact) -> Result<(), String> {
        match fact {
            Fact::RoundFinalized { end } | Fact::RoundApplied { end } => self.ended(&end.header, true),
            Fact::RoundAbandoned { header, .. } => self.ended(header, false),
            Fact::Published { request, .. } => {
                self.sealed.remove(&(subject.peer, *request));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Checks the header of a round that has ended, and any earlier header that has received late vectors.
    fn ended(&mut self, header: &Digest, finalized: bool) -> Result<(), String> {
        let Some(place) = self.places.get(header).copied() else { return Ok(()) };
        let Some(trace) = self.headers.get_mut(&place) else { return Ok(()) };
        trace.ended = true;
        if finalized && !trace.counted {
            trace.counted = true;
            self.count(place);
        }
        let due = self.unjudged.iter().copied().filter(|due| self.headers[due].ended);
        for place in due.collect::<Vec<_>>() {
            self.judge(place)?;
        }
        Ok(())
    }

    /// Notes that a client has sealed a request, and checks any earlier series that held the same request.
    fn sealed(&mut self, client: PeerId, request: RequestId, header: Digest) -> Result<(), String> {
        let series = self.trace(&header).and_then(|trace| trace.first).unwrap_or(header);
        let (last, headers) = self.sealed.entry((client, request)).or_default();
        let before =
            if core::mem::replace(last, series) == series { Vec::new() } else { core::mem::take(headers) };
        headers.push(header);
        if self.byzantine.contains(&client) {
            return Ok(());
        }
        for before in before {
            let Some(place) = self.places.get(&before).copied() else { continue };
            if let Some(trace) = self.headers.get_mut(&place) {
                trace.again.insert(client);
            }
            self.judge(place)?;
        }
        Ok(())
    }

    fn trace(&self, header: &Digest) -> Option<&Trace> {
        self.headers.get(self.places.get(header)?)
    }

    /// The first round of a repeat's series, if it is remembered.
    fn first_of(&self, trace: &Trace) -> Option<&Trace> {
        self.trace(trace.first.as_ref()?)
    }

    fn count(&mut self, place: Place) {
        let trace = &self.headers[&place];
        let honest = trace.roster.iter().filter(|server| !self.byzantine.contains(server));
        let crowds = honest.filter_map(|server| self.crowd(trace, server).map(|crowd| crowd.len()));
        if let Some(least) = crowds.min().and_then(|least| u64::try_from(least).ok()) {
            *self.crowds.entry(least).or_default() += 1;
        }
    }

    /// The anonymity set: the honest clients whose pads are in a server's first partial, even if those pads cancel.
    fn crowd(&self, trace: &Trace, server: &PeerId) -> Option<BTreeSet<PeerId>> {
        let first = trace.partials.iter().find(|partial| partial.server == *server)?;
        let clients = first.pads.iter().map(|(client, _)| *client);
        Some(clients.filter(|client| !self.byzantine.contains(client)).collect())
    }

    /// Checks a header together with all headers that are connected to it by shared pads.
    fn judge(&mut self, place: Place) -> Result<(), String> {
        let mut together = BTreeSet::from([place]);
        let mut ahead = vec![place];
        while let Some(next) = ahead.pop() {
            ahead
                .extend(self.links.get(&next).into_iter().flatten().filter(|other| together.insert(**other)));
        }
        for place in &together {
            self.unjudged.remove(place);
        }
        let traces = together.iter().map(|place| &self.headers[place]);
        // A server that is missing from a repeat's roster does not hide its envelopes.
        let traces = traces.flat_map(|trace| [trace].into_iter().chain(self.first_of(trace)));
        let rosters = traces.flat_map(|trace| &trace.roster);
        let honest: BTreeSet<&PeerId> = rosters.filter(|server| !self.byzantine.contains(server)).collect();
        honest.into_iter().try_for_each(|server| self.judge_against(server, &together))
    }

    /// Checks what an adversary with all servers except `server` can learn.
    fn judge_against(&self, server: &PeerId, together: &BTreeSet<Place>) -> Result<(), String> {
        let equations = self.equations(server, together);
        let known = eliminate(equations.sums.clone(), equations.pads.clone(), equations.open.clone());
        let small = known.iter().filter(|sum| !is_sum_of(sum, &equations.crowds, equations.open.clone()));
        if let Some(sum) = small.min_by_key(|sum| sum.within(equations.open.clone()).count()) {
            return Err(format!(
                "an adversary with all servers except {} learns {}, which is not the sum over a whole \
                 anonymity set: it is {}",
                self.called(server),
                self.shown_vectors(&equations, sum),
                self.shown_sources(&equations, sum),
            ));
        }
        for sum in &known {
            let vectors = sum.within(equations.open.clone()).map(|at| equations.vector(at));
            let again = |vector: &Vector| self.headers[&vector.place].again.contains(&vector.client);
            if let Some(vector) = vectors.into_iter().find(again) {
                return Err(format!(
                    "{} has sealed its message of {} again, and an adversary with all servers except {} \
                     learns {}: it is {}",
                    self.called(&vector.client),
                    self.headers[&vector.place].round,
                    self.called(server),
                    self.shown_vectors(&equations, sum),
                    self.shown_sources(&equations, sum),
                ));
            }
        }
        together.iter().try_for_each(|place| self.judge_repeat(server, &self.headers[place]))
    }

    /// Checks that a server unblinds a repeat over exactly the anonymity set of its first round.
    fn judge_repeat(&self, server: &PeerId, trace: &Trace) -> Result<(), String> {
        let Some(first) = self.first_of(trace) else { return Ok(()) };
        let Some(crowd) = self.crowd(trace, server) else { return Ok(()) };
        let before = self.crowd(first, server).unwrap_or_default();
        crowd.symmetric_difference(&before).next().map_or(Ok(()), |client| {
            Err(format!(
                "an adversary with all servers except {} can compare the sum of {} with that of its repeat {}, and {} \
                 is in only one of them",
                self.called(server),
                first.round,
                trace.round,
                self.called(client),
            ))
        })
    }

    /// The equations available to an adversary with all servers except `server`.
    fn equations(&self, server: &PeerId, together: &BTreeSet<Place>) -> Equations {
        let traces = || together.iter().map(|place| (*place, &self.headers[place]));
        let hidden = self.hidden(server, traces().map(|(_, trace)| trace));
        let mut unknown = hidden.len();
        let mut vectors = Vec::new();
        // By client, header and body: the unknown that stands for the vector.
        let mut named: BTreeMap<(PeerId, Place, [u8; 32]), usize> = BTreeMap::new();
        for (place, trace) in traces() {
            for Envelope { client, body, .. } in trace.honest(&self.byzantine) {
                named.entry((*client, place, *body)).or_insert_with(|| {
                    vectors.push(Vector { client: *client, place });
                    unknown += 1;
                    unknown - 1
                });
            }
        }
        let (pads, open) = (0..hidden.len(), hidden.len()..unknown);
        let mut sums = Vec::new();
        let mut sources = Vec::new();
        let mut crowds = Vec::new();
        let mut known = |source, place, pads: &[(PeerId, Pad)], vector: Option<usize>| {
            let pads = pads.iter().filter_map(|(_, pad)| hidden.get(pad).copied());
            sums.push(Sum::of(pads.chain(vector).chain([open.end + sources.len()])));
            sources.push((source, place));
        };
        for (place, trace) in traces() {
            for Envelope { client, body, pads, .. } in trace.honest(&self.byzantine) {
                let vector = named.get(&(*client, place, *body)).copied();
                known(Source::Envelope(*client), place, pads, vector);
            }
            for Partial { aggregate, pads, .. } in trace.partials.iter().filter(|made| made.server == *server)
            {
                known(Source::Partial(*server, *aggregate), place, pads, None);
            }
            // If a client has made several vectors, the first one counts.
            let first = |client: PeerId| {
                let envelope = trace.envelopes.iter().find(|envelope| envelope.client == client)?;
                named.get(&(client, place, envelope.body)).copied()
            };
            let crowd = self.crowd(trace, server);
            let crowd: Option<Vec<usize>> = crowd.and_then(|crowd| crowd.into_iter().map(first).collect());
            crowds.extend(crowd.map(Sum::of));
        }
        Equations { sums, sources, vectors, pads, open, crowds }
    }

    /// Numbers the pads that the adversary does not know: those between `server` and honest clients, unless another
    /// server or a Byzantine client has produced the same bytes.
    fn hidden<'a>(
        &self,
        server: &PeerId,
        traces: impl Iterator<Item = &'a Trace> + Clone,
    ) -> BTreeMap<&'a Pad, usize> {
        let liar = |peer: &PeerId| self.byzantine.contains(peer);
        let mut hidden: BTreeSet<&Pad> = BTreeSet::new();
        for trace in traces.clone() {
            let envelopes = trace.honest(&self.byzantine).flat_map(|envelope| &envelope.pads);
            hidden.extend(envelopes.filter(|(with, _)| with == server).map(|(_, pad)| pad));
            let partials = trace.partials.iter().filter(|partial| partial.server == *server);
            let pads = partials.flat_map(|partial| &partial.pads);
            hidden.extend(pads.filter(|(with, _)| !liar(with)).map(|(_, pad)| pad));
        }
        for trace in traces {
            let envelopes = trace.envelopes.iter().filter(|envelope| liar(&envelope.client));
            let partials = trace.partials.iter().filter(|partial| partial.server != *server);
            let own = envelopes.flat_map(|envelope| &envelope.pads);
            for (_, pad) in own.chain(partials.flat_map(|partial| &partial.pads)) {
                hidden.remove(pad);
            }
        }
        hidden.into_iter().enumerate().map(|(number, pad)| (pad, number)).collect()
    }

    fn called(&self, peer: &PeerId) -> String {
        self.names.get(peer).cloned().unwrap_or_else(|| peer.short())
    }

    fn shown_vectors(&self, equations: &Equations, sum: &Sum) -> String {
        let vectors = sum.within(equations.open.clone()).map(|at| equations.vector(at));
        let shown = vectors.map(|Vector { client, place }| {
            format!("the vector of {} in {}", self.called(&client), self.headers[&place].round)
        });
        shown.collect::<Vec<_>>().join(" XOR ")
    }

    /// Lists the envelopes and partials that add up to `sum`, so that the attack can be reproduced.
    fn shown_sources(&self, equations: &Equations, sum: &Sum) -> String {
        let end = equations.open.end;
        let sources = sum.within(end..end + equations.sources.len()).map(|at| equations.sources[at - end]);
        let shown = sources.map(|(source, place)| {
            let Trace { round, digest, .. } = &self.headers[&place];
            let digest = digest.short();
            match source {
                Source::Envelope(client) => {
                    format!("the envelope of {} in {round} ({digest})", self.called(&client))
                }
                Source::Partial(server, aggregate) => format!(
                    "the partial of {} in {round} ({digest}) for aggregate {}",
                    self.called(&server),
                    aggregate.short()
                ),
            }
        });
        shown.collect::<Vec<_>>().join(" XOR ")
    }
}

impl Trace {
    fn pads(&self) -> impl Iterator<Item = &(PeerId, Pad)> {
        let envelopes = self.envelopes.iter().flat_map(|envelope| &envelope.pads);
        envelopes.chain(self.partials.iter().flat_map(|partial| &partial.pads))
    }

    fn honest<'a, 'b>(
        &'a self,
        byzantine: &'b BTreeSet<PeerId>,
    ) -> impl Iterator<Item = &'a Envelope> + use<'a, 'b> {
        self.envelopes.iter().filter(|envelope| !byzantine.contains(&envelope.client))
    }
}

impl Equations {
    fn vector(&self, unknown: usize) -> Vector {
        self.vectors[unknown - self.open.start]
    }
}
