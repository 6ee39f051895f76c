//! Plans the change of a folder, derives the nodes' files, and saves them.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_facts::variable::{BOOTSTRAP, COMMITTEE_SECRET, SECRET};
use zipnet_link::config::descriptor::Descriptor;

use super::{Deployment, inheritance};
use crate::deployment::files::node_folder::APPLIED;
use crate::deployment::files::report::Report;
use crate::deployment::files::{statements, upgrade};
use crate::deployment::rules::configuration::Configuration;
use crate::deployment::rules::derive::Derivation;
use crate::deployment::rules::description::{Description, file};
use crate::deployment::rules::group;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::operators::turnover;
use crate::deployment::rules::plan::risk::{self, Risk};
use crate::deployment::rules::plan::{Difference, Effect, Plan, Step, nodes};
use crate::descriptor;
use crate::error::{CliError, Context as _};
use crate::progress::progress;
use crate::system::Mode;
use crate::words::short_ids;

/// What git ignores in a folder that is shared whole.
const PRIVATE: &[&str] =
    &["*secret", "*.key", "*.key.last", "/offline/", "/member-names", "state/", ".zipnet-*"];
/// The same, if only the description is shared.
const ALL_BUT_THE_DESCRIPTION: &[&str] = &["/*", "!/deployment.toml", "!/.gitignore", "!/.gitattributes"];
/// These files stay valid if a merge keeps the lines of both sides.
const ATTRIBUTES: &[&str] = &[
    "deployment.toml merge=union",
    ".applied.toml merge=union",
    "allowed-clients merge=union",
    "changes merge=union",
    "revision merge=union",
    "install -text",
];

impl Deployment {
    /// Derives the nodes' files in memory, records the changes and risks, and returns the steps.
    pub(crate) fn plan(&mut self) -> Result<Vec<Step>, CliError> {
        self.count_if_too_few();
        self.next.settle(&self.applied)?;
        self.keep_former_descriptor();
        self.store_statements();
        self.mark_folders();
        let (mut risks, mut report) = (Vec::new(), Report::default());
        let effects = self.derive(&mut risks, &mut report)?;
        let plan = Plan::new(&self.applied, &self.next, effects);
        plan.descriptor_changes.into_iter().for_each(|change| self.report.changed(descriptor::FILE, change));
        plan.changes.into_iter().for_each(|change| self.report.changed(file::NAME, change));
        self.report_removed_members();
        plan.notes.iter().for_each(|note| self.report.note(file::NAME, note));
        self.report.append(report);
        risk::collect(&mut self.risks, plan.risks.into_iter().chain(risks));
        Ok(plan.steps)
    }

    /// The plan knows only their ids.
    fn report_removed_members(&mut self) {
        let removed = self.applied.beyond(&self.next, Kind::Client);
        if !removed.is_empty() && self.has_server() {
            self.report.changed("members", format!("without {}", self.names(&removed)));
        }
    }

    /// A reader confirms a record by the signatures of the servers that its descriptor pins.
    fn keep_former_descriptor(&mut self) {
        let former = &self.applied.descriptor;
        if turnover(former, &self.next.descriptor).is_some() {
            let name = format!("descriptor-{:.10}.json", former.fingerprint().to_string());
            self.files.write(&name, former.text(), Mode::Public);
            let note = "keep this former descriptor for reading the earlier records. With the new one, readers may get \
                    them only as provisional";
            self.report.note(&name, note);
        }
    }

    fn mark_folders(&mut self) {
        let archives = [&self.applied, &self.next].map(|it| &it.descriptor.archives);
        for folder in &mut self.folders {
            let is_removed = match (folder.peer, folder.url()) {
                (Some(peer), _) => {
                    self.next.is_removed(peer) || folder.is_removed && self.next.kind_of(peer).is_none()
                }
                (None, Some(url)) => {
                    folder.is_removed || archives.map(|all| all.iter().any(|it| it == url)) == [true, false]
                }
                (None, None) => folder.is_removed,
            };
            if is_removed != folder.is_removed {
                folder.mark(&mut self.files, is_removed);
                self.report.changed(
                    &folder.name,
                    if is_removed { "marked as removed" } else { "in use again" }.to_owned(),
                );
            }
        }
    }

