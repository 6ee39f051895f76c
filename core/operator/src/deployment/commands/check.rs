//! `zipnet deployment check`: says what differs from the description, and what is left to do.

use std::path::{Path, PathBuf};

use zipnet_facts::variable::{ADVERTISE, BOOTSTRAP, COMMITTEE_SECRET_FILE, LISTEN, SECRET_FILE};

use super::{install, offers, running};
use crate::deployment::files::folder::Deployment;
use crate::deployment::files::install::site::Site;
use crate::deployment::files::node_folder::read_secret;
use crate::deployment::files::report::Verdict;
use crate::deployment::rules::description::file;
use crate::deployment::rules::group;
use crate::deployment::rules::local::NodeFolder;
use crate::deployment::rules::node::{Kind, port};
use crate::deployment::rules::plan::{self, progress};
use crate::error::{CANNOT_TELL, Outcome};
use crate::shell::word;
use crate::system::Host;
use crate::writes::Files;

/// Show where the nodes' files differ from deployment.toml, and which steps remain; writes only to complete or undo
/// an interrupted change.
#[derive(clap::Args)]
#[command(
    after_help = "It also verifies that your own key is an operator, and asks your running nodes what they still \
        lack, and what the other operators have applied. Run it as root to include the nodes that are \
        installed on this machine.\n\n\
        Exit codes: 0 nothing differs and no step is left, 1 something differs, also at another operator, 3 it \
        cannot tell, because a node does not answer."
)]
pub(crate) struct Arguments {
    /// The deployment folder.
    folder: PathBuf,
}

pub(crate) async fn run(host: &Host, arguments: &Arguments) -> Outcome {
    let mut deployment = Deployment::open(Files::lock(host, &arguments.folder)?)?;
    let own = deployment.verify_own_key()?;
    deployment.note_unverified_keys(&own);
    deployment.plan()?;
    deployment.report_offers()?;
    deployment.verify_copies(&own);
    let (outdated, running) = (install::outdated(&deployment), running::ask(&deployment).await);
    let mut present = deployment.next.clone();
    let seen = Vec::from_iter(running.iter().map(|node| node.seen.clone()));
    progress::catch_up(&mut present, &seen, &deployment.folders)?;
    let steps = progress::remaining(&present, &running, |key| deployment.acts_for(key));

    let answering = Vec::from_iter(running.iter().map(|node| node.folder.name.clone()));

    let departed = deployment.labels(&deployment.next.beyond(&present, Kind::Server));

    let last_asked = running::last_asked(&deployment);
    let Deployment { report, risks, applied, next, folders, files, .. } = &mut deployment;
    risks.iter().chain(&plan::flaws(applied)).for_each(|risk| report.differs(file::NAME, &risk.to_string()));
    departed
        .iter()
        .for_each(|name| report.note(name, "has left, but is listed until you run zipnet deployment apply"));
    outdated.iter().for_each(|(name, text)| report.differs(name, text));
    if report.has_changes() {
        report.step(
            "Make these changes, and follow the steps that this prints:",
            &["zipnet deployment apply ."],
        );
    }
    let can_be_wiped = |folder: &NodeFolder| {
        let is_awaited = folder.peer.is_some_and(|peer| applied.is_published(peer));
        !is_awaited && !answering.contains(&folder.name) && Site::find(files, folder).is_some()
    };
    for folder in folders.iter() {
        if folder.kind <= last_asked && folder.is_active() && !answering.contains(&folder.name) {
            report.silent(&folder.name);
        }
        if let Some(mistake) = folder.next.mistake(folder.kind).filter(|_| !folder.is_removed) {
            report.differs(&folder.name, &format!("cannot start: {mistake}"));
        }
        // An installed node has its own copies, so those in the folder may be encrypted.
        for path in
            [SECRET_FILE, COMMITTEE_SECRET_FILE].into_iter().filter_map(|variable| folder.file(variable))
        {
            if let Some(Err(reason)) = read_secret(files, &path)
                && folder.is_active()
                && Site::find(files, folder).is_none()
            {
                report.differs(&folder.name, &format!("cannot start with {}: {reason}", path.display()));
            }
        }
        if let [Some(own), Some(shared)] =
            [SECRET_FILE, COMMITTEE_SECRET_FILE].map(|variable| folder.file(variable))
            && folder.is_active()
            && files.exists(own)
            && !files.exists(&shared)
            && Site::find(files, folder).is_none()
        {
            report.note(
                &folder.name,
                &format!("cannot start until you copy the committee secret to {}", shared.display()),
            );
        }
        if let [Some(own), Some(announced)] =
            [LISTEN, ADVERTISE].map(|variable| folder.next.settings.get(variable).map(port))
            && own != announced
        {
            report.note(
                &folder.name,
                &format!("{LISTEN} has port {own}, so port {announced} must be forwarded to it"),
            );
        }
        if folder.is_removed && folder.file(SECRET_FILE).is_some_and(|secret| !files.exists(secret)) {
            report.note(&folder.name, "is removed, and has no secret here: delete its folder");
        } else if folder.is_removed && folder.kind == Kind::Server && can_be_wiped(folder) {
            let text = format!(
                "Retire {}, which has stopped. Pass --force once it has left the committee:",
                folder.name
            );
            report.step(&text, &[&format!("zipnet deployment retire . {}", word(Path::new(&folder.name)))]);
        } else if folder.is_removed {
            report.note(&folder.name, "is removed: once it has left and is wiped, delete its folder");
        } else if folder.kind == Kind::Server
            && !folder.is_new
            && folder.next.settings.get(BOOTSTRAP).is_none()
        {
            report.note(
                &folder.name,
                &format!("has no {BOOTSTRAP}, and would start a second log after losing its disk"),
            );
        }
    }
    for kind in Kind::ALL {
        // The plan has reported the required ones.
        for norm in group::norms(next, folders, kind).iter().filter(|norm| !norm.is_required()) {
            for folder in folders.iter().filter(|folder| folder.kind == kind && folder.is_active()) {
                norm.deviation(&folder.stored).iter().for_each(|text| report.note(&folder.name, text));
            }
        }
    }
    deployment.describe(&steps, &[]);
    if !deployment.next.has_chosen_audience() && !deployment.is_member() {
        deployment.report.step(
            "Anybody can read this instance. Agree with the other operators on who may, and run one of these:",
            &["zipnet deployment set . --private", "zipnet deployment set . --public"],
        );
    }
    offers::compare(&mut deployment).await;

    let report = &deployment.report;
    let root = deployment.files.root();
    host.to_stdout(&(report.text(root, true) + &report.steps(root)));
    Ok(match report.verdict() {
        Verdict::Agrees => 0,
        Verdict::Differs => 1,
        Verdict::Unknown => CANNOT_TELL,
    })
}
