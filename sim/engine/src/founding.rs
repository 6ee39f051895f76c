//! Brings a deployment into the state in which its operators find it: with a log, a leader and rounds.

use core::time::Duration;

use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::scenario::Schema;
use zipnet_scenarios_format::words::Concern;

use crate::actions::shell;
use crate::cluster::{Cluster, MAIN};
use crate::failure::StepResult;
use crate::run::Run;
use crate::selectors::pick;
use crate::site::Site;
use crate::site::cast::{Cast, NodeId, peer_of};
use crate::site::{DESCRIBED, round_params};
use std::collections::BTreeMap;
use zipnet_facts::variable::MIN_PARTICIPANTS;
use zipnet_link::config::descriptor::ClientSettings;
use zipnet_link::config::parameter_settings;
use zipnet_scenarios_format::Scenario;
use zipnet_scenarios_format::command::Script;
use zipnet_scenarios_format::env::Env;

/// The steps begin after this time even without a round, because a topology may be unable to finalize one.
const FIRST_ROUND_WITHIN: Duration = Duration::from_secs(120);

/// A server that takes longer to see that round is probably not in the log.
const FOLLOWERS_WITHIN: Duration = Duration::from_secs(2);

/// Lets the seed choose the server that starts each log, and so is the first leader.
pub(crate) fn draw_leaders<S: Site>(run: &mut Run<'_, S>) {
    if !run.scenario().is_as_created() {
        return;
    }
    let stream = run.progress.chance().stream(Concern::Run, "founder");
    for home in 0..run.cluster.cast().deployments().len() {
        let cast = run.cluster.cast();
        let servers = Vec::from_iter(cast.of_role(home, Role::Server).filter(|server| cast.starts(*server)));
        if let Some(leader) = stream.decide(|occasion| pick(cast, occasion, &servers)) {
            run.cluster.cast_mut().set_log_starter(home, Some(leader));
        }
    }
}

/// Creates the deployment with the commands of the procedure "Start an instance", for the nodes that are not `down`.
pub(crate) async fn run_commands<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    install_package(run);
    let cast = run.cluster.cast();
    let founders = Vec::from_iter((0..cast.len()).filter(|node| cast.starts(*node)));
    let Some(first) = cast.log_starter(MAIN).filter(|_| run.scenario().is_founded_by_commands()) else {
        return Ok(());
    };

    // A live run verifies the broadcasts with this reader.
    let reader = peer_of(&cast.reader_secret(MAIN).expect("a new deployment is private"));
    let create = format!(
        "$ zipnet deployment create $dir *.request{} --start\n\
         fingerprint: <fingerprint>\n\
         $ zipnet deployment add $dir reader --id {reader}\n\
         $ cp $dir/{{deployment.toml,descriptor.json,member-names,server/committee-secret}} .",
        creation_flags(run.scenario())
    );
    let mut scripts = Vec::from_iter(founders.iter().map(|node| (*node, request(cast, *node))));
    scripts.push((first, create));
    scripts.extend(
        founders.iter().filter(|node| **node != first).map(|node| (*node, join(cast, *node).to_owned())),
    );
    // Only the descriptor is public, so a procedure must hand over whatever else it needs.
    scripts.push((first, "$ rm *.request deployment.toml member-names committee-secret".to_owned()));

    for (node, script) in scripts {
        for command in &script.parse::<Script>().expect("it is valid").0 {
            _ = shell::run_command(run, node, command).await?;
        }
    }
    Ok(())
}

/// Creates the folders that a machine has before its first command.
fn install_package<S: Site>(run: &Run<'_, S>) {
    let site = run.cluster.site();
    if !site.cast().is_operated() {
        return;
    }
    for (node, _) in site.cast().all() {
        for folder in ["root", "etc/zipnet"] {
            // A command that needs the folder reports that it is missing.
            _ = site.files().create_folder(&site.layout().root(site.cast(), node).join(folder));
        }
    }
}

fn request(cast: &Cast, node: NodeId) -> String {
    let (kind, key) = match cast.get(node).role {
        Role::Client => return "$ zipnet join --instance $name --request-to $USER.request".to_owned(),
        Role::Server => ("server", " --key ~/operator.key"),
        Role::Aggregator if cast.is_relay(node) => ("relay", ""),
        Role::Aggregator => ("aggregator", ""),
    };
    format!("$ zipnet deployment request $dir {kind} $HOSTNAME:443 --instance $name{key} --to $node.request")
}

fn join(cast: &Cast, node: NodeId) -> &'static str {
    match cast.get(node).role {
        Role::Client => "$ zipnet join descriptor.json --fingerprint $fingerprint --install-service",
        Role::Server | Role::Aggregator => {
            "$ zipnet deployment apply $dir deployment.toml --fingerprint $fingerprint --start"
        }
    }
}

/// What the topology and `[deployment]` say about the description, as flags.
fn creation_flags(scenario: &Scenario) -> String {
    let main = scenario.main();
    let mut values = BTreeMap::from_iter(parameter_settings(&round_params(main)));
    for Env(env) in [Role::Client, Role::Server].map(|role| main.env_of(role)) {
        let described = env.iter().filter(|(name, _)| DESCRIBED.contains(name));
        values.extend(described.map(|(name, value)| (*name, value.text().to_owned())));
    }
    values.extend(scenario.floors.participants.map(|floor| (MIN_PARTICIPANTS, floor.get().to_string())));
    values.extend(scenario.floors.operators.map(|floor| ("min-operators", floor.get().to_string())));
    let flag = |name: &str| ClientSettings::key(name).replace('_', "-");
    values.iter().map(|(name, value)| format!(" --{} '{value}'", flag(name))).collect()
}

/// Waits for the first round of each deployment in which every role runs.
pub(crate) async fn await_first_rounds<S: Site>(run: &mut Run<'_, S>) -> StepResult {
    if run.scenario().schema == Schema::One || !run.scenario().is_as_created() {
        return Ok(());
    }
    let deadline = run.now().after(FIRST_ROUND_WITHIN);
    for home in 0..run.cluster.cast().deployments().len() {
        let is_running = Role::ALL.into_iter().all(|role| !run.cluster.running(home, role).is_empty());
        while is_running && !run.cluster.has_had_round(home) && run.now() < deadline {
            run.wait_briefly().await?;
        }

        // The followers finalize that round a little later, and are not ready before.
        let deadline = deadline.min(run.now().after(FOLLOWERS_WITHIN));
        while is_running && has_late_server(&run.cluster, home) && run.now() < deadline {
            run.wait_briefly().await?;
        }
    }
    Ok(())
}

fn has_late_server<S: Site>(cluster: &Cluster<S>, home: usize) -> bool {
    cluster.running_servers(home).into_iter().any(|server| !cluster.node(server).has_finished_a_round())
}