    /// Returns what the running nodes of each kind need.
    fn derive(
        &mut self,
        risks: &mut Vec<Risk>,
        report: &mut Report,
    ) -> Result<BTreeMap<Kind, Effect>, CliError> {
        let Self { applied, next, overrides, .. } = &*self;
        let (derivation, mut effects) = (Derivation::new(applied, next, overrides), BTreeMap::new());
        let mut derived = Vec::new();
        let admits_clients = !next.members.is_subset(&applied.members);
        let mut norms = group::norms(next, &self.folders, Kind::Client);
        norms.retain(group::Norm::is_required);
        for (index, folder) in progress(self.files.host(), "planning nodes", self.folders.iter().enumerate())
        {
            let NodeFolder { name, kind, peer, .. } = folder;
            let is_described = peer.is_none_or(|peer| next.kind_of(peer) == Some(*kind));
            if folder.is_removed && *kind == Kind::Server && admits_clients {
                report.note(name, "is removed and gets no update: it refuses new clients until it has left");
            } else if !folder.is_removed && !is_described {
                report.differs(name, "is not in the description");
            }
            if folder.is_removed || folder.is_new && !is_described {
                continue;
            }
            let (mut node, mut difference) = (folder.next.clone(), Difference::default());
            if [SECRET, COMMITTEE_SECRET].iter().any(|it| node.settings.get(it).is_some()) {
                report.note(name, "has a secret in node.env: keep that file out of version control");
            }
            for norm in norms.iter().filter(|_| *kind == Kind::Client) {
                match norm.deviation(&node) {
                    Some(_) if overrides.everything => {
                        node.settings.set(norm.variable.name, norm.value.unwrap_or_default())
                    }
                    Some(text) => report.differs(name, &text),
                    None => {}
                }
            }
            if folder.is_new {
                derivation.create(*kind, *peer, &mut node);
                inheritance::follow_lists(self, folder, &mut node);
                report.changed(name, "new".to_owned());
            } else {
                derivation.update(*kind, *peer, &mut node).context(name)?;
                node.set_newcomers(&self.newcomers);
                if folder.stored != node {
                    difference = Difference::new(*kind, &folder.stored, &node);
                    describe(folder, &node, &difference, report);
                }
                // A move is a step of its own, for which the other nodes of this kind do not restart.
                if peer.is_none_or(|peer| next.move_since(applied, peer).is_none()) {
                    let effect: &mut Effect = effects.entry(*kind).or_default();
                    *effect = difference.effect.max(*effect);
                }
            }
            derivation.differences(*kind, &node).iter().for_each(|text| report.differs(name, text));
            risk::collect(risks, nodes::risks([applied, next], folder, &node, &difference));
            derived.push((index, node));
        }
        if next.members.len()
            > self.folders.iter().filter(|folder| folder.kind == Kind::Client && folder.is_in_use()).count()
        {
            for norm in norms.iter().filter(|norm| !norm.is_default()) {
                let setting = format!("{}={}", norm.variable.name, norm.value.unwrap_or_default());
                report.note(
                    file::NAME,
                    &format!("does not record {setting}: make sure that all members have this value"),
                );
            }
        }
        derived.into_iter().for_each(|(index, node)| self.folders[index].next = node);
        Ok(effects)
    }

    /// Writes all changes, or none.
    pub(crate) fn save(&mut self) -> Result<(), CliError> {
        if !self.files.exists(APPLIED) {
            self.add_lines(
                ".gitignore",
                if self.is_independent() { ALL_BUT_THE_DESCRIPTION } else { PRIVATE },
            )?;
            self.add_lines(".gitattributes", ATTRIBUTES)?;
        }
        let (description, descriptor) = (self.next.text(), self.next.descriptor.text());
        // What is written must be readable.
        Descriptor::parse(&descriptor)?;
        let commented = self.files.text(Path::new(file::NAME))?.filter(|text| file::has_comments(text));
        if !commented
            .as_ref()
            .is_some_and(|text| Description::parse(text).is_ok_and(|written| written == self.next))
        {
            commented
                .iter()
                .for_each(|_| self.report.changed(file::NAME, "rewritten without your comments".to_owned()));
            self.files.update(file::NAME, &description, Mode::Public);
        }
        upgrade::stamp(&mut self.files);
        self.files.update(APPLIED, &description, Mode::Public);
        self.files.update(descriptor::FILE, &descriptor, Mode::Public);
        let change = hex::encode(&self.host().random()[..8]);
        for folder in self.folders.iter().filter(|it| it.is_in_use()) {
            folder.save(&mut self.files, &descriptor, &change)?;
        }
        self.save_offers()?;
        let host = self.host().clone();
        self.files.commit(|| statements::record_signed(&host, &self.signed))
    }

    fn add_lines(&mut self, name: &str, lines: &[&str]) -> Result<(), CliError> {
        let text = self.files.text(Path::new(name))?.unwrap_or_default();
        let missing = lines.iter().copied().filter(|line| !text.lines().any(|it| it == *line));
        self.files.update(name, Vec::from_iter(text.lines().chain(missing)).join("\n") + "\n", Mode::Public);
        Ok(())
    }
}

/// Reports how a node's files change.
fn describe(folder: &NodeFolder, next: &Configuration, difference: &Difference, report: &mut Report) {
    let name = &folder.name;
    if !difference.counted.is_empty() {
        report.changed(name, format!("counts {}", short_ids(&difference.counted)));
    }
    for list in &difference.lists {
        for (sign, peers) in
            [('+', &list.admitted), ('-', &list.dropped)].into_iter().filter(|it| !it.1.is_empty())
        {
            report.changed(name, format!("{} {sign} {}", list.variable, short_ids(peers)));
        }
    }
    for setting in difference
        .settings
        .iter()
        .filter(|it| difference.lists.iter().all(|list| list.variable != it.variable))
    {
        let (variable, [old, new]) = (
            setting.variable.as_str(),
            [&setting.old, &setting.new].map(|it| it.as_deref().unwrap_or("unset")),
        );
        let names_peers = variable == BOOTSTRAP || next.entries(variable).is_some();
        report.changed(
            name,
            if names_peers { format!("new {variable}") } else { format!("{variable} {old} -> {new}") },
        );
    }
    if folder.stored.descriptor != next.descriptor {
        report.changed(name, "new descriptor".to_owned());
    }
}
