//! Changes binaries, TDX platforms and the attestation policy.

use zipnet_scenarios_format::node::Nodes;
use zipnet_scenarios_format::scenario::Image;
use zipnet_scenarios_format::verbs::Do;
use zipnet_scenarios_format::words::{Platform, Update};

use crate::failure::StepResult;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{PlatformChange, Refusal, Site, Upgrade};
use crate::vacuity::{Effect, Trigger};

/// The binary that an `upgrade` describes. Any other action describes no change.
pub(super) fn binary_of(action: &Do) -> Upgrade {
    let Do::Upgrade {
        wire_version,
        machine_version,
        layout,
        num_slots,
        slot_bytes,
        tag_len,
        row_bytes,
        max_message_bytes,
        apply,
        node: _,
        image: _,
    } = action
    else {
        return Upgrade::PATCH;
    };
    Upgrade {
        wire_version: wire_version.map(|version| version.get()),
        machine_version: machine_version.map(|version| version.get()),
        layout: *layout,
        num_slots: num_slots.map(|slots| slots.get()),
        slot_bytes: slot_bytes.map(|bytes| bytes.get()),
        tag_len: tag_len.map(|len| len.get()),
        row_bytes: row_bytes.map(|bytes| bytes.get()),
        max_message_bytes: max_message_bytes.map(|bytes| bytes.get()),
        apply: *apply,
        ..Upgrade::PATCH
    }
}

/// Installs a binary. A guest gets it as part of an image.
pub(super) async fn upgrade<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    upgrade: Upgrade,
    image: Option<&Image>,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    if image.is_some() && nodes.iter().all(|node| run.cluster.cast().image(*node).is_none()) {
        return Err(run.failures().unsupported(Refusal::no_guest()));
    }

    let mut effects = Vec::new();
    for node in nodes {
        let Some((built, binary)) = run.cluster.cast_mut().images.install(node, image, upgrade) else {
            let description = (upgrade != Upgrade::PATCH).then(|| format!("{upgrade:?}"));
            effects.push(install(run, node, upgrade, description)?);
            continue;
        };

        effects.push(install(run, node, binary, Some(built.0.clone()))?);
        if Some(&built) != image {
            let name = run.cluster.name(node);
            run.timeline.remark(&format!("a new binary changes the MR_TD: {name} gets image {}", built.0));
        }
        run.machines.set_image(node, built.clone());
        change(run, &[node], PlatformChange::Boot(built)).await?;
    }
    Ok(Effect::any(effects))
}

/// Gives nodes a release manifest.
pub(super) async fn admit<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    images: &[Image],
    number: Option<u64>,
    first_retires_in_days: Option<u64>,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    run.machines.give_manifest(images, &nodes);
    let effect = run.effect_of().manifest(&nodes, images, number);
    change(run, &nodes, PlatformChange::Admit { images: images.to_vec(), number, first_retires_in_days })
        .await?;
    Ok(if first_retires_in_days.is_some() { Effect::Had } else { effect })
}

pub(super) async fn set_state<S: Site>(
    run: &mut Run<'_, S>,
    nodes: &Nodes,
    state: Platform,
) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;

    let mut effects = Vec::new();
    for &node in &nodes {
        // The quote service fails and recovers while a guest is running.
        let recovers = state == Platform::Sound && run.machines.of(node).platform == Some(Platform::Silent);
        if state != Platform::Silent && !recovers {
            run.machines.require_restart(node, "platform");
        }
        run.machines.set_platform(node, state);
        effects.push(run.effect_of().platform(node, state));
        run.cluster.cast_mut().images.set_platform(node, state);
    }

    change(run, &nodes, PlatformChange::State(state)).await?;
    Ok(Effect::any(effects))
}

pub(super) async fn revoke<S: Site>(run: &mut Run<'_, S>, nodes: &Nodes) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    run.machines.count_collateral_change();
    let effect =
        Effect::any(nodes.iter().map(|node| {
            run.effect_of().state(*node, "key", ["revoked", "valid"], Some(Trigger::Collateral))
        }));
    change(run, &nodes, PlatformChange::Revoke).await?;
    Ok(effect)
}

pub(super) async fn fetch_collateral<S: Site>(run: &mut Run<'_, S>, nodes: &Nodes) -> StepResult<Effect> {
    let nodes = select::nodes(run, nodes, Purpose::Configure).await?;
    for node in &nodes {
        run.machines.fetch_collateral(*node);
    }
    change(run, &nodes, PlatformChange::FetchCollateral).await?;
    Ok(run.effect_of().collateral(&nodes))
}

pub(super) async fn raise_bar<S: Site>(run: &mut Run<'_, S>, update: Update) -> StepResult<Effect> {
    run.machines.count_collateral_change();
    change(run, &[], PlatformChange::RaiseBar(update)).await?;
    let nodes = 0..run.cluster.cast().len();
    Ok(Effect::any(nodes.map(|node| Effect::awaiting(Trigger::Collateral, node, "patch level"))))
}

pub(super) async fn skip_days<S: Site>(run: &mut Run<'_, S>, days: u64) -> StepResult<Effect> {
    run.machines.skip_days(days);
    run.machines.count_collateral_change();
    change(run, &[], PlatformChange::SkipDays(days)).await?;
    Ok(Effect::Had)
}

fn install<S: Site>(
    run: &mut Run<'_, S>,
    node: NodeId,
    binary: Upgrade,
    description: Option<String>,
) -> StepResult<Effect> {
    run.machines.set_binary(node, binary);
    let effect = run.effect_of().binary(node, description);
    run.site().install(node, &binary).map_err(|refusal| run.failures().unsupported(refusal))?;
    run.machines.require_restart(node, "upgrade");
    Ok(effect)
}

async fn change<S: Site>(run: &mut Run<'_, S>, nodes: &[NodeId], change: PlatformChange) -> StepResult {
    let changed = run.site().change_platform(nodes, &change).await;
    changed.map_err(|refusal| run.failures().unsupported(refusal))
}
