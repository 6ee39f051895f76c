//! The environment variables that a scenario may set for nodes, which are a subset of [`VARIABLES`].

use std::collections::BTreeMap;

use toml::de::DeValue;
use zipnet_facts::variable::{Holds, SEND_DELAY_MOST};
use zipnet_facts::{VARIABLES, Variable};

use crate::argument::{node, quoted};
use crate::body::{Argument, Shape};
use crate::diagnostic::Kind;
use crate::reader::{Reader, Value};
use crate::value::Span;

/// Whether the engine sets this variable for each node, so that scenarios may not. Examples are paths, addresses, the
/// platform and the log format.
pub(crate) fn is_set_by_engine(variable: &Variable) -> bool {
    // The key `ordered` of `[network]` stands for both.
    if [zipnet_facts::variable::TCP, zipnet_facts::variable::PROXY].contains(&variable.name) {
        return true;
    }
    match variable.holds {
        Holds::SecretFile
        | Holds::File
        | Holds::Folder
        | Holds::Key
        | Holds::Address
        | Holds::Format
        | Holds::Derivation
        | Holds::Layout
        | Holds::Size
        | Holds::Platform => true,
        Holds::Name
        | Holds::Message
        | Holds::Secret
        | Holds::Peer
        | Holds::Peers
        | Holds::Time
        | Holds::Count { .. }
        | Holds::Rounds
        | Holds::NumberOrShare
        | Holds::Flag
        | Holds::Filter => false,
    }
}

/// The prefix of a secret's label. Scenarios contain labels instead of literal secrets.
pub const SECRET_PREFIX: &str = "secret:";

/// A value: a literal, or one of several that is drawn once for the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Setting {
    /// A literal. The empty string unsets the variable.
    Fixed(String),
    /// A choice, never empty.
    Choice(Vec<String>),
}

impl Setting {
    /// The drawn value in a resolved scenario, and otherwise the first alternative.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Fixed(text) => text,
            Self::Choice(texts) => texts.first().map_or("", String::as_str),
        }
    }

    /// All possible values.
    #[must_use]
    pub fn texts(&self) -> &[String] {
        match self {
            Self::Fixed(text) => core::slice::from_ref(text),
            Self::Choice(texts) => texts,
        }
    }
}

/// Variables with their values.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Env(pub BTreeMap<&'static str, Setting>);

impl Env {
    /// The value of a variable, if it is set here. See [`Setting::text`].
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(Setting::text)
    }
}

