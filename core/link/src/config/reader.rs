//! Parses variables, and collects errors and warnings.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use zipnet_core::crypto::key::{CommitteeSecret, NodeSecret};
use zipnet_core::layout::params::RoundParams;
use zipnet_core::server::MaxAbsent;
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::message::Floors;
use zipnet_facts::variable::{
    AGGREGATOR, ALLOWED_CLIENTS, BOOTSTRAP, CADENCE, COMMITTEE_SECRET, COMMITTEE_SECRET_DERIVATION,
    COMMITTEE_SECRET_FILE, FIRST_VOTERS, FOUNDER, Holds, KEY_LIFETIME, MAX_ABSENT, MESSAGE, MIN_PARTICIPANTS,
    MIN_SERVERS, NEW_LOG, RELAYS, ROUND_DEADLINE, ROUND_PERIOD, SECRET, SECRET_DERIVATION, SEND_DELAY,
    SEND_DELAY_MOST, SERVERS, Unset, Variable,
};

use super::mistake::{ConfigError, TIME_USUAL, Warning, nearest};
use super::plain::has_hidden;
use super::value::{
    PeerAddress, is_service_link, list_entries, parse_address, parse_duration, parse_peer_address,
};
use super::{ClientPart, Derivation, Derivations, ServerPart};
use crate::config::tuning::{KEY_LIFETIME_MIN, Tuning};
use crate::connection::transport::Address;

/// The longest time that can be set.
const TIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

const _: () = assert!(TIME_USUAL.as_millis() < TIME_MAX.as_millis());
/// Collects mistakes and warnings while the values are read.
pub(super) struct Reader<'a> {
    pub(super) role: Role,
    pub(super) env: &'a BTreeMap<String, String>,
    pub(super) errors: Vec<ConfigError>,
    pub(super) warnings: Vec<Warning>,
    pub(super) derivations: Derivations,
}

impl<'a> Reader<'a> {
    /// Checks all names that are set for unknown variables and those of other roles.
    pub(super) fn names(&mut self) {
        for (name, value) in self.env {
            if !name.starts_with("ZIPNET_") || value.is_empty() || is_service_link(name, value) {
                continue;
            }
            let Some(Variable { name: variable, roles, holds, .. }) = Variable::named(name) else {
                self.errors.push(ConfigError::Unknown { variable: name.clone(), nearest: nearest(name) });
                continue;
            };
            if roles.contains(&self.role) {
                // Other kinds of values fail to parse with a comment, or are free text.
                let is_word = matches!(
                    holds,
                    Holds::Name | Holds::Secret | Holds::Folder | Holds::File | Holds::SecretFile
                );
                if is_word && (value.contains(" #") || value.contains("\t#")) {
                    self.warnings.push(Warning::TrailingComment { variable });
                }
                continue;
            }
            if [COMMITTEE_SECRET, COMMITTEE_SECRET_FILE].contains(variable) {
                self.errors.push(ConfigError::SecretForOtherRole { variable, role: self.role });
            } else {
                self.warnings.push(Warning::Unused { variable, role: self.role });
            }
        }
    }

