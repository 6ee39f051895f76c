//! Starts a node's process from its variables and files, and tells the properties its settings.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use zipnet_core::committee;
use zipnet_core::crypto::key::NodeSecret;
use zipnet_facts::ExitCode;
use zipnet_facts::variable::{
    ALLOWED_SERVERS, COMMITTEE_SECRET, COMMITTEE_SECRET_FILE, KEY_LIFETIME, SECRET, SECRET_FILE,
};
use zipnet_link::config::tuning::{ROUND_DEADLINE, Tuning};
use zipnet_link::config::{Config, Part, parse_duration, read_files};
use zipnet_link::connection::allowance::Allowance;
use zipnet_link::control::Exit;
use zipnet_link::event::Event;
use zipnet_node::event::Observer;
use zipnet_node::metrics::BuildInfo;
use zipnet_properties::reading::Read;
use zipnet_properties::{Seen, Setting};
use zipnet_scenarios_format::node::Role;
use zipnet_sim_engine::site::Started;
use zipnet_sim_engine::site::cast::{Hint, NodeId};
use zipnet_sim_node::defect::{Defect, Leaking, PropertyProbe};
use zipnet_sim_world::network::Tap;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use crate::checkpoints;
use crate::collector::Start;
use crate::expanding::Expanding;
use crate::impostor::Impostor;
use crate::inspector::Inspector;
use crate::late_signatures::Withholding;
use crate::machines::{Machines, first_address};
use crate::previous::Launch;
use crate::shells::Admin;
use crate::traffic::Observed;
use zipnet_link::admin;

