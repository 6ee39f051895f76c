//! Writes command lines. Each node has a machine and a folder of its own, which must get a change before it can act on it.

use std::collections::BTreeSet;
use std::mem::take;

use super::settings::Settings;
use super::topology::{Simulated, entries};
use crate::deployment::rules::node::Kind;

/// The operator has already agreed to the change's risks, and those of a smaller copy can differ.
const APPLY: &str = "zipnet deployment apply $dir deployment.toml --fingerprint $fingerprint --force";
const SHARE: &str = "cp $dir/{deployment.toml,descriptor.json} . && zipnet descriptor show descriptor.json\n\
                     fingerprint <fingerprint>";

#[derive(Default)]
pub(super) struct Machines<'a> {
    /// Those that have the newest description.
    current: BTreeSet<&'a Simulated>,
    lines: Vec<String>,
}

impl<'a> Machines<'a> {
    /// The lines since the last call.
    pub(super) fn take_lines(&mut self) -> Vec<String> {
        take(&mut self.lines)
    }

    pub(super) fn run(&mut self, nodes: &[&Simulated], command: &str) {
        if !nodes.is_empty() {
            self.lines.push(format!("{}$ {command}", prompt(nodes)));
        }
    }

    /// Gives the newest description to those of these machines that lack it.
    pub(super) fn update(&mut self, nodes: &[&'a Simulated]) {
        let outdated = Vec::from_iter(nodes.iter().copied().filter(|node| !self.current.contains(node)));
        self.apply(&outdated, "");
    }

    /// Applies the newest description, even on a machine that has it.
    pub(super) fn apply(&mut self, nodes: &[&'a Simulated], flags: &str) {
        self.run(nodes, &format!("{APPLY}{flags}"));
        self.current.extend(nodes);
    }

    /// Changes the newest description with these arguments of `zipnet deployment`, and hands it over.
    pub(super) fn edit(&mut self, author: &'a Simulated, arguments: &str) {
        self.update(&[author]);
        self.run(&[author], &format!("zipnet deployment {arguments} --force"));
        self.share(author);
    }

    pub(super) fn share(&mut self, author: &'a Simulated) {
        self.run(&[author], SHARE);
        self.current = BTreeSet::from([author]);
    }

    /// Creates the secrets of new nodes, and for each the file [`Simulated::request`].
    pub(super) fn request(&mut self, nodes: &[&Simulated], flags: &str) {
        for group in nodes.chunk_by(|one, other| (one.kind, one.joins) == (other.kind, other.joins)) {
            let start = match group[0].kind {
                _ if group[0].joins => "zipnet join --instance $name --request-to".to_owned(),
                Kind::Client => "zipnet deployment request $dir client --instance $name --to".to_owned(),
                kind => format!(
                    "zipnet deployment request $dir {} $HOSTNAME:443 --instance $name --to",
                    kind.name()
                ),
            };
            let file = if group[0].kind == Kind::Client { "$USER" } else { "$node" };
            self.run(group, &format!("{start} {file}.request{flags}"));
        }
    }

    /// Adds an archive in a folder of its own.
    pub(super) fn add_archive(&mut self, archive: &'a Simulated) {
        self.run(&[archive], "mkdir $dir");
        self.edit(archive, &format!("add $dir archive {}", archive.url()));
    }

    /// Installs and starts new nodes, with the edits of their folders.
    pub(super) fn start(&mut self, settings: Settings<'_>, nodes: &[&'a Simulated]) {
        let (joining, with_folder): (Vec<_>, Vec<_>) = nodes.iter().copied().partition(|node| node.joins);
        let (plain, edited): (Vec<_>, Vec<_>) =
            with_folder.into_iter().partition(|node| settings.edits(node).is_empty());
        for node in edited {
            self.update(&[node]);
            let folder = format!("$dir/{}", node.kind.name());
            for (name, value) in settings.edits(node) {
                self.run(&[node], &format!("echo {name}={value} >>{folder}/node.env"));
            }
            self.run(&[node], &format!("zipnet deployment install {folder} --force --start"));
        }
        self.apply(&plain, " --start");
        self.join(settings, &joining);
    }

    /// Starts the program of these members with the newest descriptor, and the relays of the description.
    pub(super) fn join(&mut self, Settings { topology, state }: Settings<'_>, members: &[&Simulated]) {
        let relays = topology.select(|node| node.kind == Kind::Relay && node.is_in(&state.description));
        let relays = entries(&relays);
        let flag = if relays.is_empty() { "" } else { " --relays " };
        self.run(
            members,
            &format!(
                "zipnet join descriptor.json --fingerprint $fingerprint{flag}{relays} --install-service"
            ),
        );
    }

    pub(super) fn stop(&mut self, nodes: &[&Simulated]) {
        let (joining, others): (Vec<_>, Vec<_>) = nodes.iter().copied().partition(|node| node.joins);
        self.run(&joining, "systemctl --user stop 'zipnet-join-*'");
        self.run(&others, "systemctl stop $unit");
    }
}

/// Such as `server-1..3,aggregator-1`.
fn prompt(nodes: &[&Simulated]) -> String {
    let follows = |one: &&Simulated, next: &&Simulated| {
        one.kind.role() == next.kind.role() && one.number + 1 == next.number
    };
    let ranges = nodes.chunk_by(follows).map(|range| match range {
        [first, .., last] => format!("{first}..{}", last.number),
        _ => range[0].to_string(),
    });
    Vec::from_iter(ranges).join(",")
}
