//! What `docs/reference/settings.md` promises for settings that a node accepts: the values, and the warnings.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::types::id::{PeerId, Role, UniqueId};
use zipnet_facts::variable::{self as var, Holds, Unset};
use zipnet_facts::{VARIABLES, Variable, duration};
use zipnet_node::attestation::Shows;
use zipnet_node::config::{
    Build, Config, ConfigError, Derivation, Part, PeerAddress, Warning, content_key, parameter_settings,
};
use zipnet_node::world::Address;
use zipnet_sim_world::util::identity_of;

pub(super) type Env = BTreeMap<String, String>;

/// The program that an operator starts.
#[derive(Clone, Copy)]
pub(super) struct Program {
    pub(super) role: Role,
    pub(super) is_reader: bool,
    pub(super) build: Build,
}

impl Program {
    pub(super) fn configure(self, env: &Env) -> Result<(Config, Vec<Warning>), Vec<ConfigError>> {
        if self.is_reader {
            Config::reader_from_env(env, self.build)
        } else {
            Config::from_env(self.role, env, self.build)
        }
    }

    /// Checks what the program has made of `env`. `due` has the warnings that depend on how a value is spelt.
    pub(super) fn check(
        self,
        env: &Env,
        (config, warnings): &(Config, Vec<Warning>),
        mut due: Vec<String>,
    ) -> Result<(), String> {
        let meant = Meant::new(self, env, config)?;
        for (variable, taken, meant) in meant.values(config) {
            if taken != meant {
                return Err(format!("reads {variable} as {taken:?} instead of {meant:?}"));
            }
        }
        let is_ignored = |it: &&Variable| {
            !it.roles.contains(&self.role) || self.is_reader && it.policy().is_for_publishing
        };
        let set = VARIABLES.iter().filter(|it| env.get(it.name).is_some_and(|text| !text.is_empty()));
        due.extend(set.filter(is_ignored).map(|it| format!("{} has no effect", it.name)));
        due.extend(meant.warnings());
        due.extend(meant.shortfalls);
        expect_lines(warnings.iter().map(ToString::to_string).collect(), &due)
    }
}

/// Each line must match one pattern, in which `…` stands for any text, and each pattern one line.
pub(super) fn expect_lines(mut lines: Vec<String>, patterns: &[String]) -> Result<(), String> {
    for pattern in patterns {
        let at = lines.iter().position(|line| pattern.split('…').all(|part| line.contains(part)));
        lines.remove(at.ok_or_else(|| format!("does not say {pattern:?}, but {lines:?}"))?);
    }
    lines.first().map_or(Ok(()), |line| Err(format!("says {line:?} without a reason")))
}

/// The settings that apply to a program, including those of its descriptor. A list has the content of its file.
struct Meant {
    program: Program,
    set: BTreeMap<&'static str, String>,
    /// The warnings about a server's settings that fall short of its descriptor, as patterns.
    shortfalls: Vec<String>,
}