impl Machines {
    pub(super) fn start_process(&mut self, node: NodeId, hint: &Hint) -> Started {
        let mut env = self.environment(node, hint);
        // The configuration would require a guest's manifest and collateral files. Here the node gets the values directly.
        let is_guest = self.platforms.as_ref().is_some_and(|platforms| platforms.is_guest(node));
        let gates_clients = is_guest && env.remove("ZIPNET_GATED_CLIENTS").is_some_and(|said| said == "true");
        let exempts_readers = is_guest
            && env.remove("ZIPNET_GATED_READERS").is_some_and(|said| said == "false")
            && gates_clients;
        let requires =
            is_guest && env.remove("ZIPNET_REQUIRE_COUNTERSIGNATURES").is_some_and(|said| said == "true");
        let now = self.simulation.now();
        self.starts += 1;
        self.cast.begins(node, &env);
        let (peer, role) = (self.cast.peer(node), self.cast.get(node).role);
        let release = self.draw_release(node);
        release
            .iter()
            .flat_map(|release| release.unknown_variables())
            .for_each(|name| drop(env.remove(*name)));
        let machine = self.machines.get_mut(node).expect("machines are never taken away");
        machine.host.set_peer(peer);
        self.secrets.extend(env.get(SECRET).map(|secret| (peer, secret.clone())));
        machine.liar.is_called(env.get("ZIPNET_SECRET").map_or("", String::as_str));
        machine.exit = None;
        machine.told_to_stop = false;
        if let Some(descriptor) = self.cast.installed(node).and_then(|it| it.descriptor.as_ref()) {
            machine.build.params = descriptor.params;
        }
        let build = machine.build;
        let mut configured = if self.cast.reads(node) {
            Config::reader_from_env(&env, build)
        } else {
            Config::from_env(role, &env, build)
        };
        let group = configured.as_ref().ok().and_then(|(config, _)| config.group());
        if let (Ok((config, _)), Some(group)) = (&configured, group) {
            let instance = config.instance.id();
            machine.liar.serves(machine.committee.insert(committee::Config {
                instance,
                group,
                params: build.params,
            }));
        }
        // The setting overrides the drawn value. The properties get it from the text, and not from the node.
        let described = self
            .cast
            .installed(node)
            .and_then(|it| it.descriptor.as_ref()?.client_settings.get(KEY_LIFETIME));
        let lifetime = env.get(KEY_LIFETIME).map(String::as_str).or(described).and_then(parse_duration);
        let tuning =
            Tuning { rekey_s: lifetime.map_or(self.tuning.rekey_s, |time| time.as_secs()), ..self.tuning };
        let info = BuildInfo {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            wire_version: build.wire_version,
            machine_version: build.machine_version,
            role,
        };
        let (floor, deadline) = match configured.as_ref().map(|(config, _)| &config.part) {
            Ok(Part::Server(part)) => (Some(part.floors.participants), part.round_deadline),
            Ok(Part::Aggregator(_) | Part::Client(_) | Part::Reader(_)) | Err(_) => (None, ROUND_DEADLINE),
        };
        let key_age_max = tuning.key_age_max(deadline);
        let instance = configured.as_ref().map_or("", |(config, _)| config.instance.name());
        let liar = machine.liar.is_lying() || machine.drifted;
        self.collector.lies(node, self.simulation.now(), liar);
        let reads = self.cast.reads(node);
        let server_floor = configured.as_ref().ok().and_then(|(config, _)| config.server_floor());
        let start = Start { instance, build: info, floor, group, key_age_max, reads, server_floor };
        self.collector.started(node, now, peer, start);
        let leaking = match (self.planted.defect, role) {
            (Some(Defect::Leaks(leak)), Role::Client) => {
                Some(Arc::new(Leaking::new(leak, self.get(node).host.processor().clone())))
            }
            _ => None,
        };
        let config = configured.as_ref().ok().map(|(config, _)| config);
        if let Some(config) = config {
            self.show_settings(node, config, deadline);
        }
        let allowance = Allowance::new(config.map_or(build, |config| config.build).params.vector_bytes());
        self.simulation
            .network()
            .limit(self.index(node), allowance.with_overhead(self.sizes.message_overhead));
        if self.orders_clients && self.cast.get(node).role == Role::Client {
            self.simulation.network().order(self.index(node));
        }
        let has_tcp = release.is_none() && config.is_some_and(|config| config.uses_tcp);
        self.simulation.network().set_tcp(self.index(node), has_tcp);
        let tap = self.tap(node, config.is_some_and(Config::is_private), leaking.clone());
        let checks = self.checks(node).watched_by(self.probe(node, config, leaking.clone()));
        let attestation = self.attestation(node, gates_clients);
        if exempts_readers {
            self.collector.look(node, now, Seen::Setting(Setting::ExemptsReaders));
        }
        if let Ok((config, _)) = &mut configured {
            let rekey_s = if lifetime.is_some() { config.tuning.rekey_s } else { tuning.rekey_s };
            config.tuning = Tuning { rekey_s, ..tuning };
            if reads && let Some(secret) = self.cast.reader_secret(self.cast.get(node).home) {
                config.reader_key = Some(Arc::new(NodeSecret::from_text(&secret, &config.instance)));
            }
            config.attestation = attestation;
            config.attestation.exempts_readers = exempts_readers;
            if let Part::Client(part) = &mut config.part {
                part.requires_countersignatures = requires;
            }
            self.collector.look(node, now, Seen::Setting(Setting::Config(config)));
        }
        let (previous, old_program) = release
            .zip(configured.as_ref().ok())
            .map(|(release, (config, _))| {
                release.launch(Launch { peer, env: &env, config, observer: self.observer(node) })
            })
            .unzip();
        let (handle, mut controls) = zipnet_link::control::control();
        let application = (reads || self.is_member(node)).then(|| self.application(node, &handle));
        let history = self.history(node);
        if role == Role::Aggregator
            && let Some(rounds) = self.sizes.retention.rounds
        {
            self.collector.look(node, now, Seen::Read(&Read::KeepsRounds(rounds)));
        }
        let mut started = admin::Started::default();
        if let Ok((config, _)) = &configured {
            self.descriptions.record_start(node, config);
            if self.has_commands {
                started = admin::Started::new(&env, config);
            }
        }
        let machine = self.machines.get_mut(node).expect("machines are never taken away");
        if !machine.refused.borrow().is_empty() {
            handle.refuse(machine.refused.borrow().clone());
        }
        let secret = env.get("ZIPNET_SECRET").filter(|_| self.is_hardened && role != Role::Client);
        let checkpoints = secret.map(|secret| checkpoints::send(handle.clone(), secret.clone(), self.starts));
        machine.handle = Some(handle);
        machine.previous = previous;
        machine.host.set_tap(Some(tap));
        machine.process = Some(machine.host.start(async move |world| match configured {
            Ok((config, warnings)) => {
                leaking.inspect(|leaking| leaking.enter(&world));
                if let Some(checkpoints) = checkpoints {
                    madsim::task::spawn(checkpoints);
                }
                history(&world, &config).into_iter().for_each(|archive| controls.archive_in(archive));
                if let Some(old_program) = old_program {
                    return old_program(world, checks, controls).await;
                }
                for warning in warnings {
                    world.observe(Event::Warned(warning.to_string()));
                }
                match application {
                    // Unboxed, its state would count toward the memory of every node.
                    Some(application) => Box::pin(application.run(world, checks, config, controls)).await,
                    None => zipnet_sim_node::run(world, checks, config, controls).await,
                }
            }
            Err(mistakes) => {
                let reason = mistakes.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
                let exit = Exit { code: ExitCode::Config, reason };
                world.observe(Event::Exiting { code: exit.code, reason: exit.reason.clone() });
                exit
            }
        }));
        self.get_mut(node).admin = Admin::of(self, node, started);
        self.show_state(node, true);
        self.give_offer(node);
        Started { group, liar }
    }

