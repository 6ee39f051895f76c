//! The files of the services on this machine, below `/etc`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zipnet_facts::variable::{INSTANCE, Origin, Policy, SECRET};
use zipnet_link::connection::offer;

use super::source::{self, SECRETS, Source};
use crate::deployment::files::node_folder::{self, REVISION, read_settings};
use crate::deployment::rules::configuration::{Configuration, Parser};
use crate::deployment::rules::env_file::EnvFile;
use crate::deployment::rules::node::{self, Kind};
use crate::deployment::rules::plan::Effect;
use crate::deployment::rules::plan::installation::{self, Decision, History, Installed};
use crate::error::{CliError, Context as _, bail};
use crate::system::{Host, Mode};
use crate::writes::{Files, awaits_completion};

/// This folder holds secrets, so services cannot read it.
const PRIVATE: &str = "zipnet";
const PUBLIC: &str = "zipnet-public";
/// The extension of the file that has a service's [`History`].
const HISTORY: &str = "history";
const CLIENT_SECRET: &str = "[Service]\nLoadCredential=zipnet-secret:/etc/zipnet/%i.secret\n";

pub(crate) struct Machine {
    /// `/`, or `DESTDIR`.
    pub(crate) root: PathBuf,
    pub(crate) files: Files,
}

pub(crate) struct Service {
    name: String,
    pub(crate) kind: Kind,
    installed: Option<Installed>,
}

impl Service {
    pub(crate) const fn is_installed(&self) -> bool {
        self.installed.is_some()
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn unit(&self) -> String {
        format!("zipnet-{}@{}", self.kind.unit(), self.name)
    }

    /// An archive may have the name of another node.
    fn stem(&self) -> String {
        format!("{}{}", self.name, if self.kind == Kind::Archive { ".archive" } else { "" })
    }

    fn private(&self, extension: &str) -> PathBuf {
        format!("{PRIVATE}/{}.{extension}", self.stem()).into()
    }

    fn public(&self) -> PathBuf {
        Path::new(PUBLIC).join(self.stem())
    }
}

impl Machine {
    pub(crate) fn read(host: &Host) -> Self {
        let root = host.services().root();
        Self { files: Files::new(host, &root.join("etc")), root }
    }

    pub(crate) fn lock(host: &Host) -> Result<Self, CliError> {
        Self::lock_below(host, host.services().root())
    }

    fn lock_below(host: &Host, root: PathBuf) -> Result<Self, CliError> {
        let etc = root.join("etc");
        host.create_root(&etc, Mode::Service).path_context("failed to create", &etc)?;
        let was_interrupted = awaits_completion(host, &etc);
        let mut machine = Self { files: Files::lock(host, &etc)?, root };
        if was_interrupted {
            machine.renew_restarts()?;
        }
        Ok(machine)
    }

    /// After a power failure, the services have started before their update was completed, and so with the old files.
    fn renew_restarts(&mut self) -> Result<(), CliError> {
        let paths =
            self.files.names(Path::new(PRIVATE))?.into_iter().map(|name| Path::new(PRIVATE).join(name));
        for path in paths.filter(|path| path.extension().is_some_and(|it| it == HISTORY)) {
            let mut history = self.history(&path)?;
            history.restart_since = history.restart_since.and(Some(self.files.host().wall_clock()));
            self.files.update(path, serde_json::to_vec(&history)?, Mode::Secret);
        }
        self.files.commit(|| ())
    }

    fn history(&self, path: &Path) -> Result<History, CliError> {
        let Some(bytes) = self.files.read(path)? else { return Ok(History::default()) };
        serde_json::from_slice(&bytes).map_err(|reason| self.files.unreadable(path, reason))
    }

    /// The path by which [`Self::files`] knows the file in a setting.
    pub(crate) fn path(&self, value: &str) -> PathBuf {
        value
            .strip_prefix("/etc/")
            .map_or_else(|| self.root.join(value.trim_start_matches('/')), PathBuf::from)
    }

