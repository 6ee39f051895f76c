//! Makes a descriptor from statements, or a copy of one with newer statements.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use clap::{ArgAction, ArgMatches, Command};
use zipnet_core::checks::Strict;
use zipnet_core::descriptor::{Operators, Statement};
use zipnet_core::instance::Instance;
use zipnet_core::params::RoundParams;
use zipnet_core::registry::CLIENTS_MAX;
use zipnet_facts::Variable;
use zipnet_facts::variable::UNIVERSE;
use zipnet_node::config::parse_peer;
use zipnet_node::descriptor::{Descriptor, Required, parse_statement};

use super::{Destination, Document, file_argument, file_option, read, reused_sequence, show};
use crate::flags;
use crate::tool::{Outcome, parameters};

pub(super) fn command() -> Command {
    let count = |name| flags::option(name, "N").value_parser(clap::value_parser!(u32).range(1..));
    let settings = [
        count("min-participants")
            .value_parser(clap::value_parser!(u32).range(1..=i64::from(CLIENTS_MAX)))
            .default_value("2")
            .help("Clients publish only in rounds that guarantee this many participants"),
        count("min-servers").help("Minimum number of servers in a round [default: the pinned ones]"),
        count("min-operators").help("Number of operators that must not have resigned [default: all]"),
        flags::option("universe", "NAME").help("ZIPNET_UNIVERSE of the instance, if it is not the default"),
        flags::option("release-key", "KEY")
            .value_parser(|text: &str| {
                parse_peer(text).map(|key| key.0).ok_or("expected 64 hexadecimal digits")
            })
            .help("Require attested servers, with a release manifest signed by this public key"),
        flags::switch("require-countersignatures")
            .requires("release-key")
            .help("Require that the servers' boot keys countersign"),
    ];
    Command::new("create")
        .about("Create a descriptor from one statement of each operator, or refresh one")
        .arg(
            file_argument("statement", "STATEMENT")
                .required_unless_present("refresh")
                .action(ArgAction::Append)
                .help("Files written by zipnet descriptor sign"),
        )
        .arg(
            file_option("refresh")
                .help("Copy this descriptor with newer statements; the fingerprint stays the same"),
        )
        .args(settings.into_iter().chain(parameters::arguments()).map(|setting| setting.conflicts_with("refresh")))
        .arg(
            flags::option("archive", "URL")
                .action(ArgAction::Append)
                .help("Base URL of an archive; may be repeated. With --refresh, it replaces the list and changes the fingerprint"),
        )
        .arg(file_option("to").help("Output file [default: standard output]"))
}

pub(super) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let paths = matches.get_many::<PathBuf>("statement").into_iter().flatten();
    let statements = paths.map(|path| read(path, parse_statement)).collect::<Result<_, _>>()?;
    let mut descriptor = match matches.get_one::<PathBuf>("refresh") {
        Some(path) => refresh(path, statements)?,
        None => match parameters::read(matches, environment) {
            Ok(params) => from_flags(matches, statements, params)?,
            Err(code) => return Ok(code),
        },
    };
    if let Some(archives) = matches.get_many("archive") {
        descriptor.archives = archives.cloned().collect();
    }
    let text = descriptor.text();
    Descriptor::parse(&text).map_err(|reason| reason.to_string())?;
    let is_earlier = |there: &Descriptor| {
        let sequences =
            there.operators.sequences().into_values().zip(descriptor.operators.sequences().into_values());
        there.fingerprint() == descriptor.fingerprint() && sequences.into_iter().all(|(old, new)| old <= new)
    };
    Destination::new(matches, |there| matches!(there, Document::Descriptor(there) if is_earlier(there)))?
        .write(&text)?;
    flags::say(&format!("fingerprint: {}", descriptor.fingerprint()));
    let pins = descriptor.operators.pins(&BTreeSet::new()).servers.len();
    let warnings = [
        show::unusable(&descriptor),
        (descriptor.min_participants < 2).then(|| "a participant floor of 1 gives no anonymity".to_owned()),
        descriptor
            .min_servers
            .filter(|floor| usize::try_from(*floor).is_ok_and(|floor| floor > pins))
            .map(|floor| format!("clients wait for {floor} servers, but the statements name only {pins}")),
    ];
    warnings.iter().flatten().for_each(|warning| flags::say(&format!("warning: {warning}")));
    Ok(0)
}

/// A descriptor in the default universe, without attestation or archives.
pub(in crate::tool) fn with_defaults(
    statements: Vec<Statement>,
    params: RoundParams,
    min_operators: Option<u32>,
    min_participants: u32,
) -> Result<Descriptor, String> {
    let name = statements.first().map_or("", |statement| &statement.declares.instance);
    let instance = Instance::new(name).map_err(|reason| reason.to_string())?;
    let universe = Variable::named(UNIVERSE).and_then(Variable::default).expect("the universe has a default");
    Ok(Descriptor {
        operators: Operators::new(instance, statements, min_operators, &Strict)
            .map_err(|invalid| invalid.to_string())?,
        universe: universe.to_owned(),
        params,
        min_participants,
        min_servers: None,
        attestation: None,
        archives: Vec::new(),
    })
}

fn from_flags(
    matches: &ArgMatches,
    statements: Vec<Statement>,
    params: RoundParams,
) -> Result<Descriptor, String> {
    let count = |name| matches.get_one::<u32>(name).copied();
    let min_participants = count("min-participants").expect("it has a default");
    let defaults = with_defaults(statements, params, count("min-operators"), min_participants)?;
    let countersignatures = matches.get_flag("require-countersignatures");
    Ok(Descriptor {
        universe: matches.get_one::<String>("universe").unwrap_or(&defaults.universe).clone(),
        min_servers: count("min-servers"),
        attestation: matches
            .get_one("release-key")
            .map(|key| Required { release_key: *key, countersignatures }),
        ..defaults
    })
}

fn refresh(path: &Path, statements: Vec<Statement>) -> Result<Descriptor, String> {
    let mut descriptor = read(path, Descriptor::parse)?;
    for statement in statements {
        if let Some(newer) = adopt(&mut descriptor.operators, &statement)? {
            flags::say(&format!(
                "note: statement {} of operator {} is ignored, because {newer} is newer",
                statement.declares.sequence,
                statement.operator.short()
            ));
        }
    }
    Ok(descriptor)
}

/// Makes a statement its operator's current one, or returns the sequence number of the one that supersedes it.
pub(super) fn adopt(operators: &mut Operators, statement: &Statement) -> Result<Option<u64>, String> {
    operators.update(statement.clone(), &Strict).map_err(|invalid| invalid.to_string())?;
    match operators.get(&statement.operator).filter(|current| current.declares != statement.declares) {
        Some(current) if current.declares.sequence == statement.declares.sequence => {
            Err(reused_sequence(statement))
        }
        current => Ok(current.map(|current| current.declares.sequence)),
    }
}
