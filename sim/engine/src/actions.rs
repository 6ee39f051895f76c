//! Executes the actions in a step's `do`. Each function selects its nodes, does its work, and returns its effect.
//!
//! | module | verbs |
//! | --- | --- |
//! | `shell` | `run` |
//! | `start` | `start`, `try-start` |
//! | `stop` | `stop`, `restart`, `crash`, `pause`, `suspend` |
//! | `disks` | `wipe`, `disk`, `damage`, `corrupt` |
//! | `network` | `partition`, `heal`, `change-address`, `serve` |
//! | `settings` | `set-env` |
//! | `descriptors` | `publish-statement`, `set-descriptor`, `end-logs`, `allow-clients`, `allow-servers` |
//! | `commands` | `approve`, `refuse`, `transfer-leadership` |
//! | `retirement` | `retire`, `suspect` |
//! | `messages` | `publish` |
//! | `platforms` | `upgrade`, `admit`, `platform`, `revoke`, `fetch-collateral`, `raise-bar`, `skip-days` |
//! | `misbehavior` | `lie`, `delay-signatures` |

use zipnet_scenarios_format::scenario::Floors;
use zipnet_scenarios_format::verbs::Do;

use crate::failure::StepResult;
use crate::run::Run;
use crate::site::Site;
use crate::vacuity::Effect;

mod commands;
mod descriptors;
mod disks;
mod messages;
mod misbehavior;
mod network;
pub(crate) mod planned_stops;
mod platforms;
mod retirement;
mod settings;
pub(crate) mod shell;
mod start;
mod stop;

/// Executes one action, and returns its effect when it is complete.
pub(crate) async fn act<S: Site>(run: &mut Run<'_, S>, action: &Do) -> StepResult<Effect> {
    match action {
        Do::Run { node, commands } => shell::run_on(run, node, commands).await,
        Do::Wait { r#for } => wait(run, r#for.get().duration()).await,

        Do::Start { node, identity, state, env, bootstrap } => {
            start::start(run, node, identity, *state, env, bootstrap).await
        }
        Do::TryStart { node, env, r#for, signal, within } => {
            start::try_start(run, node, env, r#for.get().duration(), *signal, *within).await
        }
        Do::Stop { node, signal, within } => stop::stop(run, node, *signal, *within).await,
        Do::Restart { node, signal, down, within } => {
            stop::restart(run, node, *signal, *within, down.get().duration()).await
        }
        Do::Crash { node, disk } => stop::crash(run, node, *disk).await,
        Do::Pause { node, r#for } => stop::pause(run, node, r#for.get().duration()).await,
        Do::Suspend { node, r#for, virtual_machine } => {
            stop::suspend(run, node, r#for.get().duration(), *virtual_machine == Some(true)).await
        }

        Do::Wipe { node } => disks::wipe(run, node).await,
        Do::Disk { node, state, may_exit } => {
            disks::set_state(run, node, *state, *may_exit == Some(true)).await
        }
        Do::Damage { node, how, pages } => disks::damage(run, node, *how, pages.get().get()).await,
        Do::Corrupt { node, what } => disks::corrupt(run, node, *what).await,

        Do::Partition { node, from, one_way } => network::partition(run, node, from.as_ref(), *one_way).await,
        Do::Heal {} => Ok(network::heal(run)),
        Do::ChangeAddress { node } => network::change_address(run, node).await,
        Do::Serve { node, state } => network::serve(run, node, *state).await,

        Do::SetEnv { node, env } => settings::set_env(run, node, env).await,
        Do::PublishStatement { operator, servers, except, aggregators } => {
            descriptors::publish_statement(
                run,
                operator,
                servers.as_ref(),
                except.as_ref(),
                aggregators.as_ref(),
            )
            .await
        }
        Do::SetDescriptor { node, min_operators, min_servers, min_participants, operators } => {
            let floors =
                Floors { operators: *min_operators, servers: *min_servers, participants: *min_participants };
            descriptors::set_descriptor(run, node, floors, operators.as_ref()).await
        }
        Do::EndLogs { from, operators } => descriptors::end_logs(run, from, operators.as_ref()).await,
        Do::AllowClients { node, clients, pending, accepted } => {
            descriptors::allow_clients(run, node, clients.as_ref(), pending.as_ref(), accepted.as_ref()).await
        }
        Do::AllowServers { node, servers } => descriptors::allow_servers(run, node, servers).await,

        Do::Approve { node, aggregator, refused } => {
            commands::approve(run, node, aggregator, *refused == Some(true)).await
        }
        Do::Refuse { node, client, withdraw } => commands::refuse(run, node, client, *withdraw).await,
        Do::TransferLeadership { to } => commands::transfer_leadership(run, to.as_ref()).await,
        Do::Retire { node, dead, refused } => retirement::retire(run, node, *dead, *refused).await,
        Do::Suspect { node, by } => retirement::suspect(run, node, by).await,

        Do::Publish { node, payload, deadline, withdraw_after, .. } => {
            messages::publish(run, node, payload, deadline.as_ref(), withdraw_after.as_ref()).await
        }

        Do::Upgrade { node, image, .. } => {
            platforms::upgrade(run, node, platforms::binary_of(action), image.as_ref()).await
        }
        Do::Admit { node, images, number, first_retires_in_days } => {
            let days = first_retires_in_days.map(|days| days.get());
            platforms::admit(run, node, images, number.map(|number| number.get()), days).await
        }
        Do::Platform { node, state } => platforms::set_state(run, node, *state).await,
        Do::Revoke { node } => platforms::revoke(run, node).await,
        Do::FetchCollateral { node } => platforms::fetch_collateral(run, node).await,
        Do::RaiseBar { update } => platforms::raise_bar(run, *update).await,
        Do::SkipDays { count } => platforms::skip_days(run, count.get().get()).await,

        Do::Lie { node, deviation } => misbehavior::deviate(run, node, *deviation).await,
        Do::DelaySignatures { node, r#for, records } => {
            misbehavior::delay_signatures(run, node, records.get().get(), r#for.get().duration()).await
        }
    }
}

async fn wait<S: Site>(run: &mut Run<'_, S>, duration: core::time::Duration) -> StepResult<Effect> {
    run.wait(duration).await?;
    planned_stops::note_wait(run);
    Ok(Effect::had_if(!duration.is_zero(), "it lasted no time").precautionary())
}
