//! The questions that an operator answers before a change is saved or installed.

use zipnet_core::types::id::PeerId;

use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::plan::risk::Risk;
use crate::error::{CliError, Context as _, bail};
use crate::system::Host;
use crate::words::fill;

/// Repeats the question until the answer is clear.
pub(super) fn ask(host: &Host, context: &str, question: &str) -> Result<bool, CliError> {
    host.to_stdout(&format!("\n{context}\n\n"));
    loop {
        host.to_stdout(&format!("{question} Type yes or no:\n"));
        let Some(answer) = host.read_answer().context("failed to read the answer")? else {
            bail!("nothing was changed, because there was no answer. Use a terminal, or pass --yes");
        };
        match answer.trim().to_lowercase().as_str() {
            "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _ => {}
        }
    }
}

/// Asks about each risk on its own, until one is declined.
pub(super) fn accepts_all(host: &Host, risks: &[Risk]) -> Result<bool, CliError> {
    for risk in risks {
        if !ask(host, &fill(&risk.to_string(), "warning: ", ""), "Is this intended?")? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Asks whether the undecided members are to count: all together and, if not, one by one.
pub(super) fn decide_newcomers(deployment: &mut Deployment) -> Result<(), CliError> {
    let mut bots = deployment.undecided();
    // A member that is pending in a first description is pending on its sender's server.
    bots.retain(|member| deployment.is_first || deployment.claimed_bots.contains(member));
    let claim = format!(
        "The sender does not count these members, which is right for bots:\n{}",
        rows(deployment, &bots)
    );
    if !bots.is_empty() && ask(deployment.host(), claim.trim_end(), "Leave them out of your floor too?")? {
        bots.into_iter().for_each(|bot| deployment.newcomers.decide(bot, false));
    }

    let undecided = deployment.undecided();
    let accepts_all = undecided.len() > 1 && counts(deployment, &undecided)?;
    for member in undecided {
        let is_accepted = accepts_all || counts(deployment, &[member])?;
        deployment.newcomers.decide(member, is_accepted);
    }
    Ok(())
}

/// Asks whether members are to count without a further condition.
pub(super) fn counts_at_once(deployment: &Deployment, members: &[PeerId]) -> Result<bool, CliError> {
    let rows = rows(deployment, members);
    ask(
        deployment.host(),
        &format!("Your server will count these members:\n{}", rows.trim_end()),
        "Have they told you these ids?",
    )
}

fn rows(deployment: &Deployment, members: &[PeerId]) -> String {
    let named = deployment.labels(members).into_iter().zip(members);
    named.map(|(name, member)| format!("  {name}\n    {member}\n")).collect()
}

fn counts(deployment: &Deployment, members: &[PeerId]) -> Result<bool, CliError> {
    let rows = rows(deployment, members);
    let advice = format!(
        "A message hides only among honest members, so accept only an id that its owner has told you. Once they take \
         part, {}. Otherwise they take part without counting, as a bot should.",
        deployment.outlook(members)
    );
    ask(
        deployment.host(),
        &format!("New members:\n{rows}{}", fill(&advice, "", "")),
        "Count them for your floor?",
    )
}
