//! A state folder as the migration from format 1 leaves it.
//!
//! No simulated node can write the old databases, so their decoder does not run. What follows it does: the servers found a
//! new log from what each has read, and they need not have read the same.

use std::io;

use zipnet_core::id::GroupId;
use zipnet_facts::Fact;
use zipnet_node::consensus::recording::{self, Voters};
use zipnet_node::founding::{self, Former, Inherited};
use zipnet_node::remembered;
use zipnet_node::world::Disk as _;
use zipnet_sim_world::disk::Platter;

/// Adds to what a server would inherit from its log.
pub(super) fn follow(inherited: &mut Inherited, fact: &Fact) {
    if let Fact::ServerLeaving { server } | Fact::ServerRetired { server, .. } = fact {
        inherited.retired.insert(*server);
    } else if let Fact::AggregatorRegistered { aggregator } = fact {
        inherited.aggregator = Some(*aggregator);
    }
}

/// Keeps only the address book and, for a server of this group, what the next log inherits.
pub(super) fn migrate(platter: &Platter, group: Option<GroupId>, inherited: Inherited) -> io::Result<()> {
    let old = platter.mount();
    let addresses = old.read(remembered::FILE)?;
    let former = match (group, group.map(|_| recording::voters(&old)).transpose().map_err(io::Error::other)?)
    {
        (Some(group), Some(Voters::Known(voters))) => {
            Some(Former { group, voters, taken: false, inherited: Some(inherited) }.text())
        }
        _ => None,
    };
    platter.replace();
    let new = platter.mount();
    [(remembered::FILE, addresses), (founding::FILE, former)]
        .into_iter()
        .try_for_each(|(name, text)| text.map_or(Ok(()), |text| new.write(name, &text)))
}
