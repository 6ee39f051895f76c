//! The public text that asks for a node's admission. People pass it on in mails and chats, so other text may surround it.

use serde_json::Value;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_facts::pasted;
use zipnet_link::config::descriptor::{Unreadable, parse_statement};
use zipnet_link::config::{is_hidden, parse_peer, parse_peer_address};

use super::description::Description;
use super::node::{Kind, Node, list_value};

/// A request is this word, the instance, `KIND-CHECKSUM`, and `ID` or `ID@ADDRESS`. Release 0.1.2 writes no checksum,
/// and ignores one.
const LABEL: &str = "zipnet-request-1";
/// How many words after the kind are searched for the id. A chat may put a name and a time before each line.
const WORDS_MAX: usize = 12;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Request {
    Node {
        instance: String,
        node: Node,
    },
    /// A new operator asks with its first statement.
    Operator(Statement),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("it holds no request from zipnet join or zipnet deployment request")]
    Missing,
    #[error("it holds several different requests: save each in a file of its own")]
    Several,
    #[error("the request is mistyped or damaged: ask its sender for a new copy")]
    Damaged,
    #[error(transparent)]
    Statement(#[from] Unreadable),
    #[error("it is an operator's statement. Request a further server without --key")]
    Signed,
    #[error("it belongs to the instance {found}, not to {expected}")]
    Instance { found: String, expected: String },
    #[error("its kind is {}, not {}", .found.name(), .expected.name())]
    Kind { found: Kind, expected: Kind },
}

impl Request {
    /// Finds the one request in a text. A reply may quote it several times.
    pub(crate) fn parse(text: &str) -> Result<Self, RequestError> {
        if let Ok(statement) = parse_statement(text) {
            return Ok(Self::Operator(statement));
        }
        let text = unquote(text);
        let mut found = Vec::from_iter(statements(&text)?.into_iter().map(Self::Operator));
        for rest in text.split(LABEL).skip(1) {
            found.extend(Self::after_label(rest)?);
        }
        found.dedup();
        if found.len() > 1 { Err(RequestError::Several) } else { found.pop().ok_or(RequestError::Missing) }
    }

    /// `None` if the label is only mentioned.
    fn after_label(text: &str) -> Result<Option<Self>, RequestError> {
        let Some((instance, rest)) = text.strip_prefix(' ').and_then(|text| text.split_once(' ')) else {
            return Ok(None);
        };
        let mut words = rest.split([' ', '<', '>', '`', '"', '*']).filter(|word| !word.is_empty());
        let named = words.next().unwrap_or_default().to_ascii_lowercase();
        let Some(kind) = Kind::named(&named).filter(|kind| *kind != Kind::Archive) else { return Ok(None) };
        let words = Vec::from_iter(words.take(WORDS_MAX));
        let read = |word: &str| {
            let entry =
                parse_peer_address(word.trim_matches(|letter: char| !letter.is_alphanumeric())).ok()?;
            let fits = entry.address.is_none() == (kind == Kind::Client);
            fits.then(|| Node::new(kind, entry.peer, entry.address.map(|address| address.0)))
        };
        let node = if let Some((_, expected)) = named.split_once('-') {
            // The checksum also shows whether a wrapped line was joined correctly.
            let joined = (1..=3).flat_map(|count| words.windows(count)).map(<[&str]>::concat);
            joined.filter_map(|word| read(&word)).find(|node| checksum(instance, node) == expected)
        } else {
            // A second id or the rest of a port must not be dropped silently.
            let continues =
                words.get(1).is_some_and(|word| parse_peer(word).is_some() || word.parse::<u16>().is_ok());
            words.first().filter(|_| !continues).and_then(|word| read(word))
        };
        Ok(Some(Self::Node { instance: instance.to_owned(), node: node.ok_or(RequestError::Damaged)? }))
    }

    /// Its node, which must have this kind.
    pub(crate) fn node(self, description: &Description, kind: Kind) -> Result<Node, RequestError> {
        match self {
            Self::Operator(_) if kind == Kind::Server => Err(RequestError::Signed),
            Self::Operator(_) => Err(RequestError::Kind { found: Kind::Server, expected: kind }),
            Self::Node { instance, .. } if instance != description.instance() => {
                Err(RequestError::Instance { found: instance, expected: description.instance().to_owned() })
            }
            Self::Node { node, .. } if node.kind != kind => {
                Err(RequestError::Kind { found: node.kind, expected: kind })
            }
            Self::Node { node, .. } => Ok(node),
        }
    }
}

/// The request of a client whose secret is kept elsewhere than in a deployment folder.
pub fn member_request(instance: &str, member: PeerId) -> String {
    request_text(instance, &Node::new(Kind::Client, member, None))
}

