//! Tests how each program reacts to the wrong and borderline settings of `edits.txt`.

mod values;

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::checks::Strict;
use zipnet_core::crypto::key::{Identity, NodeSecret};
use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, Operators};
use zipnet_core::types::id::{PeerId, Role, UniqueId};
use zipnet_core::types::instance::Instance;
use zipnet_facts::untrusted::is_hidden;
use zipnet_facts::variable as var;

use self::values::{Values, values_of};
use crate::config::descriptor::{ClientSettings, Descriptor, Required};
use crate::config::{Build, Config, ConfigError, Warning, read_files};

const EDITS: &str = include_str!("edits.txt");

type Env = BTreeMap<String, String>;

#[test]
fn each_program_reacts_to_its_settings_as_documented() {
    let mut flaws = Vec::new();
    for program in Program::ALL {
        let operator = Operator::new(program);
        for row in program.lines().filter(|line| !line.contains(" := ")) {
            if let Err(flaw) = operator.try_row(row) {
                flaws.push(format!("{program:?} {flaw} in `{row}`"));
            }
        }
    }
    assert!(flaws.is_empty(), "{}", flaws.join("\n"));
}

#[test]
fn the_build_supplies_the_default_round_parameters() {
    let slots = RoundParams::new(32, 512, 8).expect("they are in range");
    for params in [slots, RoundParams::coded(Code::DEFAULT)] {
        for program in Program::ALL {
            let build = Build { params, ..Build::CURRENT };
            let (config, _) = program.configure(&program.bare_env(), build).expect("the settings are valid");
            assert_eq!(config.build, build, "{program:?}");
        }
    }
}

/// The program that an operator starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Program {
    Server,
    Aggregator,
    Client,
    Reader,
}

impl Program {
    const ALL: [Self; 4] = [Self::Server, Self::Aggregator, Self::Client, Self::Reader];

    fn configure(self, env: &Env, build: Build) -> Result<(Config, Vec<Warning>), Vec<ConfigError>> {
        match self {
            Self::Server => Config::from_env(Role::Server, env, build),
            Self::Aggregator => Config::from_env(Role::Aggregator, env, build),
            Self::Client => Config::from_env(Role::Client, env, build),
            Self::Reader => Config::reader_from_env(env, build),
        }
    }

    /// The settings before any edit.
    fn bare_env(self) -> Env {
        let mut env = Env::from([
            (var::INSTANCE.to_owned(), "acme.mainnet".to_owned()),
            (var::SECRET.to_owned(), "5a".repeat(32)),
            // `trust` has the tests of what this lifts.
            (var::TEST_SWITCH.to_owned(), true.to_string()),
        ]);
        if self == Self::Server {
            env.insert(var::COMMITTEE_SECRET.to_owned(), "c3".repeat(32));
        }
        env
    }

    /// The lines of the table that apply to this program, without their first column.
    fn lines(self) -> impl Iterator<Item = &'static str> {
        let letter = match self {
            Self::Server => 's',
            Self::Aggregator => 'a',
            Self::Client => 'c',
            Self::Reader => 'r',
        };
        let lines = EDITS.lines().filter(|line| !line.starts_with('#'));
        let columns = lines.filter_map(|line| line.split_once(' '));
        columns.filter(move |(who, _)| who.contains(letter)).map(|(_, rest)| rest.trim())
    }

    /// Replaces the abbreviations that the table defines.
    fn unabbreviate(self, text: &str) -> String {
        let definitions = Vec::from_iter(self.lines().filter_map(|line| line.split_once(" := ")));
        let all_names = EDITS.lines().filter_map(|line| line.get(line.find('{')?..line.find(" := ")?));

        let mut text = text.to_owned();
        for name in BTreeSet::from_iter(all_names) {
            let parts = definitions.iter().filter(|(defined, _)| *defined == name).map(|(_, part)| *part);
            text = text.replace(name, &Vec::from_iter(parts).join("; "));
        }
        text
    }
}

