//! Tests how each program reacts to the wrong and borderline settings of `edits.txt`.

use std::collections::BTreeMap;

use zipnet_core::checks::Strict;
use zipnet_core::layout::coded::Code;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Declaration, Operators};
use zipnet_core::types::id::{PeerId, Role};
use zipnet_core::types::instance::Instance;
use zipnet_facts::untrusted::is_hidden;
use zipnet_facts::variable as var;
use zipnet_node::config::{Build, read_files};
use zipnet_node::descriptor::{ClientSettings, Descriptor, Required};
use zipnet_sim_world::util::identity_of;

use super::manual::{Env, Program, expect_lines};

const EDITS: &str = include_str!("edits.txt");
const GATE: &str = "MANIFEST=./manifest; RELEASE_KEY={a}; COLLATERAL=./collateral; ATTESTATION=tdx";

#[test]
fn each_program_reacts_to_its_settings_as_documented() {
    let programs = Role::ALL.map(|role| (role, false)).into_iter().chain([(Role::Client, true)]);
    for (role, is_reader) in programs {
        let program = Program { role, is_reader, build: Build::CURRENT };
        try_all(program).unwrap_or_else(|flaw| panic!("the {} {flaw}", role.name()));
    }
}

/// Returns the first wrong reaction.
fn try_all(program: Program) -> Result<(), String> {
    let mut env = Env::from([
        (var::INSTANCE.to_owned(), "acme.mainnet".to_owned()),
        (var::SECRET.to_owned(), "5a".repeat(32)),
    ]);
    if program.role == Role::Server {
        env.insert(var::COMMITTEE_SECRET.to_owned(), "c3".repeat(32));
    }
    let (config, _) =
        program.configure(&env).map_err(|errors| format!("refuses to start with {errors:?}"))?;
    let operator = Operator { program, words: words(&config.instance, &env[var::SECRET]), env };
    let letter = if program.is_reader { "r" } else { &program.role.name()[..1] };
    let rows = EDITS.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(' '));
    for (_, row) in rows.filter(|(who, _)| who.contains(letter)) {
        let row = row.trim().replace("{gate}", GATE);
        let (edits, reaction) = row.split_once(" -> ").unwrap_or((&row, "warned"));
        let mut edits = Vec::from_iter(edits.split("; ").map(Edit::parse));
        let last = edits.len() - 1;
        for value in edits[last].value.split('|') {
            edits[last].value = value;
            let reaction = reaction.replace("{value}", &operator.expand(value));
            operator
                .attempt(&edits, &reaction)
                .map_err(|flaw| format!("{flaw}, given {value:?} in `{row}`"))?;
        }
    }
    Ok(())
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
        let due = lines.split("; ").filter(|line| !line.is_empty()).map(str::to_owned).collect();
        let errors = match read.and_then(|()| self.program.configure(&env)) {
            Ok(accepted) if kind == "warned" => return self.program.check(&env, &accepted, due),
            Ok(_) => return Err("accepts a wrong setting".to_owned()),
            Err(errors) => errors,
        };
        let said = Vec::from_iter(errors.iter().map(ToString::to_string));
        if said.iter().any(|line| line.contains(&self.words["secret"]) || line.contains(is_hidden)) {
            return Err("repeats a secret or an invisible character".to_owned());
        }
        match kind {
            "refused" => expect_lines(said, &due),
            "invalid" if errors.iter().all(|error| error.variable() == Some(name.as_str())) => {
                expect_lines(said, &[format!("{name}…is invalid…{lines}")])
            }
            _ => Err(format!("refuses to start with {said:?}")),
        }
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
