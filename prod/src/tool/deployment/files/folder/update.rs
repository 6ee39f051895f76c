//! Plans the change of a folder, derives the nodes' files, and saves them.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_facts::variable::{
    ALLOWED_CLIENTS, BOOTSTRAP, COMMITTEE_SECRET, DESCRIPTOR, MANIFEST, MAX_ABSENT, MIN_SERVERS, SECRET,
    SEND_DELAY,
};
use zipnet_node::descriptor::Descriptor;

use super::{APPLIED, Deployment};
use crate::error::{CliError, Context as _};
use crate::tool::deployment::files::node_folder::NodeFolder;
use crate::tool::deployment::files::report::{Report, progress};
use crate::tool::deployment::files::writes::Mode;
use crate::tool::deployment::files::{inheritance, statements};
use crate::tool::deployment::rules::configuration::Configuration;
use crate::tool::deployment::rules::derive::Derivation;
use crate::tool::deployment::rules::description::file;
use crate::tool::deployment::rules::group;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::{self, Difference, Effect, Plan, Step};
use crate::tool::deployment::rules::words::short_ids;
use crate::tool::descriptor;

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

/// One example of each risk to nodes, because a thousand clients may have the same one.
#[derive(Default)]
struct NodeRisks(BTreeMap<String, String>);

impl NodeRisks {
    fn extend(&mut self, node: &str, risks: Vec<String>) {
        for risk in risks {
            self.0.entry(risk.replacen(node, "", 1)).or_insert(risk);
        }
    }
}

impl Deployment {
    /// Derives the nodes' files in memory, records the changes and risks, and returns the steps.
    pub(crate) fn plan(&mut self) -> Result<Vec<Step>, CliError> {
        self.next.follow_statements()?;
        self.next.count_changes(&self.applied);
        self.store_statements();
        self.mark_folders();
        let (mut risks, mut report) = (NodeRisks::default(), Report::default());
        let effects = self.derive(&mut risks, &mut report)?;
        let plan = Plan::new(&self.applied, &self.next, effects);
        plan.descriptor_changes.into_iter().for_each(|change| self.report.changed(descriptor::FILE, change));
        plan.changes.into_iter().for_each(|change| self.report.changed(file::NAME, change));
        plan.notes.iter().for_each(|note| self.report.note(file::NAME, note));
        self.report.append(report);
        let mut examples = Vec::from_iter(risks.0.into_values());
        examples.retain(|risk| !plan.risks.iter().any(|known| risk.ends_with(known)));
        self.risks.extend(plan.risks.into_iter().chain(examples));
        self.risks.extend(self.unconfirmed.iter().map(ToString::to_string));
        Ok(plan.steps)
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
        all_risks: &mut NodeRisks,
        report: &mut Report,
    ) -> Result<BTreeMap<Kind, Effect>, CliError> {
        let Self { applied, next, overrides, .. } = &*self;
        let (derivation, mut effects) = (Derivation::new(applied, next, overrides), BTreeMap::new());
        let (mut derived, pins, pins_before) = (Vec::new(), next.pins().len(), applied.pins().len());
        let admits_clients = !next.members.is_subset(&applied.members);
        let mut norms = group::norms(next, &self.folders, Kind::Client);
        norms.retain(group::Norm::is_required);
        for (index, folder) in progress("planning nodes", self.folders.iter().enumerate()) {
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
            let (mut node, mut risks) = (folder.next.clone(), Vec::new());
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
                let effect: &mut Effect = effects.entry(*kind).or_default();
                *effect = compare(folder, &node, &mut risks, report).max(*effect);
            }
            let flaw = why_it_cannot_start(*kind, &node)
                .filter(|_| why_it_cannot_start(*kind, &folder.stored).is_none());
            risks.extend(flaw.map(|flaw| format!("{name} cannot start: {flaw}")));
            let floor = node.settings.get(MIN_SERVERS).and_then(|it| it.parse().ok());
            risks.extend(
                floor
                    .filter(|floor| pins < pins_before.min(*floor))
                    .map(|it| plan::too_few("server", pins, it)),
            );
            derivation.differences(*kind, &node).iter().for_each(|text| report.differs(name, text));
            all_risks.extend(name, risks);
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
        for (name, text) in
            [(file::NAME, &description), (APPLIED, &description), (descriptor::FILE, &descriptor)]
        {
            self.files.update(name, text, Mode::Public);
        }
        let change = hex::encode(&zipnet_world::world::random()[..8]);
        for folder in self.folders.iter().filter(|it| it.is_in_use()) {
            folder.save(&mut self.files, &descriptor, &change)?;
        }
        self.files.commit(|| statements::record_signed(&self.signed))
    }

    fn add_lines(&mut self, name: &str, lines: &[&str]) -> Result<(), CliError> {
        let text = self.files.text(Path::new(name))?.unwrap_or_default();
        let missing = lines.iter().copied().filter(|line| !text.lines().any(|it| it == *line));
        self.files.update(name, Vec::from_iter(text.lines().chain(missing)).join("\n") + "\n", Mode::Public);
        Ok(())
    }
}

/// Reports how a node's files change, and returns what the running node then needs.
fn compare(
    folder: &NodeFolder,
    next: &Configuration,
    risks: &mut Vec<String>,
    report: &mut Report,
) -> Effect {
    if folder.stored == *next {
        return Effect::None;
    }
    let (name, difference) = (&folder.name, Difference::new(folder.kind, &folder.stored, next));
    for list in &difference.lists {
        let (count, floor) = (next.peers(list.variable).unwrap_or_default().len(), next.floor());
        if list.kind == Kind::Client
            && folder.kind != Kind::Relay
            && list.dropped.len() > list.admitted.len()
            && count < floor
        {
            risks.push(format!("on {name}, {}", plan::too_few("client", count, floor)));
        }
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
        risks.extend(setting.weakens.then(|| format!("this weakens {name}: {variable}: {old} -> {new}")));
        if setting.old.is_none() && [MAX_ABSENT, SEND_DELAY].contains(&variable) {
            report.note(name, &format!("upgrade first, because 0.1.1 does not start with {variable}"));
        }
    }
    if folder.stored.descriptor != next.descriptor {
        report.changed(name, "new descriptor".to_owned());
    }
    let path = folder.file(DESCRIPTOR).unwrap_or_default();
    let differs = |risk| format!("{} differs from the deployment's descriptor, and {risk}", path.display());
    risks.extend(difference.descriptor_risks.iter().map(differs));
    difference.effect
}

fn why_it_cannot_start(kind: Kind, node: &Configuration) -> Option<String> {
    let has = |variable| node.settings.get(variable).is_some();
    let is_attested = node.descriptor.as_ref().is_some_and(|it| it.attestation.is_some());
    if matches!(kind, Kind::Client | Kind::Archive) && is_attested && !has(MANIFEST) {
        Some(format!("the descriptor requires attested servers, but it has no {MANIFEST}"))
    } else {
        (has(MAX_ABSENT) && !has(ALLOWED_CLIENTS)).then(|| format!("{MAX_ABSENT} needs {ALLOWED_CLIENTS}"))
    }
}
