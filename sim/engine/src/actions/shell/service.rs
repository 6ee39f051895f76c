//! Reads the files of a machine's service as systemd and the node would, and tells the run what commands have changed.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Parser as _;
use zipnet_core::types::id::Role;
use zipnet_facts::variable::{ALLOWED_CLIENTS, COMMITTEE_SECRET_FILE, DESCRIPTOR, INSTANCE, SECRET_FILE};
use zipnet_link::config::{content_key, env_file, read_files};
use zipnet_link::connection::offer;
use zipnet_operator::member::settings::Settings;
use zipnet_scenarios_format::Scenario;

use super::expansion::{self, HOME};
use super::systemctl::MEMBER_UNIT;
use crate::actions::stop::require_down;
use crate::failure::StepResult;
use crate::run::Run;
use crate::site::cast::{NodeId, ServiceFiles, instance_of};
use crate::site::shells::{Files, Zipnet};
use crate::site::{DESCRIBED, Refusal, Site};

type Variables = BTreeMap<String, String>;

/// Reads a machine's files again. A running node gets those that it watches.
pub(super) fn follow<S: Site>(run: &mut Run<'_, S>, node: NodeId) -> StepResult {
    let site = run.cluster.site();
    let cast = site.cast();
    if !cast.is_operated() {
        return Ok(());
    }
    let service = Service {
        files: site.files(),
        root: site.layout().root(cast, node),
        instance: instance_of(cast.deployment(node)),
        role: cast.get(node).role,
        unit: expansion::unit(cast, node),
        is_archive: cast.is_archive(node),
    };
    let before = cast.installed(node);
    // A command may be in the middle of an installation, and a process does not need its files.
    let files = match service.read(local_variables(run.scenario(), service.role)) {
        None if run.cluster.is_up(node) => return Ok(()),
        files if files.as_ref() == before.map(|it| &it.files) => return Ok(()),
        files => files,
    };
    let before = before.cloned();
    run.cluster.cast_mut().install(node, files);

    let Some(after) = run.cluster.cast().installed(node).cloned() else { return Ok(()) };
    if run.machines.of(node).processes.is_none() {
        run.machines.record_installation(run.cluster.cast(), node);
    }
    let Some(before) = before else { return Ok(()) };
    if let Some(list) = after.clients.filter(|list| before.clients.as_ref() != Some(list)) {
        run.machines.write_client_list(node, &before.clients.unwrap_or_default(), &list);
        run.site().allow_clients(node, list).map_err(|stop| run.failures().site_stopped(stop))?;
    }
    if let Some(list) = after.servers.filter(|list| before.servers.as_ref() != Some(list)) {
        run.site().allow_servers(node, list).map_err(|stop| run.failures().site_stopped(stop))?;
    }
    if after.files.offer != before.files.offer {
        run.site().reload_offer(node);
    }
    Ok(())
}

/// Notices that a command has emptied the state folder, or has moved it away.
pub(super) fn follow_state<S: Site>(run: &mut Run<'_, S>, node: NodeId) -> StepResult {
    let site = run.cluster.site();
    let names = site.files().names(&site.layout().state(site.cast(), node)).unwrap_or_default();
    match (run.machines.of(node).has_state, names.is_empty()) {
        _ if !site.cast().is_operated() => Ok(()),
        (true, true) => {
            require_down(run, node, "lose its state folder")?;
            run.processes().wipe(node)
        }
        (false, false) => {
            Err(run.failures().unsupported(Refusal("no command can fill a state folder".to_owned())))
        }
        (true, false) | (false, true) => Ok(()),
    }
}

/// The topology's variables that `zipnet deployment create` does not take. Every node of the role has them.
fn local_variables(scenario: &Scenario, role: Role) -> Variables {
    let local = scenario.main().env_of(role).0.into_iter().filter(|(name, _)| !DESCRIBED.contains(name));
    local.map(|(name, value)| (name.to_owned(), value.text().to_owned())).collect()
}

