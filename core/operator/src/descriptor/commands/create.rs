//! `zipnet descriptor create`: makes a descriptor from statements, or an edited copy of one.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::descriptor::settings::{Audience, Floors, set_audience, set_floors, with_defaults};
use crate::descriptor::{changes, client_settings, read, summary};
use crate::error::{CliError, Outcome};
use crate::parameters;
use crate::parameters::NodeDefaults;
use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_flags::digits;
use zipnet_flags::table::Values;
use zipnet_link::config::descriptor::{Descriptor, Required, parse_statement};

use super::{Destination, Document, lock_folder_of};
use crate::descriptor::adoption::adopt;
use crate::descriptor::changes::Force;
use crate::descriptor::client_settings::{Carried, Switch};
use crate::system::Host;

/// The participant floor of a new descriptor.
const FLOOR: u32 = 2;

/// Create a descriptor from one statement of each operator, or edit an existing descriptor.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Files written by zipnet descriptor sign.
    #[arg(required_unless_present = "refresh")]
    statement: Vec<PathBuf>,
    /// Start from this descriptor, and keep every setting that no flag names. Newer statements do not change the
    /// fingerprint.
    #[arg(long, value_name = "FILE")]
    refresh: Option<PathBuf>,
    #[command(flatten)]
    floors: Floors,
    #[command(flatten)]
    audience: Audience,
    /// ZIPNET_UNIVERSE of the instance, if it is not the default.
    #[arg(long, value_name = "NAME")]
    universe: Option<String>,
    /// Require attested servers, with a release manifest signed by this public key.
    #[arg(long, value_name = "KEY", value_parser = digits::id)]
    release_key: Option<PeerId>,
    /// Require that the servers' boot keys countersign.
    #[arg(long, requires = "release_key")]
    require_countersignatures: bool,
    /// Stop requiring attested servers.
    #[arg(long, requires = "refresh", conflicts_with_all = ["release_key", "require_countersignatures"])]
    no_attestation: bool,
    #[command(flatten)]
    parameters: Values<NodeDefaults>,
    /// Base URL of an archive; may be repeated. With --refresh, it replaces the list.
    #[arg(long, value_name = "URL")]
    archive: Vec<String>,
    #[command(flatten)]
    force: Force,
    /// Output file [default: standard output]
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Client settings")]
    switch: Switch,
    #[command(flatten)]
    client_settings: Values<Carried>,
}

pub(super) fn run(host: &Host, arguments: &Arguments, environment: &BTreeMap<String, String>) -> Outcome {
    let statements: Vec<_> =
        arguments.statement.iter().map(|path| read(host, path, parse_statement)).collect::<Result<_, _>>()?;
    let _lock = arguments.to.as_ref().map(|path| lock_folder_of(host, path)).transpose()?;
    let old = arguments.refresh.as_ref().map(|path| read(host, path, Descriptor::parse)).transpose()?;
    let params = match &old {
        Some(old) => parameters::edit(&arguments.parameters, &old.params),
        None => parameters::read(&arguments.parameters, environment),
    }?;
    let mut descriptor = match &old {
        Some(old) => refresh(host, Descriptor { params, ..old.clone() }, &statements)?,
        None => Descriptor { is_private: true, ..with_defaults(statements, params, None, FLOOR)? },
    };
    set_floors(&mut descriptor, &arguments.floors)?;
    set_audience(&mut descriptor, &arguments.audience);
    set_others(&mut descriptor, arguments);
    client_settings::edit(&mut descriptor, &arguments.switch, &arguments.client_settings, old.is_none())?;
    let text = descriptor.text();
    Descriptor::parse(&text)?;
    let is_earlier = |there: &Descriptor| {
        let sequences =
            there.operators.sequences().into_values().zip(descriptor.operators.sequences().into_values());
        old.iter().chain([&descriptor]).any(|known| known.fingerprint() == there.fingerprint())
            && sequences.into_iter().all(|(old, new)| old <= new)
    };
    let destination = Destination::new(
        host,
        arguments.to.as_deref(),
        |there| matches!(there, Document::Descriptor(there) if is_earlier(there)),
    )?;
    let risks = match &old {
        Some(old) => [changes::risks(old, &descriptor), client_settings::risks(old, &descriptor)].concat(),
        None => Vec::from_iter(summary::unusable(&descriptor)),
    };
    changes::accept(host, &risks, &arguments.force)?;
    destination.write(host, &text)?;
    match &old {
        Some(old) => {
            changes::between(old, &descriptor).iter().for_each(|change| host.to_stderr(&change.text))
        }
        None => host.to_stderr(&format!(
            "floors: {}\nreaders: {}\nattestation: {}",
            summary::floors(&descriptor),
            summary::audience(&descriptor),
            summary::attestation(&descriptor)
        )),
    }
    for (variable, value) in descriptor.client_settings.iter() {
        let before = old.as_ref().and_then(|old| old.client_settings.get(variable)).unwrap_or("none");
        if before != value {
            host.to_stderr(&format!("{variable}: {before} -> {value}"));
        }
    }
    host.to_stderr(&summary::announcement(&descriptor));

    let warnings = [
        changes::stall(&descriptor).filter(|stall| !risks.contains(stall)),
        (descriptor.min_participants < 2).then(|| "a participant floor of 1 gives no anonymity".to_owned()),
    ];
    warnings.iter().flatten().for_each(|warning| host.to_stderr(&format!("warning: {warning}")));
    Ok(0)
}

/// Sets the universe, the attestation and the archives, if the flags name them.
fn set_others(descriptor: &mut Descriptor, arguments: &Arguments) {
    if let Some(universe) = &arguments.universe {
        descriptor.universe.clone_from(universe);
    }
    if let Some(PeerId(release_key)) = arguments.release_key {
        let countersignatures = arguments.require_countersignatures
            || descriptor.attestation.is_some_and(|required| required.countersignatures);
        descriptor.attestation = Some(Required { release_key, countersignatures });
    } else if arguments.no_attestation {
        descriptor.attestation = None;
    }
    if !arguments.archive.is_empty() {
        descriptor.archives.clone_from(&arguments.archive);
    }
}

fn refresh(
    host: &Host,
    mut descriptor: Descriptor,
    statements: &[Statement],
) -> Result<Descriptor, CliError> {
    for statement in statements {
        if let Some(newer) = adopt(&mut descriptor.operators, statement)? {
            host.to_stderr(&format!(
                "note: statement {} of operator {} is ignored, because {newer} is newer",
                statement.declares.sequence,
                statement.operator.short()
            ));
        }
    }
    Ok(descriptor)
}