struct Edit<'a> {
    name: &'a str,
    /// `=`, `<`, or the text to replace between two `~`.
    operation: &'a str,
    value: &'a str,
}

impl<'a> Edit<'a> {
    fn parse(text: &'a str) -> Self {
        let (name, rest) = text.split_at(text.find(['=', '<', '~']).expect("an edit has an operation"));
        let (operation, value) = rest.split_at(rest.rfind('~').unwrap_or(0) + 1);
        Self { name, operation, value }
    }
}

struct Operator {
    program: Program,
    env: Env,
    words: BTreeMap<&'static str, String>,
}

impl Operator {
    fn new(program: Program) -> Self {
        let env = program.bare_env();
        let (config, _) = program.configure(&env, Build::CURRENT).expect("the bare settings are valid");
        Self { program, words: words(&config.instance, &env[var::SECRET]), env }
    }

    /// Tries each value of a row, and returns the first wrong reaction.
    fn try_row(&self, row: &str) -> Result<(), String> {
        let row = self.program.unabbreviate(row);
        let (edits, reaction) = row.split_once(" -> ").unwrap_or((&row, ""));
        let mut edits = Vec::from_iter(edits.split("; ").map(Edit::parse));

        let last = edits.len() - 1;
        for value in edits[last].value.split('|') {
            edits[last].value = value;
            let reaction = self.expand(&reaction.replace("{value}", value));
            self.attempt(&edits, &reaction).map_err(|flaw| format!("{flaw}, given {value:?}"))?;
        }
        Ok(())
    }

