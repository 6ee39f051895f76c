//! The public text that asks for a node's admission.

use zipnet_core::signatures::descriptor::Statement;
use zipnet_core::types::id::PeerId;
use zipnet_node::config::parse_peer_address;
use zipnet_node::descriptor::parse_statement;

use super::description::Description;
use super::node::{Kind, Node, list_value};
use crate::error::{CliError, bail};

/// A request is this word, the instance, the kind and `ID` or `ID@ADDRESS`.
const LABEL: &str = "zipnet-request-1";

pub(crate) enum Request {
    Node {
        instance: String,
        node: Node,
    },
    /// A founding operator asks with its first statement.
    Operator(Statement),
}

impl Request {
    pub(crate) fn parse(text: &str) -> Result<Self, CliError> {
        if text.trim_start().starts_with('{') {
            return Ok(Self::Operator(parse_statement(text)?));
        }
        if let [LABEL, instance, kind, entry] = Vec::from_iter(text.split_whitespace())[..]
            && let (Some(kind), Ok(entry)) = (Kind::named(kind), parse_peer_address(entry))
            && kind != Kind::Archive
            && entry.address.is_none() == (kind == Kind::Client)
        {
            let node = Node::new(kind, entry.peer, entry.address.map(|it| it.0));
            return Ok(Self::Node { instance: instance.to_owned(), node });
        }
        bail!("it is not one request from zipnet deployment request, or it is damaged")
    }

    /// Its node, which must have this kind.
    pub(crate) fn node(self, description: &Description, kind: Kind) -> Result<Node, CliError> {
        let Self::Node { instance, node } = self else {
            bail!("it is an operator's statement. Request a further server without --key");
        };
        description.check_instance(&instance)?;
        if node.kind != kind {
            bail!("its kind is {}, not {}", node.kind.name(), kind.name());
        }
        Ok(node)
    }
}

/// The request of a client whose secret is kept elsewhere than in a deployment folder.
pub(crate) fn member_request(instance: &str, member: PeerId) -> String {
    request_text(instance, &Node::new(Kind::Client, member, None))
}

pub(crate) fn request_text(instance: &str, node: &Node) -> String {
    format!("{LABEL} {instance} {}\n{}\n", node.kind.name(), list_value([&node.entry()]))
}
