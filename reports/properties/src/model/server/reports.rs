//! Models what a server reports about a log entry, and which of it is news rather than history that it replays.

use zipnet_core::committee::Transition;
use zipnet_core::machine::{Effect, Report};
use zipnet_core::wire::message::Command;

use super::Server;
use crate::model::turn::{Turn, Verdict, exactly, need};

impl Server {
    /// An entry is news once this process has registered, or if it has proposed the entry itself. Everything about a
    /// round is news if its opening was.
    pub(super) fn judge_news(&mut self, command: Option<&Command>, turn: &Turn<'_>) -> Verdict {
        let own = &mut self.own;
        let is_news = own.has_joined
            || match command {
                Some(Command::StartLog { log }) => self.told.new_log == Some(*log),
                Some(Command::OpenRound(header)) => own.opening.is_some_and(|it| it == header.digest()),
                Some(Command::RegisterServer { bundle, .. }) => {
                    own.key.as_ref().is_some_and(|it| it.0 == *bundle)
                }
                _ => false,
            };
        for effect in turn.effects.iter() {
            let (Effect::Report(report) | Effect::Past(report)) = effect else { continue };
            let is_due = match report {
                Report::Applied(Transition::RoundOpened { .. }) => {
                    own.round_is_news = is_news;
                    is_news
                }
                Report::Applied(Transition::RoundFinalized { record, rostered, .. }) => {
                    let took_part = own.round_is_news && record.servers.contains(&self.config.me);
                    need(*rostered == took_part, "misreports whether it took part in a round")?;
                    own.round_is_news
                }
                Report::Applied(
                    Transition::HeaderLive { .. }
                    | Transition::AggregateApplied { .. }
                    | Transition::PartialApplied { .. }
                    | Transition::RoundAbandoned { .. },
                ) => own.round_is_news,
                _ => is_news,
            };
            let is_told = matches!(effect, Effect::Report(_));
            exactly(&[(is_due, "it only replays it")], is_told, "report an entry as news")?;
        }
        let is_reported = |report: &Report| match (command, report) {
            (None, Report::Refused { .. }) => true,
            (None, _) => false,
            (Some(command), Report::Applied(told)) => match command {
                Command::DepartServer(_) => matches!(told, Transition::ServerDeparted { .. }),
                Command::TestifyDead(_) => matches!(told, Transition::ServerTestified { .. }),
                Command::SubmitPartial(_) => matches!(told, Transition::PartialApplied { .. }),
                Command::RefuseClient(one) if one.refuse => matches!(told, Transition::ClientRefused { .. }),
                _ => true,
            },
            (Some(_), _) => true,
        };
        let may_be_silent = matches!(
            command,
            Some(Command::SignHeader(_) | Command::SignRecord(_) | Command::ApproveAggregator(_))
        );
        need(may_be_silent || turn.reports().any(is_reported), "does not report what an entry has done")
    }
}
