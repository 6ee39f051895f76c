//! Dispatches the messages that a server receives, and decides which proposals of peers may enter the log.

use super::{RequestKind, Server};
use crate::checks::{Check, Checks};
use crate::machine::{Effect, Outbox};
use crate::types::id::{PeerId, Role};
use crate::types::refused::Refused;
use crate::wire;
use crate::wire::message::{Aggregate, Command, Message, Partial};

impl<C: Checks> Server<C> {
    pub(super) fn received(&mut self, from: PeerId, bytes: &[u8], out: &mut Outbox) {
        self.heard(from);
        let Ok(message) = wire::decode(bytes) else {
            return out.refuse("message", Refused::Malformed, from);
        };
        let role = self.links.get(&from).copied();
        match message {
            Message::Propose(command) => self.proposed(from, role, command, out),
            Message::Bundle(bundle) => self.offered(from, bundle, out),
            Message::Aggregate(aggregate) => self.aggregated(from, aggregate, out),
            Message::Turnout(turnout) => self.turned_out(from, turnout, out),
            Message::RegistryWanted => {
                if self.committee.aggregator().is_none_or(|aggregator| aggregator.peer != from) {
                    out.refuse("registry-wanted", Refused::NotAggregator, from);
                } else if self.may_answer(from, RequestKind::Registry) {
                    self.send_registry(from, out);
                }
            }
            Message::RecordsWanted { from: round } => {
                if self.may_answer(from, RequestKind::Records) {
                    self.send_records(from, round, out);
                }
            }
            Message::TestifyWanted { server } => {
                if role != Some(Role::Server) {
                    out.refuse("testify-wanted", Refused::WrongRole, from);
                } else if !self.committee.voters().contains(&from) {
                    out.refuse("testify-wanted", Refused::NotVoter, from);
                } else if !self.committee.servers().contains_key(&server) {
                    out.refuse("testify-wanted", Refused::NotRegistered, from);
                } else if !self.links.contains_key(&server) {
                    self.detector.report_dead(server, self.now);
                }
            }
            Message::BundleRefused { .. }
            | Message::Live(_)
            | Message::LiveFor { .. }
            | Message::Envelope(_)
            | Message::AggregateApplied { .. }
            | Message::Registry { .. }
            | Message::RegistryChanged { .. }
            | Message::Record { .. }
            | Message::RecordSigned { .. }
            | Message::Retired { .. }
            | Message::Disclaimed { .. }
            | Message::Declined { .. } => out.refuse("message", Refused::WrongRole, from),
        }
    }

    /// Applies the rate limit. Its window is [`Config::resend`](super::Config::resend), after which an honest peer
    /// retries.
    pub(super) fn may_answer(&mut self, peer: PeerId, kind: RequestKind) -> bool {
        self.rate_limiter.admit(peer, kind, self.now, self.config.resend)
    }

    /// Handles a peer's proposal. Commands are validated when applied, so those of servers only pass `judge_proposal`
    /// here. The aggregator may propose only changes of the client registry.
    fn proposed(&mut self, from: PeerId, role: Option<Role>, command: Command, out: &mut Outbox) {
        match role {
            // A retired server may stay linked until it is stopped.
            Some(Role::Server) if self.is_retired(&from) => out.refuse("propose", Refused::Retired, from),
            Some(Role::Server) => {
                self.entrust(from, &command);
                if self.leads() {
                    match self.judge_proposal(from, &command) {
                        Err(reason) if self.checks.enforce(Check::ProposalsJudged) => {
                            out.refuse("propose", reason, from)
                        }
                        Ok(()) | Err(_) => self.propose_or_hold(from, command, out),
                    }
                }
            }
            Some(Role::Aggregator) if matches!(command, Command::ChangeClients(_)) => {
                if self.committee.aggregator().is_some_and(|aggregator| aggregator.peer == from) {
                    if !self.turns_away(from, &command, out) {
                        out.push(Effect::Propose(command));
                    }
                } else {
                    out.refuse("propose", Refused::NotAggregator, from);
                }
            }
            Some(Role::Aggregator | Role::Client) | None => out.refuse("propose", Refused::WrongRole, from),
        }
    }

    /// Rejects another server's command if merely logging it does harm: an oversized vector takes up log space, and an
    /// opening costs every client an envelope. Only the leader starts the log and opens rounds.
    ///
    /// A command that a server signs is taken only from that server, because a valid signature does not show that its
    /// signer still wants it: an election clears approvals, and the log may have rejected or missed a command.
    /// Departures and farewells are final, so any server may carry them.
    fn judge_proposal(&self, from: PeerId, command: &Command) -> Result<(), Refused> {
        let is_direct = |signer: PeerId| signer == from || !self.checks.enforce(Check::ApprovalsDirect);
        let vector_bytes = self.config.committee.params.vector_bytes();
        let is_allowed = match command {
            Command::StartLog { .. } | Command::OpenRound(_) => false,
            Command::SubmitAggregate(Aggregate { body, .. })
            | Command::SubmitPartial(Partial { body, .. })
                if body.len() != vector_bytes =>
            {
                return Err(Refused::WrongLength);
            }
            Command::SignHeader(signature) => is_direct(signature.server),
            Command::SubmitPartial(partial) => is_direct(partial.server),
            Command::SignRecord(signature) => is_direct(signature.server),
            Command::RegisterServer { bundle, .. } => is_direct(bundle.peer),
            Command::TestifyDead(testimony) => is_direct(testimony.witness),
            Command::ApproveAggregator(approval) => is_direct(approval.server),
            Command::RefuseClient(refusal) => is_direct(refusal.server),
            Command::SubmitAggregate(_)
            | Command::ChangeClients(_)
            | Command::DepartServer(_)
            | Command::RetireServer(_) => true,
        };
        if is_allowed { Ok(()) } else { Err(Refused::WrongRole) }
    }
}