    /// The names of the installed nodes, by [identity](source::identity).
    pub(crate) fn identities(&self) -> Result<BTreeMap<String, String>, CliError> {
        let mut identities = BTreeMap::new();
        for file in self.files.names(Path::new(PRIVATE)).advice("run this as root")? {
            let Some(stem) = file.to_str().and_then(|it| it.strip_suffix(".env")) else { continue };
            let path = Path::new(PRIVATE).join(&file);
            // Another node's damaged settings must not stop this one, and its own are read again.
            let settings = read_settings(&self.files, &path).ok().flatten().unwrap_or_default();
            let secret = node_folder::secret(&self.files, &path.with_extension("secret"));
            let mut bare = Configuration::default();
            bare.settings.set(SECRET, &secret.unwrap_or_default());
            bare.settings.set(INSTANCE, settings.get(INSTANCE).unwrap_or(stem));
            let peer = node_folder::identify(&self.files, Path::new(""), &bare).ok().flatten();
            for peer in [node_folder::heading(&settings), peer] {
                let name = if peer.is_some() { stem } else { stem.trim_end_matches(".archive") };
                identities.extend(source::identity(peer, &settings).map(|it| (it, name.to_owned())));
            }
        }
        Ok(identities)
    }

    /// The state folder of the service with this name.
    pub(crate) fn state(&self, name: &str) -> PathBuf {
        self.root.join("var/lib/zipnet").join(name)
    }

    /// Deletes the secrets and settings of a service, which frees its name.
    pub(crate) fn uninstall(&mut self, name: &str) -> Result<(), CliError> {
        for extension in
            SECRETS.map(|(_, extension)| extension).into_iter().chain(["env", "env.installed", "history"])
        {
            self.files.delete(format!("{PRIVATE}/{name}.{extension}"));
        }
        self.files.commit(|| ())
    }

    /// Replaces only the offer of a service, for a removed server that can no longer be installed.
    pub(crate) fn install_offer(&mut self, name: &str, text: &str) -> Result<(), CliError> {
        self.files.update(Path::new(PUBLIC).join(name).join(offer::FILE), text, Mode::Service);
        self.files.commit(|| ())
    }

    /// The service as which a node is installed, or a free one.
    pub(crate) fn service(&self, source: &Source, name: Option<&str>) -> Result<Service, CliError> {
        let identities = self.identities()?;
        let known = source.identity.as_ref().and_then(|it| identities.get(it)).map(String::as_str);
        let name = name.or(known).map_or_else(|| node_folder::instance(&source.node), Ok)?;
        let mut service = Service { name: name.to_owned(), kind: source.kind, installed: None };
        match known {
            Some(known) if known != name => {
                bail!("this node is installed as {known}, and must not run twice")
            }
            Some(_) => service.installed = Some(self.installed(&service)?),
            None if !node::is_plain(name) => {
                bail!("the instance's name cannot be that of a service: pass a NAME")
            }
            None => {
                let mut paths =
                    ["env"].into_iter().chain(SECRETS.map(|it| it.1)).map(|it| service.private(it));
                if let Some(path) = paths.find(|path| self.files.exists(path)) {
                    bail!(
                        "{} belongs to another node: pass another NAME, or wipe that node and delete its files there",
                        self.files.root().join(path).display()
                    );
                }
            }
        }
        Ok(service)
    }

    fn installed(&self, service: &Service) -> Result<Installed, CliError> {
        let files = &self.files;
        let settings = read_settings(files, &service.private("env"))?.unwrap_or_default();
        let mut node = self.configuration(settings).advice("correct or delete it, and install again")?;
        let given = read_settings(files, &service.private("env.installed"))?;
        given.iter().for_each(|given| installation::restore_carried(service.kind, &mut node, given));
        Ok(Installed {
            node,
            given,
            revision: node_folder::revision(files, &service.public().join(REVISION))?,
            history: self.history(&service.private(HISTORY))?,
        })
    }