impl Argument for Env {
    fn shape() -> Shape {
        Shape::Env
    }
    fn read(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Self> {
        read(reader, value)
    }
    fn absent() -> Option<Self> {
        Some(Self(BTreeMap::new()))
    }
    fn resolve(&self, draw: &mut dyn FnMut(u64) -> u64) -> Self {
        resolve(self, draw)
    }
    fn write(&self) -> Option<String> {
        write(self)
    }
}

fn read(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Env> {
    let DeValue::Table(table) = value.get_ref() else {
        reader.wrong_type(value, "a table of ZIPNET_* variables");
        return None;
    };
    let roles = reader.env_of.clone();
    let mut env = Env::default();
    let mut good = true;
    for (key, value) in table {
        let name: &str = key.get_ref();
        let allowed = |variable: &&Variable| roles.iter().any(|role| variable.roles.contains(role));
        let Some(variable) = Variable::named(name) else {
            if name.contains("SECRET") {
                reader.conceal(value.span());
            }
            let known: Vec<&str> = VARIABLES.iter().filter(allowed).map(|variable| variable.name).collect();
            let suggestion = crate::diagnostic::nearest(name, known);
            let expected = "a documented variable";
            let found = format!("`{name}`");
            reader.error_suggesting(Kind::UnknownVariable, key.span(), expected, found, suggestion);
            good = false;
            continue;
        };
        if !allowed(&variable) {
            let readers: Vec<&str> = variable.roles.iter().map(|role| role.name()).collect();
            let here: Vec<&str> = roles.iter().map(|role| role.name()).collect();
            let verb = if readers.len() == 1 { "reads" } else { "read" };
            let expected = format!("a variable of the {}", here.join(" or "));
            let found = format!("`{name}`, which only the {} {verb}", readers.join(" and the "));
            reader.error(Kind::UnknownVariable, key.span(), expected, found);
            good = false;
            continue;
        }
        match setting(reader, value) {
            Some(setting) if holds(reader, variable, &setting, value) => {
                env.0.insert(variable.name, for_nodes(variable, setting));
            }
            Some(_) | None => good = false,
        }
    }
    good.then_some(env)
}

/// Rewrites durations as a whole number of `ms`, `s` or `m`. Nodes of every release read these, and a live run may start old ones.
fn for_nodes(variable: &Variable, setting: Setting) -> Setting {
    let plain = |text: String| {
        let is_plain = ["ms", "s", "m"].contains(&text.trim_start_matches(|c: char| c.is_ascii_digit()));
        match Span::parse(&text) {
            Ok(span) if matches!(variable.holds, Holds::Time) && !is_plain => format!("{}ms", span.millis()),
            Ok(_) | Err(_) => text,
        }
    };
    match setting {
        Setting::Fixed(text) => Setting::Fixed(plain(text)),
        Setting::Choice(texts) => Setting::Choice(texts.into_iter().map(plain).collect()),
    }
}

fn setting(reader: &mut Reader<'_>, value: &Value<'_>) -> Option<Setting> {
    let expected = "the variable's value as a string, as in a shell, or a list of such strings";
    let texts: Option<Vec<String>> = match value.get_ref() {
        DeValue::String(text) => return Some(Setting::Fixed(text.clone().into_owned())),
        DeValue::Array(items) => {
            items.iter().map(|item| item.get_ref().as_str().map(str::to_owned)).collect()
        }
        DeValue::Integer(_)
        | DeValue::Float(_)
        | DeValue::Boolean(_)
        | DeValue::Datetime(_)
        | DeValue::Table(_) => None,
    };
    match texts {
        Some(texts) if !texts.is_empty() => Some(Setting::Choice(texts)),
        Some(_) | None => {
            reader.wrong_type(value, expected);
            None
        }
    }
}

fn holds(reader: &mut Reader<'_>, variable: &Variable, setting: &Setting, value: &Value<'_>) -> bool {
    let mut good = true;
    for text in setting.texts() {
        good &= text_fits(reader, variable, text, value);
    }
    good
}

/// Checks one possible value of a variable, and reports what is wrong with it.
fn text_fits(reader: &mut Reader<'_>, variable: &Variable, text: &str, value: &Value<'_>) -> bool {
    let name = variable.name;
    let is_label = |label: &str| !label.is_empty() && label.len() <= 32;
    let (kind, expected) = match variable.holds {
        Holds::Layout | Holds::Size => {
            (Kind::UnknownVariable, format!("nothing: instead of {name}, set `params` in the topology"))
        }
        _ if is_set_by_engine(variable) => {
            (Kind::UnknownVariable, format!("nothing: {name} is set for each node by the engine"))
        }
        // The empty string unsets a variable of any type.
        _ if text.is_empty() => return true,
        Holds::Secret if !text.strip_prefix(SECRET_PREFIX).is_some_and(is_label) => {
            reader.conceal(value.span());
            let expected = format!("`{SECRET_PREFIX}<label>` for {name}: scenario files are public");
            reader.error(Kind::SecretLiteral, value.span(), expected, "a literal secret");
            return false;
        }
        Holds::Time if Span::parse(text).is_err() => {
            (Kind::WrongUnit, format!("a duration with its unit for {name}, such as \"500ms\" or \"3s\""))
        }
        Holds::Count { most } if !text.parse::<u32>().is_ok_and(|number| (1..=most).contains(&number)) => {
            (Kind::OutOfRange, format!("a whole number from 1 to {most} for {name}"))
        }
        Holds::Rounds if !text.parse::<u32>().is_ok_and(|rounds| rounds <= SEND_DELAY_MOST) => {
            (Kind::OutOfRange, format!("a number of rounds from 0 to {SEND_DELAY_MOST} for {name}"))
        }
        Holds::NumberOrShare if !is_number_or_share(text) => {
            (Kind::OutOfRange, format!("a whole number, or a share from 0% to 99%, for {name}"))
        }
        Holds::Flag if !matches!(text, "true" | "false") => {
            (Kind::OutOfRange, format!("`true` or `false` for {name}"))
        }
        Holds::Peer | Holds::Peers => {
            let unknown = text.split(',').filter(|peer| node(reader, peer.trim(), value.span()).is_none());
            return unknown.count() == 0;
        }
        _ => return true,
    };
    reader.error(kind, value.span(), expected, format!("the text \"{}\"", text.escape_debug()));
    false
}

fn is_number_or_share(text: &str) -> bool {
    let (number, most) = text.strip_suffix('%').map_or((text, u32::MAX), |percent| (percent, 99));
    number.parse::<u32>().is_ok_and(|number| number <= most)
}

fn resolve(env: &Env, draw: &mut dyn FnMut(u64) -> u64) -> Env {
    Env(env
        .0
        .iter()
        .map(|(name, setting)| {
            let text = match setting {
                Setting::Fixed(text) => text.clone(),
                Setting::Choice(texts) => {
                    let count = u64::try_from(texts.len()).unwrap_or(u64::MAX).max(1);
                    let index = usize::try_from(draw(count).min(count - 1)).unwrap_or(0);
                    texts.get(index).cloned().unwrap_or_default()
                }
            };
            (*name, Setting::Fixed(text))
        })
        .collect())
}

fn write(env: &Env) -> Option<String> {
    if env.0.is_empty() {
        return None;
    }
    let settings: Vec<String> =
        env.0.iter().map(|(name, setting)| format!("{name} = {}", write_setting(setting))).collect();
    Some(format!("{{ {} }}", settings.join(", ")))
}

pub(crate) fn write_setting(setting: &Setting) -> String {
    match setting {
        Setting::Fixed(text) => quoted(text),
        Setting::Choice(texts) => {
            let texts: Vec<String> = texts.iter().map(|text| quoted(text)).collect();
            format!("[{}]", texts.join(", "))
        }
    }
}
