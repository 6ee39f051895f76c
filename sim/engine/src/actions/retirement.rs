//! Retires servers, as an operator does with `zipnet retire`.

use core::time::Duration;

use zipnet_core::types::id::PeerId;
use zipnet_core::types::time::Time;
use zipnet_scenarios_format::node::NodeRef;
use zipnet_scenarios_format::words::{Reason, Word as _};

use crate::cluster::Cluster;
use crate::failure::StepResult;
use crate::observed::Mark;
use crate::run::Run;
use crate::select::{self, Purpose};
use crate::site::cast::NodeId;
use crate::site::{Retired, Site};
use crate::vacuity::Effect;

/// The interval at which an operator repeats a pending request.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long a request may take to be accepted, and then to get into the log.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The retirement of one server.
struct Retirement {
    server: NodeId,
    /// Its identity when the action began.
    peer: PeerId,
    /// Other servers must then declare it dead.
    is_dead: bool,
}

pub(super) async fn retire<S: Site>(
    run: &mut Run<'_, S>,
    server: &NodeRef,
    is_dead: bool,
    expected_refusal: Option<Reason>,
) -> StepResult<Effect> {
    let server = select::node(run, server, Purpose::Act).await?;
    let retirement = Retirement { server, peer: run.cluster.cast().peer(server), is_dead };
    let mark = run.cluster.mark();

    let mut others = retirement.other_servers(&run.cluster);
    let leader = run.cluster.leader(run.cluster.cast().get(server).home);
    others.sort_by_key(|other| Some(*other) != leader);
    let mut others = others.into_iter();

    retirement.request_until_answered(run, others.next(), expected_refusal).await?;
    if expected_refusal.is_none() {
        retirement.wait_for_commit(run, others.collect(), &mark).await?;
    }
    Ok(Effect::Had)
}

/// One server casts a failure vote against another.
pub(super) async fn suspect<S: Site>(
    run: &mut Run<'_, S>,
    server: &NodeRef,
    voter: &NodeRef,
) -> StepResult<Effect> {
    let server = select::node(run, server, Purpose::Observe).await?;
    let voter = select::node(run, voter, Purpose::Act).await?;

    let retirement = Retirement { server, peer: run.cluster.cast().peer(server), is_dead: true };
    match retirement.request(run, Some(voter)).await? {
        Retired::Agreed => Ok(Effect::Had),
        Retired::Refused { text, .. } | Retired::NotAsked(text) => {
            Err(run.failures().not_converged(None, text))
        }
    }
}

impl Retirement {
    /// A server may be temporarily unreachable, so the operator tries again until the answer is the expected one.
    async fn request_until_answered<S: Site>(
        &self,
        run: &mut Run<'_, S>,
        other: Option<NodeId>,
        expected_refusal: Option<Reason>,
    ) -> StepResult {
        let began = run.now();
        loop {
            let answer = self.request(run, other).await?;
            let is_late = has_timed_out(run, began);
            match (answer, expected_refusal) {
                (Retired::Agreed, None) => return Ok(()),
                (Retired::Agreed, Some(expected)) => {
                    let detail = format!("the tool accepts, expected a refusal for {expected}");
                    return Err(run.failures().violated(None, detail));
                }
                (Retired::Refused { reason, .. }, Some(expected))
                    if reason.as_deref() == Some(expected.name()) =>
                {
                    return Ok(());
                }
                (Retired::Refused { text, .. }, _) if is_late => {
                    return Err(run.failures().violated(None, format!("the tool refuses: {text}")));
                }
                (Retired::NotAsked(reason), _) if is_late => {
                    return Err(run.failures().not_converged(None, reason));
                }
                (Retired::Refused { .. } | Retired::NotAsked(_), _) => run.wait_briefly().await?,
            }
        }
    }

    /// A single server's failure vote counts only after a delay, so the operators of a dead server's peers vote too. A server
    /// refuses if it has no vote, already knows of the death, or is partitioned and cannot tell. Its operator then tries
    /// again.
    async fn wait_for_commit<S: Site>(
        &self,
        run: &mut Run<'_, S>,
        mut voters: Vec<NodeId>,
        mark: &Mark,
    ) -> StepResult {
        let began = run.now();
        let mut next_retry = began;
        while !run.cluster.observed().is_retired_since(self.peer, mark) {
            if has_timed_out(run, began) {
                let detail = format!(
                    "the retirement of {} was not committed to the log",
                    run.cluster.name(self.server)
                );
                return Err(run.failures().not_converged(None, detail));
            }

            if self.is_dead && run.now() >= next_retry {
                next_retry = run.now().after(RETRY_INTERVAL);
                for voter in voters {
                    self.request(run, Some(voter)).await?;
                }
                // Retries go to all servers, because one that restarted has forgotten the request.
                voters = self.other_servers(&run.cluster);
            }
            run.wait_briefly().await?;
        }
        Ok(())
    }

    /// Sends one request: to the server itself or, if it is dead, to `other`.
    async fn request<S: Site>(&self, run: &mut Run<'_, S>, other: Option<NodeId>) -> StepResult<Retired> {
        let recipient = if self.is_dead { other } else { Some(self.server) };
        let Some(recipient) = recipient else {
            return Ok(Retired::NotAsked("no other server is up to take the request".to_owned()));
        };
        let answer = run.site().retire(recipient, self.is_dead.then_some(self.peer)).await;
        run.wait_for(answer).await
    }

    fn other_servers<S: Site>(&self, cluster: &Cluster<S>) -> Vec<NodeId> {
        let mut servers = cluster.running_servers(cluster.cast().get(self.server).home);
        servers.retain(|server| *server != self.server);
        servers
    }
}

/// The timeout restarts after each transient fault.
fn has_timed_out<S: Site>(run: &Run<'_, S>, began: Time) -> bool {
    run.now().since(began.max(run.faults.last_transient())) >= TIMEOUT
}