    /// The value of a variable, or its default.
    pub(super) fn text(&self, variable: &'static str) -> Option<&'a str> {
        let set = self.env.get(variable).map(String::as_str).filter(|value| !value.is_empty());
        set.or_else(|| match Variable::named(variable)?.unset {
            Unset::Value(value) => Some(value),
            Unset::Required | Unset::Nothing | Unset::Words(_) => None,
        })
    }

    /// Rejects misleading text, and warns about text that has more than one encoding.
    pub(super) fn seen(&mut self, variable: &'static str) {
        let Some(text) = self.text(variable) else { return };
        if has_hidden(text) {
            self.errors.push(ConfigError::Hidden { variable });
        } else if !text.is_ascii() {
            self.warnings.push(Warning::NotAscii { variable });
        }
    }

    pub(super) fn required(&mut self, variable: &'static str) -> Option<&'a str> {
        let value = self.text(variable);
        if value.is_none() {
            self.errors.push(ConfigError::Missing { variable, role: self.role });
        }
        value
    }

    pub(super) fn refuse(&mut self, variable: &'static str, expected: String) {
        let value = self.text(variable).unwrap_or_default().to_owned();
        self.errors.push(ConfigError::Invalid { variable, value, expected });
    }

    /// Text secrets are stretched with the instance as input, so they need an instance.
    pub(super) fn secret(&mut self, instance: Option<&Instance>) -> Option<Arc<NodeSecret>> {
        let chosen = self.is_legacy(SECRET_DERIVATION);
        let text = match self.role {
            Role::Server | Role::Aggregator => self.required(SECRET),
            Role::Client => self.text(SECRET),
        }?;
        self.seen(SECRET);
        if NodeSecret::is_short(text) {
            self.warnings.push(Warning::ShortSecret);
        }
        self.warn_if_damaged(SECRET);
        // Stretching costs time, and a node with mistakes does not start.
        let instance = instance.filter(|_| self.errors.is_empty())?;
        let standard = |text: &str| NodeSecret::from_text(text, instance);
        let (secret, derivation) = Derivation::derive(text, chosen, standard, NodeSecret::from_legacy_text);
        self.derivations.node = derivation;
        Some(secret)
    }

    /// A key with a lost, added or mistyped digit is a valid text secret, and silently gives another identity.
    fn warn_if_damaged(&mut self, variable: &'static str) {
        let text = self.text(variable).unwrap_or_default();
        let others = text.chars().filter(|c| !c.is_ascii_hexdigit()).count();
        if text.len().abs_diff(64) < 16 && others <= 4 && (text.len() != 64 || others > 0) {
            self.warnings.push(Warning::DamagedSecret { variable });
        }
    }

    /// The default tuning, with `ZIPNET_KEY_LIFETIME` if this role has round keys.
    pub(super) fn tuning(&mut self) -> Tuning {
        let lifetime = self.text(KEY_LIFETIME).filter(|_| self.role != Role::Aggregator).map(parse_duration);
        match lifetime {
            None => {}
            Some(Some(lifetime)) if (KEY_LIFETIME_MIN..=TIME_MAX).contains(&lifetime) => {
                return Tuning { rekey_s: lifetime.as_secs(), ..Tuning::default() };
            }
            Some(_) => self.refuse(KEY_LIFETIME, "a duration from 2m to 24h".to_owned()),
        }
        Tuning::default()
    }

    /// Whether the legacy derivation was chosen; `None` if none was.
    fn is_legacy(&mut self, variable: &'static str) -> Option<bool> {
        match self.text(variable)? {
            "standard" => Some(false),
            "legacy" => Some(true),
            _ => {
                self.refuse(variable, "standard or legacy".to_owned());
                None
            }
        }
    }

    pub(super) fn server(
        &mut self,
        instance: Option<&Instance>,
        clients: Option<&BTreeSet<PeerId>>,
    ) -> Option<ServerPart> {
        let committee_secret = self.required(COMMITTEE_SECRET);
        self.seen(COMMITTEE_SECRET);
        self.warn_if_damaged(COMMITTEE_SECRET);
        let chosen = self.is_legacy(COMMITTEE_SECRET_DERIVATION);
        if committee_secret.is_some_and(CommitteeSecret::weak) {
            self.warnings.push(Warning::ShortCommitteeSecret);
        }
        let participants = self.floor(MIN_PARTICIPANTS).unwrap_or_default();
        let max_absent = self.max_absent();
        let listed = clients.map_or(0, |clients| u32::try_from(clients.len()).unwrap_or(u32::MAX));
        if participants.max(max_absent.map_or(0, |absent| absent.floor(listed))) < 2 {
            self.warnings.push(Warning::NoAnonymity { min_participants: participants });
        }
        let servers = self.floor(MIN_SERVERS);
        let mut aggregators: Vec<_> = self.peers(AGGREGATOR).into_iter().map(|peer| peer.peer).collect();
        if aggregators.iter().collect::<BTreeSet<_>>().len() < aggregators.len() {
            self.refuse(AGGREGATOR, "each aggregator only once".to_owned());
        }
        let aggregator = (!aggregators.is_empty()).then(|| aggregators.remove(0));
        if self.text(AGGREGATOR).is_none() {
            self.warnings.push(Warning::AnyAggregator);
        }
        let round_period = self.duration(ROUND_PERIOD);
        let round_deadline = self.duration(ROUND_DEADLINE);
        if round_period > round_deadline {
            self.warnings
                .push(Warning::PeriodAboveDeadline { period: round_period, deadline: round_deadline });
        }
        let first_voters = self.floor(FIRST_VOTERS).unwrap_or_default();
        if first_voters < 3 {
            self.warnings.push(Warning::FewFirstVoters { first_voters });
        }
        let new_log = self.flag(NEW_LOG);
        if new_log {
            self.warnings.push(Warning::NewLog);
        }
        Some(ServerPart {
            allowed: self.allowed_servers(),
            // Stretching costs time, and a node with mistakes does not start.
            committee_secret: match (committee_secret, instance) {
                (Some(text), Some(instance)) if self.errors.is_empty() => {
                    let standard = |text: &str| CommitteeSecret::from_text(text, instance);
                    let (secret, derivation) =
                        Derivation::derive(text, chosen, standard, CommitteeSecret::from_legacy_text);
                    self.derivations.committee = derivation;
                    secret
                }
                _ => return None,
            },
            floors: Floors { participants, servers },
            max_absent,
            aggregator,
            standbys: aggregators,
            round_period,
            round_deadline,
            first_voters,
            new_log,
            is_founder: self.flag(FOUNDER),
        })
    }

    fn max_absent(&mut self) -> Option<MaxAbsent> {
        let max_absent = self.text(MAX_ABSENT)?.parse().ok();
        if max_absent.is_none() {
            self.refuse(MAX_ABSENT, "a number of clients like 3, or a share from 0% to 99%".to_owned());
        }
        if self.text(ALLOWED_CLIENTS).is_none() {
            let incomplete = |missing| ConfigError::Incomplete { variable: MAX_ABSENT, missing };
            self.errors.extend(Variable::named(ALLOWED_CLIENTS).map(incomplete));
        }
        max_absent
    }

    /// `params` is `None` if they are invalid.
    pub(super) fn client(&mut self, params: Option<&RoundParams>) -> ClientPart {
        let pins: BTreeSet<_> = self.peers(SERVERS).into_iter().map(|pin| pin.peer).collect();
        let message = self.text(MESSAGE).map(str::to_owned);
        if let Some(len) = message.as_ref().map(String::len)
            && let Some(params) = params
            && len > params.payload_bytes()
        {
            self.errors.push(ConfigError::MessageTooLong { len, len_max: params.payload_bytes() });
        }
        let cadence = self.number(CADENCE).unwrap_or_default();
        if cadence > 1 {
            self.warnings.push(Warning::Cadence { cadence });
        }
        let send_delay = self.text(SEND_DELAY).and_then(|text| text.parse().ok());
        if send_delay.is_none_or(|rounds| rounds > SEND_DELAY_MOST) {
            self.refuse(SEND_DELAY, format!("a number of rounds from 0 to {SEND_DELAY_MOST}"));
        }
        ClientPart {
            outlasts_refusals: false,
            pins,
            min_servers: self.floor(MIN_SERVERS),
            min_participants: self.floor(MIN_PARTICIPANTS).unwrap_or_default(),
            requires_countersignatures: self.requires_countersignatures(),
            message,
            cadence,
            send_delay: send_delay.unwrap_or_default(),
            relays: self.uplinks(RELAYS),
        }
    }

    pub(super) fn duration(&mut self, variable: &'static str) -> Duration {
        match self.text(variable).and_then(parse_duration) {
            Some(duration) if !duration.is_zero() && duration <= TIME_MAX => {
                if duration < TIME_USUAL {
                    self.warnings.push(Warning::ShortTime { variable, time: duration });
                }
                duration
            }
            Some(_) | None => {
                let expected = "a positive duration like 500ms, 3s or 2m, up to a day (1440m)";
                self.refuse(variable, expected.to_owned());
                Duration::ZERO
            }
        }
    }

    /// A number of servers or participants.
    pub(super) fn floor(&mut self, variable: &'static str) -> Option<u32> {
        let floor = self.number(variable)?;
        if let Some(Holds::Count { most }) = Variable::named(variable).map(|variable| variable.holds)
            && floor > most
        {
            self.warnings.push(Warning::FloorTooHigh { variable, floor, most });
        }
        Some(floor)
    }

    pub(super) fn number(&mut self, variable: &'static str) -> Option<u32> {
        let text = self.text(variable)?;
        match text.parse() {
            Ok(number) if number > 0 => Some(number),
            Ok(_) | Err(_) => {
                self.refuse(variable, "a positive whole number".to_owned());
                None
            }
        }
    }

    pub(super) fn flag(&mut self, variable: &'static str) -> bool {
        match self.text(variable) {
            Some("false" | "0") => false,
            Some("true" | "1") => true,
            Some(_) | None => {
                self.refuse(variable, "true or false".to_owned());
                false
            }
        }
    }

    pub(super) fn address(&mut self, variable: &'static str) -> Option<Address> {
        let address = parse_address(self.text(variable)?);
        if address.is_none() {
            self.refuse(variable, "an address and a port like 10.0.0.7:4000".to_owned());
        }
        address
    }

    pub(super) fn peers(&mut self, variable: &'static str) -> Vec<PeerAddress> {
        let Some(text) = self.text(variable) else { return Vec::new() };
        let mut peers = Vec::new();
        let items = || list_entries(text);
        if items().all(str::is_empty) && variable != BOOTSTRAP {
            self.refuse(variable, "at least one peer id, or leave it unset".to_owned());
        } else if items().any(str::is_empty) {
            self.warnings.push(Warning::EmptyEntry { variable });
        }
        for item in items().filter(|item| !item.is_empty()) {
            match parse_peer_address(item) {
                Ok(peer) => peers.push(peer),
                Err(expected) => {
                    self.errors.push(ConfigError::Invalid { variable, value: item.to_owned(), expected });
                }
            }
        }
        peers
    }
}