/// Where a machine's service is.
struct Service<'a> {
    files: &'a dyn Files,
    root: PathBuf,
    instance: String,
    role: Role,
    unit: String,
    is_archive: bool,
}

impl Service<'_> {
    /// `None` if the machine has no service, or one of its files is missing or invalid.
    fn read(&self, mut variables: Variables) -> Option<ServiceFiles> {
        let of_member = self.variables_of_member();
        let is_member = of_member.is_some();
        variables.extend(of_member.or_else(|| self.variables_of_unit())?);
        variables.retain(|_, value| !value.is_empty());
        read_files(&mut variables, |path| self.files.text(Path::new(path))).ok()?;
        let offer = variables.get(ALLOWED_CLIENTS).map(|list| Path::new(list).with_file_name(offer::FILE));
        let offer = offer.and_then(|path| self.files.text(&path).ok());
        Some(ServiceFiles { variables, offer, is_member })
    }

    /// What the package's unit, its drop-ins and its environment file set.
    fn variables_of_unit(&self) -> Option<Variables> {
        let conf = format!("/etc/zipnet/{}{}", self.instance, if self.is_archive { ".archive" } else { "" });
        let mut variables = Variables::from([(INSTANCE.to_owned(), self.instance.clone())]);
        if !self.is_archive {
            variables.insert(SECRET_FILE.to_owned(), format!("{conf}.secret"));
        }
        if self.role == Role::Server {
            variables.insert(COMMITTEE_SECRET_FILE.to_owned(), format!("{conf}.committee-secret"));
        }

        let drop_ins = self.path(&format!("/etc/systemd/system/{}.service.d", self.unit));
        let mut text = String::new();
        for name in self.files.names(&drop_ins).unwrap_or_default() {
            let unit = self.files.text(&drop_ins.join(name)).ok()?;
            text.extend(
                unit.lines().filter_map(|line| Some(format!("{}\n", line.strip_prefix("Environment=")?))),
            );
        }
        text += &self.files.text(&self.path(&format!("{conf}.env"))).ok()?;
        variables
            .extend(env_file::read(&text).ok()?.into_iter().map(|setting| (setting.name, setting.value)));

        for value in variables.values_mut().filter(|value| value.starts_with('/')) {
            *value = self.path(value).display().to_string();
        }
        // A client without a secret has a temporary identity, which a scenario cannot follow.
        variables
            .get(SECRET_FILE)
            .is_none_or(|path| self.files.read(Path::new(path)).is_ok())
            .then_some(variables)
    }

    /// What the command line in the unit of `zipnet join` gives its client.
    fn variables_of_member(&self) -> Option<Variables> {
        let units = self.path(&format!("{HOME}/.config/systemd/user"));
        let name = self.files.names(&units)?.into_iter().find(|name| name.starts_with(MEMBER_UNIT))?;
        let unit = self.files.text(&units.join(name)).ok()?;
        let words = shlex::split(unit.lines().find_map(|line| line.strip_prefix("ExecStart=:"))?)?;
        let Zipnet::Join(join) = Zipnet::try_parse_from(words).ok()? else { return None };

        let settings = Settings::read(&join.settings, &BTreeMap::new());
        let mut variables =
            Variables::from_iter(settings.iter().map(|(it, value)| (it.name.to_owned(), value.to_owned())));
        let descriptor = join.descriptor?;
        variables.insert(content_key(DESCRIPTOR), self.files.text(&descriptor).ok()?);
        variables.insert(DESCRIPTOR.to_owned(), descriptor.display().to_string());
        variables.insert(SECRET_FILE.to_owned(), join.state_dir?.join("secret").display().to_string());
        Some(variables)
    }

    fn path(&self, absolute: &str) -> PathBuf {
        self.root.join(absolute.trim_start_matches('/'))
    }
}
