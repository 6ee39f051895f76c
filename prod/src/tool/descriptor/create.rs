//! `zipnet descriptor create`: makes a descriptor from statements, or an edited copy of one.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Arg, ArgAction, ArgMatches, Command};
use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::registry::CLIENTS_MAX;
use zipnet_facts::Variable;
use zipnet_facts::variable::UNIVERSE;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor, Required, parse_statement};
use zipnet_process::{flags, terminal};

use super::adoption::adopt;
use super::{Destination, Document, changes, client_settings, file_argument, file_option, read, show};
use crate::digits;
use crate::error::{CliError, Outcome};
use crate::tool::deployment::lock_folder_of;
use crate::tool::parameters;

/// The participant floor of a new descriptor.
const FLOOR: u32 = 2;

pub(super) fn command() -> Command {
    Command::new("create")
        .about("Create a descriptor from one statement of each operator, or edit an existing descriptor")
        .arg(
            file_argument("statement", "STATEMENT")
                .required_unless_present("refresh")
                .action(ArgAction::Append)
                .help("Files written by zipnet descriptor sign"),
        )
        .arg(file_option("refresh").help(
            "Start from this descriptor, and keep every setting that no flag names. Newer statements do not change \
             the fingerprint",
        ))
        .args(floor_arguments())
        .args(audience_arguments())
        .args([
            flags::option("universe", "NAME").help("ZIPNET_UNIVERSE of the instance, if it is not the default"),
            flags::option("release-key", "KEY")
                .value_parser(|text: &str| digits::id(text).map(|key| key.0))
                .help("Require attested servers, with a release manifest signed by this public key"),
            flags::switch("require-countersignatures")
                .requires("release-key")
                .help("Require that the servers' boot keys countersign"),
            flags::switch("no-attestation")
                .requires("refresh")
                .conflicts_with_all(["release-key", "require-countersignatures"])
                .help("Stop requiring attested servers"),
        ])
        .args(parameters::arguments())
        .args(client_settings::arguments())
        .arg(
            flags::option("archive", "URL")
                .action(ArgAction::Append)
                .help("Base URL of an archive; may be repeated. With --refresh, it replaces the list"),
        )
        .arg(changes::force_flag())
        .arg(file_option("to").help("Output file [default: standard output]"))
}

/// The flags that [`set_floors`] reads.
pub(in crate::tool) fn floor_arguments() -> [Arg; 3] {
    let count = |name| flags::option(name, "N").value_parser(clap::value_parser!(u32).range(1..));
    [
        count("min-participants")
            .value_parser(clap::value_parser!(u32).range(1..=i64::from(CLIENTS_MAX)))
            .help("Clients publish only in rounds that guarantee this many participants [at first: 2]"),
        count("min-servers").help("Minimum number of servers in a round [at first: the pinned ones]"),
        count("min-operators").help("Number of operators that must not have resigned [at first: all]"),
    ]
}

/// The flags that [`set_audience`] reads.
pub(in crate::tool) fn audience_arguments() -> [Arg; 2] {
    [
        flags::switch("private")
            .help("Serve rounds and history only to the members and readers on the nodes' lists"),
        flags::switch("public")
            .conflicts_with("private")
            .help("Let anybody read, and allow archives on web servers"),
    ]
}

/// Sets who may read, and returns whether a flag says so.
pub(in crate::tool) fn set_audience(descriptor: &mut Descriptor, matches: &ArgMatches) -> bool {
    let is_chosen = matches.get_flag("private") || matches.get_flag("public");
    if is_chosen {
        descriptor.is_private = matches.get_flag("private");
    }
    is_chosen
}