    /// The variables of a new process, after it has read the files that they name. A hardened node has its secrets and
    /// lists in files.
    fn environment(&mut self, node: NodeId, hint: &Hint) -> BTreeMap<String, String> {
        let mut env = self.cast.variables(node, hint, &|node| self.address(node));
        self.cast.images.boot(node, &mut env);
        env.insert("ZIPNET_LISTEN".to_owned(), self.address(node));
        if self.cast.is_operated() {
            return env;
        }
        let as_published = |node| first_address(&self.cast, node);
        let mut files = self.cast.files(node, &env, self.get(node).build.params, &as_published);
        if self.is_hardened {
            for (file, variable) in [(SECRET_FILE, SECRET), (COMMITTEE_SECRET_FILE, COMMITTEE_SECRET)] {
                let secret = env.remove(variable).filter(|secret| !secret.is_empty());
                files.extend(secret.map(|secret| (file, secret + "\n")));
            }
            let servers = env.get(ALLOWED_SERVERS).filter(|servers| !servers.is_empty());
            files.extend(servers.map(|servers| (ALLOWED_SERVERS, servers.replace(',', "\n"))));
        }
        let mut by_path = BTreeMap::new();
        for (variable, text) in files {
            let path = format!("./{}", variable.to_lowercase());
            env.insert(variable.to_owned(), path.clone());
            by_path.insert(path, text);
        }
        read_files(&mut env, |path| Ok(by_path.remove(path).unwrap_or_default()))
            .expect("the files are valid");
        env
    }

    fn show_settings(&self, node: NodeId, config: &Config, deadline: Duration) {
        let show = |seen: Seen<'_>| self.collector.look(node, self.simulation.now(), seen);
        let mut pins = &BTreeSet::new();
        match &config.part {
            Part::Client(part) => {
                pins = &part.pins;
                show(Seen::Setting(Setting::Pins { pins }));
            }
            Part::Reader(part) => pins = &part.pins,
            Part::Server(part) => {
                show(Seen::Setting(Setting::RoundTiming { period: part.round_period, deadline }));
                part.allowed.iter().for_each(|servers| show(Seen::Setting(Setting::AllowedServers(servers))));
            }
            Part::Aggregator(_) => {}
        }
        if let Some(descriptor) = &config.descriptor {
            let machine = self.get(node);
            if machine.unsaved_intervals > 0 {
                let kept = crate::monitoring::stored_statements(machine.host.platter()).unwrap_or_default();
                show(Seen::Setting(Setting::StoredStatements(&kept)));
            }
            show(Seen::Setting(Setting::Descriptor { operators: &descriptor.operators, pins }));
        }
        if usize::try_from(config.strangers_max).is_ok_and(|most| most < self.cast.len()) {
            show(Seen::Setting(Setting::PeerLimitTooLow));
        }
    }

    /// The keyring observer for a new process. All clients run the same code, so one impostor is enough.
    fn probe(&self, node: NodeId, config: Option<&Config>, leaking: Option<Arc<Leaking>>) -> PropertyProbe {
        let collector = self.collector.clone();
        let judges = PropertyProbe::new(move |seen| collector.look(node, now(), seen));
        let first = config.filter(|_| self.cast.of_role(0, Role::Client).next() == Some(node));
        let impostor = first.and_then(|config| {
            let (stolen, announces) =
                ((config.secret.as_deref()?, config.instance.id()), self.get(node).liar.announced());
            let random = self.simulation.random(&format!("impostor {}", self.starts));
            Some(Mutex::new(Impostor::new(self.checks(node), announces, stolen, random, judges.clone())))
        });
        PropertyProbe::new(move |seen| {
            judges.show(seen);
            if let Some(impostor) = &impostor {
                lock(impostor).follow(seen);
            }
            if let Some(leaking) = &leaking {
                leaking.follow(seen);
            }
        })
    }

    /// The message interceptor between a new process and the network.
    fn tap(&self, node: NodeId, is_private: bool, leaking: Option<Arc<Leaking>>) -> Arc<dyn Tap> {
        let behind = self.planted.tap(self.index(node), self.get(node).liar.tap());
        let behind = Arc::new(Withholding { late: self.get(node).late.clone(), inner: behind });
        let (collector, liar) = (self.collector.clone(), self.get(node).liar.clone());
        let role = self.cast.get(node).role;
        let peer = self.cast.peer(node);
        let behind = Arc::new(Observed { collector, node, peer, role, is_private, liar, inner: behind });
        let params = self.get(node).build.params;
        let behind: Arc<dyn Tap> =
            if self.compact_records { Arc::new(Expanding::new(params, behind)) } else { behind };
        match (leaking, role) {
            (Some(leaking), _) => leaking,
            (None, Role::Server) => Arc::new(Inspector::new(self.collector.clone(), node, peer, behind)),
            (None, Role::Client | Role::Aggregator) => behind,
        }
    }
}
