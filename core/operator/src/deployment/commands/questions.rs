//! Decides what an operator is asked before a change, and what is refused if nobody can answer.

use zipnet_core::types::id::PeerId;

use super::consent;
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::risk::{Consent, Refusal, Risk};
use crate::error::{CliError, bail};

const REMOVES_COUNTED: &str = "removes members that count for your server's floor";

/// How a command was called.
#[derive(Clone, Copy)]
pub(super) struct Invocation {
    pub(super) source: Source,
    pub(super) subject: Subject,
    pub(super) flags: Consent,
    pub(super) is_dry: bool,
    /// Whether `--yes` is given.
    pub(super) is_scripted: bool,
}

/// Where a change comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Own,
    File,
    Offer,
}

/// Which members a command decides about.
#[derive(Clone, Copy)]
pub(super) enum Subject {
    /// The first ones, whom the operator has chosen.
    Founding,
    Newcomers,
    NamedMembers,
    Other,
}

#[derive(Default)]
pub(super) struct Questions {
    risks: Vec<Risk>,
    /// The whole change, with words on where it comes from.
    change: Option<String>,
    /// The members that are to count at once.
    counted: Vec<PeerId>,
    has_newcomers: bool,
}

impl Invocation {
    /// `origin` says whose offer was merged. It fails if neither the flags nor answers can accept the change.
    pub(super) fn questions(
        self,
        deployment: &Deployment,
        origin: Option<&str>,
    ) -> Result<Questions, CliError> {
        let mut questions = Questions { risks: self.unconfirmed_risks(deployment)?, ..Questions::default() };
        if self.is_scripted && deployment.may_lower_floor() {
            bail!(
                "this can lower your server's floor, so --yes does not take it. Use a terminal, or make the same change \
                 yourself first"
            );
        }
        if self.is_dry {
            return Ok(questions);
        }
        if !self.is_scripted {
            // A long change would scroll its origin out of view, so the question repeats that. It needs no terminal.
            questions.change = origin.map(str::to_owned);
        }
        if !self.may_ask(deployment) {
            return self.check_unattended(deployment).map(|()| questions);
        }

        if self.has_unasked_removal(deployment) {
            questions.change = Some(format!("This {REMOVES_COUNTED}."));
        }
        match self.subject {
            Subject::Founding => return Ok(questions),
            Subject::Newcomers => questions.has_newcomers = !deployment.undecided().is_empty(),
            Subject::NamedMembers => questions.counted = deployment.counted_unseen(),
            Subject::Other => {}
        }
        if deployment.gets_first_server() {
            questions.counted = Vec::from_iter(deployment.next.counted());
        }
        Ok(questions)
    }

    fn may_ask(self, deployment: &Deployment) -> bool {
        !self.is_dry && !self.is_scripted && deployment.host().can_ask()
    }

    /// Whether another operator's file may be what removes counted members. An offer has a question of its own.
    fn has_unasked_removal(self, deployment: &Deployment) -> bool {
        let is_foreign = match self.source {
            Source::Own => deployment.has_edited_removal,
            Source::File => true,
            Source::Offer => false,
        };
        is_foreign && deployment.removes_counted()
    }

    fn check_unattended(self, deployment: &Deployment) -> Result<(), CliError> {
        const ADVICE: &str = "Nothing was changed. Use a terminal, or pass --force.";
        if self.flags.is_forced {
            return Ok(());
        }
        if deployment.gets_first_server() && !deployment.is_first {
            bail!("the new server would count members that you have not accepted.\n{ADVICE}");
        }
        if self.has_unasked_removal(deployment) {
            let members = deployment.names(&deployment.applied.beyond(&deployment.next, Kind::Client));
            let own = "\nTo agree to nothing else, remove them first with zipnet deployment remove.";
            let own = if self.source == Source::File { own } else { "" };
            bail!("this {REMOVES_COUNTED}: {members}\n{ADVICE}{own}");
        }
        Ok(())
    }

    fn unconfirmed_risks(self, deployment: &Deployment) -> Result<Vec<Risk>, CliError> {
        let Deployment { applied, next, risks, .. } = deployment;
        let host = deployment.host();
        let may_ask = self.may_ask(deployment);
        // An operator who passes --force has not seen what will be offered.
        let is_forced = self.flags.is_forced && !(may_ask && self.source == Source::Offer);

        let take_answers = |risks: &[Risk]| risks.iter().all(|risk| risk.takes_an_answer());
        let forced = match (Consent { is_forced, ..self.flags }).decide(risks.clone(), next) {
            Err(Refusal::Risks(risks)) if may_ask && (self.flags.is_forced || take_answers(&risks)) => {
                return Ok(risks);
            }
            Err(Refusal::Risks(risks)) if self.is_dry && host.can_ask() && take_answers(&risks) => risks,
            Err(refusal @ Refusal::Risks(_))
                if self.source != Source::Own && !next.other_settings(applied).is_empty() =>
            {
                bail!("{refusal}\n--keep-settings takes only the other copy's nodes, members and statements.")
            }
            forced => forced?,
        };
        forced.iter().for_each(|risk| host.to_stderr(&format!("warning: {risk}")));
        Ok(Vec::new())
    }
}

impl Questions {
    pub(super) const fn has_any(&self) -> bool {
        !self.risks.is_empty() || self.change.is_some() || !self.counted.is_empty() || self.has_newcomers
    }

    /// Returns `false` once the operator declines. It records the decisions about newcomers.
    pub(super) fn ask(self, deployment: &mut Deployment) -> Result<bool, CliError> {
        if !consent::accepts_all(deployment.host(), &self.risks)? {
            return Ok(false);
        }
        if let Some(origin) = self.change
            && deployment.report.has_changes()
            && !consent::ask(deployment.host(), &origin, "Apply this?")?
        {
            return Ok(false);
        }
        if !self.counted.is_empty() && !consent::counts_at_once(deployment, &self.counted)? {
            return Ok(false);
        }
        if self.has_newcomers {
            consent::decide_newcomers(deployment)?;
            deployment.record_newcomers();
        }
        Ok(true)
    }
}
