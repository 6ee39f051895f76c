//! Puts the settings of a descriptor into words.

use zipnet_core::types::id::PeerId;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};

/// What operators announce over another channel. The fingerprint proves the settings, and the sequences prove
/// freshness.
pub fn announcement(descriptor: &Descriptor) -> String {
    format!("fingerprint: {}\nsequences: {}", descriptor.fingerprint(), sequences(descriptor))
}

/// The sequence number of each statement, in the order of the operators' keys.
pub fn sequences(descriptor: &Descriptor) -> String {
    Vec::from_iter(descriptor.operators.sequences().values().map(u64::to_string)).join(".")
}

/// The floors of participants, servers and operators.
pub fn floors(descriptor: &Descriptor) -> String {
    floors_with(descriptor, &fixed_floor(descriptor))
}

/// A descriptor does not say how many absences the servers allow, which can raise the participant floor.
fn fixed_floor(descriptor: &Descriptor) -> String {
    format!("{} or more", descriptor.min_participants)
}

fn floors_with(descriptor: &Descriptor, participants: &str) -> String {
    let Descriptor { operators, min_servers, .. } = descriptor;
    let servers =
        min_servers.map_or_else(|| "the pinned servers".to_owned(), |floor| format!("{floor} servers"));
    let least = operators.min_operators();
    let all = operators.statements().len();
    format!("{participants} participants, {servers}, {least} of {all} operators")
}

/// Who may read.
pub const fn audience(descriptor: &Descriptor) -> &'static str {
    if descriptor.is_private { "only listed ids (private)" } else { "anybody (public)" }
}

/// Whether the servers must attest.
pub const fn attestation(descriptor: &Descriptor) -> &'static str {
    match descriptor.attestation {
        None => "not required",
        Some(required) if required.countersignatures => "required, with countersignatures",
        Some(_) => "required",
    }
}

/// Why clients cannot take part with a descriptor.
pub fn unusable(descriptor: &Descriptor) -> Option<String> {
    let operators = &descriptor.operators;
    operators.is_suspended().then(|| {
        format!(
            "too many operators have resigned, so clients accept no round: {} still name servers, and the \
             descriptor requires {}",
            operators.active().count(),
            operators.min_operators()
        )
    })
}

/// A line of a table with two columns.
pub fn row(label: &str, value: &dyn std::fmt::Display) -> String {
    format!("{label:<14}{value}")
}

/// What the fingerprint covers besides the instance and the operators.
pub fn parameter_rows(descriptor: &Descriptor) -> Vec<String> {
    rows_with(descriptor, &fixed_floor(descriptor))
}

/// Like [`parameter_rows`], for a caller that knows the participant floor of the servers.
pub fn parameter_rows_with_floor(descriptor: &Descriptor, floor: u32) -> Vec<String> {
    rows_with(descriptor, &floor.to_string())
}

fn rows_with(descriptor: &Descriptor, participants: &str) -> Vec<String> {
    let Descriptor { universe, params, archives, .. } = descriptor;
    let rounds = match params.code() {
        None => {
            let count = params.num_slots();
            let size = params.slot_bytes();
            let tag = params.tag_len();
            format!("{count} slots of {size} bytes, including a {tag}-byte tag")
        }
        Some(code) => {
            format!(
                "coded: {}-byte rows, messages of up to {} bytes",
                code.row_bytes(),
                code.max_message_bytes()
            )
        }
    };
    let mut rows = vec![
        row("universe", universe),
        row("rounds", &rounds),
        row("floors", &floors_with(descriptor, participants)),
        row("readers", &audience(descriptor)),
        row("attestation", &attestation(descriptor)),
    ];
    rows.extend(descriptor.attestation.map(|required| row("release key", &PeerId(required.release_key))));
    let settings = descriptor.client_settings.iter();
    rows.extend(
        settings.map(|(variable, value)| row(&ClientSettings::key(variable).replace('_', " "), &value)),
    );
    rows.extend(archives.iter().map(|archive| row("archive", &zipnet_facts::url::redacted(archive))));
    rows
}