impl Meant {
    fn new(program: Program, env: &Env, config: &Config) -> Result<Self, String> {
        let set = parameter_settings(&program.build.params).into_iter().collect();
        let mut meant = Self { program, set, shortfalls: Vec::new() };
        for Variable { name, .. } in VARIABLES.iter().filter(|it| it.roles.contains(&program.role)) {
            if let Some(text) = env.get(*name).filter(|text| !text.is_empty()) {
                meant.set.insert(name, env.get(&content_key(name)).unwrap_or(text).clone());
            }
        }
        let described = config.descriptor.as_ref().map(|it| it.text()).unwrap_or_default();
        if described != meant.text(var::DESCRIPTOR).trim_start_matches('\u{feff}') {
            return Err("has another descriptor than its file".to_owned());
        }
        let Some(descriptor) = &config.descriptor else { return Ok(meant) };
        meant.set.insert(var::INSTANCE, descriptor.operators.instance().name().to_owned());
        meant.set.insert(var::UNIVERSE, descriptor.universe.clone());
        meant.set.extend(parameter_settings(&descriptor.params));
        let has_server_floor = program.role == Role::Client || meant.set.contains_key(var::MIN_SERVERS);
        for (variable, least) in [
            (
                var::MIN_PARTICIPANTS,
                Some(descriptor.min_participants).filter(|_| program.role != Role::Aggregator),
            ),
            (var::MIN_SERVERS, descriptor.min_servers.filter(|_| has_server_floor)),
        ] {
            let floor = meant.number(variable).max(least);
            if program.role == Role::Server
                && meant.set.contains_key(variable)
                && meant.number(variable) < floor
            {
                meant.shortfalls.push(format!("{variable} is below…floor of {},", join(floor)));
            }
            meant.set.extend(floor.map(|floor| (variable, floor.to_string())));
        }
        if let (Role::Server, Some(required)) = (program.role, descriptor.attestation) {
            let has_key =
                meant.text(var::RELEASE_KEY).eq_ignore_ascii_case(&PeerId(required.release_key).to_string());
            if !has_key || meant.text(var::ATTESTATION) != "tdx" {
                meant.shortfalls.push("the descriptor requires attested servers".to_owned());
            }
        }
        if program.role != Role::Client {
            return Ok(meant);
        }
        for (variable, value) in descriptor.client_settings.iter() {
            meant.set.entry(variable).or_insert_with(|| value.to_owned());
        }
        if let Some(required) = descriptor.attestation {
            meant.set.insert(var::RELEASE_KEY, PeerId(required.release_key).to_string());
            meant.set.extend(
                required.countersignatures.then(|| (var::REQUIRE_COUNTERSIGNATURES, "true".to_owned())),
            );
        }
        let addresses = descriptor.operators.statements().flat_map(|it| &it.declares.addresses);
        let hints =
            BTreeSet::from_iter(addresses.map(|(peer, address)| format!("{peer}@{address}").to_lowercase()));
        let own = Vec::from_iter(meant.peers(var::BOOTSTRAP).filter(|peer| !hints.contains(peer)));
        meant.set.insert(var::BOOTSTRAP, join(own.iter().chain(&hints)));
        Ok(meant)
    }

    /// The value of a variable or its default, and otherwise the empty text.
    fn text(&self, variable: &str) -> &str {
        match (self.set.get(variable), Variable::named(variable).map(|it| it.unset)) {
            (Some(text), _) => text,
            (None, Some(Unset::Value(text))) => text,
            (None, _) => "",
        }
    }

    fn number(&self, variable: &str) -> Option<u32> {
        self.text(variable).parse().ok()
    }

    fn time(&self, variable: &str) -> Duration {
        duration::parse(self.text(variable)).unwrap_or_default()
    }

    fn flag(&self, variable: &str) -> bool {
        ["true", "1"].contains(&self.text(variable))
    }

    fn peers(&self, variable: &str) -> impl Iterator<Item = String> {
        let lines = self.text(variable).trim_start_matches('\u{feff}').lines();
        let entries = lines.filter_map(|line| line.split('#').next()).flat_map(|line| line.split(','));
        entries
            .map(|entry| entry.trim().trim_start_matches("peer=").to_lowercase())
            .filter(|it| !it.is_empty())
    }

    fn ids(&self, variable: &str) -> impl Iterator<Item = String> {
        self.peers(variable).map(|peer| peer.split('@').take(1).collect())
    }

