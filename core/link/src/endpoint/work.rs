//! Runs the keyring's jobs: cheap ones in the event loop, and expensive ones on all threads.

use std::collections::{BTreeMap, VecDeque};

use futures_util::future::join_all;
use openraft_rt::AsyncRuntime;
use zipnet_core::keyring::{Begun, Worked};
use zipnet_core::machine::{Done, Input, Job};
use zipnet_core::types::id::Epoch;

use super::Endpoint;
use super::driver::Driver;
use super::inbox::LoopEvent;
use crate::host::Host;

/// For each round key that an expensive job is using, the jobs that wait for it. They can then reuse its key agreements.
/// The jobs of different keys run concurrently, so that preparing the next key delays no partial.
pub(super) type Backlog = BTreeMap<Epoch, VecDeque<Job>>;

impl<H: Host> Endpoint<H> {
    /// Returns the result of a job that ends at once. Any other ends in [`Self::worked`].
    pub(super) fn work(&mut self, job: Job) -> Option<Done> {
        if let Some(waiting) = job.expensive_key().and_then(|key| self.backlog.get_mut(&key)) {
            // A round waits for its partial, which needs no agreements with later clients.
            if matches!(job, Job::MakePartial { .. }) {
                waiting.push_front(job)
            } else {
                waiting.push_back(job)
            }
            return None;
        }
        let shares = match self.keyring.begin(&job, self.host.threads(), || self.host.entropy()) {
            Begun::Done(result) => return Some(result),
            Begun::Shared(shares) => shares,
        };
        self.backlog.extend(job.expensive_key().map(|key| (key, VecDeque::new())));
        let sender = self.inbox.sender.clone();
        drop(H::Runtime::spawn(async move {
            let working = shares.into_iter().map(|share| H::Runtime::spawn_blocking(move || share.work()));
            // A share fails only while the process ends.
            if let Ok(worked) = join_all(working).await.into_iter().collect() {
                drop(sender.unbounded_send(LoopEvent::Worked(job, worked)));
            }
        }));
        None
    }

    /// Finishes an expensive job, and begins the next one that waits for its key.
    pub(super) fn worked(&mut self, driver: &mut dyn Driver<H>, job: &Job, worked: Vec<Worked>) {
        let mut results = vec![self.keyring.finish(job, worked)];
        let waiting = job.expensive_key().and_then(|key| self.backlog.remove(&key)).unwrap_or_default();
        results.extend(waiting.into_iter().filter_map(|job| self.work(job)));
        for done in results {
            self.feed(driver, Input::Done(done));
        }
    }
}

#[cfg(test)]
mod tests {
    use zipnet_core::types::id::Role;

    use super::*;
    use crate::config::{Build, Config};
    use crate::endpoint::start::Startup;
    use crate::sample::Offline;

    #[test]
    fn a_job_waits_only_for_the_agreements_of_its_own_key() {
        <Offline as Host>::Runtime::run(async {
            let env = [("ZIPNET_INSTANCE".to_owned(), "acme".to_owned())].into();
            let (config, _) = Config::from_env(Role::Client, &env, Build::CURRENT).expect("valid settings");
            let startup = Startup::new(&Offline, &config, Vec::new()).await;
            let mut endpoint = startup.finish(Vec::new()).await.expect("it needs no files");
            endpoint.work(Job::MakeBundle { epoch: Epoch(1), fresh_key: true });
            endpoint.work(Job::PrepareKey { epoch: Epoch(2) });
            for epoch in [1, 1, 2, 1] {
                assert_eq!(endpoint.work(Job::Agree { key_epoch: Epoch(epoch), clients: [].into() }), None);
            }
            let waiting = endpoint.backlog.iter().map(|(epoch, jobs)| (epoch.0, jobs.len()));
            assert_eq!(Vec::from_iter(waiting), [(1, 2), (2, 0)]);
        });
    }
}
