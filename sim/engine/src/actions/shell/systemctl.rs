//! Starts and stops a machine's service, for a command line or for `zipnet`.

use core::time::Duration;

use zipnet_scenarios_format::value::Span;
use zipnet_scenarios_format::words::Signal;

use super::{Done, expansion, service};
use crate::actions::{planned_stops, stop};
use crate::failure::StepResult;
use crate::run::Run;
use crate::site::Site;
use crate::site::cast::{Hint, NodeId};
use crate::site::shells::Output;
use crate::vacuity::{Effect, StopKind};

/// How long the units let a node take to stop, and to answer after its start.
const PATIENCE: Duration = Duration::from_secs(15);
/// How the unit of a member begins.
pub(super) const MEMBER_UNIT: &str = "zipnet-join-";

/// What `systemctl` is asked to do to a unit.
#[derive(Default)]
pub(super) struct Request<'a> {
    unit: Option<&'a str>,
    stops: Option<Signal>,
    starts: bool,
}

impl<'a> Request<'a> {
    /// The error says what was expected.
    pub(super) fn parse(arguments: &'a [String]) -> Result<Self, String> {
        let (flags, words): (Vec<_>, Vec<_>) =
            arguments.iter().map(String::as_str).partition(|it| it.starts_with('-'));
        if let Some(flag) = flags.iter().find(|flag| !["--user", "--now", "--signal=KILL"].contains(flag)) {
            return Err(format!("--user, --now or --signal=KILL, and not {flag}"));
        }
        let is_now = flags.contains(&"--now");
        let signal = if flags.contains(&"--signal=KILL") { Signal::Kill } else { Signal::Term };
        let (stops, starts) = match words[..] {
            ["daemon-reload"] => return Ok(Self::default()),
            ["start", _] => (None, true),
            ["stop" | "kill", _] => (Some(signal), false),
            ["restart", _] => (Some(signal), true),
            // `zipnet join` names its unit's file, after it has stopped a running program.
            ["enable", unit] => (unit.starts_with('/').then_some(signal), is_now),
            ["disable", _] => (is_now.then_some(signal), false),
            _ => {
                return Err("daemon-reload, or one unit after start, stop, restart, kill, enable or disable"
                    .to_owned());
            }
        };
        Ok(Self { unit: Some(words[1]), stops, starts })
    }
}

pub(super) async fn run<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    arguments: &[String],
) -> StepResult<Done> {
    service::follow(run, node)?;
    let request =
        Request::parse(arguments).and_then(|request| check_unit(run, node, &request).map(|()| request));
    let Request { stops, starts, .. } = match request {
        Ok(request) => request,
        Err(reason) => return Ok(Output::of(Err(reason)).into()),
    };
    let mut effects = Vec::new();
    if let Some(signal) = stops {
        if signal == Signal::Term {
            planned_stops::check(run, &[node])?;
        }
        effects.push(
            run.effect_of()
                .stop(&[node], if signal == Signal::Kill { StopKind::Kill } else { StopKind::Graceful }),
        );
        let within = Span::from_millis(PATIENCE.as_secs() * 1_000).expect("it is short");
        stop::stop_nodes(run, &[node], signal, within).await?;
    }
    if starts {
        effects.push(start(run, node).await?);
    }
    let effect = if effects.is_empty() { Effect::Had } else { Effect::any(effects) };
    Ok(Done { effect, ..Output::default().into() })
}

/// Fails unless the unit is that of the machine's node.
fn check_unit<S: Site>(run: &Run<'_, S>, node: NodeId, request: &Request<'_>) -> Result<(), String> {
    let Some(unit) = request.unit else { return Ok(()) };
    let cast = run.cluster.cast();
    let own = expansion::unit(cast, node);
    let names_member = unit.rsplit('/').next().is_some_and(|name| name.starts_with(MEMBER_UNIT));
    let is_own = match cast.installed(node) {
        Some(installation) if installation.files.is_member => names_member,
        Some(_) => unit.trim_end_matches(".service") == own,
        // Without files, a client stands for either program.
        None if !cast.is_operated() => {
            unit.trim_end_matches(".service") == own || names_member && own.contains("-client@")
        }
        None => return Err(format!("{unit} has no files here. A machine runs one node, as {own}")),
    };
    if is_own {
        Ok(())
    } else {
        Err(format!("{unit} is not the unit of this machine's node, which is $unit"))
    }
}

/// Returns when the node answers, as the units do.
pub(super) async fn start<S: Site>(run: &mut Run<'_, S>, node: NodeId) -> StepResult<Effect> {
    run.progress.add_acted_on(&[node]);
    run.take_from_faults(node)?;
    let effect = run.effect_of().start(&[node], false);
    if run.cluster.is_up(node) {
        return Ok(effect);
    }
    let bootstrap = run.machines.of(node).bootstrap.clone().unwrap_or(Hint::Default);
    run.processes().start(node, &bootstrap)?;
    planned_stops::note_start(run, node);
    let deadline = run.now().after(PATIENCE);
    while run.cluster.is_up(node) && run.now() < deadline && run.cluster.site().status(node).await.is_none() {
        run.wait_briefly().await?;
    }
    run.poll()?;
    Ok(effect)
}
