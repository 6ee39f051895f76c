//! `deployment.toml`.
//!
//! Each entry has a line of its own, and reading tolerates repeated and outdated entries. Git can therefore merge two
//! copies by keeping the lines of both. Two values for one setting are then a syntax error.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_facts::formats::{DEPLOYMENT, DESCRIPTOR};
use zipnet_facts::pasted;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor, parse_statement, statement_line};
use zipnet_link::config::{Warning, parse_peer};

use super::{Description, Removal};
use crate::deployment::rules::error::Error;
use crate::deployment::rules::node::{self, Kind, Node};
use crate::deployment::rules::settings::SHARED;
use crate::descriptor::adoption::adopt;

pub(crate) const NAME: &str = crate::file_names::DESCRIPTION;

const HEADING: &str = "# This file describes a zipnet deployment, and has no secret. After an edit, run\n\
                       # `zipnet deployment apply FOLDER`, which rewrites it without your comments.\n";

/// The description of a zipnet deployment.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(title = "deployment.toml")]
struct File {
    /// The version of this format. It is 3 if the descriptor has `round_period` or `private`, or if there is a reader.
    /// Otherwise it is 2 with `pending` or `client_settings`, and else 1.
    schema: u32,
    /// Pairs of a setting or a node's address and how often it has changed. When two copies of this file are merged,
    /// the value with the higher count is kept.
    revisions: Vec<(String, u32)>,
    /// The servers, the aggregator, its standbys in order of preference, the relays, and the readers of a private
    /// instance.
    nodes: Vec<NodeEntry>,
    /// The peer ids of the clients that may take part.
    members: Vec<Id>,
    /// The members that do not count for the floor of this folder's servers yet.
    #[serde(default)]
    pending: Vec<Id>,
    /// The nodes and members that were removed. An id whose `changes` is odd is removed, even if `nodes` or
    /// `members` lists it.
    removed: Vec<RemovalEntry>,
    /// Each operator's newest published statement, as JSON.
    operators: Vec<String>,
    /// The statements that operators have signed, but that are not published in the descriptor yet, as JSON.
    planned: Vec<String>,
    /// `max_absent`, `send_delay`, `key_lifetime` and `round_period`, which take the same values as the corresponding
    /// flags of `zipnet deployment set`. Without `round_period`, each server keeps its own period.
    settings: BTreeMap<String, Setting>,
    /// The fields of the instance's descriptor, except `format` and `statements`.
    descriptor: BTreeMap<String, Value>,
}

