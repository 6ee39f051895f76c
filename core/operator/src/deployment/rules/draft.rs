//! The first description of an instance, and the files that it gives each node.

use std::collections::{BTreeMap, BTreeSet};

use zipnet_core::types::id::PeerId;
use zipnet_facts::variable::{ALLOWED_CLIENTS, ALLOWED_SERVERS};
use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::{ClientList, parse_client_list};

use super::configuration::Configuration;
use super::derive::{Derivation, Overrides};
use super::description::Description;
use super::error::Error;
use super::node::{Kind, Node};
use crate::descriptor::client_settings;

/// The choices for a new instance. A simulation, which has its own identities, gets its nodes' files from one.
#[derive(Debug)]
pub struct Draft {
    /// Its statements, round parameters, floors and audience.
    pub descriptor: Descriptor,
    /// The values of the shared settings, by variable.
    pub settings: BTreeMap<&'static str, String>,
    /// What it lists. An archive's address is its URL.
    pub nodes: Vec<Node>,
}

/// What `zipnet deployment` writes for a node, apart from its secrets, sockets and descriptor.
#[derive(Debug)]
pub struct NodeFiles {
    /// Its `node.env`.
    pub variables: BTreeMap<String, String>,
    /// Its allow-list of servers.
    pub servers: Option<BTreeSet<PeerId>>,
    /// Its allow-list of clients.
    pub clients: Option<ClientList>,
}

impl Draft {
    pub(crate) fn describe(self) -> Result<Description, Error> {
        let Self { mut descriptor, settings, nodes } = self;
        client_settings::add_missing(&mut descriptor);
        let mut description = Description { settings, ..Description::new(descriptor) };
        for node in nodes {
            match node.kind {
                Kind::Archive => description.descriptor.archives.extend(node.address),
                _ => description.include(node)?,
            }
        }
        description.descriptor.check_audience()?;
        description.confirm_audience();
        description.follow_statements()?;
        description.publish_period()?;
        Ok(description)
    }

    /// The complete descriptor, and the files of these nodes, which need not be listed yet.
    ///
    /// # Errors
    /// Why `zipnet deployment create` would refuse it.
    pub fn derive(self, nodes: &[Node]) -> Result<(Descriptor, Vec<NodeFiles>), String> {
        let description = self.describe().map_err(|reason| reason.to_string())?;
        let overrides = Overrides::default();
        let derivation = Derivation::new(&description, &description, &overrides);
        let files = |node: &Node| {
            let mut own = Configuration::default();
            derivation.create(node.kind, Some(node.peer), &mut own);
            let variable = |name: &str| Some((name.to_owned(), own.settings.get(name)?.to_owned()));
            Ok(NodeFiles {
                variables: own.settings.names().filter_map(variable).collect(),
                servers: own.peers(ALLOWED_SERVERS),
                clients: own
                    .files
                    .get(ALLOWED_CLIENTS)
                    .map(|list| parse_client_list(&list.text))
                    .transpose()?,
            })
        };
        let files = nodes.iter().map(files).collect::<Result<_, String>>()?;
        Ok((description.descriptor.clone(), files))
    }
}
