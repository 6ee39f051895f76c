//! The lines that `zipnet tail --format json` prints, for the commands that check them.

use core::fmt;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::Deserialize;
use serde::de::IgnoredAny;
use zipnet_core::crypto::tree::Tree;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::layout::slot::trimmed;
use zipnet_core::signatures::checkpoint::{Note, Origin};
use zipnet_core::signatures::signed::is_majority;
use zipnet_core::types::id::{Digest, LogId, PeerId, Round};
use zipnet_core::wire::broadcast::{Contents, Status, Verdict};
use zipnet_core::wire::message::Record;

use crate::input;

/// The fields of a reader's lines, and of their slots.
const FIELDS: &str = "log round digest previous participants servers confirmed slots collisions checkpoint \
    verdict repeat continues gap slot text hex";

/// The line that a reader prints for a record.
#[derive(Clone, Debug, Deserialize)]
#[expect(missing_docs, reason = "docs/publishing.md describes the fields")]
pub struct Broadcast {
    pub log: LogId,
    pub round: Round,
    pub digest: Digest,
    pub previous: Digest,
    pub participants: u32,
    pub servers: Vec<PeerId>,
    confirmed: bool,
    slots: Vec<Slot>,
    collisions: u32,
    checkpoint: String,
    /// This and the next two are only in the lines of a coded instance.
    verdict: Option<Verdict>,
    #[serde(default)]
    repeat: bool,
    #[serde(default)]
    continues: bool,
    #[serde(flatten)]
    unknown: Unknown,
}

#[derive(Clone, Debug, Deserialize)]
struct Slot {
    slot: u32,
    text: Option<String>,
    hex: Option<String>,
    #[serde(flatten)]
    unknown: Unknown,
}

/// Fields that this version does not know. A later release may add some.
type Unknown = BTreeMap<String, IgnoredAny>;

/// Checks that records come in the order in which a reader prints them.
#[derive(Debug, Default)]
pub struct Order(BTreeMap<LogId, BTreeSet<Round>>);

impl Order {
    /// Takes the next line. A round may come again, as it does when it is confirmed or the reader resumes.
    ///
    /// # Errors
    /// If its round first appears after a later one of the same log.
    pub fn add(&mut self, line: &Broadcast) -> Result<(), &'static str> {
        let rounds = self.0.entry(line.log).or_default();
        if rounds.insert(line.round) && rounds.last() != Some(&line.round) {
            return Err("it comes after a later round");
        }
        Ok(())
    }
}

/// A line by which a reader declares that it lacks records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Gap {
    /// The log of the missing records.
    pub log: LogId,
    /// The first missing round.
    pub from: Round,
    /// The round after the last missing one. It equals `from` if the extent of the gap is unknown.
    pub oldest: Round,
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the reader missed the records from {} until {} of log {}",
            self.from,
            self.oldest,
            self.log.short()
        )
    }
}

/// Any line of a reader.
#[derive(Clone, Debug)]
pub enum Printed {
    /// A record.
    Record(Box<Broadcast>),
    /// A gap.
    Gap(Gap),
}

impl Printed {
    /// Parses each line of a file. A failure to open the file is returned as the first item.
    pub fn read(path: &Path) -> impl Iterator<Item = Result<Self, String>> {
        let (lines, unopened) =
            input::lines(path).map_or_else(|it| (None, Some(Err(it))), |it| (Some(it), None));
        unopened.into_iter().chain(lines.into_iter().flatten()).map(move |line| {
            let (number, line) =
                line.map_err(|reason| format!("failed to read {}: {reason}", path.display()))?;
            Self::parse(&line).map_err(|reason| {
                let (path, mistake) = (path.display(), input::json_mistake(&reason));
                format!("line {number} of {path} is not from zipnet tail --format json: {mistake}")
            })
        })
    }

    /// A line is a gap only if it holds nothing else, so that no record can pass as one.
    fn parse(line: &str) -> serde_json::Result<Self> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct OnlyGap {
            gap: Gap,
        }
        serde_json::from_str(line)
            .map(|OnlyGap { gap }| Self::Gap(gap))
            .or_else(|_| serde_json::from_str(line).map(Self::Record))
    }
}

impl Broadcast {
    /// Checks that the servers that the line names have signed its messages, and that every JSON parser finds these.
    ///
    /// # Errors
    /// A description of the first check that fails.
    pub fn verify(&self) -> Result<(), &'static str> {
        let unknown = self.slots.iter().map(|slot| &slot.unknown).chain([&self.unknown]);
        if unknown.flat_map(Unknown::keys).any(|name| resembles_a_field(name)) {
            return Err("it has an extra field that a parser may take for a standard one");
        }
        let note: Note = self.checkpoint.parse().map_err(|_| "its checkpoint cannot be read")?;
        if note.checkpoint.origin != (Origin::Round { log: self.log, round: self.round, record: self.digest })
        {
            return Err("its checkpoint belongs to a different record");
        }
        let signed = self.servers.iter().filter(|server| note.is_signed_by(server)).count();
        if !is_majority(signed, self.servers.len()) || (self.confirmed && signed < self.servers.len()) {
            return Err("it lacks signatures of its roster");
        }
        if Tree::of(self.messages()?.iter().map(|(_, payload)| &payload[..])) != note.checkpoint.tree {
            return Err("the servers have signed different messages");
        }
        Ok(())
    }

    /// Checks that the line matches a record.
    ///
    /// # Errors
    /// A description of the first difference.
    pub fn compare(&self, params: &RoundParams, record: &Record) -> Result<(), &'static str> {
        let contents = Contents::of(params, record).ok_or("a record of other round parameters")?;
        let messages: Vec<_> =
            contents.messages.iter().map(|it| (it.position, it.bytes().to_vec())).collect();
        let differences = [
            (messages != self.messages()?, "different messages"),
            (contents.garbled != self.collisions, "a different number of collisions"),
            (contents.status != self.status(), "a different verdict or place in its series"),
            (record.previous != self.previous, "a different previous record"),
            (record.servers != self.servers, "a different roster"),
            (record.participants.count_ones() != self.participants, "a different number of participants"),
        ];
        differences.into_iter().find(|(differs, _)| *differs).map_or(Ok(()), |(_, what)| Err(what))
    }

    /// The verdict and the place in a series that the line claims; `None` with slots.
    #[must_use]
    pub fn status(&self) -> Option<Status> {
        self.verdict.map(|verdict| Status { verdict, is_repeat: self.repeat, continues: self.continues })
    }

    /// The messages with their positions, as the message tree covers them.
    fn messages(&self) -> Result<Vec<(u32, Vec<u8>)>, &'static str> {
        let message = |slot: &Slot| {
            let payload = match (&slot.text, &slot.hex) {
                (Some(text), None) => text.clone().into_bytes(),
                (None, Some(digits)) => hex::decode(digits).ok()?,
                (Some(_), Some(_)) | (None, None) => return None,
            };
            Some((slot.slot, if self.verdict.is_some() { payload } else { trimmed(&payload).to_vec() }))
        };
        self.slots.iter().map(message).collect::<Option<_>>().ok_or("a slot that cannot be read")
    }
}

/// Some JSON parsers, such as Go's, ignore case and punctuation in names. Unicode folds `ſ` to `s`, for example.
fn resembles_a_field(name: &str) -> bool {
    let folded: String =
        name.to_uppercase().to_lowercase().chars().filter(|it| it.is_alphanumeric()).collect();
    FIELDS.split(' ').any(|field| field == folded)
}