    /// Each variable with the value that the configuration has, and with the one that it must have.
    fn values(&self, config: &Config) -> Vec<(&'static str, String, String)> {
        let text = |name, taken: &str| (name, taken.to_owned(), self.text(name).to_owned());
        let address = |name, taken: Option<&Address>| text(name, taken.map_or("", |it| &it.0));
        let number = |name, taken: Option<u32>| (name, join(taken), join(self.number(name)));
        let time = |name, taken: Duration| (name, format!("{taken:?}"), format!("{:?}", self.time(name)));
        let holds = |name, taken: bool, meant: bool| (name, taken.to_string(), meant.to_string());
        let flag = |name, taken| holds(name, taken, self.flag(name));
        let set =
            |name, taken: &BTreeSet<PeerId>| (name, join(taken), join(BTreeSet::from_iter(self.ids(name))));
        let allowed = |name, taken: Option<&BTreeSet<PeerId>>| {
            taken.filter(|_| self.set.contains_key(name)).map_or_else(
                || holds(name, taken.is_some(), self.set.contains_key(name)),
                |taken| set(name, taken),
            )
        };
        let peers = |name, taken: &[PeerAddress]| {
            let written = |it: &PeerAddress| match &it.address {
                Some(address) => format!("{}@{address}", it.peer).to_lowercase(),
                None => it.peer.to_string(),
            };
            (name, join(taken.iter().map(written)), join(self.peers(name)))
        };
        let derived = |name, secret, taken: &str| {
            let is_key = |text: &str| text.len() == 64 && text.chars().all(|c| c.is_ascii_hexdigit());
            let is_text = self.set.get(secret).is_some_and(|text| !is_key(text));
            (name, taken.to_owned(), if is_text { self.text(name) } else { "none" }.to_owned())
        };
        let (gate, lifetime) = (config.wanted.gate.as_ref(), self.time(var::KEY_LIFETIME));
        let shows = if matches!(config.attestation.shows, Shows::Nothing) { "none" } else { "" };
        let exempts =
            self.flag(var::GATED_CLIENTS) && ["false", "0"].contains(&self.text(var::GATED_READERS));
        let mut values = vec![
            text(var::INSTANCE, config.instance.name()),
            text(var::UNIVERSE, &config.universe_name),
            holds(var::SECRET, config.secret.is_some(), self.set.contains_key(var::SECRET)),
            derived(var::SECRET_DERIVATION, var::SECRET, derivation(&config.derivations.node)),
            derived(
                var::COMMITTEE_SECRET_DERIVATION,
                var::COMMITTEE_SECRET,
                derivation(&config.derivations.committee),
            ),
            peers(var::BOOTSTRAP, &config.bootstrap),
            address(var::LISTEN, Some(&config.listen)),
            address(var::ADVERTISE, config.advertise.as_ref()),
            address(var::METRICS, config.metrics.as_ref()),
            text(var::STATE_DIR, config.state_dir.as_deref().unwrap_or_default()),
            time(var::ANNOUNCE_INTERVAL, config.announce_interval),
            (var::KEY_LIFETIME, config.tuning.rekey_s.to_string(), lifetime.as_secs().to_string()),
            allowed(var::ALLOWED_CLIENTS, config.allowed_clients.as_deref()),
            text(var::RUST_LOG, &config.log_filter),
            text(var::FORMAT, &format!("{:?}", config.format).to_lowercase()),
            text(var::ATTESTATION, if config.wanted.quotes { "tdx" } else { shows }),
            text(var::MANIFEST, gate.map_or("", |it| &it.manifest)),
            text(var::COLLATERAL, gate.map_or("", |it| &it.collateral)),
            text(var::RELEASE_KEY, &join(gate.map(|it| PeerId(it.release_key)))),
            flag(var::GATED_CLIENTS, config.attestation.gates_clients),
            holds(var::GATED_READERS, config.attestation.exempts_readers, exempts),
            holds("being a reader", matches!(config.part, Part::Reader(_)), self.program.is_reader),
        ];
        let parameters = parameter_settings(&config.build.params).into_iter();
        values.extend(parameters.map(|(name, taken)| (name, taken, self.text(name).to_lowercase())));
        if let (Some(secret), Derivation::NotText | Derivation::Legacy) =
            (&config.secret, &config.derivations.node)
        {
            let meant = NodeSecret::from_bytes(UniqueId::from_text(self.text(var::SECRET)).0);
            values.push(holds(var::SECRET, **secret == meant, true));
        }
        if self.program.role != Role::Client {
            values.push(number(var::STRANGERS_MAX, Some(config.strangers_max)));
            values.push(text(var::AUDIT_LOG, config.audit_log.as_deref().unwrap_or_default()));
        }
        values.extend(match &config.part {
            Part::Server(part) => vec![
                number(var::MIN_PARTICIPANTS, Some(part.floors.participants)),
                number(var::MIN_SERVERS, part.floors.servers),
                text(var::MAX_ABSENT, &join(part.max_absent)),
                allowed(var::ALLOWED_SERVERS, part.allowed.as_ref()),
                (var::AGGREGATOR, join(part.aggregators()), join(self.ids(var::AGGREGATOR))),
                time(var::ROUND_PERIOD, part.round_period),
                time(var::ROUND_DEADLINE, part.round_deadline),
                number(var::FIRST_VOTERS, Some(part.first_voters)),
                flag(var::NEW_LOG, part.new_log),
            ],
            Part::Aggregator(part) => vec![
                time(var::FOLD_DEADLINE, part.fold_deadline),
                number(
                    var::HISTORY_DAYS,
                    part.history.and_then(|kept| u32::try_from(kept.as_secs() / 86_400).ok()),
                ),
                set(var::SERVERS, &part.pins),
                set(var::RELAYS, &part.relays),
                peers(var::RELAY_OF, &part.relay_of),
            ],
            Part::Client(part) => {
                let pins =
                    u32::try_from(part.pins.len()).ok().filter(|_| self.set.contains_key(var::SERVERS));
                vec![
                    set(var::SERVERS, &part.pins),
                    number(var::MIN_SERVERS, part.min_servers),
                    ("the smallest roster", join(config.server_floor()), join(part.min_servers.max(pins))),
                    number(var::MIN_PARTICIPANTS, Some(part.min_participants)),
                    flag(var::REQUIRE_COUNTERSIGNATURES, part.requires_countersignatures),
                    text(var::MESSAGE, part.message.as_deref().unwrap_or_default()),
                    number(var::CADENCE, Some(part.cadence)),
                    number(var::SEND_DELAY, Some(part.send_delay)),
                    peers(var::RELAYS, &part.relays),
                ]
            }
            Part::Reader(part) => {
                vec![set(var::SERVERS, &part.pins), number(var::MIN_SERVERS, part.min_servers)]
            }
        });
        values
    }

