//! Asks the nodes of a folder that run on this machine how far they have followed it.

use std::rc::Rc;

use zipnet_link::config::descriptor::Descriptor;
use zipnet_link::config::parse_peer;
use zipnet_link::status::Status;
use zipnet_process::admin::Started;

use crate::tool::deployment::files::folder::Deployment;
use crate::tool::deployment::files::install::site::Site;
use crate::tool::deployment::rules::node::Kind;
use crate::tool::deployment::rules::plan::progress::Running;
use crate::tool::node::page;

/// The servers, aggregators and relays that answer.
pub(super) async fn ask(deployment: &Deployment) -> Vec<Running<'_>> {
    let mut all = Vec::new();
    for folder in deployment.folders.iter().filter(|folder| folder.kind <= Kind::Relay) {
        let Some((peer, site)) = folder.peer.zip(Site::find(&deployment.files, folder)) else { continue };
        let state = deployment.files.root().join(site.state);
        let Ok(status) = page::<Status>(&state, "/status").await else { continue };
        let voters = status
            .servers
            .iter()
            .filter(|server| server.vote == "voter" && !["leaving", "retired"].contains(&&*server.standing))
            .filter_map(|server| Some((parse_peer(&server.peer)?, server.linked)));

        let Ok(Started { settings, descriptor, .. }) = page(&state, "/started").await else { continue };
        let mut started = folder.stored.clone();
        // A variable that the folder lacks may come from a flag or the unit, which a restart would not change.
        for (variable, value) in
            settings.iter().filter(|(name, _)| folder.stored.settings.get(name).is_some())
        {
            started.settings.set(variable, value);
        }
        started.descriptor = descriptor.and_then(|text| Descriptor::parse(&text).ok()).map(Rc::new);
        all.push(Running { folder, peer, started, voters: voters.collect() });
    }
    all
}
