//! Writes a configuration as text, so that the table of edits can state what it must hold.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::crypto::key::NodeSecret;
use zipnet_core::types::id::{PeerId, UniqueId};
use zipnet_facts::variable as var;

use super::Env;
use crate::config::{Config, Derivation, Part, PeerAddress, content_key, parameter_settings};
use crate::connection::attestation::Shows;

/// The values by variable, without `ZIPNET_`. A name in lower case has no variable of its own. What is unset is empty.
pub(super) type Values = BTreeMap<&'static str, String>;

pub(super) fn values_of(config: &Config, env: &Env) -> Values {
    let mut values = vec![
        (var::INSTANCE, config.instance.name().to_owned()),
        (var::DESCRIPTOR, descriptor(config, env)),
        (var::UNIVERSE, config.universe_name.clone()),
        (var::SECRET, secret(config, env)),
        (var::SECRET_DERIVATION, derivation(&config.derivations.node)),
        (var::COMMITTEE_SECRET_DERIVATION, derivation(&config.derivations.committee)),
        (var::BOOTSTRAP, peers(&config.bootstrap)),
        (var::LISTEN, config.listen.to_string()),
        (var::ADVERTISE, join(&config.advertise)),
        (var::METRICS, join(&config.metrics)),
        (var::STATE_DIR, join(&config.state_dir)),
        (var::AUDIT_LOG, join(&config.audit_log)),
        (var::ANNOUNCE_INTERVAL, time(config.announce_interval)),
        (var::KEY_LIFETIME, time(Duration::from_secs(config.tuning.rekey_s))),
        (var::ALLOWED_CLIENTS, allow_list(config.allowed_clients.as_deref())),
        ("pending_clients", join(&config.pending_clients)),
        (var::RUST_LOG, config.log_filter.clone()),
        (var::FORMAT, format!("{:?}", config.format).to_lowercase()),
    ];
    values.extend(parameter_settings(&config.build.params));
    values.extend(of_attestation(config));
    values.extend(of_role(config));
    values.into_iter().map(|(name, value)| (name.trim_start_matches("ZIPNET_"), value)).collect()
}

fn of_attestation(config: &Config) -> [(&'static str, String); 6] {
    let gate = config.wanted.gate.as_ref();
    let shown = if config.wanted.quotes {
        "tdx"
    } else if matches!(config.attestation.shows, Shows::Nothing) {
        "none"
    } else {
        ""
    };
    [
        (var::ATTESTATION, shown.to_owned()),
        (var::MANIFEST, join(gate.map(|gate| &gate.manifest))),
        (var::COLLATERAL, join(gate.map(|gate| &gate.collateral))),
        (var::RELEASE_KEY, join(gate.map(|gate| PeerId(gate.release_key)))),
        (var::GATED_CLIENTS, config.attestation.gates_clients.to_string()),
        ("exempts_readers", config.attestation.exempts_readers.to_string()),
    ]
}

fn of_role(config: &Config) -> Vec<(&'static str, String)> {
    match &config.part {
        Part::Server(part) => vec![
            (var::STRANGERS_MAX, config.strangers_max.to_string()),
            (var::MIN_PARTICIPANTS, part.floors.participants.to_string()),
            (var::MIN_SERVERS, join(part.floors.servers)),
            (var::MAX_ABSENT, join(part.max_absent)),
            (var::ALLOWED_SERVERS, allow_list(part.allowed.as_ref())),
            (var::AGGREGATOR, join(part.aggregators())),
            (var::ROUND_PERIOD, time(part.round_period)),
            (var::ROUND_DEADLINE, time(part.round_deadline)),
            (var::FIRST_VOTERS, part.first_voters.to_string()),
            (var::NEW_LOG, part.new_log.to_string()),
            (var::FOUNDER, part.is_founder.to_string()),
        ],
        Part::Aggregator(part) => vec![
            (var::STRANGERS_MAX, config.strangers_max.to_string()),
            (var::FOLD_DEADLINE, join(part.fold_deadline.map(time))),
            (var::HISTORY_DAYS, join(part.history.map(time))),
            (var::SERVERS, join(&part.pins)),
            (var::RELAYS, join(&part.relays)),
            (var::RELAY_OF, peers(&part.relay_of)),
        ],
        Part::Client(part) => vec![
            (var::SERVERS, join(&part.pins)),
            (var::MIN_SERVERS, join(part.min_servers)),
            ("smallest_roster", join(config.server_floor())),
            (var::MIN_PARTICIPANTS, part.min_participants.to_string()),
            (var::REQUIRE_COUNTERSIGNATURES, part.requires_countersignatures.to_string()),
            (var::MESSAGE, join(&part.message)),
            (var::CADENCE, part.cadence.to_string()),
            (var::SEND_DELAY, part.send_delay.to_string()),
            (var::RELAYS, peers(&part.relays)),
        ],
        Part::Reader(part) => {
            vec![(var::SERVERS, join(&part.pins)), (var::MIN_SERVERS, join(part.min_servers))]
        }
    }
}

/// `its file` if the descriptor says the same as the file that the settings name.
fn descriptor(config: &Config, env: &Env) -> String {
    let Some(descriptor) = &config.descriptor else { return String::new() };
    let text = descriptor.text();
    let file = &env[&content_key(var::DESCRIPTOR)];
    if text == file.trim_start_matches('\u{feff}') { "its file".to_owned() } else { text }
}

/// The secret's text if the key is that text or its legacy hash, and otherwise `stretched`.
fn secret(config: &Config, env: &Env) -> String {
    let Some(secret) = config.secret.as_deref() else { return String::new() };
    let text = &env[var::SECRET];
    let unstretched = NodeSecret::from_bytes(UniqueId::from_text(text).0);
    if *secret == unstretched { text.clone() } else { "stretched".to_owned() }
}

fn derivation<S>(derivation: &Derivation<S>) -> String {
    let text = match derivation {
        Derivation::NotText => "",
        Derivation::Standard => "standard",
        Derivation::Legacy => "legacy",
        Derivation::Detect(_) => "as recorded",
    };
    text.to_owned()
}

/// The brackets tell an empty list, which admits no peer, from none.
fn allow_list(list: Option<&BTreeSet<PeerId>>) -> String {
    list.map_or_else(String::new, |list| format!("[{}]", join(list)))
}

fn peers(peers: &[PeerAddress]) -> String {
    join(peers.iter().map(|PeerAddress { peer, address }| match address {
        Some(address) => format!("{peer}@{address}"),
        None => peer.to_string(),
    }))
}

/// In seconds, or in milliseconds below one second.
fn time(time: Duration) -> String {
    format!("{time:?}")
}

fn join(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(",")
}
