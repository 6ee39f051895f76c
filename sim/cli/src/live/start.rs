//! Starts a node's process with its variables and files.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use zipnet_facts::Variable;
use zipnet_facts::variable::{DESCRIPTOR, METRICS};

use zipnet_facts::VARIABLES;
use zipnet_link::config::{Config, read_files};
use zipnet_properties::{Seen, Setting, Start};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::cast::{Hint, NodeId};
use zipnet_sim_engine::site::{Refusal, Started};

use super::build::{self, build_command};
use super::guest;
use super::machines::Machines;
use super::process::Process;

impl Machines<'_> {
    pub(super) fn start_process(&mut self, node: NodeId, hint: &Hint) -> Result<Started, Refusal> {
        let folder = self.binaries_of(node)?;
        self.has_run_new_release |= self.get(node).new_release.is_some();
        let role = self.cast.get(node).role;
        let is_guest = self.guests.as_ref().is_some_and(|guests| guests.has(node));
        let name = if is_guest { guest::BINARY.to_owned() } else { build::binary(role) };
        let binary = folder.join(&name);
        if !binary.is_file() {
            if is_guest {
                self.leave_out("a TDX guest".to_owned());
            }
            let place = folder.display();
            return Err(Refusal(format!(
                "there is no {name} in {place}; build it with `{}`",
                build_command()
            )));
        }
        if self.cast.reads(node) {
            return Err(self.uncontrolled("a reader among the nodes".to_owned()));
        }
        let mut env = self.cast.variables(node, hint, &|node| self.proxy.advertises(node).to_string());
        self.cast.images.boot(node, &mut env);
        env.insert("ZIPNET_LISTEN".to_owned(), self.proxy.listens(node).to_string());
        env.insert("ZIPNET_ADVERTISE".to_owned(), self.proxy.advertises(node).to_string());
        env.insert("ZIPNET_STATE_DIR".to_owned(), self.get(node).state.display().to_string());
        env.insert("ZIPNET_FORMAT".to_owned(), "json".to_owned());
        if role != Role::Client {
            env.insert("ZIPNET_AUDIT_LOG".to_owned(), self.logs.join("audit").display().to_string());
        }
        // The property checkers need log lines of this level.
        env.insert("RUST_LOG".to_owned(), "trace".to_owned());
        env.retain(|_, value| !value.is_empty());
        if self.cast.is_operated() {
            self.adapt_installation(node, &mut env)?;
        } else {
            env.extend(build::settings(self.get(node).params));
        }
        let params = self.get(node).params;
        let node_build = self.get(node).build.node(params);
        for (variable, text) in
            self.cast.files(node, &env, params, &|node| self.proxy.advertises(node).to_string())
        {
            let path = self.put_file(node, variable, &text);
            let path =
                path.map_err(|reason| Refusal(format!("failed to write the file of {variable}: {reason}")))?;
            env.insert(variable.to_owned(), path.display().to_string());
        }
        let (mut image, mut arguments) = (None, Vec::new());
        if let Some(guests) = self.guests.as_mut().filter(|_| is_guest) {
            let gates_clients = env.get("ZIPNET_GATED_CLIENTS").is_some_and(|said| said == "true");
            let begun = guests.begin(node, gates_clients);
            image = begun.map_err(|reason| Refusal(format!("failed to set up a guest: {reason}")))?;
            env.extend(guests.variables(node));
            arguments.extend(guests.arguments(node, role));
        }
        if let Some(message) = env.get("ZIPNET_MESSAGE") {
            self.broadcasts.give(message.as_bytes());
        }
        let confidential = VARIABLES.iter().filter(|variable| variable.holds.is_confidential());
        for secret in confidential.filter_map(|variable| env.get(variable.name)) {
            self.log_leaks.keep_secret(secret);
        }
        self.cast.begins(node, &env);
        self.starts += 1;
        let (peer, number) = (self.cast.peer(node), self.starts);
        // The process itself reports invalid variables.
        let mut read = env.clone();
        read_files(&mut read, |path| {
            zipnet_input::text(path.as_ref(), zipnet_input::FILE_BYTES_MAX)
                .map_err(|reason| reason.to_string())
        })
        .ok();
        let config = node_build.and_then(|build| Config::from_env(role, &read, build).ok());
        let config = config.map(|(config, _)| config);
        let group = config.as_ref().and_then(Config::group);
        let server_floor = config.as_ref().and_then(Config::server_floor);
        if !self.cast.is_operated() {
            self.move_server_list(node, &mut env)
                .map_err(|reason| Refusal(format!("failed to write the server allow-list: {reason}")))?;
        }
        let machine = self.get_mut(node);
        machine.exit = None;
        machine.told_to_stop = false;
        machine.number = number;
        machine.subject.peer = peer;
        let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
        let process = fs::create_dir_all(&machine.state)
            .and_then(|()| Process::start(&binary, &arguments, &env, &machine.stdout, machine.log.path()));
        machine.process = Some(
            process.map_err(|reason| Refusal(format!("failed to start {}: {reason}", binary.display())))?,
        );
        // A start cannot violate a property.
        let reads = self.cast.reads(node);
        drop(self.show(node, Seen::Started(Start { group, reads, server_floor, ..Start::default() })));
        if self.guests.is_some() {
            drop(self.show(node, Seen::Setting(Setting::Image { image: image.as_deref() })));
        }
        if env.get(zipnet_facts::variable::GATED_READERS).is_some_and(|said| said == "false") {
            drop(self.show(node, Seen::Setting(Setting::ExemptsReaders)));
        }
        Ok(Started { group, liar: false })
    }

    /// Fits the variables that commands have installed to a host that all machines share.
    fn adapt_installation(
        &mut self,
        node: NodeId,
        env: &mut BTreeMap<String, String>,
    ) -> Result<(), Refusal> {
        // The process reads its files itself.
        env.retain(|name, _| Variable::named(name).is_some() && name != METRICS);
        let installation = self.cast.installed(node).expect("only an installed node is started");
        let is_member = installation.files.is_member;
        if let Some(params) = installation.descriptor.as_ref().map(|descriptor| descriptor.params) {
            self.get_mut(node).params = params;
        }
        if is_member {
            self.leave_out("the page of a member (zipnet-client runs in place of zipnet join)".to_owned());
            // `zipnet join --install-service` waits for this file.
            fs::write(Path::new(&env[DESCRIPTOR]).with_file_name("page-address"), "none\n")
                .map_err(|reason| Refusal(format!("failed to write into a member's folder: {reason}")))?;
        }
        Ok(())
    }
}
