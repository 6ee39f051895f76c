//! Descriptors and operator statements as JSON. Signatures cover values, so the layout of a file does not matter.

use core::num::NonZeroU32;
use std::collections::{BTreeMap, BTreeSet};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::Signature;
use zipnet_core::layout::params::{Layout, RoundParams};
use zipnet_core::signatures::descriptor::{Declaration, Invalid, Operators, Statement};
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::types::instance::{Instance, InstanceError};
use zipnet_facts::formats::{DESCRIPTOR, Format, HISTORY, STATEMENT};
use zipnet_facts::pasted;

use super::{ClientSettings, Descriptor, Required};
use crate::config::{Warning, is_hidden, parse_peer};

const WITH_CLIENT_SETTINGS: Format<'static> = Format { version: 3, ..DESCRIPTOR };

const PRIVATE_ARCHIVE: &str = "a private instance cannot name an archive, because a web server serves anybody: \
                               run zipnet archive with a reader's key instead, or choose --public";

/// Why a text is not a valid descriptor or statement.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    /// It is not a JSON object.
    #[error("it is not a zipnet {expected}: it {}", if *.is_empty { "is empty" } else { "does not begin with `{`" })]
    NoObject {
        /// The kind of file that was needed.
        expected: &'static str,
        /// Whether it has only white space.
        is_empty: bool,
    },
    /// It has no JSON object with the right `format` field.
    #[error("it is not a zipnet {expected}{}", .found.map(|kind| format!(", but a {kind}")).unwrap_or(": its `format` field is missing or unknown".to_owned()))]
    OtherKind {
        /// The kind of file that was needed.
        expected: &'static str,
        /// The kind that it is, if it is known.
        found: Option<&'static str>,
    },
    /// A later release wrote it.
    #[error("it has format version {0}, which this release cannot read: upgrade zipnet")]
    Version(u32),
    /// It is damaged or truncated, or a field is unknown, missing or malformed.
    #[error("it is damaged or incomplete: {}", .0.to_string().replace(is_hidden, "?"))]
    Json(#[from] serde_json::Error),
    /// A field has a value that it cannot have.
    #[error("{0}")]
    Field(&'static str),
    /// The instance name is invalid.
    #[error("the instance name is invalid: {0}")]
    Instance(#[from] InstanceError),
    /// A statement is rejected.
    #[error(transparent)]
    Statement(#[from] Invalid),
    /// A client setting is unknown, or has a value that a client would refuse.
    #[error("the client setting {}", .0.replace(is_hidden, "?"))]
    ClientSetting(String),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct DescriptorFile {
    format: String,
    instance: String,
    universe: String,
    parameters: RoundParams,
    min_participants: NonZeroU32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    min_servers: Option<NonZeroU32>,
    #[serde(default)]
    min_operators: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    attestation: Option<AttestationFile>,
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    private: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    archives: Vec<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    client_settings: BTreeMap<String, serde_json::Value>,
    statements: Vec<StatementFile>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct AttestationFile {
    release_key: PeerId,
    countersignatures: bool,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct StatementFile {
    format: String,
    instance: String,
    operator: PeerId,
    sequence: u64,
    servers: BTreeSet<PeerId>,
    addresses: BTreeMap<PeerId, String>,
    ended_logs: BTreeMap<LogId, EndFile>,
    signature: String,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EndFile {
    round: u64,
    record: Digest,
}

impl Descriptor {
    /// Reads a descriptor and verifies its statements.
    ///
    /// # Errors
    /// The first problem.
    pub fn parse(text: &str) -> Result<Self, Unreadable> {
        pasted::parse_signed(text, Self::parse_exact)
    }

    fn parse_exact(text: &str) -> Result<Self, Unreadable> {
        let file: DescriptorFile = read(text, DESCRIPTOR)?;
        let version = check_label(&file.format, DESCRIPTOR)?;
        if version < WITH_CLIENT_SETTINGS.version && !file.client_settings.is_empty() {
            return Err(Unreadable::Field("client settings need the format `zipnet descriptor 3`"));
        } else if version < format_for(file.parameters.layout()).version {
            return Err(Unreadable::Field("the coded layout needs the format `zipnet descriptor 2`"));
        }
        let is_plain =
            |text: &String| !text.is_empty() && !text.chars().any(|c| is_hidden(c) || c.is_whitespace());
        if !is_plain(&file.universe) {
            return Err(Unreadable::Field("the universe must be a name without spaces"));
        }
        let is_url = |text: &String| ["http://", "https://"].iter().any(|scheme| text.starts_with(scheme));
        if !file.archives.iter().all(|archive| is_plain(archive) && is_url(archive)) {
            return Err(Unreadable::Field("an archive must be an http:// or https:// URL"));
        }
        if file.private && version < DESCRIPTOR.version {
            return Err(Unreadable::Field("a private instance needs the format `zipnet descriptor 4`"));
        }
        let mut client_settings = ClientSettings::default();
        for (key, value) in &file.client_settings {
            client_settings.set_key(key, value.as_str().unwrap_or(&value.to_string()))?;
        }
        if version < DESCRIPTOR.version && client_settings.round_period().is_some() {
            return Err(Unreadable::Field("a round period needs the format `zipnet descriptor 4`"));
        }
        let statements = file.statements.into_iter().map(Statement::try_from).collect::<Result<_, _>>()?;
        let descriptor = Self {
            operators: Operators::new(
                Instance::new(&file.instance)?,
                statements,
                file.min_operators,
                &Strict,
            )?,
            universe: file.universe,
            params: file.parameters,
            min_participants: file.min_participants.get(),
            min_servers: file.min_servers.map(NonZeroU32::get),
            attestation: file.attestation.map(|AttestationFile { release_key, countersignatures }| {
                Required { release_key: release_key.0, countersignatures }
            }),
            is_private: file.private,
            archives: file.archives,
            client_settings,
        };
        descriptor.check_audience().map(|()| descriptor)
    }

    /// Checks that the archives keep to who may read.
    ///
    /// # Errors
    /// If it is private, and names an archive.
    pub const fn check_audience(&self) -> Result<(), Unreadable> {
        if self.is_private && !self.archives.is_empty() {
            Err(Unreadable::Field(PRIVATE_ARCHIVE))
        } else {
            Ok(())
        }
    }

    /// A warning for each field that [`Self::parse`] skips. They are not errors, because stored descriptors may have them.
    #[must_use]
    pub fn warnings(text: &str) -> Vec<Warning> {
        #[derive(Deserialize)]
        struct Written {
            parameters: serde_json::Value,
        }
        let Ok(Written { parameters }) = read(&pasted::plain(text), DESCRIPTOR) else { return Vec::new() };
        let Ok(used) = RoundParams::deserialize(&parameters).and_then(serde_json::to_value) else {
            return Vec::new();
        };
        let fields = parameters.as_object().into_iter().flat_map(serde_json::Map::keys);
        // The slot layout may be named, although it is written without its name.
        let skipped = fields.filter(|field| *field != "layout" && used.get(field.as_str()).is_none());
        skipped.map(|field| Warning::MisplacedField { field: field.replace(is_hidden, "?") }).collect()
    }

    /// The content of its file.
    #[must_use]
    pub fn text(&self) -> String {
        let settings = &self.client_settings;
        pretty(&DescriptorFile {
            format: label(if self.is_private || settings.round_period().is_some() {
                DESCRIPTOR
            } else if settings.is_empty() {
                format_for(self.params.layout())
            } else {
                WITH_CLIENT_SETTINGS
            }),
            instance: self.operators.instance().name().to_owned(),
            universe: self.universe.clone(),
            parameters: self.params,
            min_participants: NonZeroU32::new(self.min_participants).unwrap_or(NonZeroU32::MIN),
            min_servers: self.min_servers.and_then(NonZeroU32::new),
            min_operators: Some(self.operators.min_operators()),
            attestation: self.attestation.map(|Required { release_key, countersignatures }| {
                AttestationFile { release_key: PeerId(release_key), countersignatures }
            }),
            private: self.is_private,
            archives: self.archives.clone(),
            client_settings: settings
                .iter()
                .map(|(variable, value)| (ClientSettings::key(variable), value.into()))
                .collect(),
            statements: self.operators.statements().map(StatementFile::from).collect(),
        })
    }
}

/// Reads a statement and verifies its signature.
///
/// # Errors
/// The first problem.
pub fn parse_statement(text: &str) -> Result<Statement, Unreadable> {
    pasted::parse_signed(text, |text| {
        let statement = Statement::try_from(read::<StatementFile>(text, STATEMENT)?)?;
        statement.verify(&Strict)?;
        Ok(statement)
    })
}

/// The content of a statement's file.
#[must_use]
pub fn statement_text(statement: &Statement) -> String {
    pretty(&StatementFile::from(statement))
}

/// A statement as one line.
#[must_use]
pub fn statement_line(statement: &Statement) -> String {
    serde_json::to_string(&StatementFile::from(statement)).expect("failed to encode a statement as JSON")
        + "\n"
}

impl From<&Statement> for StatementFile {
    fn from(statement: &Statement) -> Self {
        let Declaration { instance, sequence, servers, addresses, ended_logs } = statement.declares.clone();
        let end =
            |(log, (round, record)): (LogId, (Round, Digest))| (log, EndFile { round: round.0, record });
        Self {
            format: label(STATEMENT),
            instance,
            operator: statement.operator,
            sequence,
            servers,
            addresses,
            ended_logs: ended_logs.into_iter().map(end).collect(),
            signature: signature_text(&statement.signature),
        }
    }
}

impl TryFrom<StatementFile> for Statement {
    type Error = Unreadable;

    fn try_from(file: StatementFile) -> Result<Self, Unreadable> {
        check_label(&file.format, STATEMENT)?;
        let StatementFile { instance, operator, sequence, servers, addresses, ended_logs, signature, .. } =
            file;
        let signature = parse_signature(&signature)?;
        let ended_logs =
            ended_logs.into_iter().map(|(log, end)| (log, (Round(end.round), end.record))).collect();
        Ok(Self {
            operator,
            declares: Declaration { instance, sequence, servers, addresses, ended_logs },
            signature,
        })
    }
}

pub(super) fn signature_text(signature: &Signature) -> String {
    hex::encode(signature.0)
}

pub(super) fn parse_signature(text: &str) -> Result<Signature, Unreadable> {
    let halves = text.split_at_checked(64).and_then(|(r, s)| Some([parse_peer(r)?.0, parse_peer(s)?.0]));
    let bytes = halves.and_then(|halves| halves.as_flattened().try_into().ok());
    bytes.map(Signature).ok_or(Unreadable::Field("a signature must have 128 hexadecimal digits"))
}

/// The oldest version that can describe a layout, so that older releases read every descriptor that they can use.
const fn format_for(layout: Layout) -> Format<'static> {
    match layout {
        Layout::Slots => Format { version: 1, ..DESCRIPTOR },
        Layout::Coded => Format { version: 2, ..DESCRIPTOR },
    }
}

pub(super) fn label(format: Format<'_>) -> String {
    format!("zipnet {} {}", format.name, format.version)
}

/// Returns the version.
fn check_label(found: &str, expected: Format<'static>) -> Result<u32, Unreadable> {
    let words = found.strip_prefix("zipnet ").and_then(|words| words.split_once(' '));
    match words.map(|(kind, version)| (kind, version.parse())) {
        Some((kind, Ok(version))) if kind == expected.name => {
            if (expected.oldest..=expected.version).contains(&version) {
                Ok(version)
            } else {
                Err(Unreadable::Version(version))
            }
        }
        other => {
            let is_found = |name: &&str| other.as_ref().is_some_and(|(kind, _)| kind == name);
            let found = [DESCRIPTOR.name, STATEMENT.name, HISTORY.name]
                .into_iter()
                .filter(|name| *name != expected.name)
                .find(is_found);
            Err(Unreadable::OtherKind { expected: expected.name, found })
        }
    }
}

/// Checks the format first, so that a later version is not reported as an unknown field. Other files are never quoted,
/// because a secret's file may have been named by mistake.
pub(super) fn read<T: DeserializeOwned>(text: &str, format: Format<'static>) -> Result<T, Unreadable> {
    #[derive(Deserialize)]
    struct Labelled {
        #[serde(default)]
        format: String,
    }
    let text = text.trim_end();
    if !text.trim_start().starts_with('{') {
        return Err(Unreadable::NoObject { expected: format.name, is_empty: text.is_empty() });
    }
    check_label(&serde_json::from_str::<Labelled>(text)?.format, format)?;
    Ok(serde_json::from_str(text)?)
}

pub(super) fn pretty(value: &impl Serialize) -> String {
    serde_json::to_string_pretty(value).expect("failed to encode a descriptor or statement as JSON") + "\n"
}