pub(super) fn run(matches: &ArgMatches, environment: &BTreeMap<String, String>) -> Outcome {
    let paths = matches.get_many::<PathBuf>("statement").into_iter().flatten();
    let statements: Vec<_> = paths.map(|path| read(path, parse_statement)).collect::<Result<_, _>>()?;
    let _lock = matches.get_one::<PathBuf>("to").map(|path| lock_folder_of(path)).transpose()?;
    let old = matches.get_one::<PathBuf>("refresh").map(|path| read(path, Descriptor::parse)).transpose()?;
    let params = match &old {
        Some(old) => parameters::edit(matches, &old.params),
        None => parameters::read(matches, environment),
    }?;
    let mut descriptor = match &old {
        Some(old) => refresh(Descriptor { params, ..old.clone() }, &statements)?,
        None => with_defaults(statements, params, None, FLOOR)?,
    };
    set_floors(&mut descriptor, matches)?;
    set_audience(&mut descriptor, matches);
    set_others(&mut descriptor, matches);
    client_settings::edit(&mut descriptor, matches)?;
    let text = descriptor.text();
    Descriptor::parse(&text)?;
    let is_earlier = |there: &Descriptor| {
        let sequences =
            there.operators.sequences().into_values().zip(descriptor.operators.sequences().into_values());
        old.iter().chain([&descriptor]).any(|known| known.fingerprint() == there.fingerprint())
            && sequences.into_iter().all(|(old, new)| old <= new)
    };
    let destination =
        Destination::new(matches, |there| matches!(there, Document::Descriptor(there) if is_earlier(there)))?;
    let risks = match &old {
        Some(old) => [changes::risks(old, &descriptor), client_settings::risks(old, &descriptor)].concat(),
        None => Vec::from_iter(show::unusable(&descriptor)),
    };
    changes::accept(&risks, matches)?;
    destination.write(&text)?;
    match &old {
        Some(old) => {
            changes::between(old, &descriptor).iter().for_each(|change| terminal::to_stderr(&change.text))
        }
        None => terminal::to_stderr(&format!(
            "floors: {}\nreaders: {}\nattestation: {}",
            show::floors(&descriptor),
            show::audience(&descriptor),
            show::attestation(&descriptor)
        )),
    }
    for (variable, value) in descriptor.client_settings.iter() {
        let before = old.as_ref().and_then(|old| old.client_settings.get(variable)).unwrap_or("none");
        if before != value {
            terminal::to_stderr(&format!("{variable}: {before} -> {value}"));
        }
    }
    terminal::to_stderr(&show::announcement(&descriptor));
    if let Some(advice) = old.and_then(|old| client_settings::to_pass(&old, &descriptor)) {
        terminal::to_stderr(&advice);
    }
    let warnings = [
        changes::stall(&descriptor).filter(|stall| !risks.contains(stall)),
        (descriptor.min_participants < 2).then(|| "a participant floor of 1 gives no anonymity".to_owned()),
    ];
    warnings.iter().flatten().for_each(|warning| terminal::to_stderr(&format!("warning: {warning}")));
    Ok(0)
}

/// A public descriptor in the default universe, without attestation or archives.
pub(in crate::tool) fn with_defaults(
    statements: Vec<Statement>,
    params: RoundParams,
    min_operators: Option<u32>,
    min_participants: u32,
) -> Result<Descriptor, CliError> {
    let name = statements.first().map_or("", |statement| &statement.declares.instance);
    let instance = Instance::new(name)?;
    let universe = Variable::named(UNIVERSE).and_then(Variable::default).expect("the universe has a default");
    Ok(Descriptor {
        operators: Operators::new(instance, statements, min_operators, &Strict)?,
        universe: universe.to_owned(),
        params,
        min_participants,
        min_servers: None,
        attestation: None,
        is_private: false,
        archives: Vec::new(),
        client_settings: ClientSettings::default(),
    })
}

/// Sets the floors that the flags name.
pub(in crate::tool) fn set_floors(descriptor: &mut Descriptor, matches: &ArgMatches) -> Result<(), CliError> {
    let count = |name| matches.get_one::<u32>(name).copied();
    descriptor.min_participants = count("min-participants").unwrap_or(descriptor.min_participants);
    descriptor.min_servers = count("min-servers").or(descriptor.min_servers);
    if let floor @ Some(_) = count("min-operators") {
        let old = &descriptor.operators;
        descriptor.operators =
            Operators::new(old.instance().clone(), old.statements().cloned().collect(), floor, &Strict)?;
    }
    Ok(())
}

/// Sets the universe, the attestation and the archives, if the flags name them.
fn set_others(descriptor: &mut Descriptor, matches: &ArgMatches) {
    if let Some(universe) = matches.get_one::<String>("universe") {
        descriptor.universe.clone_from(universe);
    }
    if let Some(release_key) = matches.get_one("release-key").copied() {
        let countersignatures = matches.get_flag("require-countersignatures")
            || descriptor.attestation.is_some_and(|required| required.countersignatures);
        descriptor.attestation = Some(Required { release_key, countersignatures });
    } else if matches.get_flag("no-attestation") {
        descriptor.attestation = None;
    }
    if let Some(archives) = matches.get_many("archive") {
        descriptor.archives = archives.cloned().collect();
    }
}

fn refresh(mut descriptor: Descriptor, statements: &[Statement]) -> Result<Descriptor, CliError> {
    for statement in statements {
        if let Some(newer) = adopt(&mut descriptor.operators, statement)? {
            terminal::to_stderr(&format!(
                "note: statement {} of operator {} is ignored, because {newer} is newer",
                statement.declares.sequence,
                statement.operator.short()
            ));
        }
    }
    Ok(descriptor)
}
