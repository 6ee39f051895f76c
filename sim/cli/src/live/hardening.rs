//! The files of a hardened node, and the command that publishes a statement.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::Command;
use std::{fs, io};

use zipnet_core::signatures::descriptor::Statement;
use zipnet_facts::variable::{ALLOWED_SERVERS, DESCRIPTOR};
use zipnet_input::Replacement;
use zipnet_link::config::descriptor::statement_text;
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::NodeId;

use super::machines::Machines;
use super::reader::{self, Reader};

impl Machines<'_> {
    /// Replaces a file next to a node's state folder, and returns its path.
    pub(super) fn put_file(&self, node: NodeId, name: &str, text: &str) -> io::Result<PathBuf> {
        let path = self.get(node).state.with_extension(name.to_lowercase());
        fs::create_dir_all(path.parent().unwrap_or(&path))?;
        Replacement::of(&path).write(text.as_bytes())?;
        Ok(path)
    }

    /// Moves the server allow-list into a configuration file, as `zipnet init` writes it. The node reloads that file.
    pub(super) fn move_server_list(
        &self,
        node: NodeId,
        env: &mut BTreeMap<String, String>,
    ) -> io::Result<()> {
        if let Some(list) = env.remove(ALLOWED_SERVERS) {
            env.insert("ZIPNET_CONFIG".to_owned(), self.put_server_list(node, &list)?.display().to_string());
        }
        Ok(())
    }

    pub(super) fn put_server_list(&self, node: NodeId, list: &str) -> io::Result<PathBuf> {
        self.put_file(node, "env", &format!("{ALLOWED_SERVERS}={list}\n"))
    }

    /// `zipnet descriptor publish`, with the descriptor that the operator's first server was given.
    pub(super) fn publish_command(&self, operator: NodeId, statement: &Statement) -> io::Result<Command> {
        let mut command = Command::new(self.binaries.folder().join(reader::BINARY));
        command.env_clear().args(["descriptor", "publish"]);
        command.arg(self.put_file(operator, "statement", &statement_text(statement))?);
        command.arg("--descriptor").arg(self.get(operator).state.with_extension(DESCRIPTOR.to_lowercase()));
        // The proxy carries only the nodes' traffic, so the command dials them where they listen.
        let home = self.cast.get(operator).home;
        let nodes =
            [Role::Server, Role::Aggregator].into_iter().flat_map(|role| self.cast.of_role(home, role));
        let peers = self.cast.printed(&Vec::from_iter(nodes), &|node| self.proxy.listens(node).to_string());
        command.arg("--bootstrap").arg(peers);
        command.args(self.readers.get(home).and_then(Reader::key_argument));
        // A scenario may publish a statement that stops rounds.
        command.arg("--force");
        Ok(command)
    }
}
