//! The flags that set a descriptor's floors and audience, and the settings of a new one.

use clap::value_parser;
use zipnet_core::checks::Strict;
use zipnet_core::layout::params::RoundParams;
use zipnet_core::signatures::descriptor::{Operators, Statement};
use zipnet_core::types::instance::Instance;
use zipnet_core::wire::registry::CLIENTS_MAX;
use zipnet_facts::Variable;
use zipnet_facts::variable::UNIVERSE;
use zipnet_link::config::descriptor::{ClientSettings, Descriptor};

use crate::error::CliError;

/// The flags that [`set_floors`] reads.
#[derive(Debug, clap::Args)]
pub struct Floors {
    /// Clients publish only in rounds that guarantee this many participants [at first: 2]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..=i64::from(CLIENTS_MAX)))]
    pub min_participants: Option<u32>,
    /// Minimum number of servers in a round [at first: the pinned ones]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    min_servers: Option<u32>,
    /// Number of operators that must not have resigned [at first: all]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    min_operators: Option<u32>,
}

/// The flags that [`set_audience`] reads.
#[derive(Debug, clap::Args)]
pub struct Audience {
    /// Serve rounds and history only to the members and readers on the nodes' lists [at first: this]
    #[arg(long)]
    private: bool,
    /// Let anybody read, and allow archives on web servers.
    #[arg(long, conflicts_with = "private")]
    public: bool,
}

/// Sets who may read, and returns whether a flag says so.
pub fn set_audience(descriptor: &mut Descriptor, &Audience { private, public }: &Audience) -> bool {
    let is_chosen = private || public;
    if is_chosen {
        descriptor.is_private = private;
    }
    is_chosen
}

/// A public descriptor in the default universe, without attestation or archives.
pub fn with_defaults(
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
pub fn set_floors(descriptor: &mut Descriptor, floors: &Floors) -> Result<(), CliError> {
    descriptor.min_participants = floors.min_participants.unwrap_or(descriptor.min_participants);
    descriptor.min_servers = floors.min_servers.or(descriptor.min_servers);
    if let floor @ Some(_) = floors.min_operators {
        let old = &descriptor.operators;
        descriptor.operators =
            Operators::new(old.instance().clone(), old.statements().cloned().collect(), floor, &Strict)?;
    }
    Ok(())
}