    /// The warnings that these values deserve, as patterns.
    fn warnings(&self) -> Vec<String> {
        let Program { role, is_reader, .. } = self.program;
        let (is_server, instance) = (role == Role::Server, self.text(var::INSTANCE));
        let lacks = |variable| !self.set.contains_key(variable);
        let is_below = |variable, least| is_server && self.number(variable) < Some(least);
        let is_unpinned = role == Role::Client && lacks(var::SERVERS) && lacks(var::DESCRIPTOR);
        let knows_nobody =
            [var::SERVERS, var::BOOTSTRAP, var::RELAY_OF].iter().all(|it| self.peers(it).count() == 0);
        let me = identity_of(self.text(var::SECRET)).peer().to_string();
        let listed = BTreeSet::from_iter(self.ids(var::ALLOWED_CLIENTS)).len();
        let absent = match self.text(var::MAX_ABSENT).split_once('%') {
            Some((percent, _)) => listed * percent.parse().unwrap_or(100) / 100,
            None => self.text(var::MAX_ABSENT).parse().unwrap_or(listed),
        };
        let rules = [
            (!instance.is_ascii(), "INSTANCE contains non-ASCII"),
            (instance.contains(" #"), "INSTANCE contains a space and a #"),
            (self.ids(var::BOOTSTRAP).any(|peer| peer == me), "BOOTSTRAP names this node"),
            (is_below(var::MIN_PARTICIPANTS, 2) && listed < absent + 2, "MIN_PARTICIPANTS=1…no anonymity"),
            (is_below(var::FIRST_VOTERS, 3), "FIRST_VOTERS=…fewer than 3"),
            (is_server && lacks(var::AGGREGATOR), "AGGREGATOR is not set"),
            (self.time(var::ROUND_PERIOD) > self.time(var::ROUND_DEADLINE), "ROUND_PERIOD…swapped"),
            (self.flag(var::NEW_LOG), "NEW_LOG is set"),
            (role == Role::Aggregator && knows_nobody, "neither ZIPNET_SERVERS nor"),
            (is_unpinned && !is_reader, "SERVERS is not set: this client"),
            (is_unpinned && is_reader, "SERVERS is not set: this reader"),
            (!is_reader && self.number(var::CADENCE) > Some(1), "CADENCE=…identify"),
        ];
        let mut due =
            Vec::from_iter(rules.iter().filter(|(applies, _)| *applies).map(|(_, it)| (*it).to_owned()));
        due.extend(VARIABLES.iter().filter_map(|Variable { name, holds, .. }| match holds {
            Holds::Time if self.time(name) < Duration::from_millis(50) => {
                Some(format!("{name} is…round trip"))
            }
            Holds::Count { most } if self.number(name) > Some(*most) => {
                Some(format!("{name}=…at most {most}"))
            }
            _ => None,
        }));
        due
    }
}

/// The value of the variable that chooses this derivation.
const fn derivation<S>(derivation: &Derivation<S>) -> &'static str {
    match derivation {
        Derivation::NotText => "none",
        Derivation::Standard => "standard",
        Derivation::Legacy => "legacy",
        Derivation::Detect(_) => "",
    }
}

fn join(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(",")
}