    fn configuration(&self, settings: EnvFile) -> Result<Configuration, CliError> {
        Parser::default().parse(settings, |value| {
            Ok(self.files.text(&self.path(value))?.map(|text| (value.to_owned(), text)))
        })
    }

    /// Makes an installation in memory, in place of any earlier one.
    pub(crate) fn prepare(&mut self, source: &Source, service: &Service) -> Result<Decision, CliError> {
        let (public, files, mut updated_files) = (service.public(), &mut self.files, Vec::new());
        files.discard();
        let (wanted, named) = source.for_service(&Path::new("/etc").join(&public))?;
        for (variable, (name, copies)) in named {
            // The machine keeps these current by itself, so the folder's copies may be older.
            if !(Policy::of(variable).origin == Origin::Release
                && service.is_installed()
                && files.exists(public.join(name)))
            {
                updated_files.extend(
                    copies
                        .into_iter()
                        .filter(|(name, it)| files.update(public.join(name), it, Mode::Service))
                        .map(|it| it.0),
                );
            }
        }
        for (extension, secret) in if service.is_installed() { Vec::new() } else { source.secrets()? } {
            files.write(service.private(extension), secret, Mode::Secret);
            if service.kind == Kind::Client {
                files.write(
                    format!("systemd/system/{}.service.d/secret.conf", service.unit()),
                    CLIENT_SECRET,
                    Mode::Service,
                );
            }
        }
        let settings =
            service.installed.as_ref().map_or_else(|| wanted.clone(), |it| it.merge(service.kind, &wanted));
        files.update(service.private("env.installed"), wanted.text(), Mode::Secret);
        files.update(public.join(REVISION), format!("{}\n", source.revision), Mode::Service);
        match source.offer()? {
            Some(text) => _ = files.update(public.join(offer::FILE), text, Mode::Service),
            None if files.exists(public.join(offer::FILE)) => files.delete(public.join(offer::FILE)),
            None => {}
        }
        let next = self.configuration(settings)?;
        let stored = installation::without_carried(service.kind, &next);
        self.files.update(service.private("env"), stored.text(), Mode::Secret);
        let mut decision = service.installed.as_ref().unwrap_or(&Installed::default()).decide(
            &source.candidate(),
            &wanted,
            next,
        );
        decision.updated_files = updated_files;
        Ok(decision)
    }

    /// Whether an earlier update needed a restart, of which there is no sign.
    pub(crate) fn awaits_restart(&self, service: &Service) -> bool {
        let since = service.installed.as_ref().and_then(|it| it.history.restart_since);
        let state = (service.kind != Kind::Archive).then(|| self.state(&service.name));
        since > self.files.host().services().started_at(&service.unit(), state.as_deref())
    }

    pub(crate) fn commit(&mut self, service: &Service, decision: &Decision) -> Result<(), CliError> {
        let mut history = decision.history.clone();
        if service.is_installed() && decision.difference.effect == Effect::Restart {
            history.restart_since = Some(self.files.host().wall_clock());
        } else if !self.awaits_restart(service) {
            history.restart_since = None;
        }
        self.files.update(service.private(HISTORY), serde_json::to_vec(&history)?, Mode::Secret);
        self.files.commit(|| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::sample;

    #[test]
    fn an_update_that_is_completed_after_a_power_failure_needs_a_restart_from_then_on() {
        let (host, disk) = sample::host();
        let path = Path::new("zipnet/acme.history");
        let lock = || Machine::lock_below(&host, "/home".into()).unwrap();
        let mut history = History::default();
        history.restart_since = Some(host.wall_clock() + 1);

        let mut machine = lock();
        machine.files.write(path, serde_json::to_vec(&history).unwrap(), Mode::Secret);
        machine.files.commit(|| disk.fail_after(Some(1))).unwrap_err();
        drop(machine);
        disk.restart(|| true);

        assert_eq!(lock().history(path).unwrap().restart_since, Some(host.wall_clock()));
    }
}
