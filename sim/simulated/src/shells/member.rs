//! `zipnet join` in a simulation. Its arguments, its consent and its request are the real ones. It has no page, and its
//! service is a simulated client.

use std::collections::BTreeMap;
use std::path::Path;

use zipnet_link::config::descriptor::Descriptor;
use zipnet_operator::descriptor::client_settings::flag;
use zipnet_operator::descriptor::{self, FILE};
use zipnet_operator::error::{CliError, Outcome};
use zipnet_operator::member::settings::Settings;
use zipnet_operator::member::{Arguments, consent};
use zipnet_operator::member_request;
use zipnet_operator::secret::{fresh_secret, identity};
use zipnet_operator::shell::word;
use zipnet_operator::system::{Host, Mode};

pub(super) async fn join(
    host: &Host,
    arguments: &Arguments,
    environment: &BTreeMap<String, String>,
) -> Outcome {
    let home = Path::new(&environment["HOME"]);
    let folder = arguments.state_dir.clone().unwrap_or_else(|| home.join(".local/state/zipnet/member"));
    host.create_folders(&folder, Mode::Secret)?;
    let instance = match &arguments.instance {
        Some(instance) => instance.clone(),
        None => accept_descriptor(host, arguments, &folder)?.operators.instance().name().to_owned(),
    };

    let secret = folder.join("secret");
    if !host.exists(&secret) {
        host.create_secret(&secret, fresh_secret(host).as_bytes())?;
    }
    let peer = identity(&host.text(&secret)?).ok_or("the member's secret is invalid")?.peer();
    host.to_stdout(&format!("peer id: {peer}\n"));
    if let Some(copy) = &arguments.request_to {
        host.disk().replace(copy, member_request(&instance, peer).as_bytes())?;
    }
    if arguments.install_service {
        let unit = home.join(format!(".config/systemd/user/zipnet-join-{}.service", peer.short()));
        host.create_folders(unit.parent().unwrap_or(home), Mode::Secret)?;
        host.disk().replace(&unit, command_line(arguments, &folder).as_bytes())?;
        host.services().systemctl(&["--user", "enable", "--now", &unit.to_string_lossy()]).await?;
    }
    Ok(0)
}

fn accept_descriptor(host: &Host, arguments: &Arguments, folder: &Path) -> Result<Descriptor, CliError> {
    let copy = folder.join(FILE);
    let source = arguments.descriptor.as_ref().unwrap_or(&copy);
    let descriptor = descriptor::read(host, source, Descriptor::parse)?;
    consent::check(
        host,
        &descriptor,
        source,
        (folder, host.exists(&copy)),
        arguments.fingerprint.expected.as_ref(),
    )?;
    host.disk().replace(&copy, descriptor.text().as_bytes())?;
    Ok(descriptor)
}

fn command_line(arguments: &Arguments, folder: &Path) -> String {
    let settings = Settings::read(&arguments.settings, &BTreeMap::new());
    let flags = String::from_iter(
        settings.iter().map(|(variable, value)| format!(" {} {}", flag(variable), word(Path::new(value)))),
    );
    format!("ExecStart=:zipnet join {} --state-dir {}{flags}\n", word(&folder.join(FILE)), word(folder))
}