/// 64 hexadecimal digits.
#[derive(Clone, Copy, Deserialize, Serialize, JsonSchema)]
#[serde(try_from = "String")]
struct Id(#[schemars(with = "String")] PeerId);

impl TryFrom<String> for Id {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse_peer(&text.to_ascii_lowercase()).map(Self).ok_or("expected 64 hexadecimal digits")
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a whole number or a text in quotes")]
enum Setting {
    Number(u32),
    Text(String),
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct NodeEntry {
    /// A name such as `server-1`. The part before the first hyphen gives the kind of node: `server`, `aggregator`,
    /// `standby` (which means the same as `aggregator`), `relay` or `reader`.
    name: String,
    /// Its UDP address, as HOST:PORT.
    address: Option<String>,
    /// Its peer id.
    id: Id,
    /// The public key of its operator.
    operator: Option<Id>,
    /// The peer id of the node that this one replaces, which is to be removed once this one takes part.
    replaces: Option<Id>,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct RemovalEntry {
    /// Its peer id.
    id: Id,
    /// The numbered name that it had, such as `server-2`, so that the number is not used again.
    name: Option<String>,
    /// How often it was removed or admitted again, by default once. While the count is odd, the id is removed. While it
    /// is even, this entry does not exclude the id.
    changes: Option<u32>,
}

pub(crate) fn schema() -> String {
    format!("{:#}\n", schemars::schema_for!(File).to_value())
}

impl Description {
    pub(crate) fn parse(text: &str) -> Result<Self, Error> {
        pasted::parse_signed(text, Self::parse_exact)
    }

    fn parse_exact(text: &str) -> Result<Self, Error> {
        let text = &text.replace("\r\n", "\n").replace('\r', "\n");
        let file = read(text)?;
        let mut this = Self::new(descriptor(file.descriptor, &file.operators, text)?);
        this.raise_revisions(file.revisions);
        for text in &file.planned {
            adopt(
                &mut this.planned,
                &parse_statement(text).map_err(Error::at("a planned statement is invalid"))?,
            )?;
        }
        for (key, value) in file.settings {
            let Some(shared) = SHARED.iter().find(|it| it.key() == key) else {
                return Err(Error::UnknownSetting { key, known: SHARED.map(|shared| shared.key()).into() });
            };
            let value = match value {
                Setting::Number(number) => number.to_string(),
                Setting::Text(text) => text,
            };
            this.settings.insert(shared.variable, (shared.parse)(&value).map_err(Error::at(key))?);
        }
        for RemovalEntry { id, name, changes } in file.removed {
            let name = name.filter(|name| node::is_plain(name));
            this.merge_removal(id.0, Removal { changes: changes.unwrap_or(1), name });
        }
        this.members = file.members.iter().map(|id| id.0).filter(|peer| !this.is_removed(*peer)).collect();
        for entry in file.nodes {
            let node = entry.node()?;
            if this.node(node.peer).is_some_and(|known| known.address != node.address) {
                return Err(Error::TwoAddresses(node.name));
            }
            this.include(node)?;
        }
        this.pending =
            file.pending.iter().map(|id| id.0).filter(|peer| this.members.contains(peer)).collect();
        this.descriptor.client_settings.follow(&this.settings)?;
        if file.schema == DEPLOYMENT.version {
            this.publish_period()?;
        }
        Ok(this)
    }

    pub(crate) fn text(&self) -> String {
        let node = |it: &Node| {
            table([
                ("name", json!(it.name)),
                ("address", json!(it.address)),
                ("id", json!(it.peer)),
                ("operator", json!(it.operator)),
                ("replaces", json!(it.replaces)),
            ])
        };
        let removal = |(peer, Removal { changes, name }): (&PeerId, &Removal)| {
            table([
                ("id", json!(peer)),
                ("name", json!(name)),
                ("changes", json!((*changes != 1).then_some(changes))),
            ])
        };
        let statement = |it: &Statement| match statement_line(it).trim() {
            line if line.contains(['\'', '\x7f']) => value(&json!(line)),
            line => format!("'{line}'"),
        };
        // The lowest version that fits, so that a stored file is written back as it was.
        let is_plain = self.pending.is_empty() && self.descriptor.client_settings.is_empty();
        let is_newest = self.descriptor.client_settings.round_period().is_some() || self.restricts_reading();
        let mut parts = vec![
            format!(
                "{HEADING}schema = {}",
                if is_newest { DEPLOYMENT.version } else { 2 - u32::from(is_plain) }
            ),
            array("nodes", self.nodes.iter().map(node)),
            array("members", self.members.iter().map(|peer| format!("\"{peer}\""))),
            array("removed", self.removals.iter().map(removal)),
            array("operators", self.descriptor.operators.statements().map(statement)),
            array("planned", self.unpublished().map(statement)),
            array("revisions", self.revisions.iter().map(|it| value(&json!(it)))),
        ];
        parts.extend(
            (!is_plain).then(|| array("pending", self.pending.iter().map(|peer| format!("\"{peer}\"")))),
        );
        parts.push("[settings]".to_owned());
        let setting = |key: &str, content: &Value| format!("{key} = {}", value(content));
        parts.extend(
            SHARED.iter().filter_map(|it| Some(setting(&it.key(), &json!(self.settings.get(it.variable)?)))),
        );
        parts.push("[descriptor]".to_owned());
        let mut fields: BTreeMap<String, Value> =
            serde_json::from_str(&self.descriptor.text()).expect("it is a JSON object");
        fields.retain(|key, _| key != "format" && key != "statements");
        if let Some(carried) =
            fields.get_mut("client_settings").filter(|_| self.further_client_settings().next().is_some())
        {
            *carried = self
                .further_client_settings()
                .map(|(variable, value)| (ClientSettings::key(variable), value))
                .collect();
        }
        parts.extend(fields.iter().map(|(key, content)| setting(key, content)));
        // Git takes changes to neighboring lines for a conflict.
        parts.join("\n\n") + "\n"
    }
}

/// An error names the line without quoting it, because the file may be a secret that was passed by mistake.
fn read(text: &str) -> Result<File, Error> {
    let text = &text.replace("\r\n", "\n").replace('\r', "\n");
    let check = |version| {
        if (1..=DEPLOYMENT.version).contains(&version) { Ok(()) } else { Err(Error::Version(version)) }
    };
    let file = toml::from_str::<File>(text);
    // A later format may have other keys.
    let loosely = || toml::from_str::<toml::Table>(text).ok()?.get("schema")?.as_integer()?.try_into().ok();
    file.as_ref().map_or_else(|_| loosely(), |file| Some(file.schema)).map_or(Ok(()), check)?;
    file.map_err(|reason| {
        let before = reason.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        let advice = if reason.message().contains("duplicate") {
            "; after a merge, keep one of the values"
        } else {
            ""
        };
        Error::Malformed {
            place: format!("line {}", before.split('\n').count()),
            reason: format!("{}{advice}", reason.message()),
        }
    })
}

/// The warnings about the table `[descriptor]` of a description.
pub(crate) fn warnings(text: &str) -> Vec<Warning> {
    read(&pasted::plain(text))
        .map(|file| Descriptor::warnings(&descriptor_text(file.descriptor)))
        .unwrap_or_default()
}

fn descriptor_text(mut fields: BTreeMap<String, Value>) -> String {
    fields.insert("format".to_owned(), json!(format!("zipnet descriptor {}", DESCRIPTOR.version)));
    let lines = Vec::from_iter(fields.iter().map(|(key, content)| format!("{}: {content}", json!(key))));
    format!("{{\n{}\n}}", lines.join(",\n"))
}

/// Turns a position in the result of [`descriptor_text`], which has one key per line, into that key's line in `source`.
fn locate(reason: &str, json: &str, source: &str) -> Error {
    let (reason, position) = reason.rsplit_once(" at line ").unwrap_or((reason, ""));
    let place = || {
        let number: usize = position.split(' ').next()?.parse().ok()?;
        let key = json.lines().nth(number.checked_sub(1)?)?.split('"').nth(1)?;
        let (_, line) =
            source.lines().zip(1_usize..).filter(|(line, _)| line.trim_start().starts_with(key)).last()?;
        Some(format!("line {line}, under [descriptor]"))
    };
    let reason = reason.trim_start_matches("it is damaged or incomplete: ").to_owned();
    Error::Malformed { place: place().unwrap_or_else(|| "[descriptor]".to_owned()), reason }
}

/// Whether a description has comments besides its heading.
pub(crate) fn has_comments(text: &str) -> bool {
    pasted::plain(text)
        .lines()
        .any(|line| (line.starts_with('#') || line.contains(" #")) && !HEADING.contains(line))
}

fn descriptor(
    mut fields: BTreeMap<String, Value>,
    published: &[String],
    source: &str,
) -> Result<Descriptor, Error> {
    let mut newest = BTreeMap::new();
    let mut statements = Vec::new();
    for text in published {
        let statement = parse_statement(text).map_err(Error::at("an operator's statement is invalid"))?;
        newest
            .insert(statement.operator, serde_json::from_str::<Value>(text).map_err(Error::at("operators"))?);
        statements.push(statement);
    }
    fields.insert("statements".to_owned(), newest.into_values().collect());
    let json = descriptor_text(fields);
    let mut descriptor =
        Descriptor::parse(&json).map_err(|reason| locate(&reason.to_string(), &json, source))?;
    statements.iter().try_for_each(|it| adopt(&mut descriptor.operators, it).map(drop))?;
    Ok(descriptor)
}

impl NodeEntry {
    fn node(self) -> Result<Node, Error> {
        let Self { name, address, id, operator, replaces } = self;
        let Some(kind) = Kind::named(&name)
            .filter(|kind| ![Kind::Client, Kind::Archive].contains(kind) && node::is_plain(&name))
        else {
            return Err(Error::NodeName(id.0));
        };
        let address = address.as_deref().map(node::address).transpose().map_err(Error::at(&name))?;
        let [operator, replaces] = [operator, replaces].map(|id| id.map(|id| id.0));
        Ok(Node { name, kind, peer: id.0, address, operator, replaces })
    }
}

fn array(key: &str, entries: impl Iterator<Item = String>) -> String {
    format!("{key} = [\n{}]", String::from_iter(entries.map(|entry| format!("  {entry},\n"))))
}

fn table<'a>(fields: impl IntoIterator<Item = (&'a str, Value)>) -> String {
    let given = fields.into_iter().filter(|(_, content)| !content.is_null());
    format!(
        "{{ {} }}",
        Vec::from_iter(given.map(|(key, content)| format!("{key} = {}", value(&content)))).join(", ")
    )
}

/// TOML writes everything but tables and the character DEL as JSON does. A library's output could change with its version,
/// and operators with different releases must get the same text.
fn value(content: &Value) -> String {
    match content {
        Value::Object(fields) => table(fields.iter().map(|(key, content)| (key.as_str(), content.clone()))),
        _ => content.to_string().replace('\x7f', "\\u007f"),
    }
}
