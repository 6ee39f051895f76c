//! Asks the nodes, and inspects their disks.

use std::io;

use zipnet_core::types::id::PeerId;
use zipnet_link::status::Status;
use zipnet_scenarios_format::node::Role;
use zipnet_scenarios_format::words::{self, Word as _};
use zipnet_sim_engine::site::cast::NodeId;
use zipnet_sim_engine::site::{Foreseen, Judged, Later, Queries};

use super::beside;
use crate::live::admin;
use crate::live::machines::Machines;

impl Queries for Machines<'_> {
    fn keep_history(&mut self, node: NodeId) {
        self.get_mut(node).key_scan.get_or_insert_default();
    }

    async fn status(&self, node: NodeId) -> Option<Status> {
        let answer = self.ask(node, "/status", None).filter(|answer| answer.status == 200)?;
        serde_json::from_str(&answer.body).ok()
    }

    /// Queries readiness as a probe does.
    async fn readiness(&self, node: NodeId) -> Result<(bool, String), String> {
        let answer = self.ask(node, "/readyz?verbose", None).ok_or("does not answer")?;
        let why = answer.body.trim().replace('\n', "; ");
        match answer.status {
            200 => Ok((true, why)),
            503 => Ok((false, why)),
            other => Err(format!("answers {other} to the readiness check")),
        }
    }

    async fn plan(&self, node: NodeId, step: words::Plan, server: PeerId) -> Result<Foreseen, String> {
        let path = format!("/plan/{}/{server}", step.name());
        let answer = self.ask(node, &path, None).ok_or("does not answer")?;
        serde_json::from_str(&answer.body)
            .map_err(|error| format!("does not return a valid prediction: {error}"))
    }

    async fn group(&self, node: NodeId) -> Option<String> {
        if self.cast.get(node).role != Role::Server {
            return None;
        }
        self.status(node).await?.group
    }

    fn metric(&self, node: NodeId, name: &str) -> Option<u64> {
        let answer = self.ask(node, "/metrics", None).filter(|answer| answer.status == 200)?;
        Some(admin::metric(&answer.body, name))
    }

    fn left_on_disk(&self, node: NodeId) -> Result<Option<String>, String> {
        let unreadable = |reason: io::Error| format!("has a state folder that cannot be read: {reason}");
        match self.get(node).state.read_dir() {
            Ok(mut left) => match left.next() {
                None => Ok(None),
                Some(Ok(file)) => Ok(Some(file.path().display().to_string())),
                Some(Err(reason)) => Err(unreadable(reason)),
            },
            Err(reason) if reason.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(reason) => Err(unreadable(reason)),
        }
    }

    /// Scans the disk contents that were collected each time a process of the node ended.
    fn scan_for_keys(&self, node: NodeId) -> Later<Judged> {
        let key_scan = self.get(node).key_scan.clone().unwrap_or_default();
        if !key_scan.has_keys() {
            let why = "no log on its disk shows which round keys it announced";
            return Later::Now(Judged::Unseen(why.to_owned()));
        }
        let name = self.cast.name(node).to_owned();
        beside(
            move || key_scan.search(),
            move |found| match found {
                Some(None) => Judged::Holds,
                Some(Some(key)) => Judged::Fails {
                    node: Some(node),
                    how: format!("{name} had the private half of the round key {key:?} on its disk"),
                },
                None => Judged::Unseen("the search failed".to_owned()),
            },
        )
    }
}
