//! The files of a hardened node, and the command that publishes a statement.

use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use zipnet_core::descriptor::Statement;
use zipnet_facts::variable::DESCRIPTOR;
use zipnet_node::descriptor::statement_text;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::NodeId;

use super::{Machines, reader};

impl Machines<'_> {
    /// Replaces a file next to a node's state folder, and returns its path.
    pub(super) fn put_file(&self, node: NodeId, name: &str, text: &str) -> io::Result<PathBuf> {
        let path = self.get(node).state.with_extension(name.to_lowercase());
        let draft = path.with_added_extension("new");
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        fs::write(&draft, text)?;
        fs::rename(draft, &path)?;
        Ok(path)
    }

    /// `zipnet descriptor publish`, with the descriptor that the operator's first server was given.
    pub(super) fn publish_command(&self, operator: NodeId, statement: &Statement) -> io::Result<Command> {
        let mut command = Command::new(self.binaries.folder().join(reader::BINARY));
        command.env_clear().args(["descriptor", "publish"]);
        command.arg(self.put_file(operator, "statement", &statement_text(statement))?);
        command.arg("--descriptor").arg(self.get(operator).state.with_extension(DESCRIPTOR.to_lowercase()));
        // The relay carries only the nodes' traffic, so the command dials them where they listen.
        let home = self.cast.get(operator).home;
        let nodes =
            [Role::Server, Role::Aggregator].into_iter().flat_map(|role| self.cast.of_role(home, role));
        let peers = self.cast.printed(&Vec::from_iter(nodes), &|node| self.relay.listens(node).to_string());
        command.arg("--bootstrap").arg(peers);
        Ok(command)
    }
}