pub(crate) fn request_text(instance: &str, node: &Node) -> String {
    let (kind, entry) = (node.kind.name(), list_value([&node.entry()]));
    format!("{LABEL} {instance} {kind}-{}\n{entry}\n", checksum(instance, node))
}

/// It detects mistakes, not forgeries.
fn checksum(instance: &str, node: &Node) -> String {
    let entry = list_value([&node.entry()]).to_ascii_lowercase();
    format!("{:08x}", crc32fast::hash(format!("{instance} {} {entry}", node.kind.name()).as_bytes()))
}

/// Undoes the quoting, soft line breaks and typography of mail programs, and puts one space between words.
fn unquote(text: &str) -> String {
    let text = text.replace("=\r\n", "").replace("=\n", "");
    let text = pasted::plain(&text).replace(|letter: char| is_hidden(letter) && !letter.is_whitespace(), "");
    let is_margin = |letter: char| letter.is_whitespace() || ['>', '|'].contains(&letter);
    let lines = text.split(['\n', '\r']).map(|line| line.trim_start_matches(is_margin));
    Vec::from_iter(lines.flat_map(str::split_whitespace)).join(" ")
}

/// The statements among the JSON objects in a text. Another of zipnet's documents is an error.
fn statements(mut text: &str) -> Result<Vec<Statement>, RequestError> {
    let (mut found, mentioned) = (Vec::new(), text.matches("\"zipnet statement ").count());
    while let Some(start) = text.find('{') {
        let mut values = serde_json::Deserializer::from_str(&text[start..]).into_iter::<Value>();
        if let Some(Ok(mut object)) = values.next()
            && object["format"].as_str().is_some_and(|format| format.starts_with("zipnet "))
        {
            // A signature is longer than a line of a mail.
            if let Some(Value::String(signature)) = object.get_mut("signature") {
                signature.retain(|digit| digit != ' ');
            }
            match parse_statement(&object.to_string()) {
                // Its line and column are not those of the file.
                Err(Unreadable::Json(_)) => return Err(RequestError::Damaged),
                statement => found.push(statement?),
            }
        }
        text = &text[start + values.byte_offset().max(1)..];
    }
    if found.len() < mentioned { Err(RequestError::Damaged) } else { Ok(found) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = include_str!("../../../../../prod/tests/fixtures/deployment-1/member.request");
    const NEW: &str = include_str!("../../../../../prod/tests/fixtures/checksum.request");
    const SIGNED: &str = include_str!("../../../../../prod/tests/fixtures/statement-1.json");

    #[test]
    fn a_request_survives_a_mail_or_a_chat() {
        for text in [OLD, NEW, SIGNED] {
            for sent in [
                format!("Hello {{name}}, my {LABEL} is below.\n\n{text}\n-- \nSent from a phone"),
                format!("{text}\nYou wrote:\r\n> > {}", text.replace('\n', "\r\n> > ")),
                format!("```{}```.", text.trim().replace('\n', " ")),
                text.replace(' ', "\u{a0}").replace('a', "a\u{200b}").replace('"', "”"),
            ] {
                assert_eq!(Request::parse(&sent).unwrap(), Request::parse(text).unwrap(), "{sent}");
            }
        }
        for sent in
            [NEW.replace('\n', "\n[12:01] Alice: "), NEW.replace(":41", ":41\n"), NEW.replace('\n', "<br>")]
        {
            let Ok(Request::Node { instance, node }) = Request::parse(&sent) else { panic!("{sent}") };
            assert_eq!(request_text(&instance, &node), NEW);
        }
    }

    #[test]
    fn a_wrong_or_missing_character_never_gives_another_request() {
        let original = Request::parse(NEW).unwrap();
        for place in 0..NEW.len() {
            for typed in ["", " ", "0", "1", "a", "-"] {
                let text = format!("{}{typed}{}", &NEW[..place], &NEW[place + 1..]);
                assert!(Request::parse(&text).ok().is_none_or(|request| request == original), "{text}");
            }
        }
    }

    #[test]
    fn an_ambiguous_text_is_refused() {
        for (text, cause) in [
            ("Hello".to_owned(), "no request"),
            ([OLD, NEW].concat(), "several"),
            ([OLD, SIGNED].concat(), "several"),
            ([OLD, &"ab".repeat(32)].concat(), "damaged"),
            ([OLD, &NEW[..80]].concat(), "damaged"),
            ([OLD, &SIGNED[..80]].concat(), "damaged"),
            (
                include_str!("../../../../../prod/tests/fixtures/descriptor-1.json").to_owned(),
                "but a descriptor",
            ),
        ] {
            let error = Request::parse(&text).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
