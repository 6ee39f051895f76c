//! The clients of a synthetic relay: their identities, bundles and pads.

use std::collections::BTreeMap;
use std::time::Duration;

use zipnet_core::crypto::key::{Identity, NodeSecret, PublicKey, RoundSecret, Signature};
use zipnet_core::crypto::pad::{PadParty, PairKey, pair_key, xor_pad};
use zipnet_core::types::bitmap::Bitmap;
use zipnet_core::types::id::{Counter, Epoch, PeerId, Role, UniqueId};
use zipnet_core::types::time::Time;
use zipnet_core::wire::message::{Bundle, Header};
use zipnet_core::wire::registry::ClientRegistry;
use zipnet_core::wire::relay::{CLIENTS_PER_MESSAGE, RegistryChange, Sum};
use zipnet_transport::system;

/// The number of round keys from which the clients choose. Real clients would compute their key agreements on their own
/// machines. The nodes gain nothing from this, because they agree on a key with each client.
const ROUND_KEYS: usize = 256;

pub(super) struct Clients {
    instance: UniqueId,
    wanted: usize,
    key_lifetime: Duration,
    secrets: Vec<(RoundSecret, PublicKey)>,
    /// In the order in which they join and change their keys.
    identities: Vec<Identity>,
    numbers: BTreeMap<PeerId, usize>,
    /// When the last client joined, and how many keys were changed since.
    joined_at: Time,
    changes: usize,
    /// The registry of the newest assignment, and the number of the own client at each of its places.
    registry: ClientRegistry,
    places: Vec<Option<usize>>,
    /// By the servers of the newest roster.
    pairs: BTreeMap<PadParty, Pairs>,
}

/// What the clients share with one round key of a server.
struct Pairs {
    /// By the clients' round keys.
    shared: BTreeMap<PublicKey, [u8; 32]>,
    /// By the client's number, for the bundle that the registry has.
    keys: Vec<Option<PairKey>>,
}

impl Clients {
    pub(super) fn new(instance: UniqueId, wanted: usize, key_lifetime: Duration) -> Self {
        let secrets = (0..ROUND_KEYS).map(|_| RoundSecret::from_seed(&system::random()));
        Self {
            instance,
            wanted,
            key_lifetime,
            secrets: secrets.map(|secret| (secret.clone(), secret.public())).collect(),
            identities: Vec::new(),
            numbers: BTreeMap::new(),
            joined_at: Time::default(),
            changes: 0,
            registry: ClientRegistry::new(),
            places: Vec::new(),
            pairs: BTreeMap::new(),
        }
    }

    /// The lists of bundles to report now. Clients join in full lists, as after a relay's reconnection. Their key changes
    /// come one by one, spread evenly over the lifetime.
    pub(super) fn due(&mut self, now: Time) -> Vec<Vec<Bundle>> {
        let joining = self.identities.len()..self.wanted.min(self.identities.len() + CLIENTS_PER_MESSAGE);
        if !joining.is_empty() {
            for number in joining.clone() {
                self.identities.push(Identity::from_secret(&NodeSecret::from_bytes(system::random())));
                self.numbers.insert(self.identities[number].peer(), number);
            }
            self.joined_at = now;
            return vec![joining.map(|number| self.bundle(number, 1)).collect()];
        }
        let changes =
            (now.since(self.joined_at).div_duration_f64(self.key_lifetime) * self.wanted as f64) as usize;
        let due = core::mem::replace(&mut self.changes, changes)..changes;
        due.map(|change| vec![self.bundle(change % self.wanted, 2 + change / self.wanted)]).collect()
    }

    fn bundle(&self, number: usize, epoch: usize) -> Bundle {
        let identity = &self.identities[number];
        let mut bundle = Bundle {
            peer: identity.peer(),
            role: Role::Client,
            instance: self.instance,
            epoch: Epoch(epoch as u64),
            round_key: self.secrets[(number + epoch) % ROUND_KEYS].1,
            floors: None,
            boot: None,
            signature: Signature::default(),
        };
        bundle.signature = identity.sign(&bundle.digest());
        bundle
    }

    /// Follows the registry to the one that a header pins. Returns how many own clients have a new key in it.
    pub(super) fn follow(&mut self, change: &RegistryChange, header: &Header) -> Result<usize, String> {
        let before = self.registry.len();
        self.registry.apply(&change.register, &change.expire, Counter::default());
        if self.registry.set().root != header.clients.root {
            return Err(format!(
                "the assignment of round {} has another registry than its header",
                header.round.0
            ));
        }
        if self.registry.len() != before || !change.expire.is_empty() {
            self.places = self.registry.iter().map(|(peer, _)| self.numbers.get(peer).copied()).collect();
        }
        let changed = Vec::from_iter(change.register.iter().filter_map(|it| self.numbers.get(&it.peer)));
        for pairs in self.pairs.values_mut() {
            changed.iter().for_each(|number| pairs.keys[**number] = None);
        }
        Ok(changed.len())
    }

    /// Follows a header's roster. Returns the servers that have a new key in it.
    pub(super) fn agree(&mut self, header: &Header) -> Vec<PeerId> {
        let mut roster = Vec::from_iter(header.servers.iter().map(PadParty::from));
        self.pairs.retain(|server, _| roster.contains(server));
        roster.retain(|server| !self.pairs.contains_key(server));
        for server in &roster {
            let shared = self
                .secrets
                .iter()
                .filter_map(|(secret, key)| Some((*key, *secret.agree(&server.round_key)?)));
            self.pairs.insert(*server, Pairs { shared: shared.collect(), keys: vec![None; self.wanted] });
        }
        roster.iter().map(|server| server.peer).collect()
    }

    /// Adds the envelopes of the assigned clients that a sum lacks. `None` if one of them cannot be made.
    pub(super) fn fold(&mut self, header: &Header, assigned: &Bitmap, sum: &mut Sum) -> Option<()> {
        for place in assigned.iter_ones() {
            if sum.participants.get(place) {
                continue;
            }
            let number = (*self.places.get(place as usize)?)?;
            for (server, Pairs { shared, keys }) in &mut self.pairs {
                let key = match &mut keys[number] {
                    Some(key) => key,
                    unknown => {
                        let client = PadParty::from(self.registry.at(place)?.1);
                        unknown.insert(pair_key(
                            shared.get(&client.round_key)?,
                            &client,
                            server,
                            &header.group,
                        ))
                    }
                };
                xor_pad(key, &sum.header, &mut sum.body);
            }
            sum.participants.set(place);
        }
        Some(())
    }
}
