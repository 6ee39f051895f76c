//! What a command says about a change before it lists the files.

use std::collections::BTreeSet;

use super::founding;
use crate::deployment::files::folder::Deployment;
use crate::deployment::rules::description::file;
use crate::deployment::rules::node::Kind;
use crate::deployment::rules::plan::operators::turnover;
use crate::deployment::rules::plan::pauses::{Cause, pauses};
use crate::deployment::rules::plan::{Step, review};
use crate::deployment::rules::settings;
use crate::descriptor::summary::announcement;
use crate::error::{CliError, bail};
use crate::words::fill;

/// The pauses, and any other operators and fingerprint.
pub(super) fn forecast(deployment: &Deployment, steps: &[Step], applies: impl Fn(&Cause) -> bool) -> String {
    let Deployment { applied, next, .. } = deployment;
    let mut causes = BTreeSet::from_iter(pauses(applied, next, steps).into_iter().map(|pause| pause.cause));
    causes.retain(applies);
    let mut paragraphs = Vec::from_iter(causes.iter().map(|cause| fill(&cause.to_string(), "", "")));
    paragraphs.extend(
        turnover(&applied.descriptor, &next.descriptor)
            .map(|change| format!("The operators change:\n{change}")),
    );
    paragraphs.extend(steps.contains(&Step::Announce).then(|| announcement(&next.descriptor)));
    paragraphs.into_iter().map(|paragraph| paragraph + "\n\n").collect()
}

/// What an operator or member agrees to with a folder's first description.
pub(super) fn first(deployment: &mut Deployment, installs: bool) -> Result<String, CliError> {
    let is_unlisted = deployment.folders.iter().all(|it| it.next.descriptor.is_none());
    if is_unlisted && let Some(folder) = deployment.folders.first() {
        bail!(
            "the description does not list the {} in this folder: give its request to an operator",
            folder.kind.name()
        );
    }
    deployment.describe_start(installs);
    let is_member = deployment.is_member();
    let Deployment { files, next, report, risks, folders, .. } = deployment;
    let has_server = folders.iter().any(|it| it.kind == Kind::Server);
    report.changed(file::NAME, "new".to_owned());
    risks.extend(review::first(next, has_server));
    if !is_member {
        report.note(
            file::NAME,
            "compare the keys, ids and addresses above with those that their owners have told you",
        );
    }
    review::unlike_defaults(next).iter().for_each(|note| report.note(file::NAME, note));
    founding::warn_of_stalls(files.host(), next);
    let shown = |it: &settings::Shared| {
        let value = next.settings.get(it.variable).map(String::as_str);
        Some(format!("{} {}", it.key(), value.or((!settings::is_optional(it.variable)).then_some("unset"))?))
    };
    let mut settings = vec![format!("min_participants {}", next.descriptor.min_participants)];
    settings.extend(settings::SHARED.iter().filter_map(shown));
    let settings = fill(&settings.join(", "), "settings: ", "  ");
    let instance = next.instance();
    let counts = founding::counts(next);
    let promise = founding::promise(next);
    Ok(format!(
        "instance: {instance}\n{counts}\n{settings}\n{}\n\n{}\n\n{promise}\n\n",
        announcement(&next.descriptor),
        founding::particulars(next, is_member)
    ))
}