    fn attempt(&self, edits: &[Edit<'_>], reaction: &str) -> Result<(), String> {
        let (mut env, mut files, mut name) = (self.env.clone(), Env::new(), String::new());
        for edit in edits {
            name = self.expand(&format!("ZIPNET_{}", edit.name)).replace("ZIPNET_$", "");
            let (value, path) = (self.expand(edit.value), format!("./{}", name.to_lowercase()));
            env.insert(name.clone(), if edit.operation == "=" { value.clone() } else { path.clone() });
            let content = match edit.operation {
                "=" => continue,
                "<" => value,
                old => files[&path].replace(old.trim_matches('~'), &value),
            };
            files.insert(path, content);
        }

        let read = read_files(&mut env, |path| files.get(path).cloned().ok_or("no such file".to_owned()));
        let (kind, lines) = reaction.split_once(' ').unwrap_or((reaction, ""));
        let errors = match read.and_then(|()| self.program.configure(&env, Build::CURRENT)) {
            Ok(_) if ["refused", "invalid"].contains(&kind) => {
                return Err("accepts a wrong setting".to_owned());
            }
            Ok((config, warnings)) => {
                return self.check_accepted(&values_of(&config, &env), &warnings, reaction);
            }
            Err(errors) => errors,
        };

        let said = Vec::from_iter(errors.iter().map(ToString::to_string));
        if said.iter().any(|line| line.contains(&self.words["secret"]) || line.contains(is_hidden)) {
            return Err("repeats a secret or an invisible character".to_owned());
        }
        match kind {
            "refused" => expect_lines(said, &Vec::from_iter(lines.split("; "))),
            "invalid" if errors.iter().all(|error| error.variable() == Some(name.as_str())) => {
                expect_lines(said, &[&format!("{name}…is invalid…{lines}")])
            }
            _ => Err(format!("refuses to start with {said:?}")),
        }
    }

    /// Compares all values and warnings with the defaults, as the reaction changes them.
    fn check_accepted(&self, values: &Values, warnings: &[Warning], reaction: &str) -> Result<(), String> {
        let defaults = self.expand(&self.program.unabbreviate("{defaults}"));
        let items = defaults.split("; ").chain(reaction.split("; "));

        let mut expected_values = BTreeMap::new();
        let mut expected_warnings = Vec::new();
        for item in items.filter(|item| !item.is_empty()) {
            if let Some(added) = item.strip_prefix('+') {
                expected_warnings.push(added);
            } else if let Some(removed) = item.strip_prefix('-') {
                expected_warnings.retain(|warning| !warning.contains(removed));
            } else {
                let (name, value) = item.split_once('=').expect("an item is a warning or a value");
                expected_values.insert(name, value);
            }
        }

        for name in values.keys().chain(expected_values.keys()) {
            let actual = values.get(name).map_or("", String::as_str);
            let expected = expected_values.get(name).copied().unwrap_or_default();
            if actual != expected {
                return Err(format!("reads {name} as {actual:?} instead of {expected:?}"));
            }
        }
        expect_lines(warnings.iter().map(ToString::to_string).collect(), &expected_warnings)
    }

    /// Replaces the words in braces.
    fn expand(&self, text: &str) -> String {
        let expand = |part: &str| match part.split_once('}') {
            None => part.to_owned(),
            Some((word, rest)) => match word.split_once('*') {
                Some((count, letter)) => letter.repeat(count.parse().expect("it is a number")) + rest,
                None => self.words[word].clone() + rest,
            },
        };
        text.split('{').map(expand).collect()
    }
}

/// Each line must match one pattern, in which `…` stands for any text, and each pattern one line.
fn expect_lines(mut lines: Vec<String>, patterns: &[&str]) -> Result<(), String> {
    for pattern in patterns {
        let at = lines.iter().position(|line| pattern.split('…').all(|part| line.contains(part)));
        lines.remove(at.ok_or_else(|| format!("does not say {pattern:?}, but {lines:?}"))?);
    }
    lines.first().map_or(Ok(()), |line| Err(format!("says {line:?} without a reason")))
}

/// What the words in braces stand for. Both operators of the descriptors name the same addresses.
fn words(instance: &Instance, secret: &str) -> BTreeMap<&'static str, String> {
    let (a, b) = (PeerId([0x1a; 32]), PeerId([0xb2; 32]));
    let declaration = Declaration {
        instance: instance.name().to_owned(),
        sequence: 1,
        servers: [a, b].into(),
        addresses: [(a, "server-a:7000".to_owned()), (b, "other:7000".to_owned())].into(),
        ended_logs: BTreeMap::new(),
    };
    let statements = ["one", "two"].map(|operator| declaration.clone().sign(&identity_of(operator)));
    let plain = Descriptor {
        operators: Operators::new(instance.clone(), statements.into(), None, &Strict)
            .expect("both have signed"),
        universe: "acme.universe".to_owned(),
        params: RoundParams::new(32, 512, 16).expect("they are in range"),
        min_participants: 5,
        min_servers: Some(2),
        attestation: None,
        is_private: false,
        archives: vec!["https://example.org".to_owned()],
        client_settings: ClientSettings::default(),
    };
    let attested = |countersignatures| {
        Descriptor { attestation: Some(Required { release_key: a.0, countersignatures }), ..plain.clone() }
            .text()
    };
    let characters =
        [("sp", " "), ("tab", "\t"), ("cr", "\r"), ("lf", "\n"), ("zw", "\u{200b}"), ("bom", "\u{feff}")];
    let mut words = BTreeMap::from(characters.map(|(word, text)| (word, text.to_owned())));
    words.extend([
        ("a", a.to_string()),
        ("b", b.to_string()),
        ("me", identity_of(secret).peer().to_string()),
        ("secret", secret.to_owned()),
        ("plain", plain.text()),
        ("shared", Descriptor { client_settings: ClientSettings::recommended(), ..plain.clone() }.text()),
        ("attested", attested(false)),
        ("countersigned", attested(true)),
        ("coded", Descriptor { params: RoundParams::coded(Code::DEFAULT), ..plain.clone() }.text()),
    ]);
    words
}

/// The identity of a secret of 64 hexadecimal digits. Any other text stands for such a secret.
fn identity_of(secret: &str) -> Identity {
    Identity::from_secret(&NodeSecret::from_bytes(UniqueId::from_text(secret).0))
}
