//! Starts an old node, and answers queries about it.

use core::future::pending;
use core::pin::pin;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures_util::future::{BoxFuture, select};
use futures_util::{FutureExt as _, StreamExt as _};
use old_core::checks::Strict;
use old_core::types::time::Time;
use old_node::config::{self as old, Part as OldPart};
use old_node::event::{Event, Observer as _};
use old_node::metrics::{BuildInfo, Metrics};
use old_node::node::{self, Handle};
use old_node::server::plan::{Plan, Step as OldStep};
use zipnet_core::types::id::PeerId;
use zipnet_facts::ExitCode;
use zipnet_link::config::{Build, Config, Part};
use zipnet_link::control::{Controls, Exit};
use zipnet_link::status::Status;
use zipnet_node::server::plan::Step;
use zipnet_scenarios_format::words::{Metric, Word as _};
use zipnet_sim_engine::site::{Foreseen, Retired};
use zipnet_sim_simulated::previous::{Launch, Process, Program};
use zipnet_sim_world::panics;
use zipnet_sim_world::runtime::now;
use zipnet_sim_world::util::lock;

use crate::observations::Events;
use crate::world::World;
use crate::{Old, attestation, by_json, by_wire, commands};

#[derive(Debug)]
struct Node {
    handle: Handle,
    metrics: Arc<Mutex<Metrics>>,
}

pub(crate) fn launch(Launch { peer, env, config, observer }: Launch<'_>) -> (Arc<dyn Process>, Program) {
    panics::also_caught_by(old_node::integrity::catches_panics);
    let (build, role) = (build(config.build), by_json(&config.role()));
    let configured = configure(env, config);
    let old::Build { wire_version, machine_version, .. } = build;
    let info = BuildInfo { version: String::new(), wire_version, machine_version, role };
    let floor = match &configured {
        Ok((old::Config { part: OldPart::Server(part), .. }, _)) => Some(part.floors.participants),
        _ => None,
    };
    let metrics = Metrics::new(Time(now().0), config.instance.name(), by_wire(&peer), &info, floor);
    let events = Events { metrics: Arc::new(Mutex::new(metrics)), observer };
    let (handle, mut old_controls) = node::control();
    let process = Arc::new(Node { handle: handle.clone(), metrics: Arc::clone(&events.metrics) });
    let program = move |machine, checks, controls: Controls| {
        if let Some(archive) = controls.archive() {
            old_controls.archive_in(Arc::new(Old(archive)));
        }
        let world = World::new(machine, events);
        let run = async move {
            let (config, warnings) = match configured {
                Ok(configured) => configured,
                Err(mistakes) => return refuse(&world, &mistakes),
            };
            warnings.iter().for_each(|warning| world.observe(Event::Warned(warning.to_string())));
            let node = node::run(world.clone(), Old(checks), config, old_controls);
            let exit = serve(node, controls, &handle, &world).await;
            Exit { code: by_json(&exit.code), reason: exit.reason }
        };
        run.boxed()
    };
    (process, Box::new(program))
}

/// The old node has its own versions, unless a step has stated others.
fn build(Build { params, wire_version, machine_version }: Build) -> old::Build {
    let (own, this) = (old::Build::CURRENT, Build::CURRENT);
    old::Build {
        params: by_json(&params),
        wire_version: if wire_version == this.wire_version { own.wire_version } else { wire_version },
        machine_version: if machine_version == this.machine_version {
            own.machine_version
        } else {
            machine_version
        },
    }
}

fn configure(
    env: &BTreeMap<String, String>,
    simulated: &Config,
) -> Result<(old::Config, Vec<old::Warning>), Vec<old::ConfigError>> {
    let (mut config, warnings) =
        old::Config::from_env(by_json(&simulated.role()), env, build(simulated.build))?;
    let tuning = simulated.tuning;
    config.tuning = old::tuning::Tuning {
        heartbeat_ms: tuning.heartbeat_ms,
        snapshot_every: tuning.snapshot_every,
        keep_after_snapshot: tuning.keep_after_snapshot,
        entries_per_request: tuning.entries_per_request,
        request_bytes: tuning.request_bytes,
        tail_bytes: tuning.tail_bytes,
        proposals_max: tuning.proposals_max,
        requests_per_peer: tuning.requests_per_peer,
        arrivals_max: tuning.arrivals_max,
        messages_max: tuning.messages_max,
        rekey_s: tuning.rekey_s,
    };
    config.attestation = attestation::of(&simulated.attestation);
    if let (OldPart::Client(part), Part::Client(simulated)) = (&mut config.part, &simulated.part) {
        part.requires_countersignatures = simulated.requires_countersignatures;
    }
    Ok((config, warnings))
}

fn refuse(world: &World, mistakes: &[old::ConfigError]) -> Exit {
    let mistakes = Vec::from_iter(mistakes.iter().map(ToString::to_string)).join("; ");
    let exit =
        Exit { code: ExitCode::Config, reason: format!("the previous release refuses this: {mistakes}") };
    world.observe(Event::Exiting { code: by_json(&exit.code), reason: exit.reason.clone() });
    exit
}

/// Forwards requests, in order, until the node ends.
async fn serve(
    node: impl Future<Output = node::Exit>,
    mut controls: Controls,
    handle: &Handle,
    world: &World,
) -> node::Exit {
    let forward = |request| commands::forward(request, handle, world).map(drop);
    let mut requests = pin!(controls.requests().for_each_concurrent(None, forward).then(|()| pending()));
    let (exit, _) = select(pin!(node), requests.as_mut()).await.factor_first();
    // The node settles its last messages as it ends.
    requests.now_or_never();
    exit
}

impl Process for Node {
    fn status(&self) -> BoxFuture<'static, Option<Status>> {
        let handle = self.handle.clone();
        async move { Some(by_json(&old_node::status::Status::of(&handle.view().await?))) }.boxed()
    }

    fn plan(&self, step: Step) -> BoxFuture<'static, Option<Foreseen>> {
        let step = match step {
            Step::Stop(server) => OldStep::Stop(by_wire(&server)),
            Step::ReplaceDisk(server) => OldStep::ReplaceDisk(by_wire(&server)),
            Step::Remove(server) => OldStep::Remove(by_wire(&server)),
            Step::Add => OldStep::Add,
        };
        let handle = self.handle.clone();
        let foresee = async move {
            let plan = Plan::of(&handle.view().await?, step);
            let consequences = plan.consequences.iter().map(ToString::to_string).collect();
            Some(Foreseen { rounds: by_json(&plan.rounds), consequences })
        };
        foresee.boxed()
    }

    fn retire(
        &self,
        dead: Option<PeerId>,
        pause: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Option<Retired>> {
        let handle = self.handle.clone();
        let retire = async move {
            Some(match handle.retire(by_wire(&dead), pause, &Strict).await? {
                Ok(_) => Retired::Agreed,
                Err(refusal) => Retired::Refused {
                    reason: Some(refusal.why.name().to_owned()),
                    text: refusal.to_string(),
                },
            })
        };
        retire.boxed()
    }

    fn metric(&self, name: &str) -> u64 {
        let metrics = lock(&self.metrics);
        if name == Metric::RoundStalled.name() {
            u64::try_from(metrics.stalled(Time(now().0)).as_millis()).unwrap_or(u64::MAX)
        } else {
            metrics.total(name).saturating_mul(1_000)
        }
    }
}
